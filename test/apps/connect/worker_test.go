//go:build kafka

package connect

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

// worker is a Kafka Connect worker in distributed mode.
type worker struct {
	*process.Process
	t   *testing.T
	url string
}

func startWorker(t *testing.T, bootstrap, logDir string, settings ...string) *worker {
	plugins := os.Getenv("TIDEMARK_CONNECT_PLUGINS")
	if plugins == "" {
		t.Fatal("TIDEMARK_CONNECT_PLUGINS is not set: run make connect")
	}
	w := &worker{t: t, url: fmt.Sprint("http://127.0.0.1:", ports.Free(t))}
	// The intervals are shortened, and the clients otherwise have their defaults.
	properties := fmt.Sprintf(`bootstrap.servers=%s
listeners=%s
plugin.path=%s
plugin.discovery=service_load
group.id=connect
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
key.converter.schemas.enable=false
value.converter.schemas.enable=false
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
config.storage.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
offset.storage.partitions=2
status.storage.partitions=2
offset.flush.interval.ms=1000
scheduled.rebalance.max.delay.ms=0
consumer.session.timeout.ms=10000
`, bootstrap, w.url, plugins) + strings.Join(settings, "\n")
	java := cluster.Java(t.Context(), t, "org.apache.kafka.connect.cli.ConnectDistributed", authtest.File(t, properties))
	w.Process = &process.Process{Bin: java.Path, Args: java.Args[1:], LogFile: filepath.Join(logDir, "worker.log")}
	must.NoError(t, w.Start())
	t.Cleanup(func() {
		if w.End(syscall.SIGKILL); t.Failed() {
			t.Logf("the worker's log ends:\n%s", w.LogEnd(6000))
		}
	})
	return w
}

func (w *worker) call(method, path string, in, out any) error {
	var body []byte
	if in != nil {
		body, _ = json.Marshal(in) // maps of strings
	}
	req, err := http.NewRequestWithContext(w.t.Context(), method, w.url+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := (&http.Client{Timeout: waitLimit}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return err
	case resp.StatusCode >= 300:
		return fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, text)
	case out != nil:
		return json.Unmarshal(text, out)
	}
	return nil
}

// repeat makes a request until the worker accepts it: it rejects them while it starts or rebalances.
func (w *worker) repeat(method, path string, in any) {
	w.t.Helper()
	await.NoErrorEvery(w.t, 500*time.Millisecond, waitLimit, method+" "+path, func() error { return w.call(method, path, in, nil) })
}

func (w *worker) awaitRunning(connectors ...string) {
	w.t.Helper()
	for _, name := range connectors {
		await.NoErrorEvery(w.t, 500*time.Millisecond, waitLimit, name+" runs", func() error {
			var status struct {
				Tasks []struct{ State, Trace string }
			}
			err := w.call(http.MethodGet, "/connectors/"+name+"/status", nil, &status)
			if err == nil && (len(status.Tasks) != 1 || status.Tasks[0].State != "RUNNING") {
				err = fmt.Errorf("its tasks are %.1500v", status.Tasks)
			}
			return err
		})
	}
}
