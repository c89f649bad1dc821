package tokafka

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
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
