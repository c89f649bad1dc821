//go:build bench && kafka

package kafka_test

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
	"tidemark/test/fixture/streams"
)

func numberFrom(b *testing.B, variable string, preset int) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv(variable), strconv.Itoa(preset)))
	must.NoError(b, err)
	return n
}

// BenchmarkStayCompacted returns the same busy and rare keys to a Kafka 80 ms away: from a plain topic, from a
// compacted one, and from one that max.compaction.lag.ms has left gaps in. TIDEMARK_STAY_RECORDS is their number.
func BenchmarkStayCompacted(b *testing.B) {
	records := numberFrom(b, "TIDEMARK_STAY_RECORDS", 200_000)
	kafka := startDistantKafka(b, cluster.Options{RoundTrip: regionRoundTrip, Props: map[string]string{}})
	compacted := []string{"cleanup.policy", "compact", "segment.ms", "1000", "min.cleanable.dirty.ratio", "0.01"}
	var plain float64
	for _, c := range []struct {
		name    string
		configs []string
		records int
	}{
		{"plain", nil, records},
		{"compacted", compacted, records},
		{"gaps", append([]string{"max.compaction.lag.ms", "1000"}, compacted...), records / 100},
	} {
		b.Run(c.name, func(b *testing.B) {
			r := newDistantReturn(b, kafka, 1, "admin", c.configs...)
			r.writeBusyAndRareKeys(c.records)
			plan, err := r.api.PreviewReturn(r.ctx, "standby", r.request)
			must.NoError(b, err)
			began := time.Now()
			copied, verified, _ := r.timeReturn(r.request)
			rate := float64(c.records) / (copied + verified)
			plain = cmp.Or(plain, rate)
			b.ReportMetric(float64(plan.Topics[0].Records), "records-left")
			b.ReportMetric(rate, "offsets/s")
			b.ReportMetric(rate/plain, "x-plain")
			b.ReportMetric(time.Since(began).Seconds(), "s-in-all")
			b.ReportMetric(float64(plan.Difference.Cost.Ms)/1000, "s-estimated")
		})
	}
}

