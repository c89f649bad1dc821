//go:build bench && kafka

package kafka_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// BenchmarkDistantReturn returns one partition to three brokers that are 80 ms away.
func BenchmarkDistantReturn(b *testing.B) {
	kafka := startDistantKafka(b, cluster.Options{Brokers: 3, Combined: true, RoundTrip: regionRoundTrip,
		Props: map[string]string{"log.cleaner.backoff.ms": "15000", "min.insync.replicas": "2"}})
	for _, mode := range []string{"direct", "coordinated", "renumbered"} {
		b.Run(mode, func(b *testing.B) {
			r, transactions := newDistantReturn(b, kafka, 3, "admin"), 10_000
			r.request.KeepBrokerSettings = mode == "coordinated"
			if mode == "renumbered" {
				r.request.Renumber, transactions = []string{r.topic}, 40_000
			}
			r.commitSmall(transactions)
			r.report(b, float64(transactions), "transactions/s")
		})
	}
	for _, user := range []string{"admin", "writer"} {
		b.Run("changelog-"+user, func(b *testing.B) {
			const keys, spacing = 1000, 10_000
			r := newDistantReturn(b, kafka, 3, user, quickCompaction...)
			r.writeChangelog(keys, spacing)
			r.report(b, keys*spacing, "offsets/s")
		})
	}
	b.Run("outrun", func(b *testing.B) { // without ClusterAction, under ten commits a second
		r := newDistantReturn(b, kafka, 3, "writer")
		r.commitSmall(100)
		r.keepCommitting(100 * time.Millisecond)
		plan, err := r.api.PreviewReturn(r.ctx, "standby", r.request)
		must.NoError(r.t, err)
		if !plan.Difference.Cost.Endless || !strings.Contains(strings.Join(plan.Message, " "), "--renumber is faster") {
			b.Fatalf("the preview does not offer renumbering: %+v", plan)
		}
		r.start(r.request)
		began := time.Now()
		b.Log(r.watch(nil, func(st status.ReturnStatus) bool { return st.Behind != "" }).Behind)
		b.ReportMetric(time.Since(began).Seconds(), "s-until-reported")
	})
}

func (r *distantReturn) keepCommitting(interval time.Duration) {
	cl := r.transactor()
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for tick := time.Tick(interval); r.t.Context().Err() == nil && r.commitTwo(cl, 100) == nil; {
			<-tick
		}
	}()
	r.t.Cleanup(func() { <-stopped })
}

// report times the copy with its verification, and compares the whole return with its estimate.
func (r *distantReturn) report(b *testing.B, amount float64, unit string) {
	plan, err := r.api.PreviewReturn(r.ctx, "standby", r.request)
	must.NoError(r.t, err)
	copied, verified, resident := r.timeReturn(r.request)
	took := time.Since(time.UnixMilli(int64(r.watch(nil, isDone).StartedAt)))
	b.ReportMetric(amount/(copied+verified), unit)
	b.ReportMetric(resident, "peak-MiB")
	b.ReportMetric(took.Seconds(), "s-in-all")
	b.ReportMetric(float64(plan.Difference.Cost.Ms)/1000, "s-estimated")
}

// BenchmarkDistantReturnPackets returns plain records over delayed packets, beside Java's producer with large batches.
func BenchmarkDistantReturnPackets(b *testing.B) {
	for _, c := range []struct {
		name, buffers string
		mib           int
	}{{"default", "102400", 48}, {"tuned", "-1", 768}, {"relay", "102400", 768}} {
		b.Run(c.name, func(b *testing.B) {
			near, far := delayedNamespaces(b)
			mib := c.mib
			o := cluster.Options{Combined: true, At: func(int) cluster.Place { return near }, Props: map[string]string{
				"broker.session.timeout.ms": "300000", "socket.receive.buffer.bytes": c.buffers, "socket.send.buffer.bytes": c.buffers,
			}}
			if c.name == "relay" {
				o.Ports, o.Advertised = []int{ports.Free(b)}, []int{ports.Free(b)}
				startSiteRelay(b, near, o.Advertised[0], o.Ports[0])
			}
			source := cluster.Start(b, o).Bootstrap()
			dial := kgo.Dialer(near.Dial)
			regions{source: source, dial: dial}.fill(b, "peer", 64, 1_000_000) // warms Kafka up
			regions{source: source, dial: dial}.fill(b, "plain", 1, 1_000_000)
			n := startStandbyAt(b, far, source, "plain")
			here := client(b, n.kafka, dial, kgo.ProducerBatchCompression(kgo.NoCompression()))
			awaitOffset(b, here, "plain", recordsPerMiB)
			mirror := func(args ...string) string {
				cmd := exec.Command(n.Bin, append([]string{"mirror"}, args...)...)
				cmd.Env = append(os.Environ(), "TIDEMARK_API=http://"+n.http)
				return outputAt(b, far, cmd)
			}
			mirror("failover", "standby", "--yes")
			produceSized(b, here, "plain", int64(mib)*recordsPerMiB, func(int64) int { return 1 << 20 / recordsPerMiB })
			foretold := watchTimeLeft(b, far, n)
			said := mirror("return", "standby", "--yes")
			b.Log(regexp.MustCompile(`in about \S+`).FindString(said))
			entered := func(phase string) time.Time {
				line := regexp.MustCompile(`time=(\S+) .*plan \w+: ` + phase).FindStringSubmatch(n.LogEnd(1 << 20))
				at, _ := time.Parse(time.RFC3339, line[1])
				return at
			}
			ours := float64(mib) / entered("draining").Sub(entered("copying")).Seconds()
			b.ReportMetric(ours, "MiB/s")
			var ratios []float64
			for at, left := range foretold() {
				if took := entered("verifying").Sub(at); took > 2*time.Second { // the status is up to a second old
					ratios = append(ratios, left.Seconds()/took.Seconds())
				}
			}
			b.ReportMetric(slices.Min(ratios), "least-foretold/left")
			b.ReportMetric(slices.Max(ratios), "most-foretold/left")
			b.ReportMetric(entered("done").Sub(entered("preparing")).Seconds(), "s-in-all")
			b.ReportMetric(ours/tunedProducerRate(b, far, source, mib), "x-producer")
		})
	}
}

