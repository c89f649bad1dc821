package vault

import (
	"encoding/json"
	"fmt"
	"path"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// atKafkaFile holds an entry's AtKafka.
const atKafkaFile = "kafka.json"

// AtKafka says where an entry's records should be in Apache Kafka. Only VerifiedBy is evidence that they are.
type AtKafka struct {
	TopicID types.TopicID `json:"topicId"`
	// Map translates the entry's offsets to Kafka's.
	Map meta.OffsetMap `json:"map,omitempty"`
	// PromotedAt is the time of the failover that left a tail.
	PromotedAt types.Millis `json:"promotedAt,omitempty"`
	// WritableFrom is the first offset that clients could write here after that failover, or nil if it is unknown.
	WritableFrom *types.Offset `json:"writableFrom,omitempty"`
	// MayExpire is set if Kafka is expected to delete them, or its offsets cannot confirm them for another reason.
	MayExpire bool `json:"mayExpire,omitempty"`
	// VerifiedBy names the mirror whose return has read all of the records back from Kafka. It is cleared if the
	// mirror stops following Kafka before it has them again.
	VerifiedBy string `json:"verifiedBy,omitempty"`
	// NextEpoch, if positive, is above the leader epochs of the records at Kafka. If their offsets have this epoch or
	// a later one, Kafka has lost them.
	NextEpoch types.LeaderEpoch `json:"nextEpoch,omitempty"`
	// Lost is set once NextEpoch has shown that. KeptTo is then Kafka's offset at which the loss begins.
	// For a saved tail, it is set without KeptTo once a return has found that Kafka's log does not cover its offsets.
	Lost   bool         `json:"lost,omitempty"`
	KeptTo types.Offset `json:"keptTo,omitempty"`
	// Overwritten is set with Lost if Kafka may have had other records at a saved tail's offsets since.
	Overwritten bool `json:"overwritten,omitempty"`
	// Replaces has the ids of shorter copies of a tail, which were purged because this entry has all their batches.
	Replaces []string `json:"replaces,omitempty"`
	// Renumbered is set if Map applies only below its From.
	Renumbered *Renumbered `json:"renumbered,omitempty"`
}

// Renumbered says that an entry's committed records from offset From on are at Kafka's offsets Begin to End.
type Renumbered struct {
	From  types.Offset `json:"from"`
	Begin types.Offset `json:"begin"`
	End   types.Offset `json:"end"`
}

// IsVerified reports whether a return has found all of the entry's records at Kafka.
func (e *Entry) IsVerified() bool { return e.AtKafka != nil && e.AtKafka.VerifiedBy != "" }

// IsLostIn reports whether one of Kafka's topics has lost records of the entry.
func (e *Entry) IsLostIn(topic types.TopicID) bool {
	return e.AtKafka != nil && e.AtKafka.Lost && e.AtKafka.TopicID == topic
}

// FreeBytes returns the free space of the vault's disk.
func (v *Vault) FreeBytes() (int64, error) { return v.opts.FS.FreeBytes(v.opts.Dir) }

// KafkaOffset returns the offset that one of the entry's records should have at Kafka.
func (e *Entry) KafkaOffset(o types.Offset) types.Offset {
	if e.AtKafka == nil {
		return o
	}
	return e.AtKafka.Map.Position(o+1) - 1
}

// NoteAtKafka records where an entry's records should be in Apache Kafka. It keeps Replaces unless at has any.
func (v *Vault) NoteAtKafka(id string, at AtKafka) error {
	return v.annotate(id, atKafkaFile, func(before Entry) (any, func(*Entry)) {
		if at.Replaces == nil && before.AtKafka != nil {
			at.Replaces = before.AtKafka.Replaces
		}
		return at, func(e *Entry) { e.AtKafka = &at }
	})
}

// annotate replaces one of the files next to an entry's manifest. next returns the file's
// content, and the same change for the entry in memory.
func (v *Vault) annotate(id, file string, next func(Entry) (content any, apply func(*Entry))) error {
	if v.opts.ReadOnly {
		return ErrReadOnly
	}
	v.noting.Lock()
	defer v.noting.Unlock()
	e, err := v.Show(id)
	if err != nil {
		return err
	}
	if e.Damaged != "" {
		return fmt.Errorf("%s: %s", id, e.Damaged)
	}
	content, apply := next(e)
	data, err := json.MarshalIndent(content, "", "  ")
	if err != nil {
		return err
	}
	if err := vfs.WriteAtomic(v.opts.FS, path.Join(e.dir, file), append(data, '\n')); err != nil {
		return err
	}
	defer v.changed()
	v.mu.Lock()
	defer v.mu.Unlock()
	if kept, ok := v.entries[id]; ok {
		changed := *kept
		apply(&changed)
		v.putLocked(&changed)
	}
	return nil
}

// readAtKafka loads an entry's AtKafka. If the file is damaged, the entry stays protected.
func (v *Vault) readAtKafka(e *Entry) {
	var err error
	e.AtKafka, err = readNote[AtKafka](v, e, atKafkaFile)
	if err != nil {
		e.AtKafka = &AtKafka{MayExpire: true}
		v.opts.Logger.Warn("cannot read where a vault entry belongs at Kafka", "entry", e.ID, "error", err)
	}
}
