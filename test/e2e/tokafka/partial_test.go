package tokafka

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/statelog"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/drain"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

// lostBroker leads the topic audit. The topics pay and input are on the first broker.
const lostBroker types.BrokerID = 2

// partial is a source of two brokers and a standby that is 80 ms away, behind a relay for each broker.
type partial struct {
	t       *testing.T
	network *network
	kafka   []*node
	here    *node
	relays  []*relay.Relay
	ended   chan struct{}
	// between has the relay of each broker through which the other broker reaches it.
	between []*relay.Relay
}

func inPartialOutage(t *testing.T, standby map[string]string, test func(*testing.T, *partial)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Second) }) // for the data in flight
		p := &partial{t: t, network: &network{listeners: map[string]*listener{}}, ended: make(chan struct{})}
		far, store := &network{listeners: map[string]*listener{}}, newStore(t)
		peers := &network{listeners: map[string]*listener{}}
		dial := func(ctx context.Context, to string) (net.Conn, error) { return p.network.dial(ctx, to, 0) }
		for _, id := range []string{"1", "2"} {
			address := "127.0.0.1:910" + id
			hop, err := peers.listen(address)
			check(t, err)
			onward := func(to string) (net.Conn, error) { return dial(context.Background(), to) }
			p.between = append(p.between, relay.StartOn(t, hop, onward))
			p.between[len(p.kafka)].Point(address)
			p.kafka = append(p.kafka, startMember(t, p.network, address, 0, map[string]string{
				"node.id": id, "offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2",
			}, store, func(ctx context.Context, to string) (net.Conn, error) { return peers.dial(ctx, to, 0) }))
			door, err := far.listen(address)
			check(t, err)
			front := relay.StartOn(t, door, onward)
			front.RenameClients()
			front.Point(address)
			p.relays = append(p.relays, front)
		}
		p.here = startNode(t, far, standbyAddress, 40*time.Millisecond, standby)
		t.Cleanup(func() { close(p.ended) })
		p.createTopics(map[string]types.BrokerID{"pay": 1, "input": 1, "audit": lostBroker})
		check(t, p.here.Mirrors().Create(t.Context(), mirrorconfig.Spec{Name: mirror, Bootstrap: []string{"127.0.0.1:9101"}}))
		check(t, p.here.Mirrors().Start(t.Context(), mirror))
		p.kafka[0].produce("input", "a", "b", "c")
		p.kafka[0].commit("first", "input", 1)
		await(t, "the mirror runs", func() bool { return p.here.committed("first", "input") == 1 && p.here.hasTopic("audit") })
		test(t, p)
	})
}

func (p *partial) createTopics(leaders map[string]types.BrokerID) {
	await(p.t, "both brokers have registered", func() bool {
		_, isRegistered := p.kafka[0].Image().Broker(lostBroker)
		return isRegistered
	})
	req := kmsg.NewPtrCreateTopicsRequest()
	for name, leader := range leaders {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{
			Topic: name, NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(leader)}}},
		})
	}
	_, err := req.RequestWith(p.t.Context(), p.kafka[0].client)
	check(p.t, err)
}

// The ways in which the standby loses a broker.
var losses = map[string]func(*partial, types.BrokerID){
	"dead": func(p *partial, id types.BrokerID) { p.relays[id-1].Point("") },
	"frozen": func(p *partial, id types.BrokerID) {
		p.relays[id-1].Intercept(func(kmsg.Key, func() (kmsg.Request, error)) relay.Treatment {
			<-p.ended
			return relay.Treatment{Drop: true}
		})
	},
}

// nameAt returns a group or transactional id whose partition of an internal topic a broker leads.
func (p *partial) nameAt(prefix, topic string, leader types.BrokerID) string {
	image := p.kafka[0].Image()
	t, _ := image.TopicByName(topic)
	for n := range 10 {
		name := fmt.Sprint(prefix, "-", n)
		if rec, _ := image.Partition(t.ID, statelog.PartitionFor(name, 2)); rec.Leader == leader {
			return name
		}
	}
	p.t.Fatalf("broker %d leads no partition of %s", leader, topic)
	return ""
}

// application commits transactions in bursts, with one record in each topic.
type application struct {
	id string
	// stop returns the number of commits.
	stop func() int
}

