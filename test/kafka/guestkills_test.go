//go:build kafka

package kafka_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

const (
	harmedSize       = 3 // brokers, nodes, and partitions of each topic
	harmedController = 100
	harmedSession    = 3 * time.Second
)

var harmedTopics = []string{"events", "orders"}

// TestGuestKills kills or freezes one process in each of TIDEMARK_GUEST_KILLS returns. TIDEMARK_GUEST_SEED repeats the choices.
func TestGuestKills(t *testing.T) {
	tier.Long(t)
	kills, err := strconv.Atoi(cmp.Or(os.Getenv("TIDEMARK_GUEST_KILLS"), "50"))
	seed, invalid := strconv.ParseUint(cmp.Or(os.Getenv("TIDEMARK_GUEST_SEED"), fmt.Sprint(rand.Uint32())), 10, 64)
	must.NoError(t, err, invalid)
	t.Logf("TIDEMARK_GUEST_SEED=%d", seed)
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		h := startHarmedReturns(t, v)
		defer func() {
			for _, outcome := range slices.Sorted(maps.Keys(h.outcomes)) {
				t.Logf("%3d %s", h.outcomes[outcome], outcome)
			}
		}()
		for h.harmed < kills {
			h.round++
			h.random = rand.New(rand.NewPCG(seed, uint64(h.harmed)))
			if !t.Run(fmt.Sprint(h.round), h.run) {
				return
			}
		}
	})
}

// harmedReturns are the rounds of one pair of clusters.
type harmedReturns struct {
	*guestTrip
	random        *rand.Rand
	round, harmed int
	// span is how long the last undisturbed return took. The first round only measures it.
	span     time.Duration
	outcomes map[string]int
	// earlier is the start of the previous round's return.
	earlier time.Time

	mu sync.Mutex
	// written tells for each value that has been sent whether it was acknowledged.
	written map[string]bool
	aborted map[string]bool
}

func startHarmedReturns(t *testing.T, v cluster.Version) *harmedReturns {
	session := fmt.Sprint(harmedSession.Milliseconds())
	kafka := cluster.Start(t, cluster.Options{Version: v, Brokers: harmedSize, Props: map[string]string{
		"broker.session.timeout.ms": session, "offsets.topic.replication.factor": "3", "transaction.state.log.replication.factor": "3",
	}})
	g := newGuestTrip(t, kafka, harmedSize, "broker.session.timeout.ms="+session, "default.replication.factor=3")
	g.ctx, g.kafka = t.Context(), kafka.Bootstrap()
	for _, topic := range harmedTopics {
		createTopic(g.ctx, t, client(t, g.kafka), topic, harmedSize, harmedSize, "min.insync.replicas", "2")
	}
	g.mirror("create", "--source", g.kafka)
	return &harmedReturns{guestTrip: g, outcomes: map[string]int{}, written: map[string]bool{}, aborted: map[string]bool{}}
}

func (h *harmedReturns) run(t *testing.T) {
	h.t = t
	admin := h.admin(h.kafka)
	eventually(t, time.Minute, "the controller responds after the last round", func() error {
		_, err := admin.ListPartitionReassignments(h.ctx, kadm.TopicsSet{harmedTopics[0]: {0: {}}})
		return err
	})
	h.writeEverywhere(h.kafka, "mirrored")
	h.awaitStandby(h.kafka, harmedTopics...)
	h.awaitFullISRs(h.kafka)
	h.awaitFullISRs(h.here)
	h.mirror("failover", "--yes")
	h.writeEverywhere(h.kafka, "tail")
	h.writeEverywhere(h.here, "stay")
	stopWriters := h.startWriters()
	defer stopWriters()

	guest := h.startGuest()
	harm := h.harmDuringReturn(guest)
	outcome := h.finishReturn(guest)
	stopWriters()
	outcome += h.replayWaiting()
	t.Logf("%s: %s", harm, outcome)

	h.awaitStable(h.kafka, harmedTopics...)
	h.awaitStandby(h.kafka, harmedTopics...)
	h.requireEqualFiles(harmedTopics...)
	h.requireEqualNodes()
	h.requireWritten()
	for _, topic := range harmedTopics {
		h.requireSettings(topic, "min.insync.replicas=2")
	}
	h.outcomes[harm+": "+outcome]++
	h.earlier = time.Now()
}

// writeEverywhere adds a few records to every partition.
func (h *harmedReturns) writeEverywhere(bootstrap, kind string) {
	var records []*kgo.Record
	for _, topic := range harmedTopics {
		for i := range int32(5 * harmedSize) {
			value := fmt.Sprint(kind, " ", h.round, " ", topic, " ", i)
			records = append(records, &kgo.Record{Topic: topic, Partition: i % harmedSize, Value: []byte(value)})
			h.written[value] = true
		}
	}
	must.NoError(h.t, kclient.Produce(h.ctx, bootstrap, records))
}

