package twin

import (
	"maps"
	"slices"
)

// Exemption is a case in which the judge accepts what it otherwise rejects, or which the scenarios avoid.
// A run reports how many scenarios have used each one.
type Exemption string

// Differences that any correct recovery can have. Each has a test that the judge still fails just outside it.
const (
	NotMirrored       Exemption = "a record is absent while only the lost Kafka has it"
	LostWithDisks     Exemption = "a record is absent because it was never mirrored and Kafka's crash lost it"
	Expired           Exemption = "retention may have deleted a record on one side"
	Compacted         Exemption = "compaction may have removed a record on one side"
	RecoveredLate     Exemption = "a recovered record follows newer ones"
	RecoveredPastTrim Exemption = "a recovered record lies after the offset of a DeleteRecords that it preceded"
	KeptDespiteTrim   Exemption = "an unmirrored record is kept although it preceded a DeleteRecords"
	HeldForReview     Exemption = "an unmirrored record waits for a review after a DeleteRecords on its topic"
	RecoveredOffset   Exemption = "a recovered or replayed record has another offset"
	RecoveredReread   Exemption = "a group reads a recovered or replayed record again"
	PlannedShift      Exemption = "an append or a renumbering has changed an offset"
	OutOfOrderReread  Exemption = "a group repeats records that it had finished out of order"
	SetBack           Exemption = "a group repeats what it read after the standby was last complete"
)

// Reasons for which a return may rebuild a topic or append to it.
const (
	OperatorsChoice  Exemption = "not continued: the operator chose that"
	TailAtKafka      Exemption = "not continued: Kafka has a tail, and was not truncated"
	HangingInTail    Exemption = "not continued: a transaction hangs in Kafka's tail, and the operator has not aborted it"
	LostAtKafka      Exemption = "not continued: Kafka has lost a record that the standby has"
	TopicRecreated   Exemption = "not continued: the topic was recreated on one side"
	DeletedAtKafka   Exemption = "not continued: Kafka has deleted records that the standby never had"
	DeletedInTheStay Exemption = "not continued: the standby has deleted records of a topic that was compacted"
)

// Correct refusals, which end a scenario. Tidemark has changed or dropped nothing, and only the operator can decide.
const (
	RefusedAfterDeletion Exemption = "refused: a plan would remove older records at Kafka, or leave deleted ones there"
	RefusedExpiredKeys   Exemption = "refused: a replay keeps keys in the vault whose tombstones retention may have deleted"
)

// Cases that the scenarios avoid because of Kafka or of their own cost.
const (
	SameSettings   Exemption = "avoided: a recreated topic keeps its settings, because Kafka can bring back the old ones"
	NoVerification Exemption = "avoided: a shared Kafka does not verify transactions, so that returns can run at once"
	NoReassignment Exemption = "avoided: no reassignment while a node is down, because the twin has none that is"
	UnreadOnFinish Exemption = "avoided: the operator accepts that retention deletes unread records, as it has at the twin"
	NoOutput       Exemption = "avoided: the operator accepts that a restore finds no output of a group that has none"
	OnlyPlainLost  Exemption = "avoided: a Kafka that the standby follows loses only records outside transactions"
)

// The limits and defects of docs/limits.md that the judge accepts or the scenarios avoid.
const (
	DeliveredTwice   Exemption = "known limit: an append keeps a tail beside its delivered copy"
	ChangedKeyLate   Exemption = "known limit: a record whose key has changed is replayed after the delivered rest of its tail"
	RetriedTwice     Exemption = "known limit: an append that a topic needs keeps both copies of a retried record"
	FillerSpace      Exemption = "known limit: filler markers take disk space at Kafka"
	TailCompacted    Exemption = "known limit: a replica is not truncated if Kafka's cleaner has rewritten its tail"
	NoLateCompaction Exemption = "known limit, avoided: no topic becomes compacted after its records were recovered out of order"
)

// Exemptions lists them all.
var Exemptions = []Exemption{
	NotMirrored, LostWithDisks, Expired, Compacted, RecoveredLate, RecoveredPastTrim,
	KeptDespiteTrim, HeldForReview,
	RecoveredOffset, RecoveredReread, PlannedShift, OutOfOrderReread, SetBack,
	OperatorsChoice, TailAtKafka, HangingInTail, LostAtKafka, TopicRecreated, DeletedAtKafka, DeletedInTheStay,
	RefusedAfterDeletion, RefusedExpiredKeys,
	SameSettings, NoVerification, NoReassignment, UnreadOnFinish, NoOutput, OnlyPlainLost,
	DeliveredTwice, ChangedKeyLate, RetriedTwice,
	FillerSpace, TailCompacted, NoLateCompaction,
}

// Use counts a use of an exemption.
func (a *Allowed) Use(e Exemption) { a.used[e] = true }

// Exempts returns applies, and counts a use of the exemption if it is true.
func (a *Allowed) Exempts(e Exemption, applies bool) bool {
	if applies {
		a.Use(e)
	}
	return applies
}

// Used returns the exemptions that have been used.
func (a *Allowed) Used() []Exemption { return slices.Sorted(maps.Keys(a.used)) }
