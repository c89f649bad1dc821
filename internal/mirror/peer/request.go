package peer

import (
	"encoding/json"
	"time"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
)

// Operations that the brokers of one cluster request from each other.
const (
	OpPreview = "preview"
	OpStart   = "start"
	OpPromote = "promote"
	OpAbandon = "abandon"
	OpState   = "state"
	OpGap     = "accept-gap"
	OpPast    = "groups-past"
	OpEnds    = "ends"
	OpReopen  = "reopen-here"
	OpTxns    = "transactions"
	OpStatus  = "status"

	OpCutSurvey = "cut-survey"
	OpSettle    = "end-transactions-here"
)

// Request is what a broker is asked to do with the partitions that it leads.
type Request struct {
	// Broker and Epoch are the asking broker's present registration.
	Broker types.BrokerID    `json:"broker"`
	Epoch  types.BrokerEpoch `json:"epoch"`
	Mirror string            `json:"mirror"`
	// Topics bound it; empty: all of the mirror's.
	Topics []string `json:"topics,omitempty"`
	// StartID, Plans and Rollback are a start's.
	StartID  string            `json:"startId,omitempty"`
	Plans    map[string]string `json:"plans,omitempty"` // by topic-partition
	Rollback bool              `json:"rollback,omitempty"`
	// TopicStart is what an order for single topics quotes, empty if it quotes nothing (core.TopicStart).
	TopicStart string `json:"topicStart,omitempty"`
	// Want is the state part's: paused or running.
	Want string            `json:"want,omitempty"`
	Cuts []coordinator.Cut `json:"cuts,omitempty"`
	// Offices are all coordinators of groups, as the asking broker's image has them: who
	// is named must be one in that epoch, or has not done its part.
	Offices []coordinator.Office `json:"offices,omitempty"`
	// Drill is a drill's.
	Drill *DrillPart `json:"drill,omitempty"`
	// Since, Cut and CutID are a consistent failover's: how far back transactions are
	// told, the offsets to survey by topic-partition, and the cut that a promotion is to be at.
	Since types.Millis            `json:"since,omitempty"`
	Cut   map[string]types.Offset `json:"cut,omitempty"`
	CutID string                  `json:"cutId,omitempty"`
	// Depth limits how much of each log is read for its transactions.
	Depth core.TxnDepth `json:"depth,omitzero"`
	// Only, unless it is empty, lets a broker leave the other partitions out of its ends.
	Only []meta.PartitionID `json:"only,omitempty"`
	// Earliest limits the response to the partitions that determine Since.
	Earliest bool `json:"earliest,omitempty"`
	// Settle are the partitions that transactions are to end in, for a switchover.
	Settle []types.TopicPartition `json:"settle,omitempty"`
	// Switchover is set if a promotion completes one.
	Switchover bool `json:"switchover,omitempty"`
	// Spare, if not nil, recognizes the transactions that Settle leaves open.
	Spare *adoption.Names `json:"spare,omitempty"`
	// Keep is a kept transaction, for its coordinator.
	Keep *transaction.Keep `json:"keep,omitempty"`
	// Markers names a partition once for each marker that a switchover appends to it.
	Markers []types.TopicPartition `json:"markers,omitempty"`

	// Producer is the source's producer that a coordinator asks about.
	Producer *adoption.Producer `json:"producer,omitempty"`
	// One of these is the body of an Operation, as its Field says.
	Body    json.RawMessage `json:"body,omitempty"`
	Return  json.RawMessage `json:"return,omitempty"`
	Restore json.RawMessage `json:"restore,omitempty"`

	// Progress is the body of a question about another operation.
	Progress *ProgressQuery `json:"progress,omitempty"`
	// Page replaces everything but Broker and Epoch in a request that travels in pages.
	Page *Page `json:"page,omitempty"`

	Heard bool `json:"-"` // this node has heard of the start StartID: where its image shows another, that is a later one
}

// of has a part be of the start that an order names, if it names one. An order for topics
// names their start, which says the mirror's.
func (p Request) of(order string) Request {
	switch {
	case order == "":
	case len(p.Topics) == 0:
		p.StartID = order
	default:
		p.StartID, _ = core.SplitStart(order)
		p.TopicStart = order
	}
	return p
}

// IsOf reports whether a partition follows a mirror and is among the topics that p names.
func (p Request) IsOf(t *meta.Topic, e *meta.Partition) bool {
	return e.Record.IsMirror() && e.Record.Mirror.Name == p.Mirror && p.Names(t.Record.Name)
}

// Names reports whether the request includes a topic.
func (p Request) Names(topic string) bool { return host.Selects(p.Topics, topic) }

// OrderRequest is what the brokers do of an order in the mirror's present start.
func OrderRequest(o status.FailoverOrder, name, present string) Request {
	return Request{Mirror: name, Topics: o.Topics, StartID: present}.of(o.StartID)
}

// OperationTimeout is how long another broker may work on an operation before it must show progress.
const OperationTimeout = 60 * time.Second

// StatusTimeout bounds the question to one broker how its partitions are: whoever looks at a
// mirror wants to know at once which broker doesn't answer.
const StatusTimeout = 3 * time.Second

// QueryTimeout bounds a request that does little work at the other broker.
const QueryTimeout = 20 * time.Second
