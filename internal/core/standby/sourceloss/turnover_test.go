package sourceloss

import (
	"fmt"
	"testing"

	"tidemark/internal/core/types"
)

// cluster is a source whose listings a Turnover sees.
type cluster struct {
	Turnover
	now    types.Millis
	topics Topics
	ids    int
	// lost is the first loss that was reported.
	lost []string
}

func newCluster(topics int) *cluster {
	c := &cluster{now: 1, topics: Topics{"__consumer_offsets": {}}}
	for i := range topics {
		c.create(fmt.Sprint("t", i))
	}
	c.pass(0)
	return c
}

func (c *cluster) create(name string) {
	c.ids++
	c.topics[name] = types.TopicID{1, byte(c.ids), byte(c.ids >> 8)}
}

func (c *cluster) pass(d types.Millis) {
	c.now += d
	lost := c.Observe(c.now, c.topics, func(name string) bool { return name != "__consumer_offsets" })
	if c.lost == nil {
		c.lost = lost
	}
}

func (c *cluster) recreate(from, to int, pause types.Millis) {
	for i := from; i < to; i++ {
		c.create(fmt.Sprint("t", i))
		c.pass(pause)
	}
}

func TestTurnover(t *testing.T) {
	const minute, day = types.Millis(60_000), turnoverMs
	for name, c := range map[string]struct {
		topics int
		change func(*cluster)
		lost   int
	}{
		"all are recreated in turn": {5, func(c *cluster) { c.recreate(0, 5, minute) }, 4},
		"all are deleted at once": {3, func(c *cluster) {
			c.topics = Topics{"__consumer_offsets": {}}
			c.pass(minute)
		}, 3},
		"most of the lasting ones":  {30, func(c *cluster) { c.pass(day); c.recreate(0, 29, minute) }, 16},
		"half of the lasting ones":  {30, func(c *cluster) { c.pass(day); c.recreate(0, 15, minute) }, 0},
		"most, but fewer than ten":  {10, func(c *cluster) { c.pass(day); c.recreate(0, 9, minute) }, 8},
		"most, just after a start":  {30, func(c *cluster) { c.recreate(0, 29, minute) }, 16},
		"all, over several days":    {30, func(c *cluster) { c.pass(day); c.recreate(0, 30, day/5) }, 23},
		"all, over several weeks":   {30, func(c *cluster) { c.pass(day); c.recreate(0, 30, day) }, 0},
		"the only topic, each hour": {1, func(c *cluster) { c.recreate(0, 1, minute); c.recreate(0, 1, 60*minute) }, 0},
		"all are deleted over several days": {3, func(c *cluster) {
			for i := range 3 {
				c.pass(2 * day)
				delete(c.topics, fmt.Sprint("t", i))
			}
			c.pass(2 * day)
		}, 3},
		"each day's topic is kept for three days": {3, func(c *cluster) {
			for i := range 30 {
				c.create(fmt.Sprint("t", 3+i))
				c.pass(day / 2)
				delete(c.topics, fmt.Sprint("t", i))
				c.pass(day / 2)
			}
		}, 0},
		"the same two of ten, every other day": {10, func(c *cluster) {
			for range 30 {
				c.recreate(0, 2, day)
			}
		}, 0},
		"the oldest ones": {2, func(c *cluster) {
			c.create("newer")
			c.pass(minute)
			c.recreate(0, 2, minute)
		}, 0},
		"short-lived topics outnumber the others": {3, func(c *cluster) {
			for range 200 {
				c.recreate(3, 18, minute)
			}
		}, 0},
		"short-lived topics at a start": {18, func(c *cluster) {
			for i := range 200 {
				delete(c.topics, fmt.Sprint("t", 3+i))
				c.create(fmt.Sprint("t", 18+i))
				c.pass(minute)
			}
		}, 0},
		"a reset of a small site's Streams application": {2, func(c *cluster) {
			for range 2 {
				for i := range 12 {
					c.create(fmt.Sprintf("app-%d-changelog", i))
				}
				c.pass(minute)
				c.pass(day)
			}
		}, 0},
		"most, after others were added": {40, func(c *cluster) {
			for i := range 25 {
				c.create(fmt.Sprint("new", i))
			}
			c.pass(minute)
			for i := range 30 {
				delete(c.topics, fmt.Sprint("t", i))
			}
			c.pass(minute)
		}, 30},
		"most, of which many are changelogs": {11, func(c *cluster) {
			for i := range 20 {
				c.create(fmt.Sprintf("app-%d-changelog", i))
			}
			c.pass(minute)
			c.pass(day)
			c.topics = Topics{"t0": c.topics["t0"], "t1": c.topics["t1"], "t2": c.topics["t2"]}
			c.pass(minute)
		}, 28},
		"stale listings miss each in turn": {2, func(c *cluster) {
			for _, name := range []string{"t0", "t1"} {
				id := c.topics[name]
				delete(c.topics, name)
				c.pass(minute)
				c.topics[name] = id
				c.pass(minute)
			}
		}, 0},
		"all, after the only topic was replaced": {1, func(c *cluster) {
			delete(c.topics, "t0")
			c.pass(minute)
			c.create("t1")
			c.create("t2")
			c.pass(minute)
			c.recreate(1, 3, minute)
		}, 3},
	} {
		source := newCluster(c.topics)
		c.change(source)
		if len(source.lost) != c.lost {
			t.Errorf("%s: %q count as lost, want %d", name, source.lost, c.lost)
		}
	}
}
