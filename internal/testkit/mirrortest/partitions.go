package mirrortest

import (
	"context"
	"errors"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/log"
)

// StartedPart is a partition that its leader holds, in a start that has adopted nothing.
type StartedPart struct {
	host.Partition
	Owned StartedOwned
}

func (StartedPart) Name() types.TopicPartition { return types.TopicPartition{Topic: "t"} }

func (p StartedPart) Do(_ context.Context, f func(host.Owned) error) error { return f(p.Owned) }

// StartedOwned is a StartedPart on its shard. It has a record and no log.
type StartedOwned struct {
	host.Owned
	Rec   *meta.PartitionRecord
	Leads bool
}

func (o StartedOwned) Record() (*meta.PartitionRecord, meta.Revision) { return o.Rec, 7 }

func (o StartedOwned) Leading() bool { return o.Leads }

func (StartedOwned) Log() *log.Log { return nil }

func (StartedOwned) CutOwed() (types.Offset, uint64, bool) { return 0, 0, false }

// HoldingNode is a Node that holds the partition.
type HoldingNode struct{ *Node }

func (HoldingNode) Partition(types.TopicID, int32) (host.Partition, bool) {
	return StartedPart{Owned: StartedOwned{}}, true
}

// LeadingNode is a paper node that leads its one partition, which can't be promoted.
type LeadingNode struct {
	*Node
	Tries int
	Tried func(tries int) // nil or called at each try
}

func (n *LeadingNode) Partition(types.TopicID, int32) (host.Partition, bool) {
	return Unready{Node: n}, true
}

// Unready is a partition whose shard rejects all work.
type Unready struct {
	host.Partition
	Node *LeadingNode
}

func (Unready) Name() types.TopicPartition { return types.TopicPartition{Topic: "t"} }

// View reports a log that is not open.
func (Unready) View() (log.View, bool) { return log.View{}, false }

func (u Unready) Do(context.Context, func(host.Owned) error) error {
	if u.Node.Tries++; u.Node.Tried != nil {
		u.Node.Tried(u.Node.Tries)
	}
	return errors.New("it owes a cut")
}

// FarNode is a paper node beside another one, which leads t-0.
type FarNode struct {
	*Node
	Asked  int
	Body   string
	Answer func(asked int) error
}

func (n *FarNode) AskPeer(_ context.Context, _ types.BrokerID, _ string, body []byte, _ time.Duration) ([]byte, error) {
	n.Asked++
	n.Body = string(body)
	return []byte("[]"), n.Answer(n.Asked)
}

// Shard implements host.Partition.
func (Unready) Shard() int { return 0 }

// Shard implements host.Partition.
func (StartedPart) Shard() int { return 0 }
