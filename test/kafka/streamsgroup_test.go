//go:build kafka

package kafka_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/site"
	"tidemark/test/fixture/streams"
)

var wordCount = streams.Count{ID: "count", Input: "words", Output: "counts"}

// awaitStreamsTasks returns the active tasks of each member, once the group at a single broker is stable.
func awaitStreamsTasks(ctx context.Context, t *testing.T, bootstrap string, members int, hasStandbys bool) map[string]string {
	cl := client(t, bootstrap)
	tasks := map[string]string{}
	eventually(t, 2*time.Minute, "the streams group is stable", func() error {
		response, err := (&kmsg.StreamsGroupDescribeRequest{Groups: []string{wordCount.ID}}).RequestWith(ctx, cl)
		if err != nil {
			return err
		}
		g := response.Groups[0]
		isStandby := func(m kmsg.StreamsGroupDescribeResponseGroupMember) bool { return len(m.Assignment.StandbyTasks) > 0 }
		if g.State != "Stable" || len(g.Members) != members || slices.ContainsFunc(g.Members, isStandby) != hasStandbys {
			return fmt.Errorf("the group is %+v", g)
		}
		for _, m := range g.Members {
			var active []string
			for _, list := range m.Assignment.ActiveTasks {
				active = append(active, fmt.Sprint(list.SubtopologyID, slices.Sorted(slices.Values(list.Partitions))))
			}
			slices.Sort(active)
			tasks[m.MemberID] = fmt.Sprint(active)
		}
		return nil
	})
	return tasks
}

func countMoreWords(ctx context.Context, t *testing.T, bootstrap string) {
	var records []*kgo.Record
	for n := range 50 {
		records = append(records, &kgo.Record{Topic: wordCount.Input, Key: fmt.Append(nil, n), Value: fmt.Append(nil, "w", n%20)})
	}
	must.NoError(t, client(t, bootstrap).ProduceSync(ctx, records...).FirstErr())
	wordCount.RequireExact(ctx, t, bootstrap)
}

func TestStreamsGroupKeepsItsTasksThroughAFailover(t *testing.T) {
	ctx := testContext(t, 6*time.Minute)
	standby := site.NewTidemark(t, site.TidemarkOptions{Name: "standby", Nodes: 1, FirstID: 1, ClientHost: "localhost"})
	standby.Set("listener.security.protocol.map=CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT")
	options := cluster.Options{Brokers: 1, Combined: true, Host: "localhost", Props: map[string]string{
		"group.streams.initial.rebalance.delay.ms": "0", // the first member to arrive then gets all tasks
		"group.streams.min.heartbeat.interval.ms":  "500", "group.streams.heartbeat.interval.ms": "500",
	}}
	s := site.Start(t, site.Options{Kafka: site.KafkaOptions{Options: options}, Standby: standby, RouteBootstrap: true, RouteBrokers: true})
	kafka := s.Kafka.Direct()
	createTopic(ctx, t, client(t, kafka), wordCount.Input, 5, 1)
	createTopic(ctx, t, client(t, kafka), wordCount.Output, 1, 1)
	kafkaConfigs(t, kafka, "--alter --group count --add-config streams.num.standby.replicas=1")
	for range 2 {
		wordCount.Start(t, s.Address, "group.protocol=streams")
	}
	before := awaitStreamsTasks(ctx, t, kafka, 2, true)
	countMoreWords(ctx, t, kafka)
	standby.Mirror("create", "--source", kafka)
	eventually(t, time.Minute, "the check passes", func() error {
		_, err := standby.TryMirror("check")
		return err
	})
	wordCount.RequireExact(ctx, t, standby.Direct())

	s.Kafka.Crash()
	standby.Mirror("failover", "--yes")
	if after := awaitStreamsTasks(ctx, t, standby.Direct(), 2, true); !maps.Equal(before, after) {
		t.Errorf("the members had %v, and now have %v", before, after)
	}
	countMoreWords(ctx, t, standby.Direct())
	described := standby.Nodes[0].Run("group", "describe", wordCount.ID, "--bootstrap", standby.Direct())
	mustSay(t, "group describe", described, "(?s)count-words-repartition.*StreamThread")
}

func TestStreamsGroupContinuesThroughAConversion(t *testing.T) {
	c := newConversion(t, 1, false, "group.streams.heartbeat.interval.ms=500", "group.streams.num.standby.replicas=3")
	createTopic(c.ctx, t, c.client(), wordCount.Input, 3, 1)
	createTopic(c.ctx, t, c.client(), wordCount.Output, 1, 1)
	wordCount.Start(t, c.bootstrap(), "group.protocol=streams", "num.stream.threads=2", "application.server=localhost:1")
	before := awaitStreamsTasks(c.ctx, t, c.bootstrap(), 2, false)
	countMoreWords(c.ctx, t, c.bootstrap())

	c.startKafka(c.convert())
	countMoreWords(c.ctx, t, c.bootstrap())
	if after := awaitStreamsTasks(c.ctx, t, c.bootstrap(), 2, false); !maps.Equal(before, after) {
		t.Errorf("the members had %v, and now have %v", before, after)
	}
}
