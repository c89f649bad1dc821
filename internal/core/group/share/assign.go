package share

import (
	"maps"
	"slices"

	"tidemark/internal/core/group/consumer"
)

// Assignor is the name that ShareGroupDescribe reports.
const Assignor = "simple"

// Refresh assigns partitions again if subscribed topics were created, deleted or extended.
func (g *Group) Refresh(topics consumer.Topics) {
	if g.topicsVersion == topics.Version() {
		return
	}
	g.topicsVersion = topics.Version()
	if existing, _ := g.subscriptions(topics); !slices.Equal(existing, g.topics) {
		g.assign(topics)
	}
}

// subscriptions returns the subscribed topics that exist, and the subscribers of each name.
func (g *Group) subscriptions(topics consumer.Topics) (existing []consumer.Topic, subscribers map[string][]*Member) {
	subscribers = map[string][]*Member{}
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		for _, name := range g.members[id].Topics {
			subscribers[name] = append(subscribers[name], g.members[id])
		}
	}
	for _, name := range slices.Sorted(maps.Keys(subscribers)) {
		if t, ok := topics.ByName(name); ok && t.Partitions > 0 {
			existing = append(existing, t)
		}
	}
	return existing, subscribers
}

// assign starts a new epoch. It deals out each topic's partitions until every partition has a
// subscriber and every subscriber has a partition. A topic starts where the previous one ended.
func (g *Group) assign(topics consumer.Topics) {
	existing, subscribers := g.subscriptions(topics)
	g.epoch = max(g.epoch, emptyEpoch) + 1
	g.topics, g.topicsVersion = existing, topics.Version()
	for _, m := range g.members {
		m.Assignment = nil
	}
	turn := 0
	for _, t := range existing {
		members := subscribers[t.Name]
		for i := range max(len(members), int(t.Partitions)) {
			m := members[turn%len(members)]
			m.Assignment = append(m.Assignment, consumer.Partition{Topic: t.ID, Number: int32(i) % t.Partitions})
			turn++
		}
	}
}
