package mirrors

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/broker/partition"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/timeline"
	"tidemark/internal/metastore"
	"tidemark/internal/mirror/host"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kafkamodel"
	"tidemark/internal/sim/kernel"
)

const (
	guestProfile     = "mirrors-guest"
	probeLogKept     = "guest: a followed log is kept"
	probeKeptAgain   = "guest: a log is kept after a second return"
	probeRolledBack  = "guest: a later failover is rolled back"
	invariantLogKept = "FollowedIsKept"
)

// guestReturns is the profile in which the standby fails over and returns with a guest, again and again. Kafka has no
// retention, so that all logs begin at offset 0.
func guestReturns(o *Options) {
	o.Kafka, o.Compacted, o.Unclean, o.VaultBytes, o.PowerLoss, o.LateVerbs = true, false, false, -1, 0, 0
	o.Sites, o.Brokers, o.Replicas = 1, max(o.Brokers, 2), max(o.Replicas, 2)
	o.Rates = map[string]float64{
		"mirror": 4, "write": 60, "commit": 5, "failover": 6, "guest-return": 60, "kafka-write": 60, "kafka-elect": 3,
		"kafka-elect-unclean": 4, "kafka-down": 1, "crash": 2, "crash-leader": 1, "cut-link": 2, "cut-wan": 1, "hold-watch": 1,
		"elect-preferred": 2,
	}
}

func guestMutation() *kernel.Mutation {
	return &kernel.Mutation{
		Name: "mirrors-not-followed", Rule: "R16: a Kafka that has followed a guest shares only the root timeline",
		Finds: []string{invariantLogKept}, Profile: guestProfile,
		Change: &mutation{rules: partition.MirrorRules{Mirror: host.Rules{Core: core.Rules{NoFollowed: true}}}},
	}
}

// returnWithGuest takes a partition one step through a return. The simulator runs no return's driver, so it changes the
// record as the driver does. The failback is the node's own.
func (w *world) returnWithGuest(d kernel.Dice) string {
	c, id, exists := w.anyPart(d)
	if !exists {
		return ""
	}
	switch rec := c.record(id); {
	case rec.Writable:
		fenced, err := core.CloseForSwitchover(rec, meta.Fence{ClusterID: w.kafka.ID, StartID: "return"})
		if err == nil && d.Chance(0.3) && c.replaceRecord(id, fenced) {
			return fmt.Sprintf("%spartition %d is fenced for a return", c.Prefix, id.Number)
		}
	case rec.Fence == nil:
	case !rec.Fence.Followed:
		return w.followGuest(c, id)
	case w.verb(d, c, "failback "+mirrorOf(w.fars[0]), w.failingBack(c, w.fars[0], 0, true, true)):
		return c.Prefix + "rejoins Kafka"
	}
	return ""
}

// replaceRecord reports false if the store has a newer record than the checker has seen.
func (c *site) replaceRecord(id meta.PartitionID, next meta.PartitionRecord) bool {
	key := meta.KeysOf(c.ID).Partition(id.Topic, id.Number)
	result, err := c.Store.Txn(context.Background(), metastore.Txn{
		If: []meta.Compare{meta.ModRevisionIs(key, c.judge.revs[key])}, Then: []meta.Op{meta.Put(key, next.Encode())},
	})
	c.StoreChanged()
	return err == nil && result.Succeeded
}

// followGuest gives Kafka the fenced log, once all of it is committed, and the lowest leader epoch that the rule allows.
func (w *world) followGuest(c *site, id meta.PartitionID) string {
	rec := c.record(id)
	var l *siteLog
	if m := c.Machine(rec.Leader); m != nil && m.Serves() {
		l = c.judge.logs[m.Held(id)]
	}
	isSettled := l != nil && l.serving == rec.LeaderEpoch && l.start == 0 && l.served == l.end
	if !isSettled || len(w.kafka.Down) > 0 || !c.replaceRecord(id, core.MarkFollowed(rec)) {
		return ""
	}
	var batches []*kafkamodel.Batch
	var previous *kafkamodel.Batch
	lastEpoch := rec.Timelines[0].FirstEpoch
	for _, g := range l.seq {
		if g.node == nil {
			g.node = &kafkamodel.Batch{Base: g.base, Next: g.next, Epoch: g.epoch, Raw: g.raw, Parent: previous}
			w.check.orchard.nodes[g.node] = g
		}
		g.isFollowed, previous, lastEpoch = true, g.node, g.epoch
		batches = append(batches, g.node)
	}
	begun, _ := rec.Timelines.FollowedBy(w.kafka.ID, id.Topic, lastEpoch, l.end).Last()
	w.check.orchard.followed[id] = begun
	w.kafka.Parts[id.Number].FollowGuest(batches, begun.FirstEpoch)
	return fmt.Sprintf("Kafka has followed partition %d up to offset %d", id.Number, l.end)
}

// kafkaTimeline is the timeline of a batch that Kafka has written since its last return.
func (o *orchard) kafkaTimeline(id meta.PartitionID, b *kafkamodel.Batch) timeline.Entry {
	if begun, exists := o.followed[id]; exists && b.Epoch >= begun.FirstEpoch {
		return begun
	}
	return timeline.Root(o.w.kafka.ID, id.Topic)
}

// keepsFollowed is FollowedIsKept: no replica truncates a batch that all of Kafka's replicas have got from a guest.
func (s *siteJudge) keepsFollowed(m *cluster.Machine, h *cluster.Held, cut []*grain) {
	if i := slices.IndexFunc(cut, func(g *grain) bool { return g.isFollowed }); i >= 0 {
		s.a.fail(invariantLogKept, "%s %s: %s is truncated, although Kafka has it", m.Name, h.Part.Name(), cut[i])
	}
}

// noteRejoin records which cases of a return a change of the timelines has reached.
func (s *siteJudge) noteRejoin(old, now *meta.PartitionRecord) {
	k, earlier := s.a.w.k, len(old.Timelines) > len(old.Timelines.SinceKafka())
	switch isFollowed := old.Fence != nil && old.Fence.Followed; {
	case s.a.w.o.Rates["guest-return"] == 0:
	case isFollowed && earlier:
		k.Probe(probeKeptAgain)
	case isFollowed:
		k.Probe(probeLogKept)
	case earlier && len(now.Timelines) < len(old.Timelines):
		k.Probe(probeRolledBack)
	}
}
