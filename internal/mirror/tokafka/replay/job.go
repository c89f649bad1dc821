package replay

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// Purpose says on whose behalf an entry is replayed.
type Purpose int

// The purposes of a Job.
const (
	ByID      Purpose = iota // the operator has named the entry
	ForReturn                // a return delivers the entry, or has left it to a replay
	ForRestore
)

// Cluster says how a replay's destination is related to the entry's topic.
type Cluster int

// The destinations of a Job.
const (
	// SourceCluster is the topic's source, or this cluster while it mirrors the partition from there.
	SourceCluster Cluster = iota
	ThisCluster
	UnrelatedCluster
)

// Held is a vault entry, with a function that reads its batches.
type Held struct {
	vault.Entry
	Open func(context.Context) (io.ReadCloser, error)
}

// Job is the replay of one vault entry. The command, the HTTP route and a return's delivery only fill in its fields. The job
// decides whether the entry has been replayed already, what is left out, and what the vault records.
type Job struct {
	// Request has the entry, the destination and the operator's options. The job derives the rest.
	Request
	Purpose Purpose
	Cluster Cluster
	// IsDirected is set if the operator has chosen another destination than the entry's own.
	IsDirected bool
	// WithOutput is set if the operator has reviewed the exactly-once output, and wants it too.
	WithOutput bool
	// IsUndecided is set if the operation could not determine which of the entry's transactions are such output.
	IsUndecided bool
	// Partitions is the partition count of the destination's topic, or 0 if the replay has just created that.
	Partitions int32
	// Search, if set, is shared with the jobs of the topic's other entries.
	Search *KeySearch
	// Tails are all entries of the return or restore that has made this entry, in the order of their replay. It is empty if
	// they are unknown.
	Tails []status.SavedTail
	// Vault lists vault entries, and includes the entries of the same partition.
	Vault []Held

	// isAdvised is set once Follow has found out which of the entry's transactions are exactly-once output.
	isAdvised bool
}

// Outcome is the result of a Job.
type Outcome struct {
	Result
	// Record, if set, is what each node that holds the entry must record about this replay. Its time is not set yet.
	Record *vault.Replay
	// Unsafe counts the records that were only found at their own offsets, where a rebuild would still delete them.
	Unsafe int64
}

// SettingsOf returns what a replay needs to know of a local topic.
func SettingsOf(t config.Topic) Settings {
	s := Settings{
		Compact: t.Compact, DeleteRetention: t.DeleteRetentionMs, LogAppendTime: t.LogAppendTime,
		MaxMessageBytes: int(t.MaxMessageBytes),
	}
	if t.Delete {
		s.Retention = t.RetentionMs
	}
	return s
}

// Follow copies into the job what the status of a return or a restore says about an entry that the operator has named by its
// id. Like the operation's own replay, the job then leaves out exactly-once output, unless it only makes a copy.
func (j *Job) Follow(st *status.ReturnStatus) {
	advised := slices.Concat(st.Replayed, st.Unrecovered)
	tails := slices.Concat(advised, st.Withheld, st.Rewritten, st.ToReview)
	at := slices.IndexFunc(tails, j.isOwnTail)
	if at < 0 {
		return
	}
	if j.isCopy() {
		tails[at].RewrittenProducers, tails[at].OwnTransactions = nil, nil
	}
	j.Tails = tails
	j.isAdvised = at < len(advised) && !st.Unadvised
}

// isCopy reports whether the records go to another topic than the one that applications read them from.
func (j *Job) isCopy() bool { return j.Topic != j.Entry.Topic || j.Cluster == UnrelatedCluster }

// mayHaveUnknownOutput reports whether any of the entry's transactions may be output that an application writes again.
func (j *Job) mayHaveUnknownOutput() bool {
	return j.IsUndecided || j.Purpose == ByID && !j.isAdvised && !j.isCopy()
}

func (j *Job) isOwnTail(t status.SavedTail) bool { return t.Entry == j.Entry.ID }

// tail returns what the operation knows of the entry, which may be nothing.
func (j *Job) tail() status.SavedTail {
	if at := slices.IndexFunc(j.Tails, j.isOwnTail); at >= 0 {
		return j.Tails[at]
	}
	return status.SavedTail{}
}

// isKept reports whether the destination has the entry's records behind the groups' positions, because of an append.
func (j *Job) isKept() bool { return j.tail().Kept && !j.isCopy() }

