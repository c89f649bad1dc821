package e2e

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
)

func TestAStandbyWithTheSourcesClusterIDNamesTheSetting(t *testing.T) {
	t.Parallel()
	source := harness.StartBroker(t)
	standby := startStandby(t, harness.WithSetting("cluster.id", source.ClusterID()))
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	harness.Eventually(t, "the mirror names the setting", func() bool {
		return strings.Contains(status(t, standby).Reason, "KAFKA_CLUSTER_ID")
	})
}

func TestAFailoverNamesTheStreamsGroupsAtAnOldFeatureLevel(t *testing.T) {
	t.Parallel()
	source, client := newKfake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	source.ControlKey(kmsg.ListGroups.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		source.KeepControl()
		response := request.ResponseKind().(*kmsg.ListGroupsResponse)
		response.Groups = []kmsg.ListGroupsResponseGroup{{Group: "counter", GroupState: "Stable", GroupType: "streams"}}
		return response, nil, true
	})
	produceTo(t, client, "t", 0, "a")
	standby := startStandby(t, belowLevel10())
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: source.ListenAddrs()})
	awaitEnd(t, standby, "t", 0, 1)
	awaitNote(t, standby, verdict.Warn, "streams groups are not served")
	commandAt(t, serveAPI(t, standby).Addr())("mirror failover m --yes", 0, "groups: counter")
}
