package returnapi

// Why records wait in the vault after a return.
const (
	WaitsUndelivered  = "not-delivered"
	WaitsOutput       = "exactly-once-output"
	WaitsFailed       = "failed-transaction"
	WaitsTransaction  = "transaction-part"
	WaitsSchemas      = "schema-conflict"
	WaitsDeletion     = "precedes-deletion"
	WaitsTruncation   = "uncertain-truncation"
	WaitsFormerSource = "former-source"
	WaitsReview       = "needs-review"
	WaitsOlder        = "older-records"
	WaitsConsistent   = "consistent-failover"
	WaitsLost         = "lost-at-source"
	WaitsDeletedTopic = "deleted-topic"
	WaitsPartly       = "partly-replayed"
	WaitsNoCopy       = "no-copy"
)

// Why records wait that the newest return's result does not cover.
const (
	LeftOver = "left-over"
	Aborted  = "aborted-return"
	// WaitsUnmirrored is the reason of a tail that no return has dealt with.
	WaitsUnmirrored = "unmirrored"
)

// WaitText explains a reason in a preview and in a result.
type WaitText struct {
	// Why completes the sentence "These records are", and Check says how to decide about them.
	Why, Check string
}

// WaitTexts has the text for each reason.
var WaitTexts = map[string]WaitText{
	WaitsUndelivered: {Why: "not delivered"},
	WaitsUnmirrored:  {Why: "never mirrored, and saved from Kafka"},
	WaitsOutput: {
		Why: "exactly-once output",
		Check: "Check that the applications write their exactly-once output again. Windows and joins drop input that is " +
			"older than their grace period, and the vault then has the only copy.",
	},
	WaitsFailed: {
		Why: "in a transaction that was reported as failed",
		Check: "A producer got an error for the commit of its last transaction. Replay that one only if the application " +
			"has neither repeated nor canceled it. Any earlier transactions that wait with it were acknowledged.",
	},
	WaitsTransaction: {
		Why: "in transactions that cannot be delivered whole",
		Check: "Replay all topics of a transaction or none. A producer that keeps its position in a compacted topic, " +
			"like a Connect source, normally sends those records again.",
	},
	WaitsSchemas: {
		Why: "held by a conflict in _schemas",
		Check: "Both clusters have registered schemas. A replay could redefine the ids of newer ones, or write records " +
			"whose id now means another schema, so compare the ids first.",
	},
	WaitsDeletion: {Why: "older than a deletion of records here"},
	WaitsTruncation: {
		Why: "from a truncated replica whose log Kafka had changed",
		Check: "An election or a crash at Kafka has replaced a part of a truncated tail. Its entries may have records that " +
			"were never acknowledged, or that consumers already have. Compare them, and replay the right ones by id.",
	},
	WaitsFormerSource: {
		Why: "from a Kafka that was not the mirror's source",
		Check: "If that Kafka was the primary earlier, they may have been replayed, changed or deleted since. " +
			"Compare them before a replay.",
	},
	WaitsReview: {
		Why: "possibly input or output of exactly-once applications",
		Check: "Check what the exactly-once applications have written since the failover. A replay can double it, " +
			"and without one the vault may have the only copy.",
	},
	WaitsOlder: {
		Why:   "older, and were already gone here",
		Check: "The replay leaves out the older records. To bring them back, replay their SOURCE_ONLY entries by id.",
	},
	WaitsConsistent: {Why: "removed by the consistent failover, and not found at Kafka"},
	WaitsLost: {
		Why: "mirrored or returned, and then lost at Kafka",
		Check: "Kafka has lost records that the return wrote. A broker has crashed, or one that was behind or was not " +
			"truncated has won an unclean election.",
	},
	WaitsDeletedTopic: {
		Why:   "of a topic that was deleted here",
		Check: "To replay the records of a deleted topic, create it with its partitions and settings first.",
	},
	WaitsPartly: {
		Why:   "of keys that may have been deleted since",
		Check: "A replay writes keys that may have been deleted only with --again.",
	},
	LeftOver: {Why: "left by a restore or an earlier return"},
	Aborted:  {Why: "saved by an aborted return"},
	WaitsNoCopy: {
		Why:   "in no readable vault",
		Check: "No node has a readable copy of some records. Recover the vault's disk, or waive them.",
	},
}

// FurtherReason chooses the reason to show for a tail that waits for two reasons. The further reason wins, unless the present
// reason is a failed transaction, which the review must always show.
func FurtherReason(present, further string) string {
	if present == WaitsFailed {
		return present
	}
	return further
}
