package meta

import (
	"fmt"
	"iter"
	"slices"

	"tidemark/internal/core/types"
)

// LedgerVersion is the version of a LedgerRecord.
const LedgerVersion = 1

// The kinds of records in the ledger.
const (
	LedgerSaved     = "saved"     // they were never mirrored, and no return has dealt with them; from level 14 on
	LedgerTail      = "tail"      // a return or a truncation has removed them at Kafka
	LedgerKept      = "skipped"   // they stay at Kafka, where an append moves groups past them
	LedgerDisplaced = "displaced" // a return had written them, and Kafka has lost them
	LedgerRemoved   = "removed"   // a restore has removed them at the source
	LedgerLost      = "lost"      // they had been mirrored, and Kafka has lost them or a failover has truncated them
	LedgerDeleted   = "deleted"   // they were never mirrored, and a client has deleted their topic here
	LedgerLeftover  = "leftover"  // they were still owed when another return or restore followed theirs
)

// The states of a LedgerRecord, in the order in which it passes them.
const (
	LedgerOwed      = "owed"
	LedgerPartial   = "partial" // a replay has left out records that need a review
	LedgerDelivered = "delivered"
)

// LedgerStates lists the states in that order.
var LedgerStates = []string{LedgerOwed, LedgerPartial, LedgerDelivered}

// LedgerRecord describes a vault entry whose records applications are missing, or were until their replay.
// It outlives the vaults that hold them. The operator waives the records by purging all copies, which deletes it.
type LedgerRecord struct {
	V      int    `json:"v"`
	Mirror string `json:"mirror"`
	Kind   string `json:"kind"`
	State  string `json:"state"`
	// Holders are the nodes with a readable copy, sorted.
	Holders []types.BrokerID `json:"holders,omitempty"`

	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	From      types.Offset `json:"from"`
	To        types.Offset `json:"to"`
	Records   int64        `json:"records"`
	// TopicID is the topic that had the records, if that is known, and SavedAt when the first holder saved them.
	TopicID types.TopicID `json:"topicId,omitzero"`
	SavedAt types.Millis  `json:"savedAt,omitempty"`

	// Return is the id of the return that offers the replay. Pending is set until that has finished.
	Return  string `json:"return,omitempty"`
	Pending bool   `json:"pending,omitempty"`
	// Carried is set if an earlier return has removed the records, and Truncated if a truncation has.
	Carried   bool `json:"carried,omitempty"`
	Truncated bool `json:"truncated,omitempty"`
	// Overwritten is set if Kafka has lost them, and may have had other records at their offsets since.
	Overwritten bool `json:"overwritten,omitempty" level:"14"`
	// Older is set if they precede the failover point or the restored time.
	Older bool `json:"older,omitempty"`
	// Successor is set if their topic had replaced the restored one. Start is the first offset of a restore's entry.
	Successor bool         `json:"successor,omitempty"`
	Start     types.Offset `json:"start,omitempty"`

	// The others are what a replay needs.
	Replay     TailReplay   `json:"replay,omitzero"`
	Divergence *Divergence  `json:"divergence,omitempty"`
	ReturnEnd  types.Offset `json:"returnEnd,omitempty"`
	// Compacted was written by release 0.10.0, and is not used.
	Compacted bool `json:"compacted,omitempty"`
}

// LedgerEntry is an entry of an image. Its id is that of the vault entry.
type LedgerEntry = Entry[string, LedgerRecord]

// IsOpen reports whether some of the records have not been seen again.
func (r *LedgerRecord) IsOpen() bool { return r.State != LedgerDelivered }

// IsTail reports whether the records are a tail that a return delivers, or leaves to a replay.
func (r *LedgerRecord) IsTail() bool { return r.Kind == LedgerTail || r.Kind == LedgerKept }

// IsOfConsistentFailover reports whether a consistent failover has removed the records here. They have no kind of
// their own, because release 0.7.0 would replace one that it does not know.
func (r *LedgerRecord) IsOfConsistentFailover() bool { return r.Kind == LedgerLost && r.Truncated }

func (r *LedgerRecord) check() error {
	if r.Kind == "" || r.Topic == "" || !slices.Contains(LedgerStates, r.State) {
		return fmt.Errorf("records of the kind %q in topic %q have the state %q", r.Kind, r.Topic, r.State)
	}
	return nil
}

// Encode writes the record in its current version.
func (r LedgerRecord) Encode() []byte { r.V = LedgerVersion; return encode(r) }

func decodeLedger(key string, data []byte) (*LedgerRecord, error) {
	return decode[LedgerRecord](key, data, LedgerVersion)
}

func summarizeLedger(r *LedgerRecord) string {
	return fmt.Sprintf("%s, %s: %d records of %s-%d, on nodes %v", r.Kind, r.State, r.Records, r.Topic, r.Partition, r.Holders)
}

// Ledger is the key of a vault entry's LedgerRecord.
func (k Keys) Ledger(entry string) string { return k.root + "ledger/" + entry }

// LedgerEntry finds a vault entry's key. Its Record is nil if the value cannot be read.
func (i *Image) LedgerEntry(id string) (*LedgerEntry, bool) { return i.ledger.get(id) }

// Ledger iterates over the readable entries by id.
func (i *Image) Ledger() iter.Seq[*LedgerEntry] { return readable(i.ledger) }

// SameLedger reports whether another image is known to have the same ledger, and the same mirrors and feature levels,
// on which that depends. It costs nothing.
func (i *Image) SameLedger(o *Image) bool {
	return i.ledger.root == o.ledger.root && i.mirrors.root == o.mirrors.root && i.features == o.features
}
