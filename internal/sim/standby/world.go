package standby

import (
	"fmt"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/metastore/mem"
	"tidemark/internal/sim/kafkamodel"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/telemetry"
)

// world is one run: a source, a standby, a metadata store, and what happens to them.
type world struct {
	k        *kernel.Kernel
	o        *Options
	mutation *mutation
	net      *kernel.Network
	src      *kafkamodel.Source
	store    *mem.Store
	node     *standby
	check    *checker
	metrics  *telemetry.Metrics
	done     map[string]int // actions that had an effect, by kind

	storeIsDown    bool
	failoverWanted bool
	timelines      int
	written        int // batches written to the standby by clients
	full           int // disk-full spans in force
	lastAdvance    time.Duration
}

func newWorld(seed uint64, o *Options, m *mutation, s *kernel.Story) *world {
	k := kernel.New(seed, s)
	k.Buggify = o.Buggify
	w := &world{k: k, o: o, mutation: m, metrics: kernel.SharedMetrics, done: map[string]int{}}
	w.net = kernel.NewNetwork(k, &o.Messages)
	w.store = mem.New()
	w.src = kafkamodel.New(k, kafkamodel.Options{Partitions: o.Partitions, SlowReplica: o.SlowReplica, Zombie: o.Zombie, Compacted: o.Compacted, Transactions: o.Transactions})
	w.check = newChecker(w)
	w.node = newStandby(w)
	k.After(0, "boot", w.node.boot)
	w.advanceStore()
	return w
}

// advanceStore moves the store's clock, by which leases end.
func (w *world) advanceStore() {
	w.store.Advance(w.k.Now - w.lastAdvance)
	w.lastAdvance = w.k.Now
	w.storeChanged()
	w.k.After(250*time.Millisecond, "store clock", w.advanceStore)
}

// storeChanged tells the watcher that there may be something to see, and checks what was written.
func (w *world) storeChanged() {
	w.check.stored()
	if w.node != nil && w.node.alive() {
		w.node.poll()
	}
}

func (w *world) freshTimeline() string {
	w.timelines++
	return fmt.Sprintf("timeline-%d", w.timelines)
}

// sourcePart is a partition of the source's present topic.
func (w *world) sourcePart(number int32) *kafkamodel.Partition { return w.src.Parts[number] }

// firstTopic is the id of the topic that the standby has adopted: the first that was made, as a rule.
func (w *world) firstTopic() types.TopicID {
	if w.node != nil && w.node.image != nil {
		if t, ok := w.node.image.TopicByName(topicName); ok {
			return t.ID
		}
	}
	return w.src.Topic
}

// txnFault draws what happens to a transaction at the store.
func (w *world) txnFault() mem.Fault {
	return kernel.DrawStoreFault(w.net, w.store, w.o.TxnFault, w.storeChanged)
}
