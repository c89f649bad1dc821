package copytasks

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/mirror/tokafka/renumber"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/vault"
)

// The tasks of a copy.
const (
	Pad    = "pad"
	Sparse = "sparse"
	Clean  = "clean"
	Copy   = "copy"
	Verify = "verify"
	Drain  = "drain"
	// Final reports the end of a fenced log as its only position, and Translate renumbers positions.
	Final     = "final"
	Translate = "translate"
)

// attemptMs is the unit in which attempts are numbered by time. It is shorter than retryPause.
const attemptMs = 250

// copies has a broker's positions in the partitions that it writes to Kafka.
type copies struct {
	env *host.Env

	topics                map[types.TopicPartition]types.TopicID
	exactID, renumberedID string
	fillers               string
	exact                 map[types.TopicPartition]*logcopy.Copy
	renumbered            map[types.TopicPartition]*renumber.Copy
}

// NewCopier returns a broker's part in one mirror's return or restore.
func NewCopier(env *host.Env) tasks.Copier { return &copies{env: env} }

// Open implements tasks.Copier.
func (s *copies) Open(ret *meta.Return, parts []tasks.Part) error {
	if s.exactID != ret.ID {
		s.exactID, s.exact = ret.ID, map[types.TopicPartition]*logcopy.Copy{}
	}
	if s.fillers != ret.Fillers { // each step with filler records has its own copies
		s.fillers = ret.Fillers
		maps.DeleteFunc(s.exact, func(_ types.TopicPartition, c *logcopy.Copy) bool { return c.Plan.Sparse > 0 })
	}
	s.forgetRecreated(parts)
	for _, p := range parts {
		if s.exact[p.TopicPartition] == nil {
			s.exact[p.TopicPartition] = newCopy(s.env, ret, p)
		}
	}
	return s.openRenumbered(ret, parts)
}

// forgetRecreated drops the positions in topics that have been deleted and created again here during the return.
func (s *copies) forgetRecreated(parts []tasks.Part) {
	if s.topics == nil {
		s.topics = map[types.TopicPartition]types.TopicID{}
	}
	for _, p := range parts {
		if s.topics[p.TopicPartition] != p.ID {
			s.topics[p.TopicPartition] = p.ID
			delete(s.exact, p.TopicPartition)
			delete(s.renumbered, p.TopicPartition)
		}
	}
}

// copyVisit is a visit that writes to Kafka.
type copyVisit struct{ *tasks.Visit }

// Perform implements tasks.Copier.
func (s *copies) Perform(kind string, ret *meta.Return, at *tasks.Visit) error {
	v, topic, c := copyVisit{at}, ret.Topic(at.Topic), s.exact[at.TopicPartition]
	switch kind {
	case Verify:
		defer v.noteUncopiedEpoch()
	case Drain:
		v.Result.NextEpoch = v.View.Topics[v.Topic].Partitions[v.Partition].LeaderEpoch + 1
	}
	k := newTarget(at, ret, c.Producers)
	if topic.Renumber && kind != tasks.Archive {
		return v.performRenumbered(kind, k, s.renumbered[v.TopicPartition])
	}
	c.Pipelined, c.NeverTimesOut, c.IsTurnOver = ret.Pipelined, ret.Direct, v.IsTurnOver
	c.Attempt = int32(min(max(0, v.Env.Node.Now()-ret.StartedAt)/attemptMs, math.MaxInt32))
	c.Progress = func() {
		r := &v.Result
		r.Copied, r.Verified = c.Position()
		r.End, r.Records, r.Added = v.presentEnd(ret)+c.Plan.Map.Shift(), c.Records, c.Added
		r.BacklogGaps = c.BacklogGaps
		v.Publish()
	}
	if kind == Drain {
		if err := v.AwaitFinal(ret); err != nil {
			return err
		}
	}
	local, err := v.OpenLocal()
	switch {
	case kind == tasks.Close && errors.Is(err, halts.ErrDeletedHere):
		return c.AbortOpen(k)
	case err != nil:
		return err
	case kind == tasks.Archive:
		return v.archive(topic, c.Plan, local)
	}
	if ret.IsUndoing() && kind != tasks.Close && c.Plan.Trim < min(local.Start, c.Plan.Goal) { // the copy would fill them as empty
		return halts.Outdatedf("the standby no longer has offsets %d to %d of the deleted topic", c.Plan.Trim, local.Start-1)
	}
	if ret.ToSource != nil { // records that follow the restored ones do no harm
		local.End, v.Marks.LastStable, v.Marks.HighWatermark = c.Plan.Goal, min(v.Marks.LastStable, c.Plan.Goal), c.Plan.Goal
		if b := *v.Bounds; b.High >= c.Plan.Goal {
			b.High, b.End, v.Bounds = c.Plan.Goal, c.Plan.Goal, &b
		}
	}
	defer c.Progress()
	return v.copy(kind, k, c, local)
}

func newCopy(env *host.Env, ret *meta.Return, p tasks.Part) *logcopy.Copy {
	c := &logcopy.Copy{Plan: ret.Topic(p.Topic).Partitions[p.Partition], Producers: writeback.ProducersOf(ret.ID)}
	c.BatchBytes = logcopy.MergedBytes
	c.FillerRecords = c.Plan.Sparse > 0 && ret.Fillers != writeback.FillersRemoved
	if c.FillerRecords && ret.Fillers != writeback.FillersWritten {
		c.Producers = c.Producers.Sparse()
	}
	if t, ok := env.Node.Image().Topic(p.ID); ok {
		settings := env.Config.Topic(t.Record.Configs)
		c.Compacted, c.BatchBytes = settings.Compact, tasks.BatchBytes(settings)
	}
	return c
}

