package tokafka

import (
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

// Each case has the offsets of a group, in a topic with one mirrored record and a tail of three.
func TestTheCutoverDecidesWhichTailsGroupsHaveSkipped(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		atKafka, atPreview, atCutover int64
		want                          []string
	}{
		"it passes the tail during the copy": {1, 1, 2, []string{"orders 0 3 skipped"}},
		"it goes back during the copy":       {1, 2, 1, nil},
		"it had committed a part at Kafka":   {3, 2, 2, []string{"orders 0 3 skipped"}},
		"it had committed all at Kafka":      {4, 2, 2, []string{"orders 0 3 skipped"}},
		"it stays before the tail":           {4, 1, 1, nil},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("orders", 1, week)
				p.kafka.produce("orders", "a")
				p.startMirror("orders")
				p.failOver()
				p.kafka.produce("orders", "b", "c", "d")
				p.kafka.commit("readers", "orders", c.atKafka)
				if c.atPreview > 1 {
					p.here.produce("orders", "new")
				}
				p.here.commit("readers", "orders", c.atPreview)
				p.startReturn(status.ReturnRequest{Append: []string{"orders"}, CopyOnly: true})
				await(t, "the copy has caught up", func() bool { return p.returnStatus().CaughtUp })
				p.here.produce("orders", "later")
				p.here.commit("readers", "orders", c.atCutover)
				p.startReturn(status.ReturnRequest{})
				p.awaitEnd(meta.ReturnDone, "")
				p.wantTable(c.want...)
			})
		})
	}
}

func TestEachNodeShowsTheComparisonOfThePartitionsLeader(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("orders")
		p.failOver()
		p.kafka.put("orders", "a=tail b=tail")
		p.here.put("orders", "a=new")
		p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}})
		p.awaitMirrored("orders")
		for _, n := range append(p.others, p.here) {
			await(t, "the waiting record is compared", func() bool {
				st, err := n.Mirrors().Returns().Review(t.Context(), mirror)
				check(t, err)
				c := st.Review.Topics[0].Comparison
				return c.Changed == 1 && slices.Equal(c.Samples, []status.Sample{{Key: "a", Value: "a=tail", Newer: "a=new"}})
			})
		}
	})
}
