package e2e

import (
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func TestARequestThatIsTooOldIsLoggedWithItsClient(t *testing.T) {
	t.Parallel()
	n := newBinaryNode(t)
	n.StartReady()
	conn, err := net.Dial("tcp", n.Addr)
	must.NoError(t, err)
	defer conn.Close()
	_, err = conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("lag-exporter")).AppendRequest(nil,
		kmsg.NewPtrListOffsetsRequest(), 1))
	must.NoError(t, err)
	must.NoError(t, n.AwaitLog("lag-exporter", "ListOffsets 0"))
}

func TestCheckWatchesTheQuorum(t *testing.T) {
	t.Parallel()
	source, first := harness.StartBroker(t), startStandby(t)
	join := harness.WithSetting("metadata.join", serveAPI(t, first).Addr())
	mirrorOf(t, first, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitQuorum := func(level verdict.Level, text string) {
		harness.Eventually(t, text, func() bool {
			st, err := first.Mirrors().StatusEverywhere(harness.Context(t), "m")
			return err == nil && slices.ContainsFunc(st.Readiness, func(n verdict.Note) bool {
				return n.Area == verdict.Quorum && n.Level == level && strings.Contains(n.Detail, text)
			})
		})
	}
	startStandby(t, join, harness.WithSetting("node.id", "2"))
	awaitQuorum(verdict.Pass, "2 voters")
	third := startStandby(t, join, harness.WithSetting("node.id", "3"))
	awaitQuorum(verdict.Pass, "3 voters")
	third.Stop(t)
	awaitQuorum(verdict.Warn, "can lose 0 more")
}
