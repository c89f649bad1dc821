package writeback

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Survey compares a local partition with Kafka's. Kafka's offsets are zero if it has none.
type Survey struct {
	Start, End           types.Offset
	KafkaStart, KafkaEnd types.Offset
	// Tail is the Kafka offset up to which the logs agree under Map, which an aborted return left.
	Tail types.Offset
	Map  meta.OffsetMap
	// Renumbered is set if an aborted return has renumbered records. The last element of Map then only relates the
	// ends of that copy. Spoiled is set if the copy cannot be continued.
	Renumbered, Spoiled bool
	// Mirrored is the offset up to which the local log was fetched from this Kafka partition.
	Mirrored types.Offset
	// Identical is the offset below which Kafka has this cluster's own batches, with their leader epochs. It is at most Tail,
	// and only the survey for a guest finds it.
	Identical types.Offset `json:",omitempty"`
	// FirstAt is the time of the first batch of records to write, or the present if there is none. It is zero if unknown.
	FirstAt types.Millis
	// NewerGaps counts the offsets from Shared on that compaction has emptied here.
	NewerGaps int64 `json:",omitempty"`
	// HasFuture is set if a local record has a timestamp more than FutureMs ahead.
	HasFuture bool
	// Undecided is set if Kafka has an open transaction or unreplicated records.
	Undecided bool
	// Blanks, if Undecided is set, counts the offsets from Shared on that have only abort markers here, or nothing.
	Blanks int64 `json:",omitempty"`
	// CommittedHere is set if a transaction is committed here and not at Kafka, which has lost its marker or never had it.
	CommittedHere bool
	// Overtaken is at most how many records of the tail have a key that was written here since the failover. It includes a
	// truncated tail, and is 0 for a compacted topic.
	Overtaken int64 `json:",omitempty"`
	// ContestsTruncated is set if Kafka's tail has later leader epochs at the offsets of a truncated one.
	ContestsTruncated bool `json:",omitempty"`
	// HasSchemas is set if the partition is a schema registry's.
	HasSchemas bool `json:",omitempty"`
	// Expired counts the unmirrored offsets that Kafka has deleted before they could be saved.
	Expired int64 `json:",omitempty"`
	// TailRecords and TailBytes measure what only Kafka has.
	TailRecords, TailBytes int64
	TailTransactional      bool
	Writers                TailWriters
	Backlog                Backlog
	// Forecast is nil if none was requested.
	Forecast *Forecast
	// LogBytes is the size of the local log.
	LogBytes int64
	// At is the time of End.
	At types.Millis
}

// Backlog measures the records to be written.
type Backlog struct {
	Records, Bytes, Gaps int64
	Transactional        bool
	// Markers counts the ends of transactions.
	Markers int64
	// KafkaProducers is above the ids that a Kafka has given to the producers of these records, or 0 if there are none.
	KafkaProducers types.ProducerID `json:",omitempty"`
}

// Add includes another backlog.
func (b *Backlog) Add(o Backlog) {
	b.Records, b.Bytes, b.Gaps = b.Records+o.Records, b.Bytes+o.Bytes, b.Gaps+o.Gaps
	b.Transactional, b.Markers = b.Transactional || o.Transactional, b.Markers+o.Markers
	b.KafkaProducers = max(b.KafkaProducers, o.KafkaProducers)
}

// Shared is the local offset up to which the logs agree.
func (s Survey) Shared() types.Offset { return s.Tail - s.Map.Shift() }

// SameBelow is the offset below which the two logs have each record at the same offset.
func (s Survey) SameBelow() types.Offset {
	if len(s.Map) > 0 {
		return s.Map[0].Above
	}
	return s.Tail
}

// Shifts reports whether the records to be written would get other offsets after Kafka's end.
func (s Survey) Shifts() bool { return s.Tail < s.KafkaEnd || s.Start > s.Shared() || len(s.Map) > 0 }