// writeBusyAndRareKeys gives every fifth record a key of its own. It then keeps closing segments for the cleaner.
func (r *distantReturn) writeBusyAndRareKeys(n int) {
	cl := client(r.t, r.here, kgo.DefaultProduceTopic(r.topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer cl.Close()
	records := make([]*kgo.Record, n)
	for i := range records {
		key := fmt.Sprint("busy", i%5)
		if i%5 == 0 {
			key = fmt.Sprint("rare", i)
		}
		records[i] = kgo.KeySliceRecord([]byte(key), bytes.Repeat([]byte("v"), 100))
	}
	must.NoError(r.t, cl.ProduceSync(r.ctx, records...).FirstErr())
	tick := time.NewTicker(1500 * time.Millisecond)
	defer tick.Stop()
	for range 3 {
		<-tick.C
		must.NoError(r.t, cl.ProduceSync(r.ctx, kgo.KeyStringRecord("busy1", "rolls")).FirstErr())
	}
}

// BenchmarkStayStreams kills three brokers under Kafka Streams with exactly-once, and follows the status's recipe back
// to them over 80 ms, with two stored sizes. It fails if a topic is not continued or a count is wrong.
// TIDEMARK_STAY_MIB is the smaller size, and TIDEMARK_STAY_PARTITIONS the total of the application's four topics.
func BenchmarkStayStreams(b *testing.B) {
	stored, partitions := numberFrom(b, "TIDEMARK_STAY_MIB", 2048), numberFrom(b, "TIDEMARK_STAY_PARTITIONS", 200)
	var small float64
	for _, c := range []struct {
		name string
		mib  int
	}{{"small", stored}, {"large", 10 * stored}} {
		b.Run(c.name, func(b *testing.B) {
			s := newStreamsStay(b, int32(partitions/4), c.mib)
			s.crashAndStay()
			s.truncate()
			took := s.goBack()
			small = cmp.Or(small, took)
			b.ReportMetric(took/small, "x-smaller")
			s.requireExact()
		})
	}
}

// shortTimer stands for segment.ms and delete.retention.ms. The stay outlasts it, and Streams' purge every 30 seconds.
const (
	shortTimer = 20 * time.Second
	stayLength = 45 * time.Second
)

type streamsStay struct {
	*roundTrip
	b       *testing.B
	brokers *cluster.Cluster
	app     streams.Count
	stopApp func()
}

// newStreamsStay stores half of the size in a plain topic and half in a compacted one, each with one replica.
func newStreamsStay(b *testing.B, partitions int32, storedMiB int) *streamsStay {
	timer := fmt.Sprint(shortTimer.Milliseconds())
	props := map[string]string{
		"default.replication.factor": "3", "offsets.topic.replication.factor": "3", "min.insync.replicas": "1",
		"transaction.state.log.replication.factor": "3", "controller.quorum.fetch.timeout.ms": "20000",
		"log.roll.ms": timer, "log.cleaner.delete.retention.ms": timer, "log.cleaner.backoff.ms": "15000",
	}
	brokers := cluster.Start(b, cluster.Options{Brokers: 3, Combined: true, RoundTrip: regionRoundTrip, Props: props})
	s := &streamsStay{roundTrip: newRoundTrip(b, brokers.Bootstrap(), 1), b: b, brokers: brokers}
	s.ctx = testContext(b, 2*time.Hour)
	s.app = streams.Count{ID: "count", Input: "words", Output: "counts"}
	producer := client(b, s.kafka, kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer producer.Close()
	createTopic(s.ctx, b, producer, s.app.Input, partitions, 3)
	createTopic(s.ctx, b, producer, s.app.Output, partitions, 3)
	value := make([]byte, 1<<20/recordsPerMiB)
	for _, policy := range []string{"delete", "compact"} {
		createTopic(s.ctx, b, producer, "stored-"+policy, 3, 1, "cleanup.policy", policy, "segment.ms", "604800000")
		for key := range storedMiB * recordsPerMiB / 2 {
			record := &kgo.Record{Topic: "stored-" + policy, Key: fmt.Append(nil, key), Value: value}
			producer.Produce(s.ctx, record, s.failUnlessSent)
		}
	}
	must.NoError(b, producer.Flush(s.ctx))
	s.mirror("create", "--source", s.kafka)
	runLong(b, s.nodes[0], "wait", "--timeout", "2h")
	return s
}

func (s *streamsStay) failUnlessSent(_ *kgo.Record, err error) {
	if err != nil {
		s.b.Error(err)
	}
}

func (s *streamsStay) startStreams(bootstrap string) (kill func()) {
	return s.app.Start(s.b, bootstrap, "session.timeout.ms=10000", "transaction.timeout.ms=10000")
}

// work starts the application and its input, and returns once it has been committing for a time.
func (s *streamsStay) work(bootstrap string, length time.Duration) {
	adm := s.admin(bootstrap)
	progress := func() (sum int64) {
		offsets, _ := adm.FetchOffsets(s.ctx, s.app.ID) // the group may not exist yet
		for _, o := range offsets[s.app.ID+"-words-repartition"] {
			sum += o.At
		}
		return sum
	}
	before := progress()
	kill, stopFeed := s.startStreams(bootstrap), streams.FeedWords(s.b, bootstrap, s.app.Input, 100)
	s.stopApp = func() {
		kill()
		stopFeed()
	}
	eventually(s.b, 5*time.Minute, "Streams commits", func() error {
		return errorIf(progress() <= before, "no new offset")
	})
	<-time.After(length)
}

func errorIf(wrong bool, format string, args ...any) error {
	if wrong {
		return fmt.Errorf(format, args...)
	}
	return nil
}

func (s *streamsStay) crashAndStay() {
	s.work(s.kafka, shortTimer)
	s.brokers.KillAll()
	s.stopApp()
	s.mirror("failover", "--consistent", "--yes")
	s.work(s.here, stayLength)
}

// truncate takes the recipe's first two steps.
func (s *streamsStay) truncate() {
	s.expect(0, "tidemark kafka truncate standby", "mirror", "status", "standby")
	began := time.Now()
	s.brokers.Configure(map[string]string{"log.cleaner.enable": "false"})
	s.brokers.RestartAll()
	s.awaitStable(s.kafka, s.app.Output, s.app.ID+"-words-repartition", s.app.ID+"-counts-changelog")
	s.nodes[0].tidemark("mirror", "return", "standby", "--dry-run", "--wait", "15m")
	s.brokers.KillAll()
	s.brokers.Configure(map[string]string{"log.cleaner.enable": ""})
	s.b.ReportMetric(time.Since(began).Seconds(), "s-first-run")
	api := relay.StartLink(s.b, s.nodes[0].http)
	api.SetRoundTrip(regionRoundTrip)
	began = time.Now()
	for id := 1; id <= 3; id++ {
		s.expect(0, "", "kafka", "truncate", "standby", "--yes",
			"--log-dirs", s.brokers.Node(id).DataDir(), "--api", "http://"+api.Addr().String())
	}
	s.b.ReportMetric(time.Since(began).Seconds(), "s-truncate")
}

// goBack returns the seconds from Kafka's last start until it is the primary. Streams runs until the copy has caught
// up.
func (s *streamsStay) goBack() float64 {
	began := time.Now()
	s.brokers.RestartAll()
	request := status.ReturnRequest{To: strings.Split(s.brokers.DistantBootstrap(), ",")}
	var plan status.ReturnPlan
	eventually(s.b, 30*time.Minute, "the preview has a plan", func() (err error) {
		plan, err = s.api.PreviewReturn(s.ctx, "standby", request)
		if plan.Recommendation != nil {
			plan = *plan.Recommendation
		}
		return cmp.Or(err, errorIf(plan.Plan == "", "%q", plan.Blockers))
	})
	for _, t := range plan.Topics {
		if t.Mode != meta.ModeContinue || t.Renumber {
			s.b.Fatalf("the plan has the mode %s for %s, because %s; hanging: %+v", t.Mode, t.Topic, t.Why, plan.Hanging)
		}
	}
	planned := time.Now()
	runLong(s.b, s.nodes[0], "return", "--plan", plan.Plan, "--copy-only", "--yes")
	s.stopApp()
	s.b.Log(runLong(s.b, s.nodes[0], "return", "--plan", plan.Plan, "--yes"))
	st, err := s.api.ReturnStatus(s.ctx, "standby")
	must.NoError(s.b, err)
	s.b.ReportMetric(planned.Sub(began).Seconds(), "s-start-and-preview")
	s.b.ReportMetric(time.Since(planned).Seconds(), "s-return")
	s.b.ReportMetric(float64(plan.Difference.Cost.Ms)/1000, "s-estimated")
	s.b.ReportMetric(float64(st.PauseMs)/1000, "s-paused")
	s.b.ReportMetric(time.Since(began).Seconds(), "s-in-all")
	return time.Since(began).Seconds()
}

func (s *streamsStay) requireExact() {
	s.expect(0, "", "vault", "replay", "--return", "standby", "--bootstrap", s.kafka, "--yes")
	defer s.startStreams(s.kafka)()
	s.b.ReportMetric(float64(s.app.RequireExact(s.ctx, s.b, s.kafka)), "counted")
}
