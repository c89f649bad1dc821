package mirrorcmd

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

func TestADryRunWaitsForAnOpenTransactionAlthoughKafkaHasATail(t *testing.T) {
	t.Parallel()
	var previews atomic.Int32
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		plan := status.ReturnPlan{Blockers: []string{"a topic needs a mode"}}
		if previews.Add(1) == 1 {
			plan.Blockers = append(plan.Blockers, "a transaction is open")
			plan.Waits = []status.ReturnWait{{For: "a transaction"}}
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(plan) // the client reports a broken response
	}))
	defer node.Close()
	client, err := console.NewClient(node.URL, console.Credentials{})
	if err != nil {
		t.Fatal(err)
	}
	command := mirrorReturnCmd{DryRun: true, Wait: new(time.Minute)}
	command.Name = "standby"
	plan, err := command.previewSettled(t.Context(), cmdenv.Streams{Out: io.Discard, Err: io.Discard}, client, status.ReturnRequest{})
	if err != nil || len(plan.Waits) > 0 {
		t.Errorf("the preview has ended while it waits for %v: %v", plan.Waits, err)
	}
}
