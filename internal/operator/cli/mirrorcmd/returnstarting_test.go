package mirrorcmd

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

// previews is a node that gives these responses in turn, and then repeats the last.
type previews []string

func (p *previews) RoundTrip(*http.Request) (*http.Response, error) {
	w, body := httptest.NewRecorder(), (*p)[0]
	if len(*p) > 1 {
		*p = (*p)[1:]
	}
	if strings.HasPrefix(body, `{"error"`) {
		w.WriteHeader(http.StatusConflict)
	}
	_, err := io.WriteString(w, body)
	return w.Result(), err
}

func TestADryRunWaitsForAKafkaThatIsStarting(t *testing.T) {
	const (
		down     = `{"error":"no broker","retriable":true}`
		rejected = `{"error":"wrong password"}`
		tail     = `{"blockers":["choose"],"topics":[{"topic":"t","tailRecords":1}],"recommendation":`
		short    = tail + `{"blockers":["few replicas"],"waits":[{"for":"the shortage"}]}}`
		settled  = tail + `{"plan":"abc"}}`
	)
	for name, c := range map[string]struct {
		node previews
		wait *time.Duration
		took time.Duration
		want string
	}{
		"it starts":         {previews{down, short, settled}, new(time.Minute), 2 * waitPoll, "The wait is over"},
		"it has a tail":     {previews{settled}, new(time.Minute), 0, "The wait is over"},
		"it stays down":     {previews{down}, new(time.Minute), time.Minute, "error: no broker"},
		"it stays short":    {previews{short}, new(time.Minute), time.Minute, "has yet to end the shortage"},
		"wrong credentials": {previews{rejected, settled}, new(time.Minute), 0, "error: wrong password"},
		"no --wait":         {previews{down, settled}, nil, 0, "error: no broker"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, err := console.NewClient("http://node.invalid", console.Credentials{})
				if err != nil {
					t.Fatal(err)
				}
				command := mirrorReturnCmd{DryRun: true, Wait: c.wait}
				command.Name = "standby"
				command.Output = "table"
				var out strings.Builder
				began := time.Now()
				_, err = command.confirmPlan(t.Context(), cmdenv.Streams{Out: &out, Err: &out},
					client.Over(&http.Client{Transport: &c.node}), status.ReturnRequest{})
				if hasPlan := c.want == "The wait is over"; hasPlan != (err == nil) {
					t.Fatalf("the preview ends with %v", err)
				}
				got := fmt.Sprint(strings.Join(strings.Fields(out.String()), " "), " error: ", err)
				if took := time.Since(began); took != c.took || !strings.Contains(got, c.want) {
					t.Errorf("got %q after %s, want %q after %s", got, took, c.want, c.took)
				}
			})
		})
	}
}

func TestOnlyAnUnreviewedPlanIsPreviewedAgain(t *testing.T) {
	const (
		plan    = `{"plan":"abc"}`
		stale   = `{"error":"out of date","retriable":true}`
		started = `{}`
	)
	for name, c := range map[string]struct {
		node     previews
		reviewed string
		starts   bool
	}{
		"it changes once":   {previews{plan, stale, plan, started}, "", true},
		"it keeps changing": {previews{plan, stale, plan, stale, plan, stale, plan, started}, "", false},
		"it was reviewed":   {previews{stale, plan, started}, "abc", false},
		"another error":     {previews{plan, `{"error":"denied"}`, plan, started}, "", false},
	} {
		client, err := console.NewClient("http://node.invalid", console.Credentials{})
		if err != nil {
			t.Fatal(err)
		}
		command := mirrorReturnCmd{Yes: true}
		command.Name = "standby"
		command.Output = "table"
		err = command.start(t.Context(), cmdenv.Streams{Out: io.Discard, Err: io.Discard},
			client.Over(&http.Client{Transport: &c.node}), status.ReturnRequest{Plan: c.reviewed})
		if (err == nil) != c.starts {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