// keptEnd returns where the kept tail ends that has this entry's records. It can go on in further entries.
func (j *Job) keptEnd() types.Offset {
	own, end := j.tail(), j.Entry.To
	byStart := func(a, b status.SavedTail) int { return cmp.Compare(a.From, b.From) }
	for _, t := range slices.SortedFunc(slices.Values(j.Tails), byStart) {
		if t.Kept && t.Topic == own.Topic && t.Partition == own.Partition && t.From <= end {
			end = max(end, t.To)
		}
	}
	return end
}

// IsPlaced reports whether the records' keys choose their partitions.
func (j *Job) IsPlaced() bool { return len(j.tail().Repartitioned) > 0 && !j.IsDirected }

// Done returns the earlier replay that leaves the job nothing to write, or nil. Retention may have removed its records
// from the topic since.
func (j *Job) Done() *vault.Replay {
	if j.Insist {
		return nil
	}
	for _, r := range j.Entry.Replays {
		if j.hasReached(r) && (r.Delivered || !j.isKept()) && (!r.Partial || j.hasLeftOnlyOutput(r) && !j.WithOutput) {
			return &r
		}
	}
	return nil
}

// hasLeftOnlyOutput reports whether a replay of a return's tail has dealt with all but the exactly-once output.
func (j *Job) hasLeftOnlyOutput(r vault.Replay) bool {
	own := j.tail()
	return r.Undecided && !r.Uncertain && len(own.RewrittenProducers) > 0 && own.ReturnEnd > 0
}

// hasReached reports whether an earlier replay went to the job's destination. A tail that was written to the standby's topic is
// part of that topic's history on both clusters, whatever their topic ids. So is a tail whose delivery only the ledger has
// recorded.
func (j *Job) hasReached(r vault.Replay) bool {
	wentHere := r.TopicID == j.Entry.TopicID || r.TopicID.IsZero()
	isInHistory := j.Entry.Cause == vault.CauseSourceTail && wentHere && j.Cluster != UnrelatedCluster
	return r.Topic == j.Topic && r.Partition == j.Partition && (r.TopicID == j.TopicID || isInHistory)
}

// Selection returns the complete request, which Export and Count take too.
func (j *Job) Selection() Request {
	r, own := j.Request, j.tail()
	r.Rewritten, r.Own = own.RewrittenProducers, own.OwnTransactions
	r.Divergence, r.ReturnEnd = own.Divergence, own.ReturnEnd
	r.Earlier = j.earlierEntries(own)
	r.siblings = j.siblingsOf()
	if at := j.Entry.AtKafka; j.Cluster == ThisCluster && j.TopicID == j.Entry.TopicID && at != nil {
		r.WritableFrom = cmp.Or(r.WritableFrom, at.WritableFrom)
	}
	r.keepsProducerIDs = r.WritableFrom != nil
	if j.Entry.Retries.IsFinal() && !j.isCopy() {
		r.Retries = j.Entry.Retries
	}
	r.lacksNewer = j.lacksNewer(r.Retries)
	r.holdsTransactions = !j.WithOutput && j.mayHaveUnknownOutput()
	if earlier := j.progressSoFar(); len(earlier) > 0 {
		r.settledEarlier = newOffsetSet(&r.Entry, earlier)
	}
	if j.WithOutput {
		r.onlyOutput = slices.ContainsFunc(r.Entry.Replays, func(done vault.Replay) bool {
			return done.Topic == r.Topic && j.hasLeftOnlyOutput(done)
		})
		if !r.onlyOutput {
			r.Rewritten, r.Own = nil, nil
		}
	}
	switch {
	case j.Purpose == ForRestore: // a restore leaves none of the entry's records in place
		r.Deliver = true
		r.CommittedFrom = own.From
	case j.isKept():
		r.Deliver, r.TailEnd = true, j.keptEnd()
	}
	for _, e := range j.Vault {
		if e.TopicID != r.Entry.TopicID || e.Partition != r.Entry.Partition {
			continue
		}
		r.SameLog = append(r.SameLog, e.ID)
		r.NewestSaved = max(r.NewestSaved, e.MaxTimestamp)
		if hasStay(e.Entry, own.Divergence) {
			r.Stay = &Request{Entry: e.Entry, Open: e.Open}
		}
	}
	return r
}

