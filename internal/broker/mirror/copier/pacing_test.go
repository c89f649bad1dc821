package copier

import (
	"errors"
	"testing"
	"time"

	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/core/meta"
	"tidemark/internal/testkit/mirrortest"
)

func TestRetriesSlowDownOnlyWhileTheWholeSourceIsDown(t *testing.T) {
	set := newTestSet(t, mirrortest.NewNode(t, 0), sessionSource{})
	for n := range int32(50_000) {
		set.copiers[meta.PartitionID{Number: n}] = nil
	}
	up := set.backoff(1)
	set.link.Health.Failed(host.SyncMetadata, errors.New("unreachable"))
	if down := set.backoff(1); up > time.Second || down != 50*time.Second {
		t.Errorf("backoff %s with the source up, %s with it down", up, down)
	}
	clear(set.copiers)
	if small := set.backoff(1); small > time.Second {
		t.Errorf("a small mirror backs off for %s", small)
	}
}
