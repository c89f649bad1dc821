//go:build bench && kafka

package kafka_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/process"
)

// meteredKafka is a broker whose request metrics can be read over JMX, on loopback.
type meteredKafka struct {
	*cluster.Cluster
	jmx int
}

func startMeteredKafka(b *testing.B) meteredKafka {
	jmx := ports.Free(b)
	options := slices.Clone(productionJVM)
	for _, o := range []string{fmt.Sprint("port=", jmx), fmt.Sprint("rmi.port=", jmx), "host=127.0.0.1", "authenticate=false", "ssl=false"} {
		options = append(options, "-Dcom.sun.management.jmxremote."+o)
	}
	return meteredKafka{jmx: jmx, Cluster: cluster.Start(b, cluster.Options{
		JVM: append(options, "-Djava.rmi.server.hostname=127.0.0.1"),
		// Kafka's defaults, which the test cluster shortens.
		Props: map[string]string{"log.retention.check.interval.ms": "300000", "log.cleaner.backoff.ms": "15000",
			"broker.session.timeout.ms": "9000", "broker.heartbeat.interval.ms": "2000"},
	})}
}

// apiTotals is what Kafka has spent on one API. It rounds each request's time to a millisecond.
type apiTotals struct{ requests, handlerMillis float64 }

var localTimeLine = regexp.MustCompile(`request=(\w+).*:(Count|Mean)=(\S+)`)

func (k meteredKafka) totals(b *testing.B) (map[string]apiTotals, time.Time) {
	out, err := k.Tool(b.Context(), "org.apache.kafka.tools.JmxTool", "--jmx-url", fmt.Sprintf("service:jmx:rmi:///jndi/rmi://127.0.0.1:%d/jmxrmi", k.jmx),
		"--object-name", "kafka.network:type=RequestMetrics,name=LocalTimeMs,request=*", "--attributes", "Count,Mean", "--one-time", "true", "--report-format", "properties")
	values := map[[2]string]float64{}
	for _, m := range localTimeLine.FindAllStringSubmatch(out, -1) {
		values[[2]string{m[1], m[2]}], _ = strconv.ParseFloat(m[3], 64)
	}
	if err != nil || len(values) == 0 {
		b.Fatalf("cannot read Kafka's request metrics: %v\n%s", err, out)
	}
	totals := map[string]apiTotals{}
	for key, count := range values {
		if key[1] == "Count" && key[0] != "FetchConsumer" { // which repeats Fetch
			totals[key[0]] = apiTotals{count, count * values[[2]string{key[0], "Mean"}]}
		}
	}
	return totals, time.Now()
}

// load returns Kafka's share of a core during the window, in percent.
func (k meteredKafka) load(b *testing.B, window time.Duration) float64 {
	before := process.CPUSeconds(b, k.Node(1).Pid())
	time.Sleep(window)
	return 100 * (process.CPUSeconds(b, k.Node(1).Pid()) - before) / window.Seconds()
}

// requestsDuring lists the APIs that Kafka serves while work runs, the most expensive first.
func (k meteredKafka) requestsDuring(b *testing.B, work func()) string {
	before, began := k.totals(b)
	work()
	used, ended := k.totals(b)
	seconds := ended.Sub(began).Seconds()
	for api, t := range used {
		used[api] = apiTotals{(t.requests - before[api].requests) / seconds, (t.handlerMillis - before[api].handlerMillis) / seconds}
	}
	var list []string
	for _, api := range slices.SortedFunc(maps.Keys(used), func(x, y string) int { return cmp.Compare(used[y].handlerMillis, used[x].handlerMillis) }) {
		if used[api].requests > 0 {
			list = append(list, fmt.Sprintf("%s %.2f/s %.1f ms/s", api, used[api].requests, used[api].handlerMillis))
		}
	}
	return strings.Join(list, ", ")
}

// produceSteadily writes records to partition 0 of a topic, so many per second, until it is stopped.
func produceSteadily(b *testing.B, cl *kgo.Client, topic string, rate int) (stop func()) {
	ctx, cancel := context.WithCancel(b.Context())
	var work sync.WaitGroup
	work.Go(func() {
		for range time.Tick(time.Second / time.Duration(rate)) {
			if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("v")}).FirstErr(); ctx.Err() != nil {
				return
			} else if err != nil {
				b.Error(err)
			}
		}
	})
	return func() { cancel(); work.Wait() }
}

