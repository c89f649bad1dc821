//go:build kafka

package kafka_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/streams"
)

func (r *roundTrip) start(request status.ReturnRequest) {
	r.t.Helper()
	eventually(r.t, time.Minute, "the return starts", func() error {
		plan, err := r.api.PreviewReturn(r.ctx, "standby", request)
		if request.Plan = plan.Plan; err != nil || plan.Plan == "" {
			return fmt.Errorf("%v %v", err, plan.Blockers)
		}
		_, err = r.api.StartReturn(r.ctx, "standby", request)
		return err
	})
}

func isDone(st status.ReturnStatus) bool     { return st.Phase == meta.ReturnDone }
func isCaughtUp(st status.ReturnStatus) bool { return st.CaughtUp }

// watch follows a return until a condition holds. Unless killed is nil, it kills and restarts
// the driving node in each phase that is not in killed yet.
func (r *roundTrip) watch(killed map[meta.ReturnPhase]bool, until func(status.ReturnStatus) bool) status.ReturnStatus {
	r.t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(2 * leastPatience); ; <-tick.C {
		st, err := r.progress(r.ctx, "standby")
		switch {
		case st.Halted != "" || time.Now().After(deadline):
			r.t.Fatalf("%v %.3000s", err, fmt.Sprintf("%+v", st))
		case err != nil:
		case killed != nil && !killed[st.Phase] && !isDone(st) && (st.Phase != meta.ReturnCopying || st.Copied > 0):
			c, err := r.api.Cluster(r.ctx)
			if err != nil || c.Controller < 1 {
				continue
			}
			victim := r.nodes[c.Controller-1]
			victim.kill()
			victim.start()
			killed[st.Phase], deadline = true, time.Now().Add(2*leastPatience)
		case until(st):
			for _, n := range r.nodes {
				n.waitReady()
			}
			return st
		}
		if (st.Phase == meta.ReturnCopying || st.Phase == meta.ReturnVerifying && st.CopyOnly) && killed[st.Phase] {
			tick.Reset(100 * time.Millisecond)
		} else {
			tick.Reset(5*time.Millisecond + time.Duration(len(st.Partitions))*100*time.Microsecond)
		}
	}
}

// elect moves the leaders of Kafka's partitions several times. wait returns the number of elections.
func (r *roundTrip) elect(topics []string) (wait func() int) {
	adm, elections := r.admin(r.kafka), 0
	ctx, cancel := context.WithCancel(r.ctx)
	var work sync.WaitGroup
	work.Go(func() {
		tick := time.NewTicker(1500 * time.Millisecond)
		defer tick.Stop()
		for ; elections < 75 && ctx.Err() == nil; <-tick.C {
			md, _ := adm.ListTopics(ctx, topics...) // a failed turn is not counted
			var moves kadm.AlterPartitionAssignmentsReq
			md.EachPartition(func(p kadm.PartitionDetail) {
				moves.Assign(p.Topic, p.Partition, slices.Concat(p.Replicas[1:], p.Replicas[:1]))
			})
			_, _ = adm.AlterPartitionAssignments(ctx, moves)
			results, _ := adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, md.TopicsSet())
			for _, partitions := range results {
				for _, p := range partitions {
					if p.Err == nil {
						elections++
					}
				}
			}
		}
	})
	r.t.Cleanup(cancel)
	return func() int { work.Wait(); return elections }
}

// TestReturnMatrix makes three round trips with a three-node Kafka.
func TestReturnMatrix(t *testing.T) {
	tier.Long(t)
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		for _, nodes := range []int{1, 3} {
			t.Run(fmt.Sprint("nodes", nodes), func(t *testing.T) { threeRoundTrips(t, v, nodes) })
		}
	})
}

func threeRoundTrips(t *testing.T, v cluster.Version, nodes int) {
	kafka := cluster.Start(t, cluster.Options{Version: v, Brokers: 3, Combined: true, Props: map[string]string{"default.replication.factor": "3", "min.insync.replicas": "2",
		"offsets.topic.replication.factor": "3", "transaction.state.log.replication.factor": "3", "broker.session.timeout.ms": "60000", "controller.quorum.fetch.timeout.ms": "20000"}})
	r, count := newRoundTrip(t, kafka.Bootstrap(), nodes), streams.Count{ID: "count", Input: "words", Output: "counts"}
	topics := []string{"words", "counts", "ledger", "count-counts-changelog", "count-words-repartition"}
	for _, topic := range topics[:3] {
		createTopic(r.ctx, t, client(t, r.kafka), topic, 3, 3)
	}
	r.mirror("create", "--source", r.kafka)
	// run starts the applications and returns once they have produced output. Nothing is purged, so that all can be compared.
	run := func(bootstrap string) (stopFeed, killCount func()) {
		before := committedTotal(r.ctx, t, bootstrap, count.ID)
		killCount = count.Start(t, bootstrap, "repartition.purge.interval.ms=9000000000000", "session.timeout.ms=10000",
			"transaction.timeout.ms=20000", "commit.interval.ms=500")
		stopFeed = streams.FeedWords(t, bootstrap, "words", 20)
		adm := r.admin(bootstrap)
		pace := time.NewTicker(500 * time.Millisecond)
		defer pace.Stop()
		eventually(t, 5*time.Minute, "Streams makes progress", func() error {
			<-pace.C
			offsets, err := adm.FetchOffsets(r.ctx, count.ID)
			if words := offsets["words"]; len(offsets) < 2 || words[0].At+words[1].At+words[2].At < before+50 {
				return fmt.Errorf("%v: %v", offsets, err)
			}
			return nil
		})
		return stopFeed, killCount
	}
	must.NoError(r.t, r.admin(r.kafka).CommitAllOffsets(r.ctx, count.ID,
		kadm.Offsets{"words": {0: {Topic: "words", LeaderEpoch: -1}}}))
	killed := map[meta.ReturnPhase]bool{}
	for round := 1; ; round++ {
		stopFeed, killCount := run(r.kafka)
		stopFeed()
		t.Logf("Streams has counted %d records exactly", count.RequireExact(r.ctx, t, r.kafka))
		if killCount(); round > 3 {
			break
		}
		r.awaitStandby(r.kafka, topics...)
		r.mirror("switchover", "--yes", "--settle", "1s", "--timeout", "3m")
		stopFeed, killCount = run(r.here)
		r.transact(r.here, "ledger", 150)

		r.start(status.ReturnRequest{CopyOnly: true, TimeoutMs: 180_000})
		r.watch(killed, func(st status.ReturnStatus) bool { return st.Copied > 0 })
		awaitElections := r.elect(topics)
		r.watch(killed, isCaughtUp)
		elections := awaitElections()
		stopFeed()
		killCount() // in the middle of its work
		r.awaitStable(r.here, topics...)
		want := r.read(r.here, topics...)
		r.start(status.ReturnRequest{})
		st := r.watch(killed, isDone)
		r.requireEqual(want, r.read(r.kafka, topics...))
		r.requireSettings("ledger")
		t.Logf("round %d: %d records returned across %d elections; killed in %v", round, st.Records, elections, killed)
	}
	r.awaitStandby(r.kafka, topics...)
	r.mirror("verify")
	if len(killed) != 7 {
		t.Errorf("killed only in %v", killed)
	}
}
