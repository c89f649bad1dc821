package tokafka

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
)

var slowLink = layout{delay: 40 * time.Millisecond}

// narrowLink limits each connection of a slowLink to 200 KiB a second.
func (p *pair) narrowLink() {
	p.network.window.Store(8 << 10)
	p.t.Cleanup(func() { p.network.window.Store(0) })
}

// keepWriting writes to orders every 100 ms, until stop is called. With an id, each record is a transaction that lasts until the
// next. Every other one is aborted, so that a copy cannot merge them.
func (b *node) keepWriting(valueBytes int, transactionalID string) (stop func()) {
	dial := func(ctx context.Context, _, to string) (net.Conn, error) { return b.options.DialPeer(ctx, to) }
	opts := []kgo.Opt{kgo.SeedBrokers(b.client.OptValue(kgo.SeedBrokers).([]string)...), kgo.Dialer(dial),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0)}
	if transactionalID != "" {
		opts = append(opts, kgo.TransactionalID(transactionalID))
	}
	producer, err := kgo.NewClient(opts...)
	check(b.t, err)
	ctx, cancel := context.WithCancel(b.t.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		ticks := time.Tick(100 * time.Millisecond)
		for commits := true; ctx.Err() == nil; commits = !commits {
			if transactionalID != "" {
				_ = producer.BeginTransaction() // the test fails if nothing is written
			}
			producer.ProduceSync(context.Background(), &kgo.Record{Topic: "orders", Value: make([]byte, valueBytes)})
			<-ticks
			if transactionalID != "" {
				_ = producer.EndTransaction(context.Background(), kgo.TransactionEndTry(commits))
			}
		}
	})
	stop = sync.OnceFunc(func() {
		cancel()
		writing.Wait()
		producer.Close()
	})
	b.t.Cleanup(stop)
	return stop
}

// awaitWayBack repeats the check until its item way-back has a level and a text.
func (p *pair) awaitWayBack(level verdict.Level, text string) (item verdict.Note) {
	p.t.Helper()
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(3 * time.Second) {
		result, err := p.here.Mirrors().Check(p.t.Context(), mirror)
		check(p.t, err)
		if i := slices.IndexFunc(result.Items, func(n verdict.Note) bool { return n.Area == verdict.WayBack }); i >= 0 {
			item = result.Items[i]
		}
		if item.Level == level && strings.Contains(item.Detail, text) {
			return item
		}
	}
	p.t.Fatalf("the item is %+v, want %s with %q", item, level, text)
	return item
}

func TestTheCheckFindsBytesThatOutrunAReturn(t *testing.T) {
	inBubble(t, slowLink, func(t *testing.T, p *pair) {
		p.narrowLink()
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("orders")
		p.kafka.keepWriting(60_000, "")
		item := p.awaitWayBack(verdict.Warn, "could not catch up with orders-0")
		if !strings.Contains(item.Fix, "socket.receive.buffer.bytes") || strings.Contains(item.Fix, "--renumber") {
			t.Errorf("the remedy is %q", item.Fix)
		}
		p.network.window.Store(0)
		p.awaitWayBack(verdict.Pass, "would keep up: the writes to orders-0")
	})
}

func TestTheCheckFindsTransactionsThatOutrunAReturn(t *testing.T) {
	inBubble(t, slowLink, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("orders")
		p.kafka.keepWriting(10, "a")
		p.kafka.keepWriting(10, "b")
		item := p.awaitWayBack(verdict.Warn, "the transactions of orders")
		if !strings.Contains(item.Fix, "--renumber") || strings.Contains(item.Fix, "socket") {
			t.Errorf("the remedy is %q", item.Fix)
		}
	})
}

// startSlowReturn returns 8 MB, which takes about 45 seconds. Small batches bound what is in flight, as a socket would.
func (p *pair) startSlowReturn() {
	p.kafka.createTopic("orders", 1, map[string]string{"max.message.bytes": "6000"})
	p.kafka.produce("orders", "0")
	p.startMirror("orders")
	p.failOver()
	for range 2000 {
		p.here.produce("orders", strings.Repeat("x", 2000))
	}
	p.narrowLink()
	p.startReturn(status.ReturnRequest{})
}

func TestTheTimeLeftIsRightWithinAFactorOfTwo(t *testing.T) {
	inBubble(t, slowLink, func(t *testing.T, p *pair) {
		p.startSlowReturn()
		foretold := map[time.Time]time.Duration{}
		await(t, "the copy has caught up", func() bool {
			time.Sleep(time.Second)
			st := p.returnStatus()
			if b := st.Backlog; b != nil && b.Bytes < 6_400_000 && b.Bytes > 1_000_000 {
				foretold[time.Now()] = time.Duration(b.LeftMs) * time.Millisecond
				wantText(t, []string{st.Progress()}, "iB left at ")
			}
			return st.Copied == st.Total
		})
		if len(foretold) < 10 {
			t.Errorf("only %d statuses had a backlog", len(foretold))
		}
		for at, left := range foretold {
			if took := time.Since(at); left < took/2 || left > 2*took {
				t.Errorf("%s were foretold, and it took %s", left, took)
			}
		}
	})
}

func TestAReturnThatPlainRecordsOutrunDoesNotAdviseRenumbering(t *testing.T) {
	inBubble(t, slowLink, func(t *testing.T, p *pair) {
		p.startSlowReturn()
		for range 6 {
			p.here.keepWriting(5000, "")
		}
		await(t, "the return is behind", func() bool { return p.returnStatus().Behind != "" })
		st := p.returnStatus()
		wantText(t, []string{st.Behind}, "copies orders; raise Kafka's socket buffers")
		if strings.Contains(st.Behind, "--renumber") || st.Backlog.LeftMs != status.UnknownMs {
			t.Errorf("the status says %q and %+v", st.Behind, st.Backlog)
		}
	})
}
