package coordinator

import (
	"slices"
	"sync"

	"tidemark/internal/core/types"
)

// forgetting counts, by topic id, the deletions that the loops have not been told of yet. A topic can be created again
// with the same id, and offsets that are written for it before then would be removed with its predecessor's.
type forgetting struct {
	mu     sync.Mutex
	topics map[types.TopicID]int
}

// ExpectDeletion announces a call of TopicsDeleted on another goroutine, which calls done afterwards. It does not block.
func (c *Coordinator) ExpectDeletion(topics []DeletedTopic) (done func()) {
	c.forgetting.add(topics, 1)
	return func() { c.forgetting.add(topics, -1) }
}

func (f *forgetting) add(topics []DeletedTopic, n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.topics == nil {
		f.topics = map[types.TopicID]int{}
	}
	for _, t := range topics {
		f.topics[t.ID] += n
		if f.topics[t.ID] == 0 {
			delete(f.topics, t.ID)
		}
	}
}

// wouldForget reports whether an announced deletion would remove one of some offsets.
func (c *Coordinator) wouldForget(offsets []OffsetAndMeta) bool {
	image := c.o.Image()
	c.forgetting.mu.Lock()
	defer c.forgetting.mu.Unlock()
	return slices.ContainsFunc(offsets, func(o OffsetAndMeta) bool {
		t, exists := image.TopicByName(o.Topic)
		return exists && c.forgetting.topics[t.ID] > 0
	})
}