// startWriters writes at the standby until the result is called. It returns once each writer has had an acknowledgement.
func (h *harmedReturns) startWriters() (stop func()) {
	ctx, cancel := context.WithCancel(h.ctx)
	var writers sync.WaitGroup
	stop = func() {
		cancel()
		writers.Wait()
	}
	h.t.Cleanup(stop)
	for name, topic := range map[string]string{"plain": "events", "first": "orders", "second": "orders"} {
		w := &harmedWriter{harmedReturns: h, name: name, topic: topic, working: make(chan struct{}, 1)}
		writers.Go(func() { w.keepWriting(ctx) })
		eventually(h.t, time.Minute, "the writer "+w.name+" works", func() error {
			if len(w.working) == 0 {
				return errors.New("nothing has been acknowledged")
			}
			return nil
		})
	}
	return stop
}

// harmedWriter is an application that restarts after each error. In orders it uses transactions, and aborts every fourth.
type harmedWriter struct {
	*harmedReturns
	name, topic string
	sent        int
	working     chan struct{}
}

func (w *harmedWriter) keepWriting(ctx context.Context) {
	opts := []kgo.Opt{partitioned(), kgo.ProducerLinger(0)}
	if w.topic == "orders" {
		opts = append(opts, kgo.TransactionalID(w.name), kgo.TransactionTimeout(10*time.Second))
	}
	for pace := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-pace {
		cl, err := kclient.Open(w.here, opts...)
		if err != nil {
			w.t.Error(err)
			return
		}
		closeOnce := sync.OnceFunc(cl.Close)
		keep := context.AfterFunc(ctx, closeOnce) // an idempotent producer ignores the context once it has sent
		for w.writeOnce(ctx, cl) == nil {
			<-pace
		}
		keep()
		closeOnce()
	}
}

