//go:build kafka && soak

package soak

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

const (
	// clicks has the shortest retention, which an outage of the standby outlasts.
	clicks      = "clicks"
	application = "counter"

	churnEvery, resetEvery, checkEvery = 4 * time.Second, 20 * time.Second, 2 * time.Second
	// topicsAlive is the number of short-lived topics at any time.
	topicsAlive   = 6
	yearsHistory  = 20 * time.Second
	yearsKept     = 70 * time.Second
	recoveryLimit = time.Minute
	// samplesPerYear leaves enough in each period after those that fall into an event.
	samplesPerYear = 100
)

var internalTopics = []string{application + "-store-changelog", application + "-store-repartition"}

// year is three Kafka brokers and a standby of three nodes, which nobody touches.
type year struct {
	*site
	nodes  []*process.Node
	length time.Duration
	start  time.Time
	// outages counts the beginnings and the ends of the standby's outages, so it is odd during one.
	outages atomic.Int64
}

func startYear(t *testing.T) *year {
	props := maps.Clone(kafkaSettings)
	maps.Copy(props, map[string]string{
		"offsets.topic.replication.factor": "3", "transaction.state.log.replication.factor": "3",
		"log.initial.task.delay.ms": "1000", "log.retention.check.interval.ms": "2000",
		"auto.create.topics.enable": "false",
	})
	y := &year{length: runLength(t)}
	y.site = startKafka(t, cluster.Options{Version: cluster.V39, Brokers: 3, Combined: true, Props: props})
	for id := 1; id <= 3; id++ {
		args := []string{"--node-id", fmt.Sprint(id)}
		if id > 1 {
			args = append(args, "--join", y.nodes[0].HTTP)
		}
		n := y.newNode(fmt.Sprint("node-", id), "serve", args...).Set("authorizer=acl", "super.users=User:ANONYMOUS",
			fmt.Sprint("mirror.history.ms=", yearsHistory.Milliseconds()), "transaction.state.log.num.partitions=2",
			fmt.Sprint("mirror.kept.retention.ms=", yearsKept.Milliseconds()), "offsets.retention.minutes=10080",
			"vault.max.age.ms=-1")
		n.StartReady()
		y.nodes = append(y.nodes, n)
	}
	y.standby = y.nodes[0]
	return y
}

// TestYear compresses a year into TIDEMARK_SOAK_TIME.
func TestYear(t *testing.T) {
	y := startYear(t)
	stopTraffic := y.startTraffic(time.Second)
	shortest := map[string]string{"retention.ms": "4000", "segment.ms": "2000"}
	must.NoError(t, y.createTopic(t.Context(), clicks, 2, shortest),
		y.addApplication(t.Context(), "lasting"), y.resetApplication(t.Context(), 0))
	y.standby.Run("mirror", "create", mirror, "--source", y.kafka.AdminBootstrap())
	y.awaitRecovery("the first copy")

	ctx, stop := context.WithCancel(t.Context())
	var work sync.WaitGroup
	defer work.Wait()
	defer stop()
	y.start = time.Now()
	samples := make([][]sample, len(y.nodes))
	work.Go(func() { y.repeat(ctx, churnEvery, y.replaceTopic) })
	work.Go(func() { y.repeat(ctx, resetEvery, y.resetApplication) })
	work.Go(func() { y.repeat(ctx, time.Second, y.click) })
	work.Go(func() { y.watchCheck(ctx) })
	y.live(samples)
	y.checkGrowth(samples)
	stop()
	work.Wait()
	y.stopRetention()
	stopTraffic()

	deleted := y.deleteBeforeTheHistory()
	y.standby.Run("mirror", "wait", mirror)
	t.Log(y.standby.Run("mirror", "failover", mirror, "--yes"))
	y.requireRestorable(deleted)
	y.requireEqualToKafka()
}

