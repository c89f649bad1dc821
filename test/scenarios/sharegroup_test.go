//go:build kafka

package scenarios

import (
	"cmp"
	"math/rand/v2"

	"tidemark/test/fixture/cluster"
	"tidemark/test/scenarios/judge"
)

const (
	shareFailover = "share group: failover"
	shareRestore  = "share group: restore"
	shareReturn   = "share group: return"
)

// chooseShareGroup gives half of the scenarios a share group.
func (g *generator) chooseShareGroup() {
	if shares := rand.New(rand.NewPCG(g.seed, 4)); shares.IntN(2) == 0 {
		g.shares = shares
	}
}

// acceptRecords adds no records, so that the other steps meet the same logs as without a share group.
func (g *generator) acceptRecords() {
	if g.shares == nil {
		return
	}
	g.using(g.shares, func() {
		for _, name := range g.topicNames() {
			percent := int64(oneOf(g, 30, 60, 100))
			g.add(func(r *run) { r.accept(r.name(name), percent) }, "a share group accepts up to %d%% of %s-0, if Kafka has share groups", percent, name)
		}
	})
}

// accept moves the share group forward in a topic's first partition. The ledger takes the start offset that the
// primary then reports, because Kafka's can trail the acknowledgements, and removed records and markers raise it.
func (r *run) accept(topic string, percent int64) {
	if r.version <= cluster.V39 {
		return
	}
	client, group, p := r.target.client, r.name(judge.ShareGroup), r.target.ledger[topic].Partitions[0]
	var start int64
	r.await("the share group accepts records", func() error {
		before, err := client.StartOffset(r.ctx, group, topic, 0)
		if err == nil && before == judge.NoOffset {
			err = client.SetStartOffset(r.ctx, group, topic, 0)
		}
		if err == nil {
			err = client.Accept(r.ctx, group, topic, p.StableEnd()*percent/100)
		}
		if err != nil {
			return err
		}
		start, err = client.StartOffset(r.ctx, group, topic, 0)
		return cmp.Or(err, errorUnless(max(before, 0) <= start && start <= p.End, "the start offset went from %d to %d in a log that ends at %d", before, start, p.End))
	})
	p.Commit(group, start, 0)
}

// coverShareGroup counts a feature if the share group, under a prefix, has a position in a ledger that was just checked.
func (r *run) coverShareGroup(l judge.Ledger, prefix, feature string) {
	for _, t := range l {
		r.coverIf(t.Partitions[0].Offset(prefix+r.name(judge.ShareGroup)) > 0, feature)
	}
}
