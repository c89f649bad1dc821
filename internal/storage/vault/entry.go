package vault

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// manifestFile describes an entry, manifestVersion is its format.
const (
	manifestFile    = "manifest.json"
	manifestVersion = 1
	manifestLimit   = 16 << 20 // bytes: more is damage
)

// Entry is one kept removal, as in its manifest.json.
//
// Invariant I-04: the files of an entry hold every byte of the removal; an entry
// that lists is whole, and synced before a cut relies on it.
type Entry struct {
	Version   int           `json:"v"`
	ID        string        `json:"id"`
	Topic     string        `json:"topic"`
	Partition int32         `json:"partition"`
	TopicID   types.TopicID `json:"topicId"`
	Cause     log.Cause     `json:"cause"`
	// OrderedBy is empty in entries written before it was noted.
	OrderedBy log.Order `json:"orderedBy,omitempty"`
	Note      string    `json:"note,omitempty"`
	// GapOf names the mirror if the entry has the records before a gap at its source.
	GapOf string `json:"gapOf,omitempty"`

	From    types.Offset `json:"from"` // first offset that went
	To      types.Offset `json:"to"`   // end, exclusive
	Records int64        `json:"records"`
	Batches int64        `json:"batches"`
	Bytes   int64        `json:"bytes"`
	// Hidden counts the Records that are transaction markers or aborted. Release 0.7.0 and earlier ones leave it 0.
	Hidden int64 `json:"hiddenRecords,omitempty"`
	// MinTimestamp and MaxTimestamp bound the batches' times, -1 without one.
	MinTimestamp types.Millis `json:"minTimestamp"`
	MaxTimestamp types.Millis `json:"maxTimestamp"`

	// HighWatermark is the log's before the cut; records below it were committed
	// as far as this replica knew.
	HighWatermark       types.Offset `json:"highWatermark"`
	LeaderHighWatermark types.Offset `json:"leaderHighWatermark"` // -1 if unknown
	BelowHighWatermark  int64        `json:"recordsBelowHighWatermark"`
	Epochs              []EpochStart `json:"epochs"`       // of the removed batches
	EpochsBefore        []EpochStart `json:"epochsBefore"` // the whole history before the cut
	TimelinesBefore     any          `json:"timelinesBefore,omitempty"`
	TimelinesAfter      any          `json:"timelinesAfter,omitempty"`
	At                  types.Millis `json:"at"` // when it was cut
	Files               []FileEntry  `json:"files"`
	DamagedBytes        int64        `json:"damagedBytes,omitempty"` // bytes that were no whole batch, kept as they were

	// View is the entry's place in __vault.<topic>.
	View *EntryView `json:"view,omitempty"`
	// Replays are where the records were written again; they aren't in the manifest.
	Replays []Replay `json:"replays,omitempty"`
	// AtKafka is set for entries of a return or a saved tail. It is not in the manifest.
	AtKafka *AtKafka `json:"atKafka,omitempty"`
	// Truncated is set for a tail that was removed from Kafka's files. It is not in the manifest.
	Truncated *Truncated `json:"truncated,omitempty"`
	// Retries is set once the standby has compared a tail with its own log. It is not in the manifest.
	Retries *Retries `json:"retries,omitempty"`
	// Damaged says what is wrong with an entry that can't be read; it isn't in the manifest.
	Damaged string `json:"damaged,omitempty"`
	// State is set by List and Show. It is not in the manifest.
	State State `json:"state,omitempty"`

	dir     string // its folder
	settled bool   // this process has synced it
}

// DataRecords counts the records that applications may need.
func (e *Entry) DataRecords() int64 { return e.Records - e.Hidden }

// EpochStart is a leader epoch and the first offset it has.
type EpochStart struct {
	Epoch types.LeaderEpoch `json:"epoch"`
	Start types.Offset      `json:"start"`
}

// FileEntry is one file of raw batches.
type FileEntry struct {
	Name   string       `json:"name"` // 20 digits and .log, as Kafka names segments
	From   types.Offset `json:"from"`
	To     types.Offset `json:"to"`
	Bytes  int64        `json:"bytes"`
	Linked bool         `json:"linked"` // a hard link of the segment, not a copy
}

// folderOf is the folder of a partition's entries.
func folderOf(topic string, partition int32) string {
	return types.TopicPartition{Topic: topic, Partition: partition}.String()
}

// name gives an entry its folder. A damaged one of the same removal keeps its name: what of it
// can be read is an operator's to look at, and no cut may wait for that.
func (v *Vault) name(e *Entry) {
	id := e.ID
	for n := 2; ; n++ {
		e.dir = path.Join(v.opts.Dir, folderOf(e.Topic, e.Partition), e.ID)
		if _, err := v.opts.FS.Stat(e.dir); err != nil {
			return
		}
		e.ID = fmt.Sprintf("%s-%d", id, n)
	}
}

// readEntry reads a manifest; what can't be read is told as damaged, not hidden.
func (v *Vault) readEntry(folder, id string) *Entry {
	name := path.Join(v.opts.Dir, folder, id, manifestFile)
	damaged := func(err error) *Entry {
		v.opts.Logger.Warn("vault entry can't be read", "entry", path.Dir(name), "error", err)
		return &Entry{ID: path.Join(folder, id), Topic: folder, Partition: -1, Damaged: err.Error(), dir: path.Dir(name)}
	}
	data, err := vfs.ReadFile(v.opts.FS, name, manifestLimit)
	if err != nil {
		return damaged(err)
	}
	var e Entry
	if err := json.Unmarshal(data, &e); err != nil {
		return damaged(fmt.Errorf("%s: %w", name, err))
	}
	if e.Version != manifestVersion || e.ID != id || folderOf(e.Topic, e.Partition) != folder {
		return damaged(fmt.Errorf("%s: version %d of entry %q in %s", name, e.Version, e.ID, folderOf(e.Topic, e.Partition)))
	}
	e.Damaged, e.Replays, e.dir = "", nil, path.Dir(name)
	v.readReplays(&e)
	v.readAtKafka(&e)
	v.readTruncated(&e)
	v.readRetries(&e)
	return &e
}

// readNote decodes an optional file in an entry's directory. It returns nil if the file is absent or cannot be read.
func readNote[T any](v *Vault, e *Entry, file string) (*T, error) {
	data, err := vfs.ReadFile(v.opts.FS, path.Join(e.dir, file), manifestLimit)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	note := new(T)
	if err == nil {
		err = json.Unmarshal(data, note)
	}
	if err != nil {
		return nil, err
	}
	return note, nil
}