// awaitSecondRecords shows that quiet partitions are still copied.
func awaitSecondRecords(b *testing.B, standby *node) {
	admin, began := kadm.NewClient(client(b, standby.kafka)), time.Now()
	eventually(b, time.Minute, "every partition has its second record", func() error {
		ends, err := admin.ListEndOffsets(b.Context())
		ends.Each(func(o kadm.ListedOffset) {
			if o.Offset < 2 {
				err = fmt.Errorf("%s-%d ends at %d", o.Topic, o.Partition, o.Offset)
			}
		})
		return err
	})
	b.Logf("a record for every partition was copied in %s", time.Since(began).Round(time.Millisecond))
}

// BenchmarkSourceLoad is `make bench B=source`: the CPU time that a standby adds to a Kafka broker
// with quiet partitions, as a ratio to what the last release adds. The first round is a warm-up,
// and logs each standby's requests with the time that Kafka's handlers spend on them.
func BenchmarkSourceLoad(b *testing.B) {
	const perTopic = 50
	settle, rate := 10*time.Second, option(b, "RATE", 0)
	topics, window := option(b, "PARTITIONS", 5000)/perTopic, time.Duration(option(b, "SECONDS", 30))*time.Second
	binaries := [2]string{os.Getenv("TIDEMARK_OLD_BIN"), binary(b)}
	if binaries[0] == "" {
		b.Fatal("TIDEMARK_OLD_BIN is not set: run `make bench B=source`")
	}
	kafka := startMeteredKafka(b)
	cl := client(b, kafka.Bootstrap(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for t := range topics {
		createTopic(b.Context(), b, cl, fmt.Sprint("quiet-", t), perTopic, 1)
	}
	eventually(b, 10*time.Minute, "the broker leads all partitions", func() error { // it opens them in order
		ends, err := kadm.NewClient(cl).ListEndOffsets(b.Context(), fmt.Sprint("quiet-", topics-1))
		return errors.Join(err, ends.Error())
	})
	record := func(i int) *kgo.Record {
		return &kgo.Record{Topic: fmt.Sprint("quiet-", i/perTopic), Partition: int32(i % perTopic), Value: []byte("v")}
	}
	if produceEach(b, cl, topics*perTopic, record); b.Failed() {
		return
	}
	if rate > 0 {
		settle = 50 * time.Second // until the quiet partitions have their own session
		defer produceSteadily(b, cl, "quiet-0", rate)()
	} else {
		cl.Close()
	}
	var standbys [2]*node
	attached := func(side int, work func()) {
		standbys[side].start()
		defer standbys[side].stop()
		standbys[side].waitMirroring(30*time.Minute, topics*perTopic)
		time.Sleep(settle)
		work()
	}
	for side, name := range []string{"the release", "this build"} {
		standbys[side] = newNode(b, "standby", "--source", kafka.Bootstrap())
		standbys[side].Bin = binaries[side]
		// Release 0.2.0 can overlook a topic in its first copy, until it restarts.
		standbys[side].start()
		standbys[side].waitReady()
		standbys[side].tidemark("mirror", "wait", "standby", "--timeout", "1m")
		standbys[side].stop()
		attached(side, func() { b.Logf("%s: %s", name, kafka.requestsDuring(b, func() { time.Sleep(window) })) })
	}
	var added, ratios []float64
	for range option(b, "RUNS", 3) {
		var with [2]float64
		for side := range standbys {
			attached(side, func() { with[side] = kafka.load(b, window) })
		}
		time.Sleep(10 * time.Second)
		alone := kafka.load(b, window)
		b.Logf("Kafka's share of a core: %.1f%% alone, %.1f%% with the release, %.1f%% with this build", alone, with[0], with[1])
		added, ratios = append(added, with[1]-alone), append(ratios, (with[1]-alone)/(with[0]-alone))
	}
	if rate > 0 {
		attached(1, func() { produceEach(b, cl, topics*perTopic, record); awaitSecondRecords(b, standbys[1]) })
	}
	b.ReportMetric(median(added), "added-%core")
	b.ReportMetric(median(ratios), "added-cpu-ratio")
}
