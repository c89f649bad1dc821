package returnplan

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strings"

	"tidemark/internal/base/assert"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// Some facts are too costly to read in advance, or depend on the plan, as Kafka's verdict on its settings does.
// Plan asks for them in Result.Open, and finds them in Facts.Known when it is called again.

// Known has the answers so far.
type Known struct {
	Targets        Answers[TargetQuestion, Target]
	Open           Answers[OpenQuestion, Open]
	Times          Answers[TimeQuestion, *types.Offset]
	Fits           Answers[FitQuestion, Fit]
	DeniedTransact Answers[TransactQuestion, bool]
	Verification   Answers[VerificationQuestion, Verification]
	DeniedGroups   Answers[GroupQuestion, []string]
	Commits        Answers[CommitQuestion, Commits]
	States         Answers[StateQuestion, State]
	Counts         Answers[CountQuestion, writeback.Count]
	DeletedSizes   Answers[DeletedSizeQuestion, DeletedSize]
	Space          Answers[SpaceQuestion, Space]
	Quotas         Answers[QuotaQuestion, *Failure]
	Links          Answers[LinkQuestion, Link]
	Fillers        Answers[FillerQuestion, []types.Offset]
	Growth         Answers[GrowthQuestion, Growth]
	Rehearsals     Answers[RehearsalQuestion, Rehearsal]
	Takeovers      Answers[TakeoverQuestion, Takeover]
	Hosting        Answers[HostingQuestion, Hosting]
	MissingAPIs    Answers[APIQuestion, map[string][]string]
}

// Answers has the answers to one kind of question.
type Answers[Q, A any] map[string]A

// Get returns the answer to a question, if there is one.
func (all Answers[Q, A]) Get(question Q) (answer A, known bool) {
	answer, known = all[keyOf(question)]
	return answer, known
}

// Set adds an answer.
func (all *Answers[Q, A]) Set(question Q, answer A) {
	if *all == nil {
		*all = Answers[Q, A]{}
	}
	(*all)[keyOf(question)] = answer
}

// keyOf keeps a short question readable in stored facts.
func keyOf(question any) string {
	const longest = 120
	text, err := json.Marshal(question)
	assert.That(err == nil, "a question can be encoded")
	if len(text) > longest {
		sum := sha256.Sum256(text)
		return hex.EncodeToString(sum[:12])
	}
	return strings.ReplaceAll(string(text), `"`, "'")
}

// Ask returns the answer to a question. Without one, the planning continues with the zero value, which is the
// favourable answer. Only the first kind of open question is collected, because later ones may follow from that guess.
func Ask[Q, A any](d *Draft, answers Answers[Q, A], question Q) A {
	answer, known := answers.Get(question)
	batch, isSameKind := d.Open.([]Q)
	if !known && (d.Open == nil || isSameKind) {
		d.Open = append(batch, question)
	}
	return answer
}

// TargetQuestion asks about a topic if Kafka keeps its own, or if that is rebuilt. Only a rebuild measures the whole log.
type TargetQuestion struct {
	Topic   string
	Rebuild bool
	// Whole also measures the whole log, of a topic that Kafka keeps.
	Whole bool `json:",omitempty"`
}

// Target has the settings that a topic is to have at Kafka, and the comparison of its partitions with Kafka's.
type Target struct {
	Configs writeback.Configs
	// Replicas is the replication factor, if the return creates the topic.
	Replicas int16
	// UnknownLimits are the retention settings for which Kafka gets the standby's own values.
	UnknownLimits []string
	// Failure is set if Kafka does not describe the topic, or would not create it. Only Surveys is then valid.
	Failure *Failure
	Surveys []writeback.Survey
}

// OpenQuestion asks for the open transactions of topics at Kafka, and for those of its offsets topic.
type OpenQuestion struct{ Topics []string }

// Open lists them. Failure concerns only the offsets topic.
type Open struct {
	Items   []OpenTransaction
	Failure *Failure
	// Ongoing are the transactions that Kafka's coordinators list, and Unlisted has the errors of the brokers that do not.
	Ongoing  []Ongoing
	Unlisted map[types.BrokerID]string
	// Pending has the moving groups with offsets in an open transaction, with their partitions of the offsets topic.
	// An unknown partition is -1.
	Pending map[string]int32
}

// OpenTransaction is open in one partition at Kafka. Its Command would abort it, and it has no Action yet.
type OpenTransaction struct {
	returnapi.HangingTransaction
	// IsAlive is set if a coordinator will end it, and IsUnproven if one may, but does not list it.
	IsAlive, IsUnproven bool
	LastAt              types.Millis
}

// Ongoing is a transaction that its coordinator aborts after LeftMs.
type Ongoing struct {
	ID     string
	Topics []string
	LeftMs types.Millis
}

// TimeQuestion asks for the offset of Kafka's first record that is not older than a time. That is nil if there is none.
type TimeQuestion struct {
	types.TopicPartition
	Since types.Millis
}

// FitQuestion asks which of a topic's settings Kafka accepts, during the copy and afterwards.
type FitQuestion struct {
	Topic string
	// Mode is empty unless the topic is created or rebuilt, with Replicas.
	Mode       string
	Partitions int
	Replicas   int16
	Configs    writeback.Configs
	Needs      writeback.Needs
	// IsNew is set if Kafka's topic is not the mirrored one, so that Kafka may never have allowed some of the settings.
	IsNew bool
	// IsUnrehearsed is set if the operator has waived the rehearsal.
	IsUnrehearsed bool
}

