//go:build kafka

package sweep

import (
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/storage/vault"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

const (
	// lanes is the number of runs at a time. Each has its own listener at Kafka, behind a relay.
	lanes = 16
	// shortStride selects the trials of a short sweep. It has no factor in common with the trials per step.
	shortStride = 73
)

type sweep struct {
	site
	relays chan *relay.Relay
	stride int

	mu       sync.Mutex
	runs     int
	settings map[string]string // of the recreated topics
}

func TestSweep(t *testing.T) {
	s := &sweep{relays: make(chan *relay.Relay, lanes), stride: shortStride, settings: map[string]string{}}
	if os.Getenv("TIDEMARK_SWEEP") == "full" {
		s.stride = 1
	}
	skew := chooseSkew(t)
	kafka := s.startKafka(t)
	for i, m := range slices.Concat(guestModes(), modes) {
		t.Run(m.name, func(t *testing.T) { s.sweepMode(t, m, skew+i) })
	}
	t.Logf("%d runs", s.runs)

	kafka.Stop(1)
	kafka.Restart(1)
	r := &run{site: s.site, t: t, ctx: t.Context()}
	for topic, want := range s.settings {
		got := state{}
		r.await("the settings can be read", func() error { return r.readSettings(got, kmsg.ConfigResourceTypeTopic, topic) })
		if got[topic+" settings"] != want {
			t.Errorf("after a restart of Kafka, %s has the settings %q, want %q", topic, got[topic+" settings"], want)
		}
	}
}

// chooseSkew gives each commit its own share of the trials, unless TIDEMARK_SWEEP is a number.
func chooseSkew(t *testing.T) int {
	skew, err := strconv.ParseUint(os.Getenv("TIDEMARK_SWEEP"), 10, 16)
	if err != nil {
		commit, _ := exec.Command("git", "rev-parse", "HEAD").Output() // a source archive gets the first share
		skew = uint64(crc32.ChecksumIEEE(commit) % shortStride)
	}
	t.Logf("`make sweep SWEEP=%d` repeats this choice of trials", skew)
	return int(skew)
}

func (s *sweep) startKafka(t *testing.T) *cluster.Cluster {
	options := cluster.Options{Authorizer: true, Users: map[string]string{"admin": "admin-pw"},
		Props: map[string]string{"num.network.threads": "1", "broker.session.timeout.ms": "60000",
			"log.segment.delete.delay.ms": "1000", "log.index.size.max.bytes": "4096",
			"log.flush.start.offset.checkpoint.interval.ms": "2000"}}
	if s.stride == 1 { // the optimizing compiler pays off
		options.JVM = []string{"-Xmx1g", "-XX:+UseSerialGC"}
	}
	var relays []*relay.Relay
	for i := range lanes {
		relays = append(relays, relay.Start(t))
		options.Relayed = append(options.Relayed, relays[i].Addr())
	}
	kafka := cluster.Start(t, options)
	for i, via := range relays {
		via.Point(kafka.Node(1).Relayed[i])
		s.relays <- via
	}
	cl := kclient.New(t, kafka.AdminBootstrap())
	s.site = site{kafka.AdminBootstrap(), kafka.Node(1).PropsFile(), cl, kadm.NewClient(cl)}
	return kafka
}

// sweepMode finds the steps of a mode in a run without a fault, and then fails each of them.
func (s *sweep) sweepMode(t *testing.T, m mode, skew int) {
	var steps []string
	t.Run("no-fault", func(t *testing.T) { steps = s.try(t, m, trial{abort: m.holdAt != ""}) })
	t.Logf("%d steps: %s", len(steps), strings.Join(steps, ", "))
	if len(steps) < m.leastSteps {
		t.Fatalf("want at least %d steps", m.leastSteps)
	}
	if m.limitsRetention && !strings.Contains(strings.Join(steps, ", "), "DeleteRecords, IncrementalAlterConfigs") {
		t.Error("the topic did not get its own cleanup.policy after the padding")
	}
	var trials []trial
	for step := range steps {
		for _, f := range []fault{crash, lost, refusal} {
			trials = append(trials, trial{step + 1, f, true})
			if m.holdAt == "" {
				trials = append(trials, trial{step + 1, f, false})
			}
		}
	}
	var running sync.WaitGroup
	var tried, missed atomic.Int32
	slots := make(chan struct{}, map[bool]int{false: lanes, true: 1}[m.alone])
	for i := skew % max(1, min(s.stride, len(trials))); i < len(trials); i += s.stride {
		tr := trials[i]
		name := fmt.Sprintf("%d-%s-%s-%s", tr.step, steps[tr.step-1], tr.fault, map[bool]string{false: "resume", true: "abort"}[tr.abort])
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(name, func(t *testing.T) {
				tried.Add(1)
				taken := s.try(t, m, tr)
				if len(taken) < tr.step {
					missed.Add(1)
					t.Skipf("this run had only %d steps", len(taken))
				}
			})
		})
	}
	running.Wait()
	if missed.Load() > 1+tried.Load()/5 { // retries make the number of steps vary a little
		t.Errorf("%d of %d trials did not reach their step", missed.Load(), tried.Load())
	}
}