func (p *partial) startApplication(name string, coordinatorAt types.BrokerID, opts []kgo.Opt, topics ...string) application {
	if !p.kafka[0].hasTopic(transactions.StateTopic) {
		p.kafka[0].transact("input", "first")(true)
	}
	id := p.nameAt(name, transactions.StateTopic, coordinatorAt)
	dial := func(ctx context.Context, _, to string) (net.Conn, error) { return p.network.dial(ctx, to, 0) }
	usual := []kgo.Opt{kgo.SeedBrokers("127.0.0.1:9101"), kgo.Dialer(dial), kgo.TransactionalID(id)}
	producer, err := kgo.NewClient(append(usual, opts...)...)
	check(p.t, err)
	stopped, commits := make(chan struct{}), 0
	var work sync.WaitGroup
	work.Go(func() {
		defer producer.Close()
		for {
			err := producer.BeginTransaction()
			for _, topic := range topics {
				if err == nil {
					err = producer.ProduceSync(p.t.Context(), &kgo.Record{Topic: topic, Value: []byte(name)}).FirstErr()
				}
			}
			if err == nil {
				err = producer.EndTransaction(p.t.Context(), kgo.TryCommit)
			}
			if err != nil {
				p.t.Errorf("%s: %v", id, err)
				return
			}
			commits++
			pause := 100 * time.Millisecond
			if commits%10 == 0 { // without version 2, a distant standby can tell transactions apart only at such a pause
				pause = time.Second
			}
			select {
			case <-stopped:
				return
			case <-time.After(pause):
			}
		}
	})
	stop := sync.OnceValue(func() int {
		close(stopped)
		work.Wait()
		return commits
	})
	p.t.Cleanup(func() { stop() })
	return application{id, stop}
}

// failOver returns the result's messages, and how long it took.
func (p *partial) failOver(consistent bool) ([]string, time.Duration) {
	p.t.Helper()
	return p.failOverBy(status.FailoverOrder{Consistent: consistent, NoConsistent: !consistent})
}

func (p *partial) failOverBy(order status.FailoverOrder) ([]string, time.Duration) {
	p.t.Helper()
	began := time.Now()
	st, err := p.here.Mirrors().FailoverOf(p.t.Context(), mirror, order)
	check(p.t, err)
	return st.Message, time.Since(began)
}

// committedHere counts the records that a read_committed consumer gets from the standby.
func (p *partial) committedHere(topic string) int { return p.here.countCommitted(topic) }