func (w *harmedWriter) writeOnce(ctx context.Context, cl *kgo.Client) error {
	var values []string
	var records []*kgo.Record
	w.sent++
	for p := range int32(harmedSize) {
		values = append(values, fmt.Sprint(w.name, " ", w.round, " ", w.sent, " ", p))
		records = append(records, &kgo.Record{Topic: w.topic, Partition: p, Value: []byte(values[p])})
	}
	isTransaction := w.topic == "orders"
	commits := !isTransaction || w.sent%4 != 0
	var err error
	if isTransaction {
		err = cl.BeginTransaction()
	}
	if err == nil {
		err = cl.ProduceSync(ctx, records...).FirstErr()
	}
	if err == nil && isTransaction {
		err = cl.EndTransaction(ctx, kgo.TransactionEndTry(commits))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, value := range values {
		w.written[value], w.aborted[value] = commits && err == nil, !commits
	}
	if err == nil && len(w.working) == 0 {
		w.working <- struct{}{}
	}
	return cmp.Or(err, ctx.Err())
}

// thisReturn returns the status of this round's return, or the zero value if none has begun.
func (h *harmedReturns) thisReturn() (st status.ReturnStatus) {
	st, err := h.api.ReturnStatus(h.ctx, "standby")
	if err != nil || time.UnixMilli(int64(st.StartedAt)).Before(h.earlier) {
		return status.ReturnStatus{}
	}
	return st
}

// harmDuringReturn harms a process at a random moment, and revives it unless it is a killed guest.
// A return that ends before that moment is not counted.
func (h *harmedReturns) harmDuringReturn(guest *process.Process) string {
	await.NoErrorEvery(h.t, 20*time.Millisecond, leastPatience, "the return begins", func() error {
		if guest.Running() && h.thisReturn().Phase == "" {
			return errors.New(guest.LastLine())
		}
		return nil
	})
	if h.thisReturn().Phase == "" {
		h.t.Fatalf("the return has not begun, and the exit code is %d", guest.ExitCode())
	}
	began, moment := time.Now(), time.Duration(h.random.Float64()*float64(h.span))
	await.NoErrorEvery(h.t, 5*time.Millisecond, leastPatience, "the moment comes, or the guest ends", func() error {
		if guest.Running() && (h.span == 0 || time.Since(began) < moment) {
			return errors.New("the guest is running")
		}
		return nil
	})
	if !guest.Running() {
		h.span = time.Since(began)
		h.awaitExit(guest, 0, "")
		return "no harm"
	}
	h.harmed++
	v := h.chooseVictim(guest)
	h.t.Logf("the victim is %s %d, after %v of %v, in the phase %s", v.kind, v.id, moment, h.span, h.thisReturn().Phase)
	if h.random.IntN(2) == 0 {
		v.killAndRestart()
		return v.kind + " killed"
	}
	length := time.Duration((0.3 + 1.7*h.random.Float64()) * float64(harmedSession))
	h.t.Logf("it is frozen for %v", length)
	v.signal(syscall.SIGSTOP)
	time.Sleep(length) // the length of the freeze is what is tested
	v.signal(syscall.SIGCONT)
	return v.kind + " frozen"
}

type harmedProcess struct {
	kind           string
	id             int
	signal         func(syscall.Signal)
	killAndRestart func()
}

func (h *harmedReturns) chooseVictim(guest *process.Process) harmedProcess {
	ofKafka := func(kind string, id int) harmedProcess {
		return harmedProcess{kind, id, func(s syscall.Signal) { h.cluster.Signal(id, s, false) }, func() {
			h.cluster.Kill(id)
			h.cluster.Restart(id)
		}}
	}
	id := 1 + h.random.IntN(harmedSize)
	n := h.nodes[id-1]
	victims := []harmedProcess{
		{"guest", 1, guest.Signal, func() { guest.End(syscall.SIGKILL) }},
		ofKafka("broker", id),
		ofKafka("controller", harmedController),
		{"node", id, n.Signal, func() {
			n.kill()
			n.StartReady()
		}},
	}
	return victims[h.random.IntN(len(victims))]
}

// finishReturn is the operator, who repeats the command until the return is done, and aborts one that has halted.
func (h *harmedReturns) finishReturn(guest *process.Process) (outcome string) {
	outcome = "the command finished"
	await.NoErrorEvery(h.t, 100*time.Millisecond, 4*time.Minute, "the return is done", func() error {
		if guest.Running() {
			return fmt.Errorf("the guest's last line is: %s", guest.LastLine())
		}
		st := h.thisReturn()
		switch {
		case st.Phase == "":
			return errors.New("the standby has no status of the return")
		case st.Phase == meta.ReturnDone && guest.ExitCode() != 0 && guest.Starts() == 1:
			outcome = "the return finished without the command"
			return nil
		case st.Phase == meta.ReturnDone:
			return nil
		case st.Halted != "":
			h.t.Logf("the return has halted: %s", st.Halted)
			outcome = "halted with " + st.HaltCode + ", aborted and started again"
			h.mirror("return", "--abort", "--yes")
		case guest.Starts() == 1:
			outcome = "the command was repeated"
		}
		h.t.Logf("the command is repeated in the phase %s, after exit code %d: %s", st.Phase, guest.ExitCode(), guest.LastLine())
		must.NoError(h.t, guest.Start())
		return errors.New("the command has been repeated")
	})
	return outcome
}

// replayWaiting replays the tails that an aborted return has left in the vault.
func (h *harmedReturns) replayWaiting() (outcome string) {
	review := h.thisReturn().Review
	if review == nil || review.Write == "" {
		return ""
	}
	h.expect(0, "", append(strings.Fields(review.Write)[1:], "--yes")...)
	return ", with a replay"
}

// requireEqualNodes compares the standby's replicas with Kafka's first broker.
func (h *harmedReturns) requireEqualNodes() {
	eventually(h.t, time.Minute, "all nodes have Kafka's files", func() error {
		for _, topic := range harmedTopics {
			for p := range int32(harmedSize) {
				want, err := segments(h.cluster.Node(1).DataDir(), topic, p)
				for i, n := range h.nodes {
					got, failed := segments(n.Dir, topic, p)
					if err != nil || failed != nil || !bytes.Equal(got, want) {
						return fmt.Errorf("%s-%d has %d bytes on node %d, and %d at Kafka: %v",
							topic, p, len(got), i+1, len(want), cmp.Or(err, failed))
					}
				}
			}
		}
		return nil
	})
}

// requireWritten checks that Kafka has each acknowledged record of all rounds, none twice, and none that was aborted.
func (h *harmedReturns) requireWritten() {
	var records []*kgo.Record
	eventually(h.t, time.Minute, "Kafka's records are read", func() (err error) {
		ctx, cancel := context.WithTimeout(h.ctx, time.Minute)
		defer cancel()
		records, err = kclient.Read(ctx, h.kafka, kclient.Committed, harmedTopics)
		return err
	})
	seen := map[string]bool{}
	for _, r := range records {
		value := string(r.Value)
		if _, isSent := h.written[value]; !isSent || seen[value] || h.aborted[value] {
			h.t.Fatalf("%s-%d has %q at offset %d; sent: %t, doubled: %t, aborted: %t",
				r.Topic, r.Partition, value, r.Offset, isSent, seen[value], h.aborted[value])
		}
		seen[value] = true
	}
	for value, isAcknowledged := range h.written {
		if isAcknowledged && !seen[value] {
			h.t.Fatalf("Kafka lacks the acknowledged record %q", value)
		}
	}
}

func (g *guestTrip) awaitFullISRs(bootstrap string) {
	g.t.Helper()
	adm := g.admin(bootstrap)
	defer adm.Close()
	eventually(g.t, time.Minute, "all ISRs are full", func() error {
		topics, err := adm.ListTopicsWithInternal(g.ctx)
		for _, topic := range topics {
			for _, p := range topic.Partitions {
				if len(p.ISR) < len(p.Replicas) {
					return fmt.Errorf("%s-%d has the ISR %v", p.Topic, p.Partition, p.ISR)
				}
			}
		}
		return err
	})
}
