//go:build kafka

package connect

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
)

const changedRows = 5

// versionsAt returns the versions of each row in the order of a cluster's topic, without immediate repeats.
func (s *stack) versionsAt(address string) (map[int][]int, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), waitLimit)
	defer cancel()
	records, err := kclient.Read(ctx, address, kclient.Committed, []string{topic})
	if err != nil {
		return nil, err
	}
	versions := map[int][]int{}
	for _, r := range records {
		var change struct{ After struct{ ID, Version int } }
		err := json.Unmarshal(r.Value, &change)
		if err != nil {
			return nil, err
		}
		row := change.After
		versions[row.ID] = slices.Compact(append(versions[row.ID], row.Version))
	}
	return versions, nil
}

// awaitVersion waits until the last change of every row has a version.
func (s *stack) awaitVersion(address string, version int) {
	s.t.Helper()
	await.NoErrorEvery(s.t, 500*time.Millisecond, waitLimit, "the changes are committed", func() error {
		versions, err := s.versionsAt(address)
		for id := 1; err == nil && id <= changedRows; id++ {
			if list := versions[id]; len(list) == 0 || list[len(list)-1] != version {
				err = fmt.Errorf("row %d has the versions %v, want %d last", id, list, version)
			}
		}
		return err
	})
}

// update gives every row a version, and waits until a cluster has those changes.
func (s *stack) update(address string, version int) {
	s.t.Helper()
	s.db.query(fmt.Sprint("update orders set version = ", version))
	s.awaitVersion(address, version)
}

// Rows change in Kafka's tail, and again after the failover. The topic is not compacted.
func TestTheRecommendedReturnKeepsTheOrderOfChanges(t *testing.T) {
	const exactlyOnce = "exactly.once.source.support=enabled"
	s := startStack(t, "when_needed", exactlyOnce) // the slot moves past the mirrored offsets
	s.db.query("alter table orders add version integer default 1")
	await.Within(t, waitLimit, "Debezium streams", s.db.isStreaming)
	s.db.insert(1, changedRows)
	s.awaitVersion(s.Kafka.Direct(), 1)
	s.Standby.Mirror("create", "--source", s.Kafka.Direct())
	s.Standby.Mirror("wait")

	s.Standby.Mirror("pause")
	s.update(s.Kafka.Direct(), 2)
	s.Kafka.Kill(1)
	s.worker.End(syscall.SIGKILL)
	s.Standby.Mirror("failover", "--yes")
	s.worker = startWorker(t, s.Address, s.logDir, exactlyOnce)
	s.update(s.Standby.Direct(), 3)
	s.update(s.Standby.Direct(), 4)

	s.Kafka.Restart(1)
	s.worker.End(syscall.SIGTERM)
	s.Standby.ReturnAsRecommended()
	s.awaitVersion(s.Kafka.Direct(), 4)
	s.worker = startWorker(t, s.Address, s.logDir, exactlyOnce)
	s.update(s.Kafka.Direct(), 5)
	versions, err := s.versionsAt(s.Kafka.Direct())
	if err != nil {
		t.Fatal(err)
	}
	if waiting := s.waiting(topic); waiting != changedRows {
		t.Errorf("the result names %d waiting changes", waiting)
	}
	for id := 1; id <= changedRows; id++ {
		// The tail waits in the vault, and PostgreSQL delivers its changes again unless it has released them.
		isComplete := slices.Equal(versions[id], []int{1, 2, 3, 4, 5})
		if !isComplete && !slices.Equal(versions[id], []int{1, 3, 4, 5}) {
			t.Errorf("row %d has the versions %v", id, versions[id])
		}
	}
}