// SkipsWrites reports whether retention has deleted writes here that Kafka never got, while Kafka has older records.
func (s Survey) SkipsWrites() bool { return s.Start > s.Shared() && s.KafkaStart < s.KafkaEnd }

// Reasons why the operator must choose between append and rebuild.
var (
	ErrTail       = errors.New("holds records at Kafka that this cluster does not have")
	ErrTombstones = errors.New("may have lost tombstones to compaction here, so deleted keys could survive at Kafka")
	ErrOutdated   = errors.New("has lost updates to retention here, so Kafka would keep outdated values")
)

// Mode decides how a topic is returned. chosen is the operator's choice, if any. tombstonesExpire
// is set for a topic that has been written here for longer than delete.retention.ms.
func Mode(exists bool, chosen string, partitions []Survey, tombstonesExpire bool) (string, error) {
	switch {
	case !exists:
		return meta.ModeCreate, nil
	case chosen != "":
		return chosen, nil
	case slices.ContainsFunc(partitions, func(s Survey) bool { return s.Tail < s.KafkaEnd }):
		return "", ErrTail
	case tombstonesExpire && slices.ContainsFunc(partitions, func(s Survey) bool { return s.Backlog.Gaps > 0 && s.KafkaStart < s.KafkaEnd }):
		return "", ErrTombstones
	case slices.ContainsFunc(partitions, func(s Survey) bool { return len(s.Map) > 0 }):
		return meta.ModeAppend, nil
	}
	return meta.ModeContinue, nil
}

// Place decides where a partition's records go. recopy reports that truncating the local log
// to its failover point would not leave a prefix of Kafka's.
func Place(mode string, s Survey) (p meta.ReturnPartition, recopy bool) {
	p = meta.ReturnPartition{Tail: s.Tail, End: s.KafkaEnd, Begin: s.KafkaEnd}
	switch mode {
	case meta.ModeCreate, meta.ModeRebuild:
		p.Begin, p.Trim, recopy = 0, s.Start, true
	case meta.ModeContinue:
		if s.Start > s.KafkaEnd {
			p.Trim = s.Start
		}
	default:
		p.Map = slices.Clone(s.Map)
		if from := max(s.Shared(), s.Start); s.Tail < s.KafkaEnd || from > s.Shared() {
			p.Map = append(p.Map, meta.OffsetShift{Above: s.Shared(), From: from, To: s.KafkaEnd})
		}
		recopy = len(p.Map) > 0 && s.Start > s.Mirrored
	}
	p.Verified, p.Goal = p.Begin, s.End+p.Map.Shift()
	return p, recopy || s.Shared() < s.Mirrored || s.CommittedHere
}

// PlanID identifies what a return does to Kafka. It leaves out local offsets, which clients keep moving.
func PlanID(r *meta.Return) string {
	h := sha256.New()
	fmt.Fprintf(h, "%q %t %t %t %#v\n", r.ClusterID, r.Markers, r.Direct, r.LiftFence, r.Settings)
	if r.Guest {
		fmt.Fprintln(h, "guest")
	}
	if r.MoveClients {
		fmt.Fprintln(h, "clients")
	}
	if len(r.GroupSettings) > 0 {
		fmt.Fprintf(h, "%#v\n", r.GroupSettings)
	}
	if len(r.Carry) > 0 {
		fmt.Fprintf(h, "%q %#v %#v\n", r.Carry, r.ACLs, r.Quotas)
	}
	if !r.Deletions.IsEmpty() {
		fmt.Fprintf(h, "%#v\n", r.Deletions)
	}
	if !r.Users.IsEmpty() {
		fmt.Fprintf(h, "%#v\n", r.Users)
	}
	if len(r.Defaults) > 0 {
		fmt.Fprintf(h, "%#v\n", r.Defaults)
	}
	for _, t := range r.Topics {
		fmt.Fprintf(h, "%q %s %s %q %d %#v\n", t.Name, t.ID, t.KafkaID, t.Mode, t.Replicas, t.Settings)
		if t.Renumber {
			fmt.Fprintln(h, "renumber")
		}
		if t.RaisesEpochs {
			fmt.Fprintln(h, "elections")
		}
		if t.Replay != nil {
			fmt.Fprintln(h, t.Replay.Scope)
		}
		if t.Deliver {
			fmt.Fprintln(h, "deliver", r.DeliversInOrder())
		}
		if len(t.Dropped) > 0 {
			fmt.Fprintln(h, t.Dropped)
		}
		for _, p := range t.Partitions {
			fmt.Fprintln(h, p.Tail, p.End, p.Trim > p.Begin && p.Begin > 0)
			if r.Guest {
				fmt.Fprintln(h, p.Begin)
			}
			if p.Start > 0 || !p.ObsoleteTail.IsZero() {
				fmt.Fprintln(h, p.Start > 0, p.ObsoleteTail)
			}
		}
	}
	return hex.EncodeToString(h.Sum(nil)[:6])
}