func (b *node) countCommitted(topic string) int {
	b.produce(topic, "end")
	consumer, err := kgo.NewClient(append(b.client.Opts(), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	check(b.t, err)
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(b.t.Context(), time.Minute)
	defer cancel()
	for n := 0; ; {
		fetches := consumer.PollFetches(ctx)
		check(b.t, fetches.Err())
		for _, r := range fetches.Records() {
			if string(r.Value) == "end" {
				return n
			}
			n++
		}
	}
}

func (p *partial) route() *meta.Route {
	e, _ := p.here.Image().Mirror(mirror)
	return e.Record.Route
}

func TestAFailoverCopiesWhatTheReachableBrokersHave(t *testing.T) {
	for name, lose := range losses {
		t.Run(name, func(t *testing.T) {
			inPartialOutage(t, nil, func(t *testing.T, p *partial) {
				group := p.nameAt("readers", coordinator.OffsetsTopic, 1)
				lose(p, lostBroker)
				time.Sleep(90 * time.Second) // after a shorter outage, the failover would set the group back
				p.kafka[0].produce("pay", "a", "b")
				p.kafka[0].commit(group, "pay", 2)
				messages, took := p.failOverBy(status.FailoverOrder{NoConsistent: true, GroupsAhead: status.GroupsSkip})
				p.here.wantRecords("pay", "a", "b")
				p.here.wantOffset(group, "pay", 2)
				wantText(t, messages, "Copied 2 partitions up to the source's end offsets first. For 1 more, no leader responded in time.")
				if took > time.Second {
					t.Errorf("the failover took %s", took)
				}
			})
		})
	}
}

func TestAFailoverDoesNotWaitForALostSource(t *testing.T) {
	for name, lose := range losses {
		t.Run(name, func(t *testing.T) {
			inPartialOutage(t, withHook(t).here, func(t *testing.T, p *partial) {
				p.startApplication("payments", 1, nil, "pay")
				time.Sleep(2 * time.Second)
				lose(p, 1)
				lose(p, lostBroker)
				time.Sleep(4 * time.Second)
				if _, took := p.failOver(true); took > 80*time.Millisecond {
					t.Errorf("the failover took %s, which is time for a request to the source", took)
				}
			})
		})
	}
}

func TestAFailoverCopiesUpToTheEndsAfterTheDisconnection(t *testing.T) {
	inPartialOutage(t, withHook(t).here, func(t *testing.T, p *partial) {
		payments := p.startApplication("payments", 1, nil, "pay")
		time.Sleep(2 * time.Second)
		losses["frozen"](p, lostBroker)
		time.Sleep(20 * time.Second)
		var hook sync.WaitGroup
		hook.Go(func() {
			await(t, "the addresses are cut", func() bool { return p.route() != nil })
			time.Sleep(200 * time.Millisecond) // requests that were under way
			payments.stop()
		})
		p.failOver(true)
		hook.Wait()
		_, there := p.kafka[0].bounds("pay")
		if _, here := p.here.bounds("pay"); here != there || p.committedHere("pay") != payments.stop() {
			t.Errorf("pay ends at %d here and at %d at the source, with %d commits", here, there, payments.stop())
		}
		if r := p.route(); r.Target != meta.RouteStandby || r.State != meta.RouteDone {
			t.Errorf("the route is %+v", r)
		}
	})
}

func TestARejectedFailoverDisconnectsNobody(t *testing.T) {
	inPartialOutage(t, withHook(t).here, func(t *testing.T, p *partial) {
		_, err := p.here.Mirrors().FailoverOf(t.Context(), mirror, status.FailoverOrder{Consistent: true, Plan: "outdated"})
		if err == nil || p.route() != nil {
			t.Errorf("the failover returned %v, and the route is %+v", err, p.route())
		}
	})
}

func TestAFailoverGivesUpOnALargeLag(t *testing.T) {
	inPartialOutage(t, map[string]string{"mirror.throttle.bytes.per.second": "100000"}, func(t *testing.T, p *partial) {
		for range 100 {
			p.kafka[0].produce("pay", strings.Repeat("x", 10_000))
		}
		messages, took := p.failOver(false)
		wantText(t, messages, "more than could be copied in the time that a failover allows: pay-0")
		if took < drain.Limit/2 || took > drain.Limit {
			t.Errorf("the failover took %s", took)
		}
	})
}

var transactionVersions = map[string][]kgo.Opt{"version 2": nil, "version 1": {kgo.MaxVersions(kversion.V3_5_0())}}

func TestALostPartitionHoldsBackOnlyItsOwnTransactions(t *testing.T) {
	for name, opts := range transactionVersions {
		t.Run(name, func(t *testing.T) {
			inPartialOutage(t, nil, func(t *testing.T, p *partial) {
				payments := p.startApplication("payments", 1, opts, "pay")
				auditor := p.startApplication("auditor", 1, opts, "audit", "input")
				time.Sleep(3 * time.Second)
				losses["frozen"](p, lostBroker)
				time.Sleep(15 * time.Second)
				paid, audited := payments.stop(), auditor.stop()

				preview, err := p.here.Mirrors().PreviewConsistent(t.Context(), mirror, nil)
				check(t, err)
				wantText(t, preview.Message, "Transactional id "+auditor.id+" goes back by")
				wantText(t, preview.Message, "because of records that may be missing in audit-0.")

				messages, _ := p.failOver(true)
				if strings.Contains(strings.Join(messages, "\n"), payments.id) || p.committedHere("pay") != paid {
					t.Errorf("of %d payments, %d are left: %q", paid, p.committedHere("pay"), messages)
				}
				const earlierInput = 4
				audit, input := p.committedHere("audit"), p.committedHere("input")-earlierInput
				if audit != input || audit == 0 || audit > audited/4 {
					t.Errorf("of %d transactions, audit has %d and input %d", audited, audit, input)
				}
			})
		})
	}
}

func TestAnUnreadableCoordinatorHoldsItsProducersBack(t *testing.T) {
	inPartialOutage(t, nil, func(t *testing.T, p *partial) {
		auditor := p.startApplication("auditor", lostBroker, nil, "pay")
		time.Sleep(3 * time.Second)
		losses["dead"](p, lostBroker)
		time.Sleep(10 * time.Second)
		audited := auditor.stop()
		messages, _ := p.failOver(true)
		wantText(t, messages, "nothing shows that they do not depend on it")
		if kept := p.committedHere("pay"); kept == 0 || kept > audited/2 {
			t.Errorf("%d of %d transactions are kept", kept, audited)
		}
	})
}

func TestTheHistoryGetsPointsWhileAPartitionIsLost(t *testing.T) {
	inPartialOutage(t, nil, func(t *testing.T, p *partial) {
		payments, auditor := p.startApplication("payments", 1, nil, "pay"), p.startApplication("auditor", 1, nil, "audit", "input")
		time.Sleep(3 * time.Second)
		losses["dead"](p, lostBroker)
		time.Sleep(time.Second)
		auditor.stop()
		time.Sleep(20 * time.Second)
		paid := payments.stop()
		time.Sleep(15 * time.Second)
		_, err := p.here.Mirrors().Restores().Restore(t.Context(), mirror, status.RestoreRequest{At: "3s", Prefix: "old."})
		check(t, err)
		const earlierInput = 4
		pay, audit, input := p.committedHere("old.pay"), p.committedHere("old.audit"), p.committedHere("old.input")-earlierInput
		if pay != paid || audit != input || audit == 0 {
			t.Errorf("the copy has %d of %d payments, and %d and %d records of the other transactions", pay, paid, audit, input)
		}
	})
}
