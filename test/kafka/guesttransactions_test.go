//go:build kafka

package kafka_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// TestGuestTransactions checks the producer state that the copied batches bring to Kafka.
func TestGuestTransactions(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		o := cluster.Options{Version: v, Brokers: 1}
		shared := sync.OnceValue(func() *cluster.Cluster { return startSharedKafka(t, o) })
		t.Run("new-kafka", func(t *testing.T) { // it is first, because the shared cluster must not have issued a producer id
			newGuestCase(t, cluster.Start(t, o)).newKafka(shared)
		})
		t.Run("kept", func(t *testing.T) { newGuestCase(t, shared(), "mirror.transaction.keep.ids=kept").keptTransaction() })
		t.Run("open-here", func(t *testing.T) { newGuestCase(t, shared()).openAtCutover() })
		t.Run("open-in-tail", func(t *testing.T) { newGuestCase(t, shared()).openInTail() })
		t.Run("partly-copied", func(t *testing.T) { newGuestCase(t, shared()).partlyCopied() })
		t.Run("both", func(t *testing.T) { newGuestCase(t, shared()).usedOnBoth() })
	})
}

// begin opens a transaction with one record, under the case's name.
func (g *guestCase) begin(bootstrap, value string) *kgo.Client {
	g.t.Helper()
	p := client(g.t, bootstrap, partitioned(), kgo.TransactionalID(g.name), kgo.TransactionTimeout(10*time.Minute))
	must.NoError(g.t, p.BeginTransaction(), p.ProduceSync(g.ctx, &kgo.Record{Topic: g.topic, Value: []byte(value)}).FirstErr())
	return p
}

// requireCommits has a new instance of the transactional id commit at Kafka.
func (g *guestCase) requireCommits() {
	g.t.Helper()
	must.NoError(g.t, g.begin(g.kafka, "afterwards").EndTransaction(g.ctx, kgo.TryCommit))
	g.awaitStable(g.kafka, g.topic)
	g.requireCount("afterwards", 1)
}

func (g *guestCase) newKafka(start func() *cluster.Cluster) {
	const producers = 5
	g.create(g.topic, 1, []int32{1})
	for range producers {
		g.put(g.kafka, 4, "mirrored")
	}
	g.startMirror()
	g.failOver()
	g.cluster.KillAll()
	g.put(g.here, 5, "stay")
	copied := map[int64]bool{}
	for _, r := range g.records(g.here, kclient.Written) {
		copied[r.ProducerID] = true
	}
	g.connect(start())
	g.flags = []string{"--broker-config", g.cluster.Node(1).PropsFile(), "--to", g.kafka}
	g.follow()
	g.requireEqualFiles(g.topic)
	for range producers {
		g.put(g.kafka, 4, "new") // it repeats the sequence numbers of a copied producer
	}
	g.requireCommits()
	g.requireCount("new", 4*producers)
	for _, r := range g.records(g.kafka, kclient.Written)[4*producers+5:] {
		if copied[r.ProducerID] {
			g.t.Fatalf("the new Kafka has issued the producer id %d again", r.ProducerID)
		}
	}
}