// live runs the year's events, and samples the nodes between them.
func (y *year) live(samples [][]sample) {
	events := []struct {
		percent time.Duration
		run     func()
	}{{12, y.outlastRetention}, {25, y.upgradeKafka}, {35, y.replaceBroker}, {65, y.outlastRetention}}
	if y.length < 2*time.Minute { // only enough to try the test itself
		events = nil
	}
	tick := time.NewTicker(max(y.length/samplesPerYear, 10*time.Second))
	defer tick.Stop()
	y.t.Log(header())
	for len(events) > 0 || time.Since(y.start) < y.length {
		<-tick.C
		for i, n := range y.nodes {
			samples[i] = append(samples[i], y.on(n).sample(y.t.Context(), time.Since(y.start)))
		}
		y.t.Log(samples[0][len(samples[0])-1])
		if len(events) > 0 && time.Since(y.start) >= y.length*events[0].percent/100 {
			events[0].run()
			events = events[1:]
		}
	}
}

// on returns the site as seen through one node.
func (y *year) on(n *process.Node) *site {
	s := *y.site
	s.standby = n
	return &s
}

func (y *year) replaceTopic(ctx context.Context, n int) error {
	err := y.addApplication(ctx, churnedTopic(n, 0))
	if n >= topicsAlive {
		err = errors.Join(err, y.removeLeftovers(ctx, n-topicsAlive))
	}
	if n == 0 {
		return err
	}
	changed := churnedTopic(n-1, 0)
	_, errGrow := y.admin.CreatePartitions(ctx, 2, changed)
	retention := []kadm.AlterConfig{{Name: "retention.ms", Value: kadm.StringPtr("7200000")}}
	_, errAlter := y.admin.AlterTopicConfigs(ctx, retention, changed)
	_, errWrite := y.writeAfterChange(ctx, changed)
	return errors.Join(err, errGrow, errAlter, errWrite)
}

// writeAfterChange writes to a topic with a new client, and returns one of the records. It tries again, because a
// broker may still describe the topic as it was.
func (y *year) writeAfterChange(ctx context.Context, topic string) (record *kgo.Record, err error) {
	for range 5 {
		client, errOpen := kclient.Open(y.kafka.AdminBootstrap(), kgo.UnknownTopicRetries(4))
		if errOpen != nil {
			return nil, errOpen
		}
		written := client.ProduceSync(ctx, records(topic, 100)...)
		client.Close()
		if record, err = written[0].Record, written.FirstErr(); err == nil {
			break
		}
	}
	return record, err
}

// removeLeftovers removes the short-lived topics up to a number, because a removal can fail while a broker restarts.
func (y *year) removeLeftovers(ctx context.Context, last int) error {
	topics, err := y.admin.ListTopics(ctx)
	for n := max(last-topicsAlive, 0); n <= last; n++ {
		if topic := churnedTopic(n, 0); topics.Has(topic) {
			err = errors.Join(err, y.removeApplication(ctx, topic))
		}
	}
	return err
}

// resetApplication deletes an application's group and internal topics, like Kafka Streams' tool, and starts it.
func (y *year) resetApplication(ctx context.Context, _ int) error {
	_, errGroup := y.admin.DeleteGroups(ctx, application)
	_, errTopics := y.admin.DeleteTopics(ctx, internalTopics...)
	errs := []error{errGroup, errTopics,
		y.createTopic(ctx, internalTopics[0], 3, map[string]string{"cleanup.policy": "compact"}),
		y.createTopic(ctx, internalTopics[1], 3, nil)}
	var offsets kadm.Offsets
	for _, topic := range internalTopics {
		record, err := y.writeAfterChange(ctx, topic)
		if err != nil {
			return errors.Join(errors.Join(errs...), err)
		}
		offsets.AddOffset(topic, record.Partition, record.Offset+1, -1)
	}
	return errors.Join(errors.Join(errs...), y.admin.CommitAllOffsets(ctx, application, offsets))
}

func (y *year) click(ctx context.Context, _ int) error {
	return y.client.ProduceSync(ctx, records(clicks, 10)...).FirstErr()
}

// outlastRetention stops the standby until Kafka has deleted records that it cannot have copied.
func (y *year) outlastRetention() {
	y.outages.Add(1)
	defer y.outages.Add(1)
	for _, n := range y.nodes {
		n.Kill()
	}
	var ends kadm.ListedOffsets
	await.NoErrorEvery(y.t, time.Second, process.Timeout, "retention passes the standby", func() (err error) {
		if ends == nil || ends.Error() != nil {
			ends, err = y.admin.ListEndOffsets(y.t.Context(), clicks)
		}
		starts, errStarts := y.admin.ListStartOffsets(y.t.Context(), clicks)
		return errors.Join(err, errStarts, atLeast(float64(starts[clicks][0].Offset), float64(ends[clicks][0].Offset+1)))
	})
	for _, n := range y.nodes {
		n.MustStart()
	}
	for _, n := range y.nodes {
		n.AwaitReady()
	}
	y.awaitRecovery("an outage of the standby")
}

