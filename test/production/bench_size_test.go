//go:build bench && kafka

package production_test

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/authtest"
	"tidemark/test/fixture/copier"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
	"tidemark/test/fixture/streams"
	"tidemark/test/production"
)

const (
	token = "a-token-for-the-heap-profile-of-a-benchmark"
	// syncWait is how long a standby gets to sync its first copy. One that never does is measured as it is.
	syncWait = 3 * time.Minute
)

// cost is what a step made the standby read, and its live heap afterwards, in MiB.
type cost struct {
	step       string
	read, heap float64
}

// TestSize takes two standbys of different sizes through the same operations, and prints the ratios of their costs.
func TestSize(t *testing.T) {
	sizes := strings.Fields(cmp.Or(os.Getenv("TIDEMARK_BENCH_MIB"), "2048 20480"))
	var costs [][]cost
	for _, size := range sizes {
		t.Run(size, func(t *testing.T) {
			mib, err := strconv.Atoi(size)
			must.NoError(t, err)
			settings := map[string]string{"http.pprof.enable": "true", "http.token.file": authtest.File(t, token)}
			r := &sizeRun{t: t, Site: production.Start(t, production.Profile{SizeMiB: mib, StandbySettings: settings})}
			r.prepare()
			r.whileMirroring()
			r.roleChanges()
			costs = append(costs, r.costs)
		})
	}
	if len(costs) != 2 {
		return
	}
	table := fmt.Sprintf("\n| MiB | Read at %s | At %s | Ratio | Heap at %[1]s | At %[2]s | Ratio |\n", sizes[0], sizes[1])
	for i, small := range costs[0] {
		large := costs[1][i]
		table += fmt.Sprintf("| %s | %.2f | %.2f | %.2f | %.1f | %.1f | %.2f |\n", small.step,
			small.read, large.read, large.read/small.read, small.heap, large.heap, large.heap/small.heap)
	}
	t.Log(table)
}

type sizeRun struct {
	*production.Site
	t     *testing.T
	costs []cost
}

// prepare adds a transactional group, so that the standby samples the source, and waits for the background syncs.
func (r *sizeRun) prepare() {
	r.CreateTopic("input", 1, nil)
	r.writeTen(r.Kafka.Bootstrap(), "input")
	app := copier.Copier{Group: "copier", Input: "input", Output: production.Bulk, PerTransaction: 10}
	stop := app.Start(r.t, []string{r.Kafka.Bootstrap()},
		kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(time.Second)) // a return waits until it has left
	streams.AwaitProcessed(r.t.Context(), r.t, r.Kafka.Bootstrap(), app.Group, app.Input)
	stop()
	r.AwaitCopy()
	r.AwaitSavedHistory()
	for began := time.Now(); !r.isSynced() && time.Since(began) < syncWait; {
		time.Sleep(time.Second) // each poll starts a process
	}
}

func (r *sizeRun) isSynced() bool {
	st, err := r.Status()
	must.NoError(r.t, err)
	points, _ := os.ReadFile(filepath.Join(r.Nodes[0].Dir, "recovery-point-offset-checkpoint")) // it may not exist yet
	for _, p := range st.Partitions {
		if p.Topic == production.Bulk && !strings.Contains(string(points), fmt.Sprintln(p.Topic, p.Partition, p.End)) {
			return false
		}
	}
	return true
}

func (r *sizeRun) whileMirroring() {
	r.measure("check, after the first copy", func() { r.AwaitCheck() })
	r.mirror("failover --dry-run")
	r.mirror("failover --consistent --dry-run")
	r.mirror("restore --at 1s --prefix old. --dry-run")
	r.mirror("restore --at 1s --prefix old. --yes")
	r.Run("mirror", "restore", production.Mirror, "--prefix", "old.", "--discard", "--yes")
	r.mirror("restore --at 1s --to-source --replace bulk --dry-run")
	r.restart("start after kill -9")
	r.mirror("drill rehearsal --dry-run")
	r.mirror("drill rehearsal")
	r.Run("mirror", "drill", "delete", "rehearsal", "--yes")
}

func (r *sizeRun) roleChanges() {
	r.measure("failover --no-consistent --yes", func() {
		code, _, said := r.Nodes[0].Command("mirror", "failover", production.Mirror, "--no-consistent", "--yes")
		if code != 0 && code != 3 { // 3 names the transactional groups, which may repeat records
			r.t.Error(said)
		}
	})
	r.writeTen(r.Standby(), production.Bulk)
	r.mirror("preview --rollback")
	r.measure("truncation of ten records", func() {
		r.Run("mirror", "failback", production.Mirror, "--rollback", "--yes")
		r.AwaitCopy()
	})
	r.AwaitCheck()
	r.mirror("failover --consistent --yes")
	r.writeTen(r.Standby(), production.Bulk)
	r.mirror("return --dry-run")
	r.mirror("return --yes")
	r.AwaitCopy()
	r.AwaitCheck()
	r.AwaitSavedHistory()
	r.AwaitSavedHistory() // the first may precede the first sample of the new generation
	r.KillAll()
	r.measure("start and failover --consistent, both killed", func() {
		r.StartNodes()
		r.Run("mirror", "failover", production.Mirror, "--consistent", "--yes")
	})
}

func (r *sizeRun) restart(step string) {
	r.Nodes[0].Kill()
	r.measure(step, func() {
		r.StartNodes()
		r.AwaitCopy()
	})
}

func (r *sizeRun) writeTen(bootstrap, topic string) {
	cl := r.Client(bootstrap, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic(topic))
	defer cl.Close()
	for range 10 {
		must.NoError(r.t, cl.ProduceSync(r.t.Context(), kgo.StringRecord("late")).FirstErr())
	}
}

// mirror measures a mirror command, given without the mirror's name. The run continues if it fails.
func (r *sizeRun) mirror(command string) {
	words := strings.Fields(command)
	r.measure(command, func() {
		if _, err := r.Nodes[0].Try(append([]string{"mirror", words[0], production.Mirror}, words[1:]...)...); err != nil {
			r.t.Error(err)
		}
	})
}

func (r *sizeRun) measure(step string, do func()) {
	n, before, began := r.Nodes[0], 0.0, time.Now()
	if n.Running() {
		before = process.ReadMiB(r.t, n.PID())
	}
	do()
	c, took := cost{step: step, read: process.ReadMiB(r.t, n.PID()) - before}, time.Since(began)
	r.collect() // a pooled buffer survives one collection
	c.heap = r.collect()
	r.t.Logf("%s: read %.2f MiB in %.1f s, heap %.1f MiB", step, c.read, took.Seconds(), c.heap)
	r.costs = append(r.costs, c)
}

// collect has the standby collect its garbage, and returns the MiB that are left.
func (r *sizeRun) collect() (heap float64) {
	url := "http://" + r.Nodes[0].HTTP + "/api/v1/pprof/heap?gc=1&debug=1"
	request, err := http.NewRequestWithContext(r.t.Context(), http.MethodGet, url, nil)
	must.NoError(r.t, err)
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := http.DefaultClient.Do(request)
	must.NoError(r.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must.NoError(r.t, err)
	_, rest, _ := strings.Cut(string(text), "# HeapAlloc = ")
	_, err = fmt.Sscan(rest, &heap)
	must.NoError(r.t, err)
	return heap / (1 << 20)
}
