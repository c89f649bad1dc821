package mirrorcmd

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

// TestAnInterruptedWaitIsNoTimeout also shows that the command keeps waiting during a return.
func TestAnInterruptedWaitIsNoTimeout(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	returning := status.Status{State: status.StateStopped, Situation: &status.Situation{State: status.SituationReturning, ReturnStartedAt: 1},
		Partitions: []status.PartitionStatus{{Topic: "t", State: meta.MirrorStopped}}}
	polls := make(chan struct{}, 1)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		select {
		case polls <- struct{}{}:
		default: // the command has seen the first response
			interrupt()
		}
		_ = json.NewEncoder(w).Encode(returning) // fails after the interrupt
	}))
	defer node.Close()
	c := mirrorWaitCmd{named: named{Name: "dr"}, For: "mirroring", Timeout: time.Hour}
	c.API = node.URL
	err := c.Run(ctx, cmdenv.Streams{Out: io.Discard, Err: io.Discard})
	if !errors.Is(err, cmdenv.ErrUnmet) || !strings.Contains(err.Error(), "interrupted") || !strings.HasSuffix(err.Error(), "t-0 is STOPPED") {
		t.Errorf("got %v", err)
	}
}
