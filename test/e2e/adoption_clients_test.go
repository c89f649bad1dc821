package e2e

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// movableAddress leads every connection to one broker. A move closes the connections made so far.
type movableAddress struct {
	mu     sync.Mutex
	target string
	conns  []net.Conn
}

// Dial implements sarama's proxy dialer.
func (a *movableAddress) Dial(network, _ string) (net.Conn, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c, err := net.Dial(network, a.target)
	if err == nil {
		a.conns = append(a.conns, c)
	}
	return c, err
}

func (a *movableAddress) moveTo(s *side) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.conns {
		_, _ = c.(*net.TCPConn).CloseWrite(), c.(*net.TCPConn).CloseRead() // as if the peer had closed it
	}
	a.target, a.conns = s.any().Addr, nil
}

// runningProducer is a real client with default settings. The transaction's functions are nil
// for an idempotent one.
type runningProducer struct {
	begin, commit, abort func() error
	send                 func(partition int32, value string) error
}

func startFranz(opts ...kgo.Opt) func(*testing.T, *movableAddress, string) runningProducer {
	return func(t *testing.T, address *movableAddress, id string) runningProducer {
		opts := append([]kgo.Opt{kgo.SeedBrokers(address.target), kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.Dialer(func(_ context.Context, network, host string) (net.Conn, error) { return address.Dial(network, host) })}, opts...)
		if id != "" {
			opts = append(opts, kgo.TransactionalID(id))
		}
		c := harness.Connect(t, opts...)
		return runningProducer{
			begin:  c.BeginTransaction,
			commit: func() error { return c.EndTransaction(harness.Context(t), kgo.TryCommit) },
			abort:  func() error { return c.EndTransaction(harness.Context(t), kgo.TryAbort) },
			send: func(partition int32, value string) error {
				return c.ProduceSync(harness.Context(t), &kgo.Record{Topic: backTopic, Partition: partition, Value: []byte(value)}).FirstErr()
			},
		}
	}
}

func startSaramaProducer(t *testing.T, address *movableAddress, id string) runningProducer {
	cfg := sarama.NewConfig()
	cfg.Net.Proxy.Enable, cfg.Net.Proxy.Dialer, cfg.Net.MaxOpenRequests = true, address, 1
	cfg.Producer.Idempotent, cfg.Producer.RequiredAcks, cfg.Producer.Return.Successes = true, sarama.WaitForAll, true
	cfg.Producer.Partitioner, cfg.Producer.Transaction.ID = sarama.NewManualPartitioner, id
	p, err := sarama.NewSyncProducer([]string{address.target}, cfg)
	must.NoError(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return runningProducer{begin: p.BeginTxn, commit: p.CommitTxn, abort: p.AbortTxn, send: func(partition int32, value string) error {
		_, _, err := p.SendMessage(&sarama.ProducerMessage{Topic: backTopic, Partition: partition, Value: sarama.StringEncoder(value)})
		return err
	}}
}

var runningProducers = map[string]func(*testing.T, *movableAddress, string) runningProducer{
	"franz-go": startFranz(), "franz-go v1": startFranz(kgo.MaxVersions(kversion.V3_9_0())), "sarama": startSaramaProducer,
}

func TestRunningTransactionalClientsSurviveAFailover(t *testing.T) {
	t.Parallel()
	// The steps of a transaction that are done before the failover.
	for done, next := range []string{"begin", "first send", "second send", "commit"} {
		for name, start := range runningProducers {
			t.Run(name+"/"+next, func(t *testing.T) {
				t.Parallel()
				a, b, _ := adoptionPair(t, 1)
				address := &movableAddress{target: a.any().Addr}
				p := start(t, address, "p")
				run := func(value string, from, to int) error {
					steps := []func() error{p.begin, func() error { return p.send(0, value) }, func() error { return p.send(1, value) }, p.commit}
					for _, step := range steps[from:to] {
						if err := step(); err != nil {
							return err
						}
					}
					return nil
				}
				must.NoError(t, run("one", 0, 4))
				awaitMarkers(t, a, b)
				must.NoError(t, run("two", 0, done))
				awaitEqual(t, a, b, 2)
				failOver(t, b, false)
				address.moveTo(b)

				err := run("two", done, 4)
				if err == nil {
					t.Fatal("a transaction was committed with the source's producer id")
				}
				// A client that keeps its producer id after the abort is told once more.
				for tries := 0; err != nil; tries++ {
					if abortErr := p.abort(); abortErr != nil || tries == 2 {
						t.Fatalf("after %v: %v", err, abortErr)
					}
					err = run("two", 0, 4)
				}
				wantCommitted(t, b, "one", "two")
			})
		}
	}
}

func TestRunningIdempotentClientsSurviveALostTail(t *testing.T) {
	t.Parallel()
	for name, start := range runningProducers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b, _ := adoptionPair(t, 1)
			address := &movableAddress{target: a.any().Addr}
			p := start(t, address, "")
			send := func(values ...string) {
				t.Helper()
				for _, value := range values {
					if err := p.send(0, value); err != nil {
						t.Fatalf("%s: %v", value, err)
					}
				}
			}
			send("kept")
			awaitEqual(t, a, b, 2)
			pauseMirror(t, b)
			send("lost", "lost")
			failOver(t, b, false)
			address.moveTo(b)
			send("after", "again")
			if got := b.any().Consume(t, backTopic, 0, 1, 3); fmt.Sprint(got) != "[kept after again]" {
				t.Errorf("the log has %v", got)
			}
			if e := eventsOfKind(b, "SEQUENCE_GAP"); len(e) != 1 || e[0].Records != 2 {
				t.Errorf("events: %+v", e)
			}
		})
	}
}