// startSiteRelay runs HAProxy with the section that the production page shows.
func startSiteRelay(b *testing.B, at cluster.Place, port, brokerPort int) {
	page, err := os.ReadFile("../../docs/production.md")
	must.NoError(b, err)
	section := strings.NewReplacer("192.0.2.21:9094", fmt.Sprint(at.Host, ":", port), "east-1.example:9094",
		fmt.Sprint(at.Host, ":", brokerPort)).Replace(regexp.MustCompile("listen east-1[^`]*").FindString(string(page)))
	file := filepath.Join(b.TempDir(), "haproxy.cfg")
	must.NoError(b, os.WriteFile(file, []byte(section), 0o600))
	cmd := exec.CommandContext(b.Context(), "haproxy", "-db", "-f", file)
	must.NoError(b, at.Start(cmd))
	b.Cleanup(func() { _ = cmd.Wait() }) // reports the kill
}

// watchTimeLeft collects the time left that the status gives from a fifth of the copy on, until the result is called.
func watchTimeLeft(b *testing.B, at cluster.Place, n *node) func() map[time.Time]time.Duration {
	foretold := map[time.Time]time.Duration{}
	ctx, cancel := context.WithCancel(b.Context())
	var watching sync.WaitGroup
	watching.Go(func() {
		for ticks := time.Tick(2 * time.Second); ctx.Err() == nil; <-ticks {
			var out bytes.Buffer
			var st status.ReturnStatus
			cmd := exec.Command(n.Bin, "mirror", "return", "standby", "--status", "-o", "json")
			cmd.Env, cmd.Stdout = append(os.Environ(), "TIDEMARK_API=http://"+n.http), &out
			_ = errors.Join(at.Start(cmd), cmd.Wait()) // it fails until the return has begun
			if json.Unmarshal(out.Bytes(), &st) == nil && st.Backlog != nil && st.Copied >= st.Total/5 {
				foretold[time.Now()] = time.Duration(st.Backlog.LeftMs) * time.Millisecond
			}
		}
	})
	return func() map[time.Time]time.Duration {
		cancel()
		watching.Wait()
		return foretold
	}
}

func outputAt(b *testing.B, at cluster.Place, cmd *exec.Cmd) string {
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := errors.Join(at.Start(cmd), cmd.Wait()); err != nil {
		b.Fatalf("%s: %v\n%s", cmd, err, &out)
	}
	return out.String()
}

func tunedProducerRate(b *testing.B, at cluster.Place, bootstrap string, mib int) float64 {
	out := outputAt(b, at, exec.Command("java", "-cp", filepath.Join(os.Getenv("TIDEMARK_KAFKA_LIBS"), "*"),
		"org.apache.kafka.tools.ProducerPerformance", "--topic", "peer", "--throughput", "-1", "--record-size", "1024",
		"--num-records", strconv.Itoa(mib*recordsPerMiB), "--producer-props", "bootstrap.servers="+bootstrap,
		"acks=all", "batch.size=1000000", "linger.ms=20", "send.buffer.bytes=-1"))
	total := regexp.MustCompile(`\(([\d.]+) MB/sec\).*99\.9th`).FindStringSubmatch(out)
	if total == nil {
		b.Fatal(out)
	}
	rate, _ := strconv.ParseFloat(total[1], 64)
	return rate
}
