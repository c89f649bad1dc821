package route

import (
	"errors"
	"os"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/mirrortest"
)

// serviceWithStatus returns the service of a running mirror, whose hook prints a status and records each move.
func serviceWithStatus(t *testing.T, words string) (*Service, *meta.MirrorRecord) {
	node := mirrortest.NewNode(t, 1)
	env := mirrortest.NewEnv(t, host.Options{Node: node})
	rec := &meta.MirrorRecord{Name: "m", Bootstrap: []string{"a:1"}, Want: meta.WantRunning}
	node.Put(t, node.Image().Keys().Mirror("m"), rec.Encode())
	cfg := script(t, `if [ "$1" = status ]; then echo `+words+`; else echo "$1" > "$0.log"; fi`)
	return New(Deps{Config: cfg, Node: node, Emit: func(status.Event) {}, Ctx: env.Ctx, Start: env.Start,
		Update: env.Update}), rec
}

func TestTheCheckDoesNotAdviseAMoveToASideThatIsDown(t *testing.T) {
	for words, fix := range map[string]string{
		"standby source=down standby=up": "on every balancer, point the source backends",
		"standby source=up standby=up":   "tidemark mirror route m",
	} {
		s, rec := serviceWithStatus(t, words)
		if n := s.checkHook(t.Context(), rec, false); n.Level != verdict.Fail || !strings.HasPrefix(n.Fix, fix) {
			t.Errorf("%s: %+v", words, n)
		}
	}
}

func TestTheAddressesAreNotMovedToASideThatIsDown(t *testing.T) {
	for words, moves := range map[string]bool{
		"standby source=down standby=up":                              false,
		"standby source=down standby=up standby source=up standby=up": true,
		"standby": true,
	} {
		t.Run(words, func(t *testing.T) {
			t.Parallel()
			s, _ := serviceWithStatus(t, words)
			_, err := s.Repeat(t.Context(), "m", status.RouteRequest{})
			moved, _ := os.ReadFile(s.Config.Hook + ".log")
			if (string(moved) == "source\n") != moves || errors.Is(err, status.ErrState) == moves {
				t.Errorf("the hook ran for %q, and the error is %v", moved, err)
			}
		})
	}
}

func TestTheCutOfARunningOperationIsNoFailure(t *testing.T) {
	s, rec := serviceWithStatus(t, "cut source=up standby=up")
	release := s.Reserve("m")
	s.assign(rec, meta.RouteCut)
	rec.Route.State = meta.RouteDone
	if n := s.checkHook(t.Context(), rec, false); n.Level != verdict.Warn {
		t.Errorf("during the operation: %+v", n)
	}
	release()
	if n := s.checkHook(t.Context(), rec, false); n.Level != verdict.Fail {
		t.Errorf("after it: %+v", n)
	}
}

func TestABalancerThatIsDownIsOneFinding(t *testing.T) {
	s, rec := serviceWithStatus(t, "source")
	s.Config = script(t, `echo "lb2: no route to host" >&2; exit 1`)
	first := s.checkHook(t.Context(), rec, false)
	second := first
	second.Detail = strings.Replace(first.Detail, "node 1", "node 2", 1)
	got := Summarize([]verdict.Note{second, first, MissingHook(3)})
	if len(got) != 2 || !strings.HasPrefix(got[1].Detail, "the route hook of nodes 1, 2 failed") ||
		!strings.Contains(got[1].Detail, "lb2") {
		t.Errorf("%+v", got)
	}
}