// keptTransaction commits a transaction of Kafka's at the standby, whose coordinator has the higher epoch.
func (g *guestCase) keptTransaction() {
	g.seed([]int32{1})
	g.startMirror()
	atKafka := g.begin(g.kafka, "kept")
	id, epoch, err := atKafka.ProducerID(g.ctx)
	must.NoError(g.t, err)
	eventually(g.t, time.Minute, "a failover would keep the transaction", func() error {
		if _, out, said := g.nodes[0].tidemark("mirror", "transactions", "standby", "-o", "json"); !strings.Contains(out, "NAMED") {
			return fmt.Errorf("%s%s", out, said)
		}
		return nil
	})
	g.failOver()
	_, _, err = client(g.t, g.here, kgo.TransactionalID("other")).ProducerID(g.ctx) // it creates the coordinators
	must.NoError(g.t, err)
	g.nodes[0].stop() // their epochs rise
	g.nodes[0].start()
	g.nodes[0].waitReady()
	here := client(g.t, g.here)
	eventually(g.t, time.Minute, "the commit at the standby", func() error {
		req := &kmsg.EndTxnRequest{TransactionalID: g.name, ProducerID: id, ProducerEpoch: epoch, Commit: true}
		resp, err := req.RequestWith(g.ctx, here)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	g.awaitStable(g.here, g.topic)
	if epoch := g.lastMarkerEpoch(); epoch < 1 {
		g.t.Fatalf("the standby's marker has the coordinator epoch %d, which is not above Kafka's", epoch)
	}
	must.NoError(g.t, atKafka.EndTransaction(g.ctx, kgo.TryCommit))
	g.awaitStable(g.kafka, g.topic)
	g.follow()
	g.requireEqualFiles(g.topic)
	g.requireCommits()
	g.requireCount("kept", 1)
}

// lastMarkerEpoch returns the coordinator epoch of the marker with which the standby's log ends.
func (g *guestCase) lastMarkerEpoch() int32 {
	log, err := segments(g.nodes[0].Dir, g.topic, 0)
	must.NoError(g.t, err)
	var begin, end int
	_, err = batch.Whole(log, func(h batch.Header) { begin, end = end, end+h.Size() })
	marker, invalid := batch.ParseMarker(log[begin:end])
	must.NoError(g.t, cmp.Or(err, invalid))
	return marker.CoordinatorEpoch
}

func (g *guestCase) openAtCutover() {
	g.diverge([]int32{1})
	guest := g.startCopy()
	g.begin(g.here, "open")
	g.awaitCopied(1)
	g.cutOver(guest)
	g.requireEqualFiles(g.topic)
	described, err := g.admin(g.kafka).DescribeProducers(g.ctx, kadm.TopicsSet{g.topic: {0: {}}})
	must.NoError(g.t, err)
	described.EachProducer(func(p kadm.DescribedProducer) {
		if p.CurrentTxnStartOffset >= 0 {
			g.t.Errorf("a transaction hangs at Kafka: %+v", p)
		}
	})
	g.requireCommits()
	g.requireCount("open", 0)
}

// partlyCopied changes to the client's way after a guest has copied the first half of a transaction.
func (g *guestCase) partlyCopied() {
	g.diverge([]int32{1})
	guest := g.startCopy()
	open := g.begin(g.here, "half")
	g.awaitCopied(1)
	guest.End(syscall.SIGKILL)
	g.mirror("return", "--abort", "--yes")
	g.awaitRestored(1)
	g.expect(0, "--plan", "mirror", "return", "standby", "--dry-run")
	g.goBack(1, "nothing has been changed yet")
	must.NoError(g.t, open.ProduceSync(g.ctx, &kgo.Record{Topic: g.topic, Value: []byte("half")}).FirstErr())
	must.NoError(g.t, open.EndTransaction(g.ctx, kgo.TryCommit))
	g.awaitStable(g.here, g.topic)
	var preview status.ReturnPlan
	must.NoError(g.t, json.Unmarshal([]byte(g.mirror("return", "--dry-run", "-o", "json")), &preview))
	g.goBack(0, "", "--plan", cmp.Or(preview.Recommendation, &preview).Plan)
	g.requireCount("half", 2)
}

func (g *guestCase) openInTail() {
	g.diverge([]int32{1})
	open := g.begin(g.kafka, "open")
	g.awaitExit(g.startGuest("--wait", "1s"), 1, "open transactions")
	must.NoError(g.t, open.EndTransaction(g.ctx, kgo.TryCommit))
	g.awaitStable(g.kafka, g.topic)
	g.requireCount("open", 1)
	g.follow()
	g.requireEqualFiles(g.topic)
	g.requireCommits()
}

func (g *guestCase) usedOnBoth() {
	g.seed([]int32{1})
	commitAt := func(bootstrap, value string) {
		for range 3 {
			must.NoError(g.t, g.begin(bootstrap, value).EndTransaction(g.ctx, kgo.TryCommit))
		}
		g.awaitStable(bootstrap, g.topic)
	}
	commitAt(g.kafka, "before")
	g.startMirror()
	g.failOver()
	commitAt(g.kafka, "tail")
	commitAt(g.here, "stay")
	g.follow()
	g.requireEqualFiles(g.topic)
	g.requireCommits()
	g.requireCount("before", 3)
	g.requireCount("stay", 3)
}
