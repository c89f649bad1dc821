package vault

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// replaysFile lists, beside the manifest, where an entry was replayed to.
const replaysFile = "replays.json"

// Replay says that an entry's records were written into a topic again.
type Replay struct {
	Topic     string        `json:"topic"`
	TopicID   types.TopicID `json:"topicId,omitzero"`
	Partition int32         `json:"partition"`
	Records   int64         `json:"records"` // written, then or in earlier tries
	At        types.Millis  `json:"at"`
	// Delivered is set if the records were written although an append has left them in their topic.
	Delivered bool `json:"delivered,omitempty"`
	// Partial is set if the replay left out records that may exist nowhere else.
	Partial bool `json:"partial,omitempty"`
	// Undecided is set too if the operator has not chosen that: their keys may have been deleted, their transactions
	// are unfinished, or they are exactly-once output.
	Undecided bool `json:"undecided,omitempty"`
	// Uncertain is set with Undecided if keys are the reason, or one of them.
	Uncertain bool `json:"uncertain,omitempty"`
	// Overtaken counts the records that a replay in order has left out, because their keys have newer ones. Such a replay
	// is Partial, and only records its progress.
	Overtaken int64 `json:"overtaken,omitempty"`
	// Unchecked counts those of them that it has left out only because newer records are gone, or may be their retries.
	Unchecked int64 `json:"unchecked,omitempty"`
	// Settled then has a bit for each offset from the entry's first on, which is set if the record was written or found.
	// It is absent for a very large entry.
	Settled []byte `json:"settled,omitempty"`
}

// HasEnded is false for a replay that leaves its entry waiting for the same reason as before.
func (r Replay) HasEnded() bool { return r.Overtaken == 0 }

// IsFromSource reports whether the records belong in a topic of a mirror's source.
func (e *Entry) IsFromSource() bool {
	return e.IsImported() || e.AtKafka != nil || e.Cause == log.CauseConsistent
}

// IsReplayed reports whether a replay has covered the whole entry. Records from Kafka count only in their own topic,
// because a copy for review is no recovery.
func (e *Entry) IsReplayed() bool {
	return slices.ContainsFunc(e.Replays, func(r Replay) bool { return !r.Partial && (r.Topic == e.Topic || !e.IsFromSource()) })
}

// NoteReplay writes down a replay that is complete. A later one into the same
// partition replaces it.
func (v *Vault) NoteReplay(id string, r Replay) error {
	return v.annotate(id, replaysFile, func(e Entry) (any, func(*Entry)) {
		list := append(slices.DeleteFunc(slices.Clone(e.Replays), func(o Replay) bool {
			return o.Topic == r.Topic && o.TopicID == r.TopicID && o.Partition == r.Partition
		}), r)
		return list, func(e *Entry) { e.Replays = list }
	})
}

// readReplays reads the notes; what can't be read is told and counts as none.
func (v *Vault) readReplays(e *Entry) {
	data, err := vfs.ReadFile(v.opts.FS, path.Join(e.dir, replaysFile), manifestLimit)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil {
		err = json.Unmarshal(data, &e.Replays)
	}
	if err != nil {
		e.Replays = nil
		v.opts.Logger.Warn("cannot read the replay history", "entry", e.ID, "error", err)
	}
}
