package tokafka

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

// ownLimits are a topic's own values of the settings that the fence replaces.
var ownLimits = map[string]string{"retention.ms": week["retention.ms"], "max.message.bytes": "200000", "compression.type": "lz4"}

// mirrorForFence mirrors orders, which sets the fence's settings itself, and events, which inherits them.
func (p *pair) mirrorForFence() {
	p.kafka.createTopic("orders", 1, ownLimits)
	p.kafka.createTopic("events", 1, week)
	p.kafka.produce("orders", "a")
	p.kafka.produce("events", "a")
	p.startMirror("events", "orders")
}

func (b *node) tryWrite(topic string) error {
	value := []byte("an order of a usual size, which no codec can shrink to ten bytes")
	b.client.PurgeTopicsFromClient(topic) // it may have been recreated
	return b.client.ProduceSync(b.t.Context(), &kgo.Record{Topic: topic, Value: value}).FirstErr()
}

func (p *pair) wantFenced() {
	p.t.Helper()
	for _, topic := range []string{"events", "orders"} {
		if err := p.kafka.tryWrite(topic); !errors.Is(err, kerr.MessageTooLarge) {
			p.t.Errorf("a write to %s at Kafka: %v", topic, err)
		}
	}
}

func (p *pair) wantUnfenced() {
	p.t.Helper()
	p.wantSettings("orders", ownLimits)
	p.wantSettings("events", week)
	check(p.t, errors.Join(p.kafka.tryWrite("orders"), p.kafka.tryWrite("events")))
	if f := p.record().SourceFence; f != nil {
		p.t.Errorf("the mirror still records the fence %+v", f)
	}
}

func TestASwitchoverFencesEveryKafka(t *testing.T) {
	superUser := map[string]string{"authorizer": "acl", "super.users": "User:ANONYMOUS"}
	for name, l := range map[string]layout{
		"without an authorizer": {}, "with a super user": {kafka: superUser}, "with a hook": withHook(t),
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, l, func(t *testing.T, p *pair) {
				p.mirrorForFence()
				p.wantUnfencedWarning(status.SwitchoverRequest{SettleMs: 30_000}, false) // the mirror syncs meanwhile
				p.wantFenced()
				if got := p.here.settingsOf("orders"); !maps.Equal(got, ownLimits) {
					t.Errorf("the new primary has the settings %v", got)
				}
				check(t, errors.Join(p.here.tryWrite("orders"), p.here.tryWrite("events")))
				_, err := p.here.Mirrors().Returns().Unfence(t.Context(), mirror, status.UnfenceRequest{})
				check(t, err)
				p.wantUnfenced()
			})
		})
	}
}

func TestACanceledSwitchoverRestoresTheSettings(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorForFence()
		end := p.kafka.transact("orders", "open")
		_, err := p.switchOverWith(status.SwitchoverRequest{TimeoutMs: 5000})
		if err == nil || !strings.Contains(err.Error(), "fence was removed") {
			t.Fatalf("a switchover with an open transaction: %v", err)
		}
		end(true)
		p.wantUnfenced()
	})
}

func TestTheFenceOfACrashedSwitchoverIsRemovedBeforeTheClientsComeBack(t *testing.T) {
	inBubble(t, withHook(t), func(t *testing.T, p *pair) {
		p.mirrorForFence()
		done := make(chan struct{})
		go func() {
			defer close(done)
			_, _ = p.switchOverWith(status.SwitchoverRequest{SettleMs: 50_000}) // its node stops
		}()
		await(t, "Kafka is fenced", func() bool { return p.kafka.settingsOf("events")["max.message.bytes"] != "" })
		p.front.Point("127.0.0.1:1")
		p.here.stop()
		<-done
		p.here.start()
		time.Sleep(time.Minute)
		if route := p.record().Route; route.Target != meta.RouteCut {
			t.Errorf("the addresses lead to the %s, whose fence would fail every send", route.Target)
		}
		p.front.Point(behindRelay)
		await(t, "the clients are back", func() bool { return p.record().Route.Target == meta.RouteSource })
		p.wantUnfenced()
	})
}