// noteUncopiedEpoch follows a round, which copies up to the last stable offset that it has found at its start.
func (v copyVisit) noteUncopiedEpoch() {
	if v.Marks.History != nil {
		v.Result.UncopiedEpoch, _ = v.Marks.History.EpochForOffset(v.Marks.LastStable)
	}
}

// presentEnd returns how far the local log is to be copied. A return's grows during the task.
func (v copyVisit) presentEnd(ret *meta.Return) types.Offset {
	if ret.ToSource == nil && v.Replica != nil {
		if marks, open := v.Replica.View(); open {
			return marks.HighWatermark
		}
	}
	return v.Marks.HighWatermark
}

func (v copyVisit) copy(kind string, k *target, c *logcopy.Copy, local logcopy.Log) error {
	kafka, err := v.SettledLog()
	if err != nil {
		return err
	}
	if err := v.skipExpired(k.ret, c, kafka, local); err != nil {
		return err
	}
	switch kind {
	case tasks.Close:
		return c.Close(k, kafka, local, v.Marks.LastStable)
	case Sparse:
		return c.WriteSparse(k, kafka, local)
	case Clean:
		v.Result.Cleaned, err = c.Clean(k, kafka, local)
		if v.Result.Cleaned && c.Plan.PlainFillers {
			v.Result.Cleaned, err = v.areFollowersClean(c, kafka)
		}
		return err
	}
	if err := c.Resume(k, kafka, local); err != nil || kind == Pad {
		return err
	}
	compared := local
	compared.Read = v.Reader(&v.ComparedBytes)
	v.ReadBack.Verified = func() types.Offset { return c.Verified.Next }
	v.ReadBack.Verify = func(stored types.Offset) error {
		err := c.Verify(k, v.KafkaLog(kafka.Start, stored), compared)
		if source.CodeOf(err) == errcode.OffsetOutOfRange { // skipExpired decides once the writes are complete
			return nil
		}
		return err
	}
	decided := local
	decided.End = v.Marks.LastStable
	err = c.Write(k, decided)
	switch {
	case errors.Is(err, logcopy.ErrTurnOver):
		return cmp.Or(v.ReadBack.Finish(c.Written.Next), err)
	case err != nil:
		return err
	case kind == Copy: // a DeleteRecords request here may be waiting for this
		return v.ReadBack.Verify(c.Written.Next)
	}
	kafka.End = c.Written.Next
	if err := c.Verify(k, kafka, local); err != nil {
		return err
	}
	if want := local.End + c.Plan.Map.Shift(); kind == Drain && c.Verified.Clean != want {
		return &logcopy.Stop{Reason: logcopy.Mismatch, Detail: fmt.Sprintf("Kafka's log is complete up to offset %d instead of %d", c.Verified.Clean, want)}
	}
	return nil
}

// areFollowersClean reports whether Kafka's followers have removed the filler records too. Each replica compacts by
// itself, and consumers would get fillers outside transactions.
func (v copyVisit) areFollowersClean(c *logcopy.Copy, kafka logcopy.Log) (bool, error) {
	all, _, err := v.Client.Leaderships(v.Ctx, []string{v.Topic})
	if err != nil {
		return false, err
	}
	at := all[v.TopicPartition]
	if len(at.InSync) < len(at.Replicas) {
		return false, errors.New("every replica at Kafka must be in sync, so that it removes the placeholder records")
	}
	for _, follower := range at.InSync {
		if follower == v.View.Leader(v.TopicPartition) {
			continue
		}
		kafka.Read = func(from types.Offset) ([]byte, error) {
			read, err := v.ReadReplica(follower, from, c.Plan.Sparse, nil)
			return read.Batches, err
		}
		if next, err := c.FindFillers(kafka, kafka.Start); err != nil || next < c.Plan.Sparse {
			return false, err
		}
	}
	return true, nil
}

// skipExpired lets a copy continue if Kafka's retention has overtaken its verification, provided that those records were due.
func (v copyVisit) skipExpired(ret *meta.Return, c *logcopy.Copy, kafka, local logcopy.Log) error {
	if kafka.Start <= c.Verified.Next || c.Written.Next <= c.Verified.Next {
		return nil
	}
	due, err := v.dueBelow(ret, local)
	if err == nil && due > 0 && due+c.Plan.Map.Shift() >= kafka.Start {
		c.SkipExpired(kafka)
	}
	return err
}

// dueBelow returns the local offset below which Kafka may delete records. In an undo that is all of them, because
// the topic had that retention all along. A restore must keep every record.
func (v copyVisit) dueBelow(ret *meta.Return, local logcopy.Log) (types.Offset, error) {
	topic, here := v.Env.Node.Image().Topic(v.ID)
	if !here || writeback.OperationOf(ret) == writeback.OpRestore {
		return 0, nil
	}
	settings := v.Env.Config.Topic(topic.Record.Configs)
	switch {
	case !settings.Delete:
		return 0, nil
	case ret.IsUndoing() || ret.Topic(v.Topic).MayExpire:
		return local.End, nil
	}
	return logcopy.ExpiredBelow(local, tasks.RetentionOf(settings), v.Env.Node.Now())
}

// archive saves a local log before it is replaced. Followers do so only if Kafka may not keep all of it.
func (v copyVisit) archive(topic *meta.ReturnTopic, plan meta.ReturnPartition, local logcopy.Log) error {
	if v.Follower != nil && !topic.MayExpire && v.Bounds.Start <= plan.Map.Position(local.Start) {
		return nil
	}
	_, err := v.Keep(vault.CauseReturned, local, func(w io.Writer) error { return logcopy.Export(w, local) })
	return err
}
