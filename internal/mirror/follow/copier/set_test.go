package copier

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/log"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/mirrortest"
)

// TestAGapComesBeforeItsRecord: the status tells of a gap as soon as the copier stands there; the
// operator's word for it may come before the record says so.
func TestAGapComesBeforeItsRecord(t *testing.T) {
	n := mirrortest.NewNode(t, 1)
	r := newTestSet(t, n, nil)
	id := meta.PartitionID{Topic: mirrortest.TopicID}
	c := &Copier{link: r.link, id: id}
	r.copiers[id] = c
	state := func(want string) bool {
		rec, _ := n.Image().Partition(mirrortest.TopicID, 0)
		return rec.Mirror.State == want
	}
	if r.AwaitGaps(t.Context(), nil); state(meta.MirrorFailed) {
		t.Fatal("nothing stands at a gap")
	}
	c.status.Store(&shown{Status: core.Status{Reason: core.SourceGap}})
	failed := n.To(t, 0, meta.MirrorFailed)
	written := make(chan struct{})
	defer func() { <-written }() // the record is visible before Write returns
	time.AfterFunc(20*time.Millisecond, func() {
		defer close(written)
		n.Write(t, failed)
	})
	if r.AwaitGaps(t.Context(), nil); !state(meta.MirrorFailed) {
		t.Error("the gap's record was not waited for")
	}
}

// hungPart is a partition whose shard doesn't get on.
type hungPart struct {
	host.Partition
	waits *atomic.Int32
	until chan struct{}
}

func (hungPart) Shard() int { return 0 }

func (hungPart) Name() types.TopicPartition { return types.TopicPartition{Topic: "t"} }

func (p hungPart) Do(context.Context, func(host.Owned) error) error {
	p.waits.Add(1)
	<-p.until
	return errors.New("its disk hangs")
}

// TestAShardThatHangsCollectsNoWork: looks at the source and new records come every few
// seconds, and each left one more goroutine behind for every partition of a disk that hung.
func TestAShardThatHangsCollectsNoWork(t *testing.T) {
	var waits atomic.Int32
	r := newTestSet(t, mirrortest.NewNode(t, 0), nil)
	c := newCopier(r, meta.PartitionID{}, hungPart{waits: &waits, until: make(chan struct{})})
	for range 100 {
		c.show()
		c.Refresh(core.Source{})
		c.tick()
	}
	await.True(t, "each has begun", func() bool { return waits.Load() >= 3 })
	if n := waits.Load(); n != 3 {
		t.Errorf("%d wait for the shard", n)
	}
	close(c.part.(hungPart).until)
	r.link.Close()
	if n := waits.Load(); n > 6 {
		t.Errorf("%d times it was worked on", n)
	}
}

// TestAHaltedCopierStepsNoMore is I-141: halted, no step comes to the log or to whoever serves it.
func TestAHaltedCopierStepsNoMore(t *testing.T) {
	stepped := func(halted bool) (reached bool) {
		c := &Copier{}
		c.halted.Store(halted)
		defer func() { reached = recover() != nil }()
		c.onShard(untouchable{}, nil, nil)
		return false
	}
	if !stepped(false) {
		t.Error("a step that is not halted comes to nothing")
	}
	if stepped(true) {
		t.Error("a halted step goes on")
	}
}

// untouchable is a partition of which a step may see that it is there.
type untouchable struct{ host.Owned }

func (untouchable) Record() (*meta.PartitionRecord, meta.Revision) {
	return &meta.PartitionRecord{}, 1
}

func (untouchable) Log() *log.Log { return &log.Log{} }