// earlierEntries returns the ids of the operation's entries whose records precede this entry's records in the destination.
func (j *Job) earlierEntries(own status.SavedTail) (ids []string) {
	at := slices.IndexFunc(j.Tails, j.isOwnTail)
	for i, t := range j.Tails {
		precedes := i < at && t.Partition == own.Partition
		if len(own.Repartitioned) > 0 { // these records can go to any partition, and follow the entries that keep their partitions
			precedes = i < at || len(t.Repartitioned) == 0
		}
		if t.Generation != own.Generation && len(t.Repartitioned)+len(own.Repartitioned) > 0 {
			precedes = t.Generation < own.Generation
		}
		if t.Topic == own.Topic && precedes {
			ids = append(ids, t.Entry)
		}
	}
	return ids
}

// hasStay reports whether a return has moved the records that follow a divergence to an entry. d may be nil.
func hasStay(e vault.Entry, d *meta.Divergence) bool {
	if d == nil || d.Stay == nil {
		return false
	}
	hasFirst := e.Cause == vault.CauseReturned || e.Cause == log.CauseTimeline && e.From <= d.Stay.From
	isIntact := e.Damaged == "" && e.DamagedBytes == 0
	return hasFirst && e.To == d.Stay.To && e.At >= d.At && isIntact
}

// Run writes the records that are due and that the destination does not have.
func (j *Job) Run(ctx context.Context) (out Outcome, err error) {
	r := j.Selection()
	if r.InOrder {
		r.settled = newOffsetSet(&r.Entry, j.progressSoFar())
	}
	switch done := j.Done(); {
	case done != nil:
		out.Result = Result{
			Entry: j.Entry.ID, Topic: j.Topic, Partition: j.Partition, DryRun: j.DryRun, Present: done.Records,
			FirstOffset: types.NoOffset, LastOffset: types.NoOffset,
		}
		return out, nil
	case j.IsPlaced() && j.Local != nil:
		return out, ErrNeedsClient
	case j.IsPlaced() && j.Partitions > 0:
		out.Result, err = RunPlaced(ctx, r, j.Partitions, j.tail().Repartitioned)
	default:
		out.Result, err = Run(ctx, r)
	}
	if err != nil || j.Cluster == UnrelatedCluster {
		return out, err
	}
	staysInPlace := j.Purpose == ForReturn || j.Cluster == ThisCluster || j.Entry.IsLostIn(j.TopicID)
	if !staysInPlace {
		out.Unsafe = out.InPlace
	}
	if !j.DryRun {
		out.Record = j.recordOf(out)
	}
	if out.Record != nil && !out.Record.HasEnded() && r.settled != nil {
		out.Record.Settled = r.settled.bits
	}
	return out, nil
}

// ErrNeedsClient is the error of a job on one partition's leader, if its records belong in several partitions.
var ErrNeedsClient = errors.New("the records were in a topic with another number of partitions; " +
	"use `tidemark vault replay`, which places them by their keys")

// recordOf returns what the vault records about a replay, or nil if the replay has to be repeated. If a repetition would leave
// out the same records, the result is marked as partial, which keeps the entry protected.
func (j *Job) recordOf(out Outcome) *vault.Replay {
	if out.Transactional > 0 {
		return nil
	}
	unfinished := out.Unsafe + out.Open + out.Excluded + out.Older + out.Unselected
	waiting := out.Uncertain + out.Rewritten
	if unfinished > 0 && j.Purpose != ForRestore {
		return nil
	}
	if out.Overtaken > 0 {
		return j.progressOf(out)
	}
	return &vault.Replay{
		Topic: j.Topic, TopicID: j.TopicID, Partition: j.Partition, Records: out.Replayed + out.Present,
		Delivered: j.isKept(),
		Partial:   unfinished+waiting > 0,
		Undecided: waiting+out.Open > 0,
		Uncertain: out.Uncertain > 0,
	}
}

// progressOf returns what the vault records about a replay that has left out records whose keys have newer values.
func (j *Job) progressOf(out Outcome) *vault.Replay {
	return &vault.Replay{
		Topic: j.Topic, TopicID: j.TopicID, Partition: j.Partition, Records: out.Replayed + out.Present,
		Delivered: j.isKept(), Partial: true, Overtaken: out.Overtaken, Unchecked: out.Unchecked,
	}
}
