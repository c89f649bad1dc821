package readiness

import (
	"fmt"
	"slices"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
)

// replicationNotes reports which mirrored topics would not survive the loss of a node here.
func replicationNotes(image *meta.Image, partitions []status.PartitionStatus) (notes []verdict.Note) {
	var rejecting, lagging, few, single []string
	possible, least := control.ReplicasFor(image, host.ReplicasMost), 0
	for _, p := range partitions {
		t, ok := image.TopicByName(p.Topic)
		if !ok {
			continue
		}
		switch rec, _ := image.Partition(t.ID, p.Partition); {
		case rec == nil:
		case len(rec.ISR) < rec.MinISRNow() || control.NeedsLeader(image, rec):
			rejecting = append(rejecting, p.Topic)
		case len(rec.Target()) < possible:
			few = append(few, p.Topic)
		case len(rec.Replicas) == 1:
			single = append(single, p.Topic)
		case len(rec.ISR) < len(rec.Replicas):
			lagging = append(lagging, p.Topic)
		case least == 0 || len(rec.ISR) < least:
			least = len(rec.ISR)
		}
	}
	say := func(topics []string, level verdict.Level, id, detail, fix string) {
		if len(topics) > 0 {
			notes = append(notes, verdict.Note{
				Area: verdict.Replication, Level: level, ID: id, Detail: phrase.Names(topics) + ": " + detail, Fix: fix,
			})
		}
	}
	say(rejecting, verdict.Fail, "", "too few in-sync replicas to accept writes with acks=all", "tidemark cluster status")
	say(few, verdict.Warn, "few-replicas", fmt.Sprintf("fewer than the %d replicas that this cluster can hold", possible),
		"tidemark cluster rebalance")
	say(single, verdict.Warn, "one-replica", "only one replica",
		"add nodes with tidemark serve --join, then run tidemark cluster rebalance")
	say(lagging, verdict.Warn, "out-of-sync", "some replicas are out of sync"+stoppedNodes(image), "tidemark cluster status")
	if least > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Replication, Level: verdict.Pass, Detail: fmt.Sprintf("every partition has at least %d in-sync replicas", least)})
	}
	return notes
}

// rackNotes warns of mirrored topics with several replicas that all name the same rack.
func rackNotes(image *meta.Image, partitions []status.PartitionStatus) []verdict.Note {
	racks, named := map[types.BrokerID]string{}, map[string]bool{}
	for b := range image.Brokers() {
		racks[b.ID], named[b.Record.Rack] = b.Record.Rack, true
	}
	var topics []string
	for _, p := range partitions {
		_, rec := host.PartitionByName(image, types.TopicPartition{Topic: p.Topic, Partition: p.Partition})
		if rec == nil || len(rec.Replicas) < 2 {
			continue
		}
		rack := racks[rec.Replicas[0]]
		if rack != "" && !slices.ContainsFunc(rec.Replicas, func(id types.BrokerID) bool { return racks[id] != rack }) {
			topics = append(topics, p.Topic)
		}
	}
	if len(topics) == 0 {
		return nil
	}
	fix := "tidemark cluster rebalance"
	if len(named) == 1 {
		fix = "add nodes with another broker.rack, then run tidemark cluster rebalance"
	}
	return []verdict.Note{{Area: verdict.Replication, Level: verdict.Warn, ID: "one-rack", Fix: fix,
		Detail: phrase.Names(topics) + ": all replicas are in one rack"}}
}

// internalReplicaNotes warns of coordinators that would be lost with a node.
func internalReplicaNotes(image *meta.Image) []verdict.Note {
	var few []string
	possible := control.ReplicasFor(image, host.ReplicasMost)
	for _, name := range []string{coordinator.OffsetsTopic, transactions.StateTopic} {
		t, exists := image.TopicByName(name)
		if !exists {
			continue
		}
		for p := range image.PartitionsOf(t.ID) {
			if p.Record != nil && len(p.Record.Target()) < possible {
				few = append(few, name)
				break
			}
		}
	}
	if len(few) == 0 {
		return nil
	}
	return []verdict.Note{{Area: verdict.Replication, Level: verdict.Warn, ID: "few-internal-replicas",
		Detail: fmt.Sprintf("%s: fewer than the %d replicas that this cluster can hold, so the loss of a node can stop applications",
			phrase.Names(few), possible),
		Fix: "tidemark cluster rebalance"}}
}

// uncheckedFollowers reports this node's followers that may have missed tombstones or markers.
func uncheckedFollowers(node host.Node, mirror string) []verdict.Note {
	var names []string
	image := node.Image()
	for p := range image.Partitions() {
		if p.Record == nil || p.Record.Mirror == nil || p.Record.Mirror.Name != mirror || p.Record.Leader == node.NodeID() {
			continue
		}
		if part, held := node.Partition(p.ID.Topic, p.ID.Number); held {
			if l := part.Log(); l != nil && l.Unchecked() {
				names = append(names, part.Name().String())
			}
		}
	}
	if len(names) == 0 {
		return nil
	}
	note := verdict.Note{Area: verdict.Replication, Level: verdict.Warn, Fix: "wait; that node's log has the cause if this persists",
		Detail: fmt.Sprintf("%s: the replica on node %d has copied compaction gaps and has not been compared with its leader yet", phrase.Names(names), node.NodeID())}
	return []verdict.Note{note}
}

// stoppedNodes returns a clause that names the nodes that are down, or "".
func stoppedNodes(image *meta.Image) string {
	var down []string
	for n := range image.Nodes() {
		if _, running := image.Broker(n.ID); !running {
			down = append(down, fmt.Sprintf("node %d is down", n.ID))
		}
	}
	if len(down) == 0 {
		return ""
	}
	return "; " + phrase.Names(down)
}
