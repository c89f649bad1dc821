package metadata

import (
	"sync"
	"testing"
	"time"

	"tidemark/internal/broker/ids"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
	"tidemark/internal/telemetry"
	"tidemark/internal/testkit/await"
)

func TestMain(m *testing.M) { await.NoLeaks(m) }

// newSession registers a node in the store, until the test ends.
func newSession(t *testing.T, store metastore.Store, id types.BrokerID) *Session {
	t.Helper()
	var work sync.WaitGroup
	t.Cleanup(work.Wait)
	s, err := Open(t.Context(), Options{
		Store: store, ClusterID: "cluster", Self: Identity{NodeID: id, Process: ids.Fresh()}, TTL: time.Hour,
		Describe: func(types.BrokerEpoch) meta.BrokerRecord {
			return meta.BrokerRecord{DirectoryID: ids.Fresh(), Endpoints: []meta.Endpoint{{Listener: "PLAINTEXT", Host: "h", Port: int32(id), Security: "PLAINTEXT"}}}
		},
		Failed: func(err error) { t.Error(err) }, IDs: ids.System, Logger: telemetry.Discard(), Metrics: telemetry.New(), Context: t.Context(), Work: &work,
	})
	if err != nil {
		t.Fatal(err)
	}
	s.Watch(nil, nil)
	if err := s.Register(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}
