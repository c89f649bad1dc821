package mirrorcmd

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

func TestALongPlanningShowsItsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, err := console.NewClient("http://node.invalid", console.Credentials{})
		if err != nil {
			t.Fatal(err)
		}
		client = client.Over(&http.Client{Transport: &previews{`{"step":"comparing the logs"}`, `{"error":"no such route"}`}})
		plan := func(ctx context.Context, _ string, takes time.Duration) (string, error) {
			return "plan", clock.Sleep(ctx, takes)
		}
		for takes, want := range map[time.Duration]string{
			9 * time.Second:  "",
			25 * time.Second: "planning for 10s: comparing the logs\nplanning for 20s\n",
		} {
			var said strings.Builder
			got, err := withPlanningProgress(t.Context(), cmdenv.Streams{Err: &said}, client, plan, "standby", takes)
			if got != "plan" || err != nil || said.String() != want {
				t.Errorf("a planning of %s returns %q and %v, and prints %q", takes, got, err, &said)
			}
		}
	})
}