func TestAReturnRestoresTheSettingsOfTheFence(t *testing.T) {
	for name, r := range map[string]status.ReturnRequest{"continued": {}, "rebuilt": {Rebuild: []string{"events", "orders"}}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.mirrorForFence()
				p.awaitSwitchover()
				check(t, errors.Join(p.here.tryWrite("orders"), p.here.tryWrite("events")))
				copyOnly := r
				copyOnly.CopyOnly = true
				p.startReturn(copyOnly)
				await(t, "the copy has caught up", func() bool { return p.operation().Phase == meta.ReturnVerifying })
				check(t, p.abortReturn(false))
				p.awaitEnd(meta.ReturnAborted, "")
				p.wantFenced()

				p.startReturn(r)
				p.awaitEnd(meta.ReturnDone, "")
				p.wantUnfenced()
			})
		})
	}
}

func TestARollbackRestoresTheSettingsOfTheFence(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorForFence()
		p.awaitSwitchover()
		p.wantFenced()
		m, rollback := p.here.Mirrors(), status.PreviewRequest{Rollback: true}
		plan, err := m.Preview(t.Context(), mirror, rollback)
		check(t, err)
		_, err = m.Failback(t.Context(), mirror, status.FailbackRequest{PreviewRequest: rollback, Plan: plan.Plan})
		check(t, err)
		p.wantUnfenced()
	})
}

func TestTheFenceCommandNeedsNoAuthorizer(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorForFence()
		p.failOver()
		for range 2 { // the second must not take the fence's values for the topics' own
			_, err := p.here.Mirrors().Returns().Fence(t.Context(), mirror, status.FenceRequest{})
			check(t, err)
			p.wantFenced()
		}
		_, err := p.here.Mirrors().Returns().Unfence(t.Context(), mirror, status.UnfenceRequest{})
		check(t, err)
		p.wantUnfenced()
	})
}

func TestASecondStandbyDoesNotCopyTheFence(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorForFence()
		p.awaitSwitchover()
		second := startNode(t, p.network, "127.0.0.1:9095", 0, nil)
		check(t, second.Mirrors().Create(t.Context(), mirrorconfig.Spec{Name: mirror, Bootstrap: []string{kafkaAddress}}))
		check(t, second.Mirrors().Start(t.Context(), mirror))
		time.Sleep(time.Minute) // in virtual time
		found, err := second.Mirrors().Check(t.Context(), mirror)
		check(t, err)
		wantText(t, []string{fmt.Sprintf("%+v", found)}, "the source rejects every write")
		_, err = second.Mirrors().Failover(t.Context(), mirror, nil)
		check(t, errors.Join(err, second.tryWrite("orders"), second.tryWrite("events")))
	})
}

func TestASwitchoverDoesNotTakeAnotherStandbysFenceForTheTopicsSettings(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorForFence()
		check(t, configuring(kmsg.ConfigResourceTypeTopic, "orders", "max.message.bytes", "78")(p.kafka))
		_, err := p.switchOverWith(status.SwitchoverRequest{})
		wantText(t, []string{fmt.Sprint(err)}, "somebody else has fenced orders")
	})
}

func TestASwitchoverDoesNotStartIfABrokerCannotConfirmItsFence(t *testing.T) {
	inBubble(t, withHook(t), func(t *testing.T, p *pair) {
		p.mirrorForFence()
		p.dropConfirmations()
		_, err := p.switchOverWith(status.SwitchoverRequest{})
		wantText(t, []string{fmt.Sprint(err)}, "nothing was changed")
		if route := p.record().Route; route != nil {
			t.Errorf("the route is %+v", route)
		}
	})
}

func TestTheFenceIsRemovedAlthoughABrokerCannotConfirmThat(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorForFence()
		p.awaitSwitchover()
		p.dropConfirmations()
		_, err := p.here.Mirrors().Returns().Unfence(t.Context(), mirror, status.UnfenceRequest{})
		check(t, err)
		p.wantUnfenced()
	})
}

// dropConfirmations drops the requests that ask a single broker for some of a topic's settings.
func (p *pair) dropConfirmations() {
	p.front.Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
		if key != kmsg.DescribeConfigs {
			return relay.Treatment{}
		}
		r, err := decode()
		if err != nil {
			return relay.Treatment{}
		}
		first := r.(*kmsg.DescribeConfigsRequest).Resources[0]
		return relay.Treatment{Drop: first.ResourceType == kmsg.ConfigResourceTypeTopic && len(first.ConfigNames) > 0}
	})
}