// Written lists the topics that aborted returns wrote to. A later return continues them, unless they still have
// filler records. last may be nil.
func Written(last *meta.Return) []meta.ReturnTopic {
	switch {
	case last == nil:
		return nil
	case !last.Prepared:
		return last.Earlier
	}
	list := slices.DeleteFunc(slices.Clone(last.Earlier), func(t meta.ReturnTopic) bool { return last.Topic(t.Name) != nil })
	if last.Phase == meta.ReturnAborted {
		for _, t := range last.Topics {
			if !last.HasPrepared(t.Name) {
				continue
			}
			t.Settings, t.Partitions = nil, slices.Clone(t.Partitions)
			for n := 0; n < len(t.Partitions) && last.Fillers == FillersRemoved; n++ {
				t.Partitions[n].Sparse = 0
			}
			if t.Renumber {
				t.Series = last.SeriesOf(&t)
			}
			keepEarlierCopies(&t, last.Earlier)
			list = append(list, t)
		}
	}
	return list
}

// IsUnfed reports whether a partition was planned for a guest, which has given Kafka none of its records.
func IsUnfed(p meta.ReturnPartition) bool { return p.Assignment != nil && p.ProvedIn == 0 }

// WasFed reports whether a guest has truncated all replicas of a partition in an aborted return. earlier may be nil.
func WasFed(earlier *meta.ReturnTopic, partition int32) bool {
	return earlier != nil && int(partition) < len(earlier.Partitions) && earlier.Partitions[partition].ProvedIn > 0
}

// keepEarlierCopies gives a topic's unfed partitions the plans of the aborted return before it, whose records may be there.
func keepEarlierCopies(t *meta.ReturnTopic, earlier []meta.ReturnTopic) {
	i := slices.IndexFunc(earlier, func(e meta.ReturnTopic) bool { return e.Name == t.Name && e.KafkaID == t.KafkaID })
	if i < 0 {
		return
	}
	before, kept := earlier[i], 0
	for n := range min(len(t.Partitions), len(before.Partitions)) {
		if IsUnfed(t.Partitions[n]) {
			t.Partitions[n] = before.Partitions[n]
			kept++
		}
	}
	if kept == len(before.Partitions) {
		t.Renumber, t.Series = before.Renumber, before.Series
	}
}

// RequestAbort turns a return around. Once Kafka is the primary, that takes force.
func RequestAbort(r *meta.Return, force bool) error {
	if !r.Active() {
		return errors.New("no return is in progress")
	}
	event := BeginAbort
	if force {
		event = ForceAbort
	}
	if _, allowed := Next(OpReturn, r.Phase, event); !allowed {
		return errors.New("the return cannot be aborted, because Kafka is already the primary; if Kafka has been lost, add --force")
	}
	r.Halted, r.HaltCode, r.Force = "", "", r.Force || force
	Advance(r, event)
	return nil
}
