package tokafka

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

// lateBy is longer than a request's timeout, and shorter than Kafka's queue for its controller can take.
const lateBy = 50 * time.Second

// lateWrite is a request that the relay delivers late, whatever has become of its connection.
type lateWrite struct{ isHeld, isDelivered atomic.Bool }

// delayWrite holds back the first request of a kind that the operation sends in a phase.
func (p *pair) delayWrite(kind kmsg.Key, phase meta.ReturnPhase) *lateWrite {
	late, b := &lateWrite{}, p.here.Broker
	p.front.Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
		e, _ := b.Image().Mirror(mirror)
		ret := e.Record.Writing()
		if key != kind || ret == nil || ret.Phase != phase {
			return relay.Treatment{}
		}
		request, _ := decode()
		validates := reflect.ValueOf(request).Elem().FieldByName("ValidateOnly")
		if !(validates.IsValid() && validates.Bool()) && late.isHeld.CompareAndSwap(false, true) {
			time.Sleep(lateBy)
			late.isDelivered.Store(true)
		}
		return relay.Treatment{}
	})
	return late
}

// wantNotBefore requires that something happens only after the delivery.
func (w *lateWrite) wantNotBefore(t *testing.T, what string, happened func() bool) {
	t.Helper()
	await(t, what, happened)
	if !w.isDelivered.Load() {
		t.Errorf("%s while a request is still on its way to Kafka", what)
	}
	await(t, "the request is delivered", w.isDelivered.Load)
	time.Sleep(time.Second)
}

func (p *pair) hasEnded() bool { return p.operation().Phase.HasEnded() }

type writeInPhase struct {
	key   kmsg.Key
	phase meta.ReturnPhase
}

func eachWrite(t *testing.T, writes []writeInPhase, test func(*testing.T, *pair, writeInPhase)) {
	t.Parallel()
	for _, w := range writes {
		t.Run(w.key.Name()+" in "+string(w.phase), func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) { test(t, p, w) })
		})
	}
}

var abortableWrites = []writeInPhase{
	{kmsg.CreateTopics, meta.ReturnPreparing}, {kmsg.DeleteTopics, meta.ReturnPreparing},
	{kmsg.IncrementalAlterConfigs, meta.ReturnPreparing}, {kmsg.Produce, meta.ReturnCopying},
}

func TestTheAbortOfAReturnOutlastsItsLateWrite(t *testing.T) {
	writes := append([]writeInPhase{
		{kmsg.CreateTopics, meta.ReturnSaving}, {kmsg.OffsetCommit, meta.ReturnDraining},
	}, abortableWrites...)
	eachWrite(t, writes, func(t *testing.T, p *pair, w writeInPhase) {
		p.stayWithAllModes()
		late := p.delayWrite(w.key, w.phase)
		p.startReturn(allModes)
		await(t, "the request is held", late.isHeld.Load)
		check(t, p.abortReturn(false))
		time.Sleep(5 * time.Second)
		if !p.here.isWritable("continued") {
			t.Error("the abort waits before it lets clients write here")
		}
		late.wantNotBefore(t, "the abort ends", p.hasEnded)
		p.wantSettings("continued", compacted)
		for _, topic := range []string{"continued", "appended", "rebuilt"} {
			p.kafka.wantOffset("readers", topic, 1)
		}
	})
}

func TestTheResultNamesARequestWithoutAResponse(t *testing.T) {
	t.Parallel()
	for _, isLost := range []bool{false, true} {
		t.Run(fmt.Sprint(isLost), func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.stayWithAllModes()
				var isDue atomic.Bool
				isDue.Store(isLost)
				here := p.here.Broker
				p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
					e, _ := here.Image().Mirror(mirror)
					return relay.Treatment{Drop: key == kmsg.DeleteTopics && e.Record.Writing() != nil && isDue.Swap(false)}
				})
				p.startReturn(allModes)
				notes := strings.Join(p.awaitEnd(meta.ReturnDone, "").Notes, "\n")
				if n := strings.Count(notes, "may have had no response"); (n == 1) != isLost || n > 1 {
					t.Errorf("the result says: %s", notes)
				}
			})
		})
	}
}

func TestAnAbortOutlastsTheLateWriteOfAnotherNode(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		p.failOver()
		p.awaitFullISR("orders")
		p.handOver("orders", p.otherThanController())
		p.here.produce("orders", "b")
		late := p.delayWrite(kmsg.Produce, meta.ReturnCopying)
		p.startReturn(status.ReturnRequest{})
		await(t, "the request is held", late.isHeld.Load)
		check(t, p.abortReturn(false))
		late.wantNotBefore(t, "the abort ends", p.hasEnded)
	})
}

func TestTheAbortOfARestoreOutlastsItsLateWrite(t *testing.T) {
	eachWrite(t, abortableWrites, func(t *testing.T, p *pair, w writeInPhase) {
		request := p.mistake(0)
		late := p.delayWrite(w.key, w.phase)
		p.startRestore(request)
		await(t, "the request is held", late.isHeld.Load)
		p.abortRestore(false)
		late.wantNotBefore(t, "the abort ends", p.hasEnded)
		p.wantUnchanged()
	})
}

