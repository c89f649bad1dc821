package vault

import (
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// truncatedFile holds an entry's Truncated.
const truncatedFile = "truncated.json"

// Truncated marks a tail that was saved so that it could be removed from the files of a stopped Kafka.
type Truncated struct {
	// FailedOverAt is the time of the promotion that left the tail behind.
	FailedOverAt types.Millis `json:"failedOverAt"`
	// Point is where the tail begins. Earlier batches of the entry begin transactions that commit in it.
	Point types.Offset `json:"point"`
	// Digests are those of the uploads that the entry holds.
	Digests []string `json:"digests"`
	// Producers have transactions in the entry that are not aborted, and Plain is set if it has other records.
	Producers []types.ProducerID `json:"producers,omitempty"`
	Plain     bool               `json:"plain,omitempty"`
	// FirstCommitAt is the time of the oldest commit marker, or 0.
	FirstCommitAt types.Millis `json:"firstCommitAt,omitempty"`
}

// EpochAt returns the leader epoch of one of the entry's offsets, or NoLeaderEpoch for any other.
func (e *Entry) EpochAt(offset types.Offset) types.LeaderEpoch {
	for _, start := range slices.Backward(e.Epochs) {
		if start.Start <= offset && offset < e.To {
			return start.Epoch
		}
	}
	return types.NoLeaderEpoch
}

// EntriesOf returns a partition's entries, oldest first.
func (v *Vault) EntriesOf(tp types.TopicPartition) []Entry { return v.of(tp) }

// NoteTruncated marks an entry. It purges the shorter tails of other replicas whose batches are all in that entry.
// Calls for one partition must not overlap.
func (v *Vault) NoteTruncated(id string, t Truncated) error {
	e, err := v.Show(id)
	if err != nil {
		return err
	}
	contained, err := v.containedIn(&e, func(Entry) bool { return true })
	if err != nil {
		return err
	}
	for _, other := range append(contained, e) {
		if other.Truncated != nil {
			t.Digests = slices.Concat(t.Digests, other.Truncated.Digests)
		}
	}
	t.Digests = slices.Compact(slices.Sorted(slices.Values(t.Digests)))
	err = v.annotate(id, truncatedFile, func(Entry) (any, func(*Entry)) {
		return t, func(e *Entry) { e.Truncated = &t }
	})
	if err != nil {
		return err
	}
	return v.replace(&e, contained)
}

// containedIn returns the wanted entries of the same kind that have not been replayed, and whose batches another one has.
func (v *Vault) containedIn(whole *Entry, isWanted func(Entry) bool) (contained []Entry, err error) {
	for _, e := range v.of(types.TopicPartition{Topic: whole.Topic, Partition: whole.Partition}) {
		isAlike := e.ID != whole.ID && e.TopicID == whole.TopicID && e.Cause == CauseSourceTail && e.Cause == whole.Cause
		if !isAlike || !isWanted(e) || e.From < whole.From || e.To > whole.To || len(e.Replays) > 0 || e.DamagedBytes > 0 {
			continue
		}
		var part summary
		err := v.eachBatch(&e, func(h *batch.Header, _ []byte) error {
			part.batches = append(part.batches, fingerprintOf(h))
			return nil
		})
		if err != nil {
			return nil, err
		}
		holds, err := v.holds(whole, nil, &part)
		if err != nil {
			return nil, err
		}
		if holds {
			contained = append(contained, e)
		}
	}
	return contained, nil
}

// readTruncated loads an entry's Truncated. Without it, the entry stays protected and can be replayed by its id.
func (v *Vault) readTruncated(e *Entry) {
	var err error
	e.Truncated, err = readNote[Truncated](v, e, truncatedFile)
	if err != nil {
		v.opts.Logger.Warn("cannot read which truncation a vault entry belongs to; replay it by its id",
			"entry", e.ID, "error", err)
	}
}
