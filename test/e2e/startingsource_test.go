package e2e

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
)

// A ZooKeeper-mode broker lists neither brokers nor topics until its controller has updated it.
func TestEmptyMetadataOfAStartingBrokerIsNoDeletion(t *testing.T) {
	t.Parallel()
	const clusterID = "starting"
	src, _ := newKfake(t, kfake.NumBrokers(1), kfake.ClusterID(clusterID), kfake.SeedTopics(1, "a", "b"))
	standby := startStandby(t, quickHistory()...)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: src.ListenAddrs()})
	awaitListed := func() {
		harness.Eventually(t, "both topics are mirrored", func() bool {
			st := status(t, standby)
			return len(st.Partitions) == 2 && st.Loss.Unknown == 0 && st.Loss.SourceDeleted == 0
		})
	}
	awaitListed()
	var empty atomic.Int32
	const responses = 4
	src.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		src.KeepControl()
		isListing := req.(*kmsg.MetadataRequest).Topics == nil
		if !isListing || empty.Add(1) > responses {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		resp.ClusterID, resp.ControllerID = kmsg.StringPtr(clusterID), -1
		return resp, nil, true
	})
	harness.Eventually(t, "the broker has started", func() bool { return empty.Load() > responses })
	awaitListed()
	for _, e := range standby.Mirrors().Events() {
		if e.Kind == "SOURCE_STATE_LOST" || e.Kind == "SOURCE_TOPIC_GONE" || e.Kind == "DESTRUCTIVE_CHANGE" {
			t.Errorf("%s: %s", e.Kind, e.Message)
		}
	}
}
