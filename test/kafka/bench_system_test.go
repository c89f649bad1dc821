//go:build bench && kafka

package kafka_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/process"
)

// system is a cluster of processes under measurement; each is a broker and a voter of the metadata quorum.
type system struct {
	tb        testing.TB
	name      string
	bootstrap []string
	nodes     []systemNode // ids from 1
	folders   []string     // Tidemark's data folders
	http      []string     // and its HTTP APIs
	adm       *kadm.Client
}

// systemNode is one process of a system.
type systemNode struct {
	pid   func() int
	kill  func() // kill -9
	stop  func() // in order; both return when the process is gone
	start func() // returns when its listener accepts
	// set adds settings for the next start of a Tidemark node.
	set func(settings ...string)
}

// startTidemark starts n nodes that keep their metadata themselves.
func startTidemark(tb testing.TB, n int, settings ...string) *system {
	tb.Helper()
	first := ""
	s := &system{tb: tb, name: "Tidemark"}
	for id := 1; id <= n; id++ {
		p := newNode(tb, "serve", "--node-id", fmt.Sprint(id)).Set(settings...)
		if first != "" {
			p.Args = append(p.Args, "--join", first)
		}
		p.StartReady()
		if first == "" {
			first = p.HTTP
		}
		s.folders, s.bootstrap, s.http = append(s.folders, p.Dir), append(s.bootstrap, p.Addr), append(s.http, p.HTTP)
		s.nodes = append(s.nodes, systemNode{
			pid: p.PID, kill: p.Kill, stop: func() { p.End(syscall.SIGTERM) }, start: p.StartReady,
			set: func(settings ...string) { p.Set(settings...) },
		})
	}
	s.connect()
	return s
}

func (s *system) connect() { s.adm = kadm.NewClient(loadClient(s.tb, s.bootstrap)) }

// client is a client that is closed with the test.
func loadClient(tb testing.TB, bootstrap []string, opts ...kgo.Opt) *kgo.Client {
	tb.Helper()
	return kclient.New(tb, strings.Join(bootstrap, ","),
		append([]kgo.Opt{kgo.MetadataMinAge(50 * time.Millisecond)}, opts...)...)
}

// waitWhole waits until all partitions of a topic have a leader and all replicas in sync.
func (s *system) waitWhole(name string, partitions, rf int) {
	s.tb.Helper()
	await.NoError(s.tb, process.Timeout, name+" is whole", func() error { return s.whole(name, partitions, rf) })
}

func (s *system) whole(name string, partitions, rf int) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	topics, err := s.adm.ListTopics(ctx, name)
	if err != nil {
		return err
	}
	t := topics[name]
	if t.Err != nil {
		return t.Err
	}
	lacking := 0
	for _, p := range t.Partitions {
		if p.Err != nil || p.Leader < 0 || len(p.ISR) != rf {
			lacking++
		}
	}
	if lacking > 0 || len(t.Partitions) != partitions {
		return fmt.Errorf("%d of %d partitions lack a leader or a replica in sync", lacking+partitions-len(t.Partitions), partitions)
	}
	return nil
}

// operate runs one command of the binary against a system's first node and gives how long it took.
func (s *system) operate(args ...string) time.Duration {
	s.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), process.Timeout)
	defer cancel()
	begin := time.Now()
	out, err := exec.CommandContext(ctx, os.Getenv("TIDEMARK_BIN"), append(args, "--api", "http://"+s.http[0])...).CombinedOutput()
	if err != nil {
		s.tb.Fatalf("tidemark %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return time.Since(begin)
}

// waitMirroring waits until n partitions of a mirror have all that its source had when last asked, and gives how long that took. It
// asks rarely where there are many: each answer lists them all.
func (s *system) waitMirroring(mirror string, n int) time.Duration {
	s.tb.Helper()
	begin := time.Now()
	rest := time.NewTicker(time.Duration(max(100, n)) * 200 * time.Microsecond)
	defer rest.Stop()
	await.NoError(s.tb, process.Timeout, fmt.Sprintf("%d partitions mirror", n), func() error {
		<-rest.C
		resp, err := http.Get("http://" + s.http[0] + "/api/v1/mirrors/" + mirror)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		var st struct {
			Partitions []struct {
				State           string
				End, LagRecords int64
				Reason          string
			}
		}
		if err := json.NewDecoder(resp.Body).Decode(&st); err != nil {
			return err
		}
		there, other := 0, ""
		for _, p := range st.Partitions {
			if p.State == "MIRRORING" && p.End > 0 && p.LagRecords == 0 {
				there++
			} else {
				other = p.State + " " + p.Reason
			}
		}
		if there != n {
			return fmt.Errorf("%d of %d, another one is %s", there, n, other)
		}
		return nil
	})
	return time.Since(begin)
}

// option is a number that the environment may change.
func option(tb testing.TB, name string, otherwise int) int {
	tb.Helper()
	text := os.Getenv("TIDEMARK_PERF_" + name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		tb.Fatalf("TIDEMARK_PERF_%s=%s: %v", name, text, err)
	}
	return n
}

// table gathers the figures of runs, per system and name, and prints medians with their ratio.
type table struct {
	tb    testing.TB
	names []string
	runs  map[string]map[string][]float64 // name → system → values
}

func newTable(tb testing.TB) *table { return &table{tb: tb, runs: map[string]map[string][]float64{}} }

func (t *table) add(system, name string, value float64) {
	if t.runs[name] == nil {
		t.runs[name] = map[string][]float64{}
		t.names = append(t.names, name)
	}
	t.runs[name][system] = append(t.runs[name][system], value)
}

func median(values []float64) float64 {
	s := slices.Sorted(slices.Values(values))
	if len(s) == 0 {
		return 0
	}
	return (s[(len(s)-1)/2] + s[len(s)/2]) / 2
}

func short(values []float64) string {
	var out []string
	for _, v := range values {
		out = append(out, fmt.Sprintf("%.4g", v))
	}
	return strings.Join(out, " ")
}

func loadAverage() string {
	raw, _ := os.ReadFile("/proc/loadavg")
	fields := strings.Fields(string(raw))
	return strings.Join(fields[:min(len(fields), 3)], " ")
}
