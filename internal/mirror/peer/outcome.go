package peer

import (
	"encoding/json"
	"errors"
	"fmt"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/standby/returnplan/returnspeed"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/log"
)

// Outcome is what became of one partition.
type Outcome struct {
	types.TopicPartition
	// Reason and Detail say why it was refused; both empty: done.
	Reason core.Reason           `json:"reason,omitempty"`
	Detail string                `json:"detail,omitempty"`
	Plan   *status.PartitionPlan `json:"plan,omitempty"`
	Past   *status.GroupPast     `json:"past,omitempty"`
	// Share is set if the group in Past is a share group.
	Share bool         `json:"share,omitempty"`
	Drill *DrillAnswer `json:"drill,omitempty"`
	Txns  *TxnLook     `json:"txns,omitempty"`
	// Open are transactions without a marker in the log, of the part that asks for ends.
	Open []OpenTxn `json:"open,omitempty"`
	// Stalled, in the same part, reports that the leader is not fetching from the source.
	Stalled bool `json:"stalled,omitempty"`
	// Unchecked, in the same part, reports a log that has not been compared with the source since it copied a gap.
	Unchecked bool `json:"unchecked,omitempty"`
	// Busy, in the same part, reports that the partition has grown at the source lately.
	Busy bool `json:"busy,omitempty"`
	// ConfirmedIn, in the same part, is the source's leader epoch in which the log has been compared and is being fetched.
	ConfirmedIn types.LeaderEpoch `json:"confirmedIn,omitempty"`
	// Point and Restored belong to a consistent failover, and to no partition.
	Point    *Point         `json:"point,omitempty"`
	Restored *RestoredGroup `json:"restored,omitempty"`
	// Settled is a coordinator's, for a partition of __transaction_state.
	Settled *Settled `json:"settled,omitempty"`
	// Status is how the partition stands, as its leader knows it.
	Status *status.PartitionStatus `json:"status,omitempty"`
	// Evidence is the responding broker's own, of no partition.
	Evidence *NodeEvidence `json:"evidence,omitempty"`
	// Switchover is the mirror's, of no partition, from the broker that is at work at it.
	Switchover *status.SwitchoverStatus `json:"switchover,omitempty"`
	// Producer is what the responding broker knows about a producer through one mirror.
	Producer *adoption.Report `json:"producer,omitempty"`
	// Transactions and Code are the results of the operations of package opentxns.
	Transactions []status.OpenTransaction `json:"transactions,omitempty"`
	Code         errcode.Code             `json:"code,omitempty"`
	// Demand is the result of the operation of package rateshare.
	Demand int64 `json:"demand,omitempty"`
	// One of these is the result of an Operation, as its Field says.
	Body     json.RawMessage `json:"body,omitempty"`
	Arrivals json.RawMessage `json:"arrivals,omitempty"`
	Return   json.RawMessage `json:"return,omitempty"`
	Restore  json.RawMessage `json:"restore,omitempty"`
}

// Sentence is the refusal in words.
func (o Outcome) Sentence() string {
	if o.Detail == "" {
		return fmt.Sprintf("%s: %s", o.TopicPartition, o.Reason)
	}
	return fmt.Sprintf("%s: %s: %s", o.TopicPartition, o.Reason, o.Detail)
}

// PlanID returns the id of the outcome's plan, or "" without one.
func (o Outcome) PlanID() string {
	if o.Plan == nil {
		return ""
	}
	return o.Plan.PlanID
}

// RefusedOutcome returns the outcome of a partition that failed with err.
func RefusedOutcome(tp types.TopicPartition, err error) Outcome {
	if r, ok := errors.AsType[*core.Refusal](err); ok {
		return Outcome{TopicPartition: tp, Reason: r.Reason, Detail: r.Detail}
	}
	if errors.As(err, new(*source.Error)) {
		return Outcome{TopicPartition: tp, Reason: host.ReasonOf(err), Detail: err.Error()}
	}
	return Outcome{TopicPartition: tp, Reason: core.LocalError, Detail: err.Error()}
}

// TxnLook is one leader's facts, and when it gave them by its own clock.
type TxnLook struct {
	core.TxnFacts
	Node types.BrokerID `json:"node"`
	Now  types.Millis   `json:"now"`
}

// Point is a consistent point as one node sends it to another.
type Point struct {
	Facts       []core.TxnFacts   `json:"facts"`
	Ends        []types.Offset    `json:"ends"`
	Groups      meta.CutGroups    `json:"groups"`
	Rollbacks   []core.Rollback   `json:"rollbacks,omitempty"`
	Completions []core.Completion `json:"completions,omitempty"`
}

// RestoredGroup is a coordinator's confirmation. InUse: the group has members and was left alone.
type RestoredGroup struct {
	Group string `json:"group"`
	InUse bool   `json:"inUse,omitempty"`
}

// NodeEvidence is what only one node knows: the sync of the groups it coordinates, its
// listeners and its disks.
type NodeEvidence struct {
	Syncs    []verdict.Sync    `json:"syncs"`
	Notes    []verdict.Note    `json:"notes"`
	Readings []verdict.Reading `json:"readings,omitempty"`
	// Transactional are the groups that this node has seen commit offsets in transactions.
	Transactional []status.TransactionalGroup `json:"transactional,omitempty"`
	Activity      status.Activity             `json:"activity,omitzero"`
	Hook          *HookSetting                `json:"hook,omitempty"`
	Clock         *ClockReading               `json:"clock,omitempty"`
	// ReturnSpeed is nil until the node has measured the source's writes.
	ReturnSpeed *returnspeed.Report `json:"returnSpeed,omitempty"`
}

// ClockReading is a node's wall clock as it responded.
type ClockReading struct {
	Node types.BrokerID `json:"node"`
	Now  types.Millis   `json:"now"`
}

// HookSetting says whether a node has a route hook.
type HookSetting struct {
	Node  types.BrokerID `json:"node"`
	IsSet bool           `json:"isSet"`
}

// OpenTxn is a transaction that has no marker in a log yet.
type OpenTxn struct {
	Producer types.ProducerID `json:"producer"`
	First    types.Offset     `json:"first"`
}

// OpenMax bounds the open transactions that one partition tells of.
const OpenMax = 1024

// OpenOf lists a log's first open transactions.
func OpenOf(l *log.Log) []OpenTxn {
	var list []OpenTxn
	for _, t := range l.OpenTransactions() {
		if list = append(list, OpenTxn{t.ProducerID, t.FirstOffset}); len(list) == OpenMax {
			break
		}
	}
	return list
}

// Settled is what a source's coordinators say of the transactions that touch the
// partitions that are closed for a switchover.
type Settled struct {
	// Aborted are transactional ids whose open transaction is aborted by this question.
	Aborted []string `json:"aborted,omitempty"`
	// Left are those that aren't complete yet, with their states.
	Left []string `json:"left,omitempty"`
	// Spared are the open transactions of two-phase producers, by producer id. They are not in Left.
	Spared map[types.ProducerID]string `json:"spared,omitempty"`
	// Silent are partitions of the state topic for which no coordinator spoke.
	Silent []types.TopicPartition `json:"silent,omitempty"`
}
