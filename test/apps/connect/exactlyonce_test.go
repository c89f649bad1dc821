//go:build kafka

package connect

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/site"
)

// waiting returns how many of a topic's records the return's result names.
func (s *stack) waiting(topic string) int64 {
	var st status.ReturnStatus
	_, out, _ := s.Standby.Nodes[0].Command("mirror", "return", "standby", "--status", "-o", "json")
	must.NoError(s.t, json.Unmarshal([]byte(out), &st))
	for _, row := range situation.ReviewOf(&st).Topics {
		if row.Topic == topic {
			return row.Waiting
		}
	}
	return 0
}

// fileSource is Kafka's file connector, which commits its position in the transactions that write its lines.
type fileSource struct {
	*stack
	file  *os.File
	lines []string
}

const linesTopic = "lines"

// write adds ten lines, and waits until a cluster has them.
func (f *fileSource) write(address string) {
	f.t.Helper()
	for range 10 {
		line := fmt.Sprint(len(f.lines) + 1)
		f.lines = append(f.lines, line)
		_, err := fmt.Fprintln(f.file, line)
		must.NoError(f.t, err)
	}
	f.awaitLines(address)
}

// awaitLines waits until a cluster has each line of the file once and in order, and the position after the last.
func (f *fileSource) awaitLines(address string) {
	f.t.Helper()
	position := fmt.Sprintf(`{"position":%d}`, len(strings.Join(f.lines, "\n"))+1)
	await.NoErrorEvery(f.t, 500*time.Millisecond, waitLimit, "the lines are committed", func() error {
		ctx, cancel := context.WithTimeout(f.t.Context(), waitLimit)
		defer cancel()
		records, err := kclient.Read(ctx, address, kclient.Committed, []string{linesTopic})
		if got := kclient.Values(records); err == nil && !slices.Equal(got, f.lines) {
			err = fmt.Errorf("the topic has %v, want %d lines", got, len(f.lines))
		}
		offsets, failed := kclient.Read(ctx, address, kclient.Committed, []string{"connect-offsets"})
		if got := strings.Join(kclient.Values(offsets), " "); !strings.HasSuffix(got, position) {
			return fmt.Errorf("the positions are %s, want %s last (%v)", got, position, failed)
		}
		return err
	})
}

func (f *fileSource) startWorker(address string) {
	f.worker = startWorker(f.t, address, f.logDir, "exactly.once.source.support=enabled")
}

func startFileSource(t *testing.T) *fileSource {
	f := &fileSource{stack: &stack{Site: site.Start(t, site.Options{}), t: t, logDir: t.ArtifactDir()}}
	var err error
	f.file, err = os.Create(filepath.Join(t.TempDir(), "input"))
	must.NoError(t, err)
	t.Cleanup(func() { must.NoError(t, f.file.Close()) })
	f.startWorker(f.Kafka.Direct())
	f.worker.repeat(http.MethodPut, "/connectors/file/config", map[string]string{
		"connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector", "exactly.once.support": "required",
		"file": f.file.Name(), "topic": linesTopic, "value.converter": "org.apache.kafka.connect.storage.StringConverter",
		"topic.creation.default.partitions": "1", "topic.creation.default.replication.factor": "1",
	})
	return f
}

func TestAnExactlyOnceSourceIsNotDoubled(t *testing.T) {
	for _, way := range []string{"rebuild", "truncation"} {
		t.Run(way, func(t *testing.T) {
			f := startFileSource(t)
			node := f.Standby.Nodes[0]
			f.write(f.Kafka.Direct())
			f.Standby.Mirror("create", "--source", f.Kafka.Direct())
			f.Standby.Mirror("wait")

			f.Standby.Mirror("pause")
			f.write(f.Kafka.Direct())
			f.worker.End(syscall.SIGKILL)
			f.Kafka.Kill(1)
			f.Standby.Mirror("failover", "--yes")
			f.startWorker(f.Standby.Direct())
			f.write(f.Standby.Direct()) // it sends the lines of the tail again
			f.worker.End(syscall.SIGTERM)

			if way == "truncation" {
				t.Log(node.Run("kafka", "truncate", "standby", "--yes", "--log-dirs", f.Kafka.Node(1).DataDir()))
			}
			f.Kafka.Restart(1)
			f.Standby.ReturnAsRecommended()
			f.awaitLines(f.Kafka.Direct())

			shown := node.Run("vault", "export", "--return", "standby", "--only", linesTopic)
			if waiting := f.waiting(linesTopic); waiting != 10 || strings.Count(shown, `"offset"`) != 10 {
				t.Errorf("the result names %d lines, and shows:\n%s", waiting, shown)
			}
			f.Standby.Mirror("wait")
			node.Run("vault", "purge", "--return", "standby", "--yes")
			if left := node.Run("vault", "list", "-o", "json"); strings.Contains(left, `"id"`) {
				t.Errorf("after the waiver, the vault has %s", left)
			}
		})
	}
}
