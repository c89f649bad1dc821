package tokafka

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/meta"
	"tidemark/internal/metastore"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vault"
	"tidemark/test/fixture/relay"
)

// holdMarkers keeps the first broker's transaction markers from the other broker until release is called.
func (p *partial) holdMarkers() (release func()) {
	held, release := context.WithCancel(p.t.Context())
	p.between[lostBroker-1].Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
		if key == kmsg.WriteTxnMarkers {
			<-held.Done()
		}
		return relay.Treatment{}
	})
	return release
}

// committer returns a function that commits one record in each topic. The first broker is the coordinator.
func (p *partial) committer(name string, opts []kgo.Opt) (commit func(value string, topics ...string)) {
	if !p.kafka[0].hasTopic(transactions.StateTopic) {
		p.kafka[0].transact("input", "first")(true)
	}
	dial := func(ctx context.Context, _, to string) (net.Conn, error) { return p.network.dial(ctx, to, 0) }
	usual := []kgo.Opt{kgo.SeedBrokers("127.0.0.1:9101"), kgo.Dialer(dial), kgo.TransactionalID(p.nameAt(name, transactions.StateTopic, 1))}
	producer, err := kgo.NewClient(append(usual, opts...)...)
	check(p.t, err)
	p.t.Cleanup(producer.Close)
	return func(value string, topics ...string) {
		check(p.t, producer.BeginTransaction())
		for _, topic := range topics {
			check(p.t, producer.ProduceSync(p.t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
		}
		check(p.t, producer.EndTransaction(p.t.Context(), kgo.TryCommit))
	}
}

// commitWithoutMarker makes two commits in pay and audit. The second is acknowledged, but has no marker in audit.
func (p *partial) commitWithoutMarker(opts []kgo.Opt) (release func()) {
	commit := p.committer("payments", opts)
	commit("earlier", "pay", "audit")
	time.Sleep(5 * time.Second)
	release = p.holdMarkers()
	commit("last", "pay", "audit")
	return release
}

func TestAFailoverKeepsACommitWhoseMarkerIsLate(t *testing.T) {
	for name, opts := range transactionVersions {
		for _, isConsistent := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, consistent %t", name, isConsistent), func(t *testing.T) {
				inPartialOutage(t, nil, func(t *testing.T, p *partial) {
					p.commitWithoutMarker(opts)
					messages, _ := p.failOver(isConsistent)
					if pay, audit := p.committedHere("pay"), p.committedHere("audit"); pay != 2 || audit != 2 {
						t.Errorf("of 2 commits, pay has %d and audit %d: %q", pay, audit, messages)
					}
					if isConsistent {
						wantText(t, messages, "so the failover writes them: payments-")
					}
				})
			})
		}
	}
}

func TestAConsistentFailoverCompletesNoCommitThatLacksRecords(t *testing.T) {
	inPartialOutage(t, nil, func(t *testing.T, p *partial) {
		commit := p.committer("payments", nil)
		commit("earlier", "pay", "audit")
		time.Sleep(5 * time.Second)
		p.holdMarkers()
		p.relays[0].Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
			return relay.Treatment{Drop: key == kmsg.Fetch && fetches(p.kafka[0], decode, "pay")}
		})
		p.kafka[0].produce("pay", "ends the fetch that is waiting")
		time.Sleep(time.Second)
		commit("last", "pay", "audit")
		time.Sleep(5 * time.Second)
		p.failOver(true)
		if audit := p.committedHere("audit"); audit != 1 || slices.Contains(p.here.records("pay"), "last") {
			t.Errorf("audit has %d commits, and pay has %q", audit, p.here.records("pay"))
		}
	})
}

// fetches reports whether a fetch may be for a topic, by name or through its session.
func fetches(at *node, decode func() (kmsg.Request, error), topic string) bool {
	request, err := decode()
	if err != nil {
		return true
	}
	fetch := request.(*kmsg.FetchRequest)
	t, _ := at.Image().TopicByName(topic)
	isNamed := func(f kmsg.FetchRequestTopic) bool { return f.Topic == topic || f.TopicID == t.ID }
	return fetch.SessionEpoch > 0 || slices.ContainsFunc(fetch.Topics, isNamed)
}

// failOverBeforeMarker leaves Kafka with some records in audit, followed by the marker that the failover has written too.
func (p *partial) failOverBeforeMarker(tail ...string) *pair {
	release := p.commitWithoutMarker(nil)
	p.failOver(true)
	p.kafka[0].produce("audit", tail...)
	release()
	p.here.produce("audit", "new")
	time.Sleep(time.Minute)
	return &pair{t: p.t, network: p.network, kafka: p.kafka[lostBroker-1], here: p.here}
}

