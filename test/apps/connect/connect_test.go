//go:build kafka

package connect

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/site"
)

const (
	waitLimit = 90 * time.Second
	topic     = "shop.public.orders"
	// unconfirmed is the last row of the lost tail. PostgreSQL may or may not deliver it again, so it is not compared.
	unconfirmed = 16
)

// stack is a site with a worker that copies a table's changes to a file.
type stack struct {
	*site.Site
	t      *testing.T
	db     *postgres
	worker *worker
	logDir string
}

func startStack(t *testing.T, snapshotMode string, workerSettings ...string) *stack {
	s := &stack{Site: site.Start(t, site.Options{RouteBrokers: true}), t: t, logDir: t.ArtifactDir()}
	s.worker = startWorker(t, s.Address, s.logDir, workerSettings...)
	s.db = startPostgres(t, s.logDir)
	s.worker.repeat(http.MethodPut, "/connectors/capture/config", s.sourceConfig(snapshotMode))
	return s
}

func (s *stack) sourceConfig(snapshotMode string) map[string]string {
	return map[string]string{
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput", "topic.prefix": "shop",
		"database.hostname": "127.0.0.1", "database.port": s.db.port, "database.user": "test", "database.password": "unused", "database.dbname": "postgres",
		"status.update.interval.ms": "500", "topic.creation.default.partitions": "1", "topic.creation.default.replication.factor": "1",
		"snapshot.mode": snapshotMode,
	}
}

func (s *stack) addSink(name string) {
	s.worker.repeat(http.MethodPut, "/connectors/"+name+"/config", map[string]string{
		"connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector", "topics": topic, "file": filepath.Join(s.logDir, name),
	})
}

// rowID matches a change event as JSON, and as the file sink prints it.
var rowID = regexp.MustCompile(`"?after"?[:=]\{"?id"?[:=](\d+)`)

// rowsIn returns the distinct rows of change events. Both connectors deliver at least once.
func rowsIn(text []byte) (ids []int) {
	for _, match := range rowID.FindAllSubmatch(text, -1) {
		id, _ := strconv.Atoi(string(match[1])) // digits
		if id != unconfirmed {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func rows(first, last int) (ids []int) {
	for id := first; id <= last; id++ {
		if id != unconfirmed {
			ids = append(ids, id)
		}
	}
	return ids
}

func (s *stack) awaitSink(name string, want []int) {
	s.t.Helper()
	await.NoErrorEvery(s.t, 200*time.Millisecond, waitLimit, "the sink has the rows", func() error {
		text, err := os.ReadFile(filepath.Join(s.logDir, name))
		if got := rowsIn(text); err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("%s has %v, want %v", name, got, want)
		}
		return err
	})
}

// expectTopic reads the topic at one cluster, independently of the worker.
func (s *stack) expectTopic(address string, want []int) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), waitLimit)
	defer cancel()
	records, err := kclient.Read(ctx, address, kclient.Written, []string{topic})
	must.NoError(s.t, err)
	if got := rowsIn([]byte(strings.Join(kclient.Values(records), "\n"))); !slices.Equal(got, want) {
		s.t.Errorf("the topic has the rows %v, want %v", got, want)
	}
}

// The worker is never restarted.
func TestWorkerFollowsFailoverAndReturn(t *testing.T) {
	s := startStack(t, "initial")
	await.Within(t, waitLimit, "Debezium streams", s.db.isStreaming)
	s.db.insert(1, 10)
	s.addSink("sink")
	s.awaitSink("sink", rows(1, 10))

	s.Standby.Mirror("create", "--source", s.Kafka.Direct(), "--exclude", "connect-offsets")
	await.Within(t, waitLimit, "the check warns of the offsets topic", func() bool {
		report, _ := s.Standby.TryMirror("check") // the finding may fail the check
		return strings.Contains(report, "Kafka Connect would lose")
	})
	s.Standby.Mirror("alter", "--exclude", "", "--yes")
	await.Within(t, waitLimit, "the offsets topic is mirrored", func() bool {
		return strings.Contains(s.Standby.Mirror("status", "-o", "wide"), "connect-offsets")
	})
	s.Standby.Mirror("wait")

	t.Log("Kafka crashes with changes that PostgreSQL has released and the standby lacks")
	s.Standby.Mirror("pause")
	lsn := s.db.insert(11, unconfirmed)
	s.awaitSink("sink", rows(1, 16))
	await.Within(t, waitLimit, "the slot advances", func() bool { return s.db.hasConfirmed(lsn) })
	s.Kafka.Kill(1)
	s.db.insert(17, 20)
	if out := s.Standby.Mirror("failover", "--yes"); !strings.Contains(out, "now lead to the standby") {
		t.Fatalf("the addresses did not move:\n%s", out)
	}
	lsn = s.db.insert(21, 30)
	s.awaitSink("sink", rows(1, 30))
	await.Within(t, waitLimit, "offsets are committed at the standby", func() bool { return s.db.hasConfirmed(lsn) })
	withoutTail := slices.Concat(rows(1, 10), rows(17, 30))
	s.expectTopic(s.Standby.Direct(), withoutTail)
	s.addSink("late")
	s.awaitSink("late", withoutTail)

	t.Log("the return keeps Kafka's tail, and the connector that was added meanwhile")
	s.Kafka.Restart(1)
	sinks := []string{"sink", "late"}
	for _, name := range sinks { // an append renumbers their topic
		s.worker.repeat(http.MethodPut, "/connectors/"+name+"/stop", nil)
	}
	s.Standby.Mirror("return", "--admin-config", authtest.File(t, "client.id=return\n"), "--append", "*", "--wait",
		waitLimit.String(), "--yes")
	for _, name := range sinks {
		s.worker.repeat(http.MethodPut, "/connectors/"+name+"/resume", nil)
	}
	lsn = s.db.insert(31, 40)
	s.awaitSink("sink", rows(1, 40))
	await.Within(t, waitLimit, "offsets are committed at Kafka", func() bool {
		// The worker restarts its tasks when it joins its group at Kafka. Debezium then confirms nothing until a row changes.
		s.db.query("update orders set id = id where id = 40")
		return s.db.hasConfirmed(lsn)
	})
	s.worker.repeat(http.MethodPost, "/connectors/capture/tasks/0/restart", nil)
	s.db.insert(41, 50)
	s.awaitSink("sink", rows(1, 50))
	s.worker.awaitRunning("capture", "sink", "late")
	s.expectTopic(s.Kafka.Direct(), rows(1, 50))
}