func TestAFenceThatKafkaGetsAfterItsCancellationIsRemoved(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorForFence()
		var once sync.Once
		p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
			if key == kmsg.IncrementalAlterConfigs && p.record().SourceFence != nil {
				once.Do(p.forgetFence) // as the controller does if the switchover's node stalls here
			}
			return relay.Treatment{}
		})
		if _, err := p.switchOverWith(status.SwitchoverRequest{}); err == nil {
			t.Fatal("the switchover has succeeded without its fence in the record")
		}
		p.wantUnfenced()
	})
}

func TestWhatForgetsTheFencePrintsTheEarlierSettings(t *testing.T) {
	const earlier = "compression.type=lz4,max.message.bytes=200000 on orders"
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorForFence()
		preview, err := p.switchOverWith(status.SwitchoverRequest{DryRun: true})
		check(t, err)
		wantText(t, preview.Message, earlier)
		p.awaitSwitchover()
		deletion, err := p.here.Mirrors().Would(t.Context(), mirror, "delete", nil)
		check(t, err)
		wantText(t, deletion, earlier)
		p.startKafka(newAddress, newBehindRelay, nil)
		p.startReturn(toNewCluster)
		wantText(t, p.awaitEnd(meta.ReturnDone, "").Notes, earlier)
	})
}

func TestASwitchoverAlsoFencesTheTopicsThatWereFailedOverBefore(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorForFence()
		_, err := p.here.Mirrors().Failover(t.Context(), mirror, []string{"events"})
		check(t, err)
		p.awaitSwitchover()
		p.wantFenced()
	})
}

func TestAFenceAfterAForcedAbortKeepsTheEarlierSettings(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorForFence()
		p.awaitSwitchover()
		p.startReturn(status.ReturnRequest{CopyOnly: true})
		await(t, "the copy has caught up", func() bool { return p.operation().Phase == meta.ReturnVerifying })
		check(t, p.abortReturn(true))
		p.awaitEnd(meta.ReturnAborted, "")
		wantText(t, p.returnStatus().Message, "tidemark mirror fence "+mirror)
		_, err := p.here.Mirrors().Returns().Fence(t.Context(), mirror, status.FenceRequest{})
		check(t, err)
		p.wantFenced()
		_, err = p.here.Mirrors().Returns().Unfence(t.Context(), mirror, status.UnfenceRequest{})
		check(t, err)
		if got := p.kafka.settingsOf("orders")["compression.type"]; got != "lz4" {
			t.Errorf("orders has the compression %q", got)
		}
	})
}

func (p *pair) forgetFence() {
	rec := *p.record()
	rec.SourceFence = nil
	p.storeRecord(rec)
}

func (p *pair) storeRecord(rec meta.MirrorRecord) {
	epoch, _ := p.here.Image().BrokerEpoch(p.here.NodeID())
	plans, err := control.UpdateMirror(p.here.Image(), rec, control.Me{ID: p.here.NodeID(), Epoch: epoch})
	for _, plan := range plans {
		_, failure := p.here.Commit(p.t.Context(), plan)
		err = errors.Join(err, failure)
	}
	if err != nil {
		p.t.Error(err)
	}
}

func TestARepeatedFenceKeepsWhatWasSetAfterAnUnfenceByHand(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorForFence()
		p.failOver()
		_, err := p.here.Mirrors().Returns().Fence(t.Context(), mirror, status.FenceRequest{})
		check(t, err)
		p.kafka.setTopicConfig("orders", "max.message.bytes", "300000") // the other setting stays the fence's
		p.kafka.setTopicConfig("events", "max.message.bytes", "400000")
		p.kafka.setTopicConfig("events", "compression.type", "snappy")
		_, err = p.here.Mirrors().Returns().Fence(t.Context(), mirror, status.FenceRequest{})
		check(t, err)
		p.wantFenced()
		_, err = p.here.Mirrors().Returns().Unfence(t.Context(), mirror, status.UnfenceRequest{})
		check(t, err)
		retention := week["retention.ms"]
		p.wantSettings("orders", map[string]string{"retention.ms": retention, "max.message.bytes": "300000", "compression.type": "lz4"})
		p.wantSettings("events", map[string]string{"retention.ms": retention, "max.message.bytes": "400000", "compression.type": "snappy"})
	})
}