// upgradeKafka restarts each broker with the latest release, and then finalizes that.
func (y *year) upgradeKafka() {
	y.kafka.Upgrade(cluster.Latest, nil)
	await.NoErrorEvery(y.t, 10*time.Second, process.Timeout, "the upgrade is finalized", func() error {
		out, err := y.kafka.Tool(y.t.Context(), "org.apache.kafka.tools.FeatureCommand", "--bootstrap-server",
			y.kafka.AdminBootstrap(), "upgrade", "--metadata", string(cluster.Latest),
			"--feature", "transaction.version=2", "--feature", "group.version=1")
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	y.t.Log("Kafka is upgraded")
}

// replaceBroker starts a broker again without any partition.
func (y *year) replaceBroker() {
	const id = 3
	y.kafka.Stop(id)
	partitions, err := filepath.Glob(filepath.Join(y.kafka.Node(id).DataDir(), "*-[0-9]*"))
	must.NoError(y.t, err)
	for _, dir := range partitions {
		if filepath.Base(dir) != "__cluster_metadata-0" { // it is also a controller
			must.NoError(y.t, os.RemoveAll(dir))
		}
	}
	y.kafka.Restart(id)
	y.t.Log("a broker is replaced")
}

// check returns an error unless the mirror's check passes on a node.
func (y *year) check(ctx context.Context, n *process.Node) (check verdict.Check, err error) {
	body, err := y.on(n).get(ctx, "/api/v1/mirrors/"+mirror+"/check")
	if err != nil {
		return check, err
	}
	if err := json.Unmarshal(body, &check); err != nil || check.Ready {
		return check, err
	}
	return check, fmt.Errorf("%+v", check.Failures())
}

// awaitRecovery waits until the check passes, and no topic is still catching up with a change at the source.
func (y *year) awaitRecovery(event string) {
	ended := time.Now()
	await.NoErrorEvery(y.t, time.Second, recoveryLimit, "the check passes after "+event, func() error {
		check, err := y.check(y.t.Context(), y.standby)
		for _, item := range check.Verdict.Notes {
			if err == nil && item.Area == verdict.Data && item.Kind == verdict.Unproven {
				err = errors.New(item.Detail)
			}
		}
		return err
	})
	y.t.Logf("the check passes %s after %s", time.Since(ended).Round(time.Second), event)
}

// watchCheck asks the nodes in turn, and requires every check to pass that does not overlap an outage of the standby.
func (y *year) watchCheck(ctx context.Context) {
	tick := time.NewTicker(checkEvery)
	defer tick.Stop()
	var checks, failures int
	for ctx.Err() == nil {
		<-tick.C
		before := y.outages.Load()
		if before%2 == 1 {
			continue
		}
		_, err := y.check(ctx, y.nodes[checks%len(y.nodes)])
		if ctx.Err() != nil || y.outages.Load() != before {
			continue
		}
		checks++
		if err != nil {
			failures++
			y.t.Errorf("after %s, the check fails although nothing is at risk: %v",
				time.Since(y.start).Round(time.Second), err)
		}
	}
	y.t.Logf("%d of %d checks outside the outages have failed", failures, checks)
}

// checkGrowth compares the last fifth of the year with the middle one.
func (y *year) checkGrowth(samples [][]sample) {
	if y.length < shortestChecked {
		y.t.Logf("growth is not checked in a run of less than %s", shortestChecked)
		return
	}
	for i, list := range samples {
		levels, err := medians(list, y.length)
		must.NoError(y.t, err)
		y.t.Logf("the medians of node %d:\n%s\n%s\n%s", i+1, header(), levels[periods/2], levels[periods-1])
		for _, problem := range growthSinceHalfTime(levels) {
			y.t.Errorf("node %d: %s", i+1, problem)
		}
	}
}