func TestAMarkerThatFollowsThePointLeavesNoRecordsInTheVault(t *testing.T) {
	inPartialOutage(t, nil, func(t *testing.T, p *partial) {
		release := p.commitWithoutMarker(nil)
		_, point := p.kafka[lostBroker-1].bounds("audit")
		held, let := p.here.store.Keep(func(txn metastore.Txn) bool {
			return slices.ContainsFunc(txn.Then, func(op metastore.Op) bool { return bytes.Contains(op.Value, []byte(`"completed"`)) })
		})
		var failover sync.WaitGroup
		failover.Go(func() { p.failOver(true) })
		await(t, "the point is being stored", func() bool { return held() > 0 })
		release()
		await(t, "the marker is mirrored", func() bool {
			_, end := p.here.bounds("audit")
			return end > point
		})
		let()
		failover.Wait()
		time.Sleep(time.Minute)
		entries, err := p.here.Vault().List()
		check(t, err)
		if len(entries) != 1 || entries[0].DataRecords() != 0 || p.committedHere("audit") != 2 {
			t.Errorf("the vault has %+v", entries)
		}
		// Kafka's marker is older than the promotion, unlike the one in the next test.
		if old := (&pair{t: t, here: p.here}).statusOf("audit").OldSource; old == nil || old.Unmirrored != 0 {
			t.Errorf("the old source has %+v", old)
		}
	})
}

func TestALateMarkerLeavesNoTail(t *testing.T) {
	inPartialOutage(t, nil, func(t *testing.T, p *partial) {
		sides := p.failOverBeforeMarker()
		if old := sides.statusOf("audit").OldSource; old == nil || old.Unmirrored != 0 {
			t.Errorf("the old source has %+v", old)
		}
		sides.startReturn(status.ReturnRequest{})
		sides.awaitEnd(meta.ReturnDone, "")
		sides.wantNothingOwed()
		sides.kafka.wantRecords("audit", "earlier", "last", "new")
	})
}

func TestASavedTailLacksACompletedCommit(t *testing.T) {
	for name, isDeleted := range map[string]bool{"the marker is here": false, "the marker is deleted here": true} {
		t.Run(name, func(t *testing.T) {
			inPartialOutage(t, nil, func(t *testing.T, p *partial) {
				p.failOverBeforeMarker("tail")
				if isDeleted {
					_, end := p.here.bounds("audit")
					p.here.deleteRecords("audit", end)
				}
				_, err := p.here.Mirrors().Returns().SaveTail(t.Context(), mirror, status.SaveTailRequest{})
				check(t, err)
				entries, err := p.here.Vault().List()
				check(t, err)
				if len(entries) != 1 || entries[0].DataRecords() != 1 {
					t.Errorf("the vault has %+v", entries)
				}
			})
		})
	}
}

func TestARebuiltTopicHasACompletedCommitOnce(t *testing.T) {
	inPartialOutage(t, nil, func(t *testing.T, p *partial) {
		sides := p.failOverBeforeMarker("tail")
		// The node that stands in for Kafka rejects transactions that no coordinator knows, and a renumbered topic has none.
		sides.startReturn(status.ReturnRequest{Rebuild: []string{"audit"}, Renumber: []string{"audit"}, NoDeliver: true})
		sides.awaitEnd(meta.ReturnDone, "")
		sides.kafka.wantRecords("audit", "earlier", "last", "new")
		if saved := sides.entry(vault.CauseSourceTail).DataRecords(); saved != 1 {
			t.Errorf("the saved tail has %d records", saved)
		}
	})
}

// An application reads its input again from the last visible offset, so its output must not be visible without that offset.
func TestAFailoverCompletesNoCommitWithoutItsOffsets(t *testing.T) {
	inPartialOutage(t, nil, func(t *testing.T, p *partial) {
		p.kafka[0].transact("pay", "first")(true)
		group := p.nameAt("billing", coordinator.OffsetsTopic, lostBroker)
		id := p.nameAt("billing", transactions.StateTopic, 1)
		dial := func(ctx context.Context, _, to string) (net.Conn, error) { return p.network.dial(ctx, to, 0) }
		session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers("127.0.0.1:9101"), kgo.Dialer(dial),
			kgo.TransactionalID(id), kgo.ConsumerGroup(group), kgo.ConsumeTopics("input"))
		check(t, err)
		defer session.Close()
		processOne := func() {
			check(t, session.PollRecords(t.Context(), 1).Err())
			check(t, session.Begin())
			check(t, session.ProduceSync(t.Context(), &kgo.Record{Topic: "audit", Value: []byte("processed")}).FirstErr())
			_, err := session.End(t.Context(), kgo.TryCommit)
			check(t, err)
		}
		processOne()
		time.Sleep(5 * time.Second)
		p.holdMarkers()
		processOne()
		time.Sleep(5 * time.Second)
		p.failOver(false)
		if output, offset := p.committedHere("audit"), p.here.committed(group, "input"); int64(output) != offset || offset < 1 {
			t.Errorf("the output has %d records, and the group's offset is %d", output, offset)
		}
	})
}
