package server

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"tidemark/internal/broker/controller"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/broker/metadata"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// officeNode is this node as the controller sees it.
type officeNode struct{ *Broker }

var _ controller.Node = officeNode{}

// Me implements controller.Node.
func (n officeNode) Me() control.Me { return n.session.Me() }

// Lease implements controller.Node.
func (n officeNode) Lease() meta.LeaseID { return n.session.LeaseID() }

// Limits implements controller.Node.
func (n officeNode) Limits() control.Limits { return n.session.Limits() }

// Unclean implements controller.Node.
func (n officeNode) Unclean(t *meta.Topic) bool {
	return n.cfg.Topic(t.Record.Configs).UncleanLeaderElection
}

// MinISR implements controller.Node.
func (n officeNode) MinISR(t *meta.Topic) int {
	return int(n.cfg.Topic(t.Record.Configs).MinInsyncReplicas)
}

// Report implements controller.Node.
func (n officeNode) Report(ctx context.Context, id meta.PartitionID) meta.LogReport {
	return n.partitions.Report(ctx, id)
}

// newController makes this node's part in the office.
func (b *Broker) newController() *controller.Controller {
	o := controller.Options{Node: officeNode{b}, Logger: b.logger, Changed: b.officeChanged,
		Grow: map[string]int{coordinator.OffsetsTopic: int(b.cfg.Offsets.TopicReplicationFactor), transactions.StateTopic: int(b.cfg.Transactions.TopicReplicationFactor)}}
	if b.cfg.AutoLeaderRebalance {
		o.Rebalance = time.Duration(b.cfg.LeaderImbalanceCheckSeconds) * time.Second
		o.ImbalancePercent = int(b.cfg.LeaderImbalancePercent)
	}
	return controller.New(o)
}

// officeChanged tells of what the controller did to a partition.
func (b *Broker) officeChanged(image *meta.Image, c control.Change) {
	name := metadata.PartitionName(image, c.Partition)
	if c.Kind != "" {
		b.metrics.Replication.Elections.WithLabelValues(string(c.Kind)).Inc()
	}
	if c.Kind == control.ElectedUnclean {
		b.metrics.Replication.Unclean.Inc()
	}
	b.elected.Add(c.Kind, name)
	switch c.Kind {
	case "":
		b.logger.Debug("ISR updated", "partition", name, "isr", c.Record.ISRIDs(), "elr", c.Record.ELRIDs())
	case control.ElectedRestored:
		b.logger.Info("leader elected after the restore", "partition", name, "leader", c.Record.Leader, "leaderEpoch", c.Record.LeaderEpoch,
			"logs", describeLogs(control.ReportsOf(image, c.Partition)))
	case control.ElectedRecovered:
		b.logger.Info("best log elected after a crash of all in-sync replicas", "partition", name, "leader", c.Record.Leader,
			"leaderEpoch", c.Record.LeaderEpoch, "logs", describeLogs(control.ReportsOf(image, c.Partition)))
	case control.ElectedUnclean:
		b.logger.Error("unclean election: records may be lost", "partition", name, "leader", c.Record.Leader,
			"leaderEpoch", c.Record.LeaderEpoch, "inSyncBefore", c.Old.ISRIDs(), "logs", describeLogs(control.ReportsOf(image, c.Partition)))
	default:
		b.logger.Debug("election", "partition", name, "kind", string(c.Kind), "leader", c.Record.Leader, "leaderEpoch", c.Record.LeaderEpoch)
	}
}

// describeLogs summarizes the logs that an election chose from.
func describeLogs(reports map[types.BrokerID]meta.LogReport) string {
	var parts []string
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		if r := reports[id]; r.Offline {
			parts = append(parts, fmt.Sprintf("broker %d: offline", id))
		} else {
			parts = append(parts, fmt.Sprintf("broker %d: last epoch %d, end offset %d", id, r.LastEpoch, r.LogEnd))
		}
	}
	return strings.Join(parts, "; ")
}
