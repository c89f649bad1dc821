package mirrorcmd

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

func TestAFailoversPreviewWaitsForTheMeasurement(t *testing.T) {
	t.Parallel()
	var hasAsked atomic.Bool
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		price := status.FailoverPrice{Statement: "Look again.", Measuring: true}
		if hasAsked.Swap(true) {
			price = status.FailoverPrice{Statement: "Wait for 40 s."}
		}
		_ = json.NewEncoder(w).Encode(status.Status{Situation: &status.Situation{FailoverPrice: &price}}) // the command reports a failure
	}))
	defer node.Close()
	c := mirrorFailoverCmd{named: named{Name: "dr"}, DryRun: true}
	c.API, c.Output = node.URL, "table"
	var out strings.Builder
	if err := c.Run(t.Context(), cmdenv.Streams{Out: &out, Err: &out}); err != nil || !strings.Contains(out.String(), "Wait for 40 s.") {
		t.Errorf("%v: %s", err, &out)
	}
}
