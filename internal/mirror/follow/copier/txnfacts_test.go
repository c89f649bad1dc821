package copier

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/log"
	"tidemark/internal/testkit/mirrortest"
)

type partitionWithLog struct {
	host.Partition
	log *log.Log
}

func (p partitionWithLog) Log() *log.Log { return p.log }

func TestOnlyAnUnchangedLogIsReadWithoutItsShard(t *testing.T) {
	n := mirrortest.NewNode(t, 1)
	set := newTestSet(t, n, nil)
	rec, revision := n.Image().Partition(mirrortest.TopicID, 0)
	resting := func() *Copier {
		c := &Copier{link: set.link, id: meta.PartitionID{Topic: mirrortest.TopicID}, part: partitionWithLog{log: mirrortest.LogOf(t)}}
		c.resting.Store(true)
		c.status.Store(&shown{isFinal: true, revision: revision})
		return c
	}
	if _, known := resting().restingState(rec.Mirror.StartID); !known {
		t.Fatal("an unchanged log needs its shard")
	}
	if _, known := resting().restingState("another"); known {
		t.Error("the log was accepted for another generation")
	}
	for name, change := range map[string]func(*Copier){
		"no step has run":        func(c *Copier) { c.status.Store(nil) },
		"not promotable":         func(c *Copier) { c.status.Load().isFinal = false },
		"the record has changed": func(c *Copier) { c.status.Load().revision-- },
		"the log end has moved":  func(c *Copier) { c.status.Load().end++ },
		"not idle":               func(c *Copier) { c.resting.Store(false) },
		"a step is running":      func(c *Copier) { c.stepping.Store(true) },
		"halted":                 func(c *Copier) { c.halted.Store(true) },
		"the log is closed":      func(c *Copier) { c.part = partitionWithLog{} },
	} {
		c := resting()
		change(c)
		if _, known := c.restingState(rec.Mirror.StartID); known {
			t.Errorf("%s: the log was read without its shard", name)
		}
	}
}
