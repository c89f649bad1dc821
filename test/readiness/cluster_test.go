package readiness

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/server"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// mirrorInto mirrors a new source without security.
func mirrorInto(t *testing.T, standby *harness.Broker) (source *harness.Broker) {
	source = harness.StartBroker(t)
	startMirror(t, source, standby)
	return source
}

func startMirror(t *testing.T, source, standby *harness.Broker) {
	source.CreateTopic(t, "orders", 3, nil)
	source.Produce(t, "orders", 0, "first")
	must.NoError(t, standby.Mirrors().Create(t.Context(), mirrorconfig.Spec{Name: "m", Bootstrap: []string{source.Addr}}))
	must.NoError(t, standby.Mirrors().Start(t.Context(), "m"))
	awaitFailures(t, standby, verdict.Data)
}

// awaitFailures waits until an item has exactly one failure for each text.
func awaitFailures(t *testing.T, b *harness.Broker, area verdict.Area, texts ...string) {
	t.Helper()
	await.NoErrorEvery(t, 100*time.Millisecond, harness.Patience, fmt.Sprintf("%s fails with %q", area, texts), func() error {
		check, err := b.Mirrors().Check(t.Context(), "m")
		must.NoError(t, err)
		got := slices.DeleteFunc(check.Failures(), func(n verdict.Note) bool { return n.Area != area })
		matches := func(n verdict.Note, text string) bool { return strings.Contains(n.Detail, text) && n.Fix != "" }
		if !slices.EqualFunc(got, texts, matches) {
			return fmt.Errorf("%+v", got)
		}
		return nil
	})
}

func TestAWrongClockIsNamed(t *testing.T) {
	t.Parallel()
	var shift atomic.Int64
	now := func() types.Millis { return types.Millis(time.Now().Add(time.Duration(shift.Load())).UnixMilli()) }
	c := harness.StartCluster(t, 3)
	wrong := c.RestartWith(t, 2, harness.WithOptions(server.Options{Now: now}))
	right := c.Nodes[1]
	mirrorInto(t, right)
	try := func(by time.Duration) {
		shift.Store(int64(by))
		awaitFailures(t, right, verdict.Quorum, "the clock of node 2")
		awaitFailures(t, wrong, verdict.Quorum, "the clock of node 2")
		shift.Store(0)
		awaitFailures(t, right, verdict.Quorum)
	}
	try(400 * 24 * time.Hour)
	awaitFailures(t, right, verdict.Data)
	_, err := right.Mirrors().Failover(t.Context(), "m", nil)
	must.NoError(t, err)
	try(-2 * time.Minute)
}

func TestAVaultWithoutRoomWarns(t *testing.T) {
	t.Parallel()
	standby := harness.StartBroker(t, harness.WithSetting("vault.max.bytes", "0"))
	mirrorInto(t, standby)
	check, err := standby.Mirrors().Check(t.Context(), "m")
	must.NoError(t, err)
	if !slices.ContainsFunc(check.Items, func(n verdict.Note) bool { return n.ID == "vault-limit" }) {
		t.Errorf("the check has %+v", check.Items)
	}
}

func TestReplicasInOneRackWarn(t *testing.T) {
	for racks, want := range map[string]bool{"a a a": true, "a a b": false} {
		t.Run(racks, func(t *testing.T) {
			t.Parallel()
			standby := harness.StartCluster(t, 3, harness.WithRacks(strings.Fields(racks)...)).Nodes[1]
			mirrorInto(t, standby)
			check, err := standby.Mirrors().Check(t.Context(), "m")
			must.NoError(t, err)
			if slices.ContainsFunc(check.Items, func(n verdict.Note) bool { return n.ID == "one-rack" }) != want {
				t.Errorf("the check has %+v", check.Items)
			}
		})
	}
}