// try carries out one trial and judges Kafka's state. It returns the steps that were taken.
func (s *sweep) try(t *testing.T, m mode, tr trial) (steps []string) {
	via := <-s.relays
	t.Cleanup(func() { s.relays <- via })
	s.mu.Lock()
	s.runs++
	name := fmt.Sprintf("r%d-", s.runs)
	s.mu.Unlock()
	in := &injector{trial: tr, limitsRetention: m.limitsRetention, pipelines: m.pipelines}
	r := newRun(t, s.site, via, name, in)
	keepsTopic := false
	defer func() { r.clean(keepsTopic) }()
	if m.twoTopics {
		r.seedSecond()
	}
	if m.renumbers {
		r.renumbered = r.seeded
	}
	defer r.stopGuest()
	op := m.prepare(r)
	before, plan := r.read(), r.preview(op)
	after := before.with(m.changes)

	in.locked(func() { in.holdAt, in.counting = m.holdAt, m.holdAt == "" })
	st := r.operate(op, plan)
	var tooLate bool
	in.locked(func() { tooLate = in.abortedFrom == meta.ReturnMirroring })
	in.locked(func() { steps, in.counting, in.holdAt, in.held = in.steps, false, "", false })
	defer func() {
		if t.Failed() {
			t.Logf("steps: %s\nresult: %s %q", strings.Join(steps, ", "), st.Phase, st.Message)
		}
	}()
	var got state
	switch {
	case m.holdAt != "" && (st.Phase != meta.ReturnAborted || tooLate):
		t.Fatal("the operation was not aborted in time")
	case st.Phase == meta.ReturnDone || tooLate:
		got = r.awaitState("Kafka is as the plan says", after)
	case !tr.abort:
		t.Fatal("the operation has ended without being complete")
	case !m.keepsCopy:
		got = r.awaitState("Kafka is as before", before)
	default:
		got = r.awaitAbortedReturn(before, after, m.recreates || r.saved != "")
	}
	if st.Phase != meta.ReturnDone && m.keepsCopy && (m.recreates || m.renumbers || r.ways != ways{}) {
		again := op
		r.hasGuest = r.ways.second
		if m.recreates || r.ways.first != r.ways.second {
			again = r.returningAgain()
		}
		r.complete(again)
		got = r.awaitState("another return completes the topic", after)
	}
	r.requireSaved(got)
	keepsTopic = m.recreates && got["t"] != "" && concernsSettings(steps, tr)
	if keepsTopic {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.settings[r.topic] = got["t settings"]
	}
	return steps
}

// concernsSettings selects the runs whose topics stay for Kafka's restart. Each slows down all later runs.
func concernsSettings(steps []string, tr trial) bool {
	if tr.step == 0 || tr.step > len(steps) {
		return true
	}
	return tr.fault != lost && slices.Contains([]string{"CreateTopics", "DeleteTopics", "IncrementalAlterConfigs"}, steps[tr.step-1])
}

// awaitState waits for one of several states, because Kafka writes markers and deletes offsets in the background.
func (r *run) awaitState(what string, wanted ...state) (got state) {
	r.t.Helper()
	r.awaitBriefly(what, func() error {
		got = r.read()
		for _, want := range wanted {
			if maps.Equal(got, want) {
				return nil
			}
		}
		return fmt.Errorf("\n got %q\nwant %q", got, wanted)
	})
	return got
}

// awaitAbortedReturn waits for the earlier state, apart from the records that the return has copied.
func (r *run) awaitAbortedReturn(before, after state, recreates bool) (got state) {
	r.t.Helper()
	r.awaitBriefly("Kafka is as before, apart from copied records", func() error {
		got = r.read()
		want := before
		for _, topic := range []string{"t", "u"} {
			log := got[topic]
			if log == "" || !strings.HasPrefix(after[topic], log) || !recreates && !strings.HasPrefix(log, before[topic]) {
				continue
			}
			want = want.with(state{topic: log})
			if before[topic] == "" {
				want[topic+" settings"] = after[topic+" settings"]
			}
		}
		if recreates && r.renumbered != nil && got["t"] != before["t"] && got["other on t"] == after["other on t"] {
			want = want.with(state{"g on t": "1", "other on t": "1"}) // both are still before c
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("\n got %q\nwant %q", got, want)
		}
		return nil
	})
	return got
}

// requireSaved checks that a record which the operation removes is still at Kafka, or in the vault.
func (r *run) requireSaved(got state) {
	if r.saved == "" || strings.Contains(got["t"], "="+r.saved) {
		return
	}
	entries, err := r.node.Vault().List()
	must.NoError(r.t, err)
	var kept strings.Builder
	for _, e := range entries {
		must.NoError(r.t, r.node.Vault().Export(e.ID, vault.Segments, &kept))
	}
	if !strings.Contains(kept.String(), r.saved) {
		r.t.Errorf("the record %q is neither at Kafka nor in the %d vault entries", r.saved, len(entries))
	}
}