// The step times out and is repeated. A late temporary setting would stay at Kafka.
func TestAStepOutlastsItsLateWrite(t *testing.T) {
	writes := []writeInPhase{
		{kmsg.IncrementalAlterConfigs, meta.ReturnPreparing}, {kmsg.OffsetCommit, meta.ReturnDraining},
		{kmsg.IncrementalAlterConfigs, meta.ReturnRestoring},
	}
	eachWrite(t, writes, func(t *testing.T, p *pair, w writeInPhase) {
		p.stayWithAllModes()
		late := p.delayWrite(w.key, w.phase)
		p.startReturn(allModes)
		await(t, "the request is held", late.isHeld.Load)
		late.wantNotBefore(t, "the phase ends", func() bool { return p.operation().Phase != w.phase })
		p.wantReturned()
	})
}

// keepQueueBusy has Kafka report that its controller has not responded to a flush, until end is called.
func (p *pair) keepQueueBusy(other relay.Interceptor) (end func()) {
	var hasEnded atomic.Bool
	p.front.Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
		if key != kmsg.IncrementalAlterConfigs || hasEnded.Load() {
			return other(key, decode)
		}
		request, _ := decode()
		if r := request.(*kmsg.IncrementalAlterConfigsRequest); len(r.Resources) != 1 || len(r.Resources[0].Configs) > 0 {
			return other(key, decode)
		}
		response := request.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		response.Resources = []kmsg.IncrementalAlterConfigsResponseResource{{ErrorCode: kerr.RequestTimedOut.Code}}
		return relay.Treatment{Response: response}
	})
	return func() { hasEnded.Store(true) }
}

func TestAWriteWithoutAnOutcomeIsFlushedThroughKafkasQueues(t *testing.T) {
	t.Parallel()
	wantWait := func(t *testing.T, p *pair, end func()) {
		time.Sleep(lateBy)
		if phase := p.operation().Phase; phase != meta.ReturnPreparing {
			t.Errorf("the return is in the phase %s, although Kafka's queue may still have its request", phase)
		}
		end()
		began := time.Now()
		await(t, "the return continues", func() bool { return p.operation().Phase != meta.ReturnPreparing })
		if took := time.Since(began); took > 20*time.Second {
			t.Errorf("the return has waited for %s after the flush", took)
		}
		p.wantReturned()
	}
	timedOut := &kmsg.CreateTopicsResponse{Version: 7,
		Topics: []kmsg.CreateTopicsResponseTopic{{Topic: "created", ErrorCode: kerr.RequestTimedOut.Code}}}
	for name, fault := range map[string]relay.Treatment{"a closed connection": {Drop: true}, "a timeout": {Response: timedOut}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.stayWithAllModes()
				var hasFailed atomic.Bool
				end := p.keepQueueBusy(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
					if key != kmsg.CreateTopics || p.operation().Phase != meta.ReturnPreparing {
						return relay.Treatment{}
					}
					request, _ := decode()
					creation := request.(*kmsg.CreateTopicsRequest)
					if !creation.ValidateOnly && creation.Topics[0].Topic == "created" && hasFailed.CompareAndSwap(false, true) {
						return fault
					}
					return relay.Treatment{}
				})
				p.startReturn(allModes)
				await(t, "the request fails", hasFailed.Load)
				wantWait(t, p, end)
			})
		})
	}
	t.Run("a restart of the controller", func(t *testing.T) {
		inBubble(t, layout{}, func(t *testing.T, p *pair) {
			p.stayWithAllModes()
			wait := p.loseKafkaIn(meta.ReturnPreparing)
			p.startReturn(allModes)
			wait()
			p.here.stop()
			end := p.keepQueueBusy(func(kmsg.Key, func() (kmsg.Request, error)) relay.Treatment { return relay.Treatment{} })
			p.here.start()
			wantWait(t, p, end)
		})
	})
}

// A late denial would stop Kafka's producers, and no record would say why. The controller, which lifts a canceled fence, is
// not the node that has sent it.
// fencesOrders reports whether a request sets either kind of fence on orders.
func fencesOrders(request kmsg.Request) bool {
	switch r := request.(type) {
	case *kmsg.CreateACLsRequest:
		return slices.ContainsFunc(r.Creations, func(c kmsg.CreateACLsRequestCreation) bool {
			return c.ResourceName == "orders" && c.PermissionType == kmsg.ACLPermissionTypeDeny
		})
	case *kmsg.IncrementalAlterConfigsRequest:
		return !r.ValidateOnly
	}
	return false
}

func TestACanceledSwitchoverOutlastsItsLateFence(t *testing.T) {
	for _, kind := range []kmsg.Key{kmsg.CreateACLs, kmsg.IncrementalAlterConfigs} {
		t.Run(kind.Name(), func(t *testing.T) {
			inBubble(t, layout{kafka: withAuthorizer, threeNodes: true}, func(t *testing.T, p *pair) {
				p.mirrorSmallTopics("orders")
				p.here = p.otherThanController()
				late := &lateWrite{}
				p.front.Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
					if key != kind {
						return relay.Treatment{}
					}
					if request, _ := decode(); fencesOrders(request) && !late.isHeld.Swap(true) {
						time.Sleep(75 * time.Second) // longer than the switchover waits for its fence and for its removal
						late.isDelivered.Store(true)
					}
					return relay.Treatment{}
				})
				if _, err := p.switchOverWith(status.SwitchoverRequest{FenceACL: kind == kmsg.CreateACLs}); err == nil {
					t.Fatal("the switchover has succeeded without its fence")
				}
				late.wantNotBefore(t, "the fence is forgotten", func() bool { return p.record().SourceFence == nil })
				check(t, p.kafka.tryWrite("orders"))
			})
		})
	}
}