// Fit says what Kafka's policy changes of a topic's plan.
type Fit struct {
	// Settings replace the planned ones, unless they are nil.
	Settings []meta.ReturnSetting
	// Lacking are the final settings that Kafka does not allow, and Forbidden the temporary ones that have a substitute.
	Lacking, Forbidden map[string]string
	// Irreversible are the settings that stay in force during the copy, because Kafka would not allow them again.
	Irreversible []string
	// Placement has the brokers of a created topic. IsUnplaced is set if Kafka is to choose them.
	Placement  [][]types.BrokerID
	IsUnplaced bool
	Rejection  *Failure
}

// TransactQuestion asks whether the user is denied the return's transactional ids.
type TransactQuestion struct{}

// VerificationQuestion asks whether Kafka's verification of transactions can be turned off.
// OnlyReads is set if it may not.
type VerificationQuestion struct{ OnlyReads bool }

// Verification describes the broker setting writeback.Verification.
type Verification struct {
	// IsOff is set if no broker verifies, IsPinned if one would ignore a cluster-wide value, and IsHidden if the user
	// may not read the setting.
	IsOff, IsPinned, IsHidden bool
	// HasOtherProducers is set if transactional producers may be writing to other topics than the operation's.
	HasOtherProducers bool `json:",omitempty"`
	// Value is the cluster-wide one, and Rejection the response to turning it off.
	Value     *string
	Rejection *Failure
}

// GroupQuestion asks on which of the groups the user is denied Read or Delete.
type GroupQuestion struct {
	Groups    []string
	Operation acl.Operation
}

// CommitQuestion asks for the offsets that transactions have committed for groups at Kafka since a time.
type CommitQuestion struct {
	Groups []string
	Since  types.Millis
}

// Commits may be incomplete after a failure.
type Commits struct {
	writeback.Commits
	Failure *Failure
}

// StateQuestion asks for Kafka's topics, and for the offsets on them of all consumer groups and of some share groups.
// Kafka cannot describe a share group while its share coordinator is unavailable.
type StateQuestion struct{ Shares []string }

// State is what Kafka has of the returned topics. All lists are sorted.
type State struct {
	Topics  map[string]outcome.Topic
	Offsets []meta.RestoredOffset
	// Active groups have members, and the offsets of Denied ones may not be read.
	Active map[string]bool
	Denied []string
	// Unstarted has, by topic, the share groups that lack a start offset in one of its partitions.
	Unstarted map[string][]string
}

// CountQuestion asks for the number of committed records in a range.
type CountQuestion struct {
	types.TopicPartition
	Range writeback.Range
}

// DeletedSizeQuestion asks how much a node must save of the records that a plan deletes at Kafka besides the tails.
// They end at the given offsets.
type DeletedSizeQuestion struct{ Ends []planrecord.Position }

// DeletedSize leaves out the Tiered topics, for which Kafka reports no size.
type DeletedSize struct {
	Bytes   int64
	Tiered  []string
	Failure *Failure
}

// SpaceQuestion asks for the log directories of Kafka's running brokers.
type SpaceQuestion struct{}

// Space has the brokers that report their free space. Failure says why the others do not.
type Space struct {
	Brokers map[types.BrokerID][]LogDir
	Failure *Failure
}

// LogDir is a log directory at Kafka. Sizes has its replicas of the planned topics, by topic and partition.
type LogDir struct {
	Path       string
	Free       int64
	Sizes      map[string]map[int32]int64
	IsCordoned bool `json:",omitempty"`
}

// QuotaQuestion asks whether Kafka would accept changes of quotas.
type QuotaQuestion struct{ Changes []meta.QuotaChange }

// LinkQuestion asks for the round trip to Kafka, and for the speed of each of some connections unless there are none.
type LinkQuestion struct{ Connections int }

// Link has no speed after a failure.
type Link struct {
	RoundTrip, BytesPerSecond float64
	Failure                   *Failure
}

// FillerQuestion asks below which offset each partition of a created topic may be copied with filler records.
type FillerQuestion struct {
	Topic     meta.ReturnTopic
	Link      writeback.Link
	Forecasts []writeback.Forecast
	IsPlain   bool `json:",omitempty"`
}

// GrowthQuestion asks what the applications write here during a few seconds.
type GrowthQuestion struct{}

// Growth has, by topic, a sample for each partition.
type Growth struct {
	Samples map[string][]Sample
	Failure *Failure
}

// Sample is the work to copy what was written in some time.
type Sample struct {
	Work    writeback.Work
	Seconds float64
}

// RehearsalQuestion asks whether Kafka deletes topics at all, and whether it would create these again.
type RehearsalQuestion struct{ Topics []meta.ReturnTopic }

// Rehearsal is Kafka's verdict.
type Rehearsal struct {
	// Rejection concerns all topics. Blocker explains why Kafka would not create some of them.
	Rejection *Failure
	Blocker   string
	// Denied are the topics that the user may not rehearse, and Grants the commands that would allow it.
	Denied, Grants []string
}

// APIQuestion asks which of the requests that a plan needs Kafka does not offer. The answer has them by purpose.
type APIQuestion struct {
	Plan meta.Return
	// Transacts is set if the copy may write transactions, and MovesGroups if the cutover commits offsets.
	Transacts, MovesGroups bool
}
