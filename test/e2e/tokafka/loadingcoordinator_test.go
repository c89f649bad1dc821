package tokafka

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

func TestASwitchoverStopsNoClientWhileACoordinatorLoads(t *testing.T) {
	inBubble(t, withHook(t), func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("orders")
		respondTo(p, kmsg.ListGroups, func(request *kmsg.ListGroupsRequest) kmsg.Response {
			return &kmsg.ListGroupsResponse{Version: request.Version, ErrorCode: kerr.CoordinatorLoadInProgress.Code}
		})
		preview, err := p.here.Mirrors().Switchover(t.Context(), mirror, status.SwitchoverRequest{DryRun: true})
		check(t, err)
		wantText(t, preview.Message, "COORDINATOR_LOAD_IN_PROGRESS")
		if _, err := p.switchOver(); !errors.Is(err, status.ErrState) || p.record().Route != nil {
			t.Fatalf("the switchover ends with %v, and the route is %+v", err, p.record().Route)
		}

		var load sync.WaitGroup
		load.Go(func() {
			time.Sleep(30 * time.Second)
			p.endFaults()
		})
		_, err = p.switchOver()
		load.Wait()
		check(t, err)
		p.wantRoute(meta.RouteStandby)
	})
}

func TestAReturnStopsNoConsumerWhileAGroupHasNoCoordinatorAtKafka(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a")
		p.startMirror("orders")
		p.failOver()
		p.here.commit("billing", "orders", 1)
		beat := p.here.joinClassic("billing")
		respondTo(p, kmsg.FindCoordinator, func(request *kmsg.FindCoordinatorRequest) kmsg.Response {
			unavailable := kerr.CoordinatorNotAvailable.Code
			response := &kmsg.FindCoordinatorResponse{Version: request.Version, ErrorCode: unavailable}
			for _, key := range request.CoordinatorKeys {
				none := kmsg.FindCoordinatorResponseCoordinator{Key: key, ErrorCode: unavailable}
				response.Coordinators = append(response.Coordinators, none)
			}
			return response
		})
		var start sync.WaitGroup
		start.Go(func() { p.startReturn(status.ReturnRequest{MoveClients: true}) })
		defer start.Wait()
		for range 180 {
			if !beat(t.Context()) {
				t.Fatal("the member has lost its group")
			}
			time.Sleep(time.Second)
		}
		if waiting := p.returnStatus().Waiting; !strings.Contains(waiting, "COORDINATOR_NOT_AVAILABLE") {
			t.Errorf("the return waits for %q", waiting)
		}
		p.endFaults()
		keepUp(t.Context(), beat)
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantOffset("billing", "orders", 1)
	})
}

// loseCoordinators imitates offsets partitions without a leader: Kafka lists none of their groups, and reports no error for that.
func (p *pair) loseCoordinators() {
	p.front.Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
		if key != kmsg.ListGroups && key != kmsg.OffsetFetch {
			return relay.Treatment{}
		}
		request, err := decode()
		if err != nil {
			return relay.Treatment{Drop: true}
		}
		response := request.ResponseKind()
		if fetch, isFetch := request.(*kmsg.OffsetFetchRequest); isFetch {
			failed := response.(*kmsg.OffsetFetchResponse)
			for _, g := range fetch.Groups {
				unavailable := kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: kerr.CoordinatorNotAvailable.Code}
				failed.Groups = append(failed.Groups, unavailable)
			}
		}
		return relay.Treatment{Response: response}
	})
}

func TestASwitchoverStopsNoClientWhileAGroupHasNoCoordinator(t *testing.T) {
	for name, outage := range map[string]time.Duration{"just lost": 0, "lost for a minute": time.Minute} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, withHook(t), func(t *testing.T, p *pair) {
				p.mistake(0)
				p.loseCoordinators()
				time.Sleep(outage)
				preview, err := p.here.Mirrors().Switchover(t.Context(), mirror, status.SwitchoverRequest{DryRun: true})
				check(t, err)
				wantText(t, preview.Message, "would wait")
				if _, err := p.switchOver(); !errors.Is(err, status.ErrState) || p.record().Route != nil {
					t.Fatalf("the switchover ends with %v, and the route is %+v", err, p.record().Route)
				}
				p.endFaults()
				_, err = p.switchOver()
				check(t, err)
				p.here.wantOffset("readers", "orders", 4)
			})
		})
	}
}

func TestARestoreDeletesNothingWhileAGroupHasNoCoordinator(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		request := p.mistake(0)
		p.loseCoordinators()
		p.startRestore(request)
		time.Sleep(3 * time.Minute)
		p.kafka.wantRecords("orders", "a", "b", "c", "bad")
		p.endFaults()
		for !p.operation().Prepared {
			time.Sleep(time.Millisecond)
		}
		if old := p.operation().OldOffsets; len(old) != 1 || old[0].Offset != 4 {
			t.Errorf("an abort would give the groups these offsets back: %+v", old)
		}
		p.wantRestored()
	})
}

func TestAReturnStopsNoConsumerIfACoordinatorIsLostDuringTheHandover(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a")
		p.startMirror("orders")
		p.failOver()
		p.here.commit("billing", "orders", 1)
		beat := p.here.joinClassic("billing")
		p.startReturn(status.ReturnRequest{MoveClients: true})
		for p.record().Return.HandoverAt == 0 { // the handover then waits for the member's next heartbeat
			time.Sleep(10 * time.Millisecond)
		}
		p.loseCoordinators()
		for range 60 {
			if !beat(t.Context()) {
				t.Fatal("the member has lost its group")
			}
			time.Sleep(time.Second)
		}
		p.endFaults()
		keepUp(t.Context(), beat)
		p.awaitEnd(meta.ReturnDone, "")
	})
}
