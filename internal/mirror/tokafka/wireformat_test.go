package tokafka

import (
	"fmt"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/testkit/mirrortest"
)

// TestReleasedRequestsAreServed pins the bytes that nodes of the previous release send and expect.
func TestReleasedRequestsAreServed(t *testing.T) {
	env := mirrortest.NewEnv(t, mirrortest.WithCut(t, 1, meta.WantRunning, nil))
	router := peer.NewRouter(env)
	New(env, router, nil, nil, nil, nil)
	for _, c := range []struct{ operation, body, want string }{
		{"return-confirm", `,"return":[{"Topic":"t"}]`, `[{"Topic":"","Partition":0,"return":[0]}]`},
		{"return-recall", `,"return":"a plan"`, `null`},
		{"return-stranded", ``, `null`},
		{"return-status", `,"return":null`, `INVALID_REQUEST: return of mirror m: none yet`},
		{"source-restore-status", `,"return":null`, `INVALID_REQUEST: restore at the source of mirror m: none yet`},
		{"return-task", `,"return":{"ID":"unknown"}`, `INVALID_REQUEST: the task was interrupted`},
	} {
		request := fmt.Sprintf(`{"broker":1,"epoch":%d,"mirror":"m"%s}`, env.Node.Me().Epoch, c.body)
		response, err := router.Serve(t.Context(), c.operation, []byte(request))
		got := string(response)
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.operation, got, c.want)
		}
	}
}
