//go:build kafka

package kafka_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// limitProducers sets the bytes per second that each of Kafka's brokers takes from a client, or removes that limit with 0.
func (r *roundTrip) limitProducers(rate float64) {
	set, err := r.admin(r.kafka).AlterClientQuotas(r.ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id"}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: rate, Remove: rate == 0}},
	}})
	must.NoError(r.t, err)
	must.NoError(r.t, set[0].Err)
}

func TestReturnContinuesThroughARollingRestart(t *testing.T) {
	tier.Long(t)
	kafka := cluster.Start(t, cluster.Options{Brokers: 3, Combined: true})
	r := newRoundTrip(t, kafka.Bootstrap(), 3)
	topics := []string{"huge", "orders", "payments"}
	created, err := r.admin(r.kafka).CreateTopics(r.ctx, 3, 3, nil, topics...)
	must.NoError(t, err, created.Error())
	r.ends(r.kafka, topics...)
	r.mirror("create", "--source", r.kafka)
	r.awaitStandby(r.kafka, topics...)
	r.mirror("failover", "--yes")
	r.write(r.here, "huge", 0, 2000, strings.Repeat("h", 10_000), kgo.ProducerBatchCompression(kgo.NoCompression()))
	r.transact(r.here, "payments", 10)
	r.limitProducers(50_000)
	r.start(status.ReturnRequest{})
	r.awaitReturn("the copy has begun", func(st status.ReturnStatus) bool { return st.Copied > 0 })
	for id := 1; id <= 3; id++ {
		kafka.Stop(id)
		for n := range int32(3) {
			r.write(r.here, "orders", n, 1, fmt.Sprint("without broker ", id))
		}
		r.transact(r.here, "payments", 4)
		eventually(t, 2*time.Minute, "the small topic follows", func() error {
			st, err := r.api.ReturnStatus(r.ctx, "standby")
			if err == nil && (st.Halted != "" || st.Phase != meta.ReturnCopying) {
				t.Fatalf("the copy of the large topic has ended: %+v", st)
			}
			for _, p := range st.Partitions {
				if p.Topic == "orders" && int(p.Copied) != id {
					return fmt.Errorf("%+v", p)
				}
			}
			return err
		})
		kafka.Restart(id)
		eventually(t, 2*time.Minute, "all replicas are in sync", func() error {
			described, err := r.admin(r.kafka).ListTopics(r.ctx, topics...)
			described.EachPartition(func(p kadm.PartitionDetail) {
				if len(p.ISR) < 3 {
					err = fmt.Errorf("%+v", p)
				}
			})
			return err
		})
	}
	r.limitProducers(0)
	r.awaitStable(r.here, topics...)
	want := r.read(r.here, topics...)
	r.watch(nil, isDone)
	r.requireEqual(want, r.read(r.kafka, topics...))
}

func TestACordonedBrokerHidesTheEpochsOfItsTopicsOnly(t *testing.T) {
	tier.Long(t)
	kafka := cluster.Start(t, cluster.Options{Brokers: 3, Combined: true})
	r := newRoundTrip(t, kafka.Bootstrap(), 1)
	for topic, replicas := range map[string]string{"orders": "1:2", "unrelated": "2:3"} {
		_, err := kafka.Tool(r.ctx, "org.apache.kafka.tools.TopicCommand", "--bootstrap-server", r.kafka, "--create", "--topic", topic,
			"--replica-assignment", replicas)
		must.NoError(t, err)
	}
	r.mirror("create", "--source", r.kafka)
	r.awaitStandby(r.kafka, "orders", "unrelated")
	r.mirror("failover", "--yes")
	r.write(r.here, "orders", 0, 1, "here")
	cordon := func(op kadm.IncrementalOp) {
		change := kadm.AlterConfig{Op: op, Name: "cordoned.log.dirs", Value: new("*")}
		altered, err := r.admin(r.kafka).AlterBrokerConfigs(r.ctx, []kadm.AlterConfig{change}, 3)
		must.NoError(t, err)
		must.NoError(t, altered[0].Err)
	}
	request := status.ReturnRequest{MoveClients: true}
	awaitWarning := func(want bool) {
		eventually(t, time.Minute, "the preview knows the cordon", func() error {
			plan, err := r.api.PreviewReturn(r.ctx, "standby", request)
			isWarning := func(line string) bool {
				return strings.Contains(line, "are cordoned") && strings.Contains(line, "unrelated") && !strings.Contains(line, "orders")
			}
			if err == nil && slices.ContainsFunc(plan.Message, isWarning) != want {
				err = fmt.Errorf("%q", plan.Message)
			}
			return err
		})
	}
	cordon(kadm.SetConfig)
	awaitWarning(true)
	cordon(kadm.DeleteConfig)
	awaitWarning(false)

	r.start(status.ReturnRequest{MoveClients: true, CopyOnly: true}) // the plan expects elections for both topics
	r.watch(nil, isCaughtUp)
	cordon(kadm.SetConfig)
	eventually(t, time.Minute, "the controller knows the cordon", func() error {
		var same kadm.AlterPartitionAssignmentsReq
		same.Assign("unrelated", 0, []int32{2, 3})
		altered, err := r.admin(r.kafka).AlterPartitionAssignments(r.ctx, same)
		if err == nil && altered.Error() == nil {
			err = errors.New("it has accepted the assignment")
		}
		return err
	})
	r.start(request)
	st := r.watch(nil, isDone)
	if said := strings.Join(st.Message, "\n"); !strings.Contains(said, "could not be raised for unrelated,") {
		t.Errorf("the result is %s", said)
	}
	described, err := r.admin(r.kafka).ListTopics(r.ctx, "orders")
	must.NoError(t, err)
	if p := described["orders"].Partitions[0]; p.LeaderEpoch < 17 || p.Leader != 1 || p.Replicas[0] != 1 {
		t.Errorf("orders has %+v", p)
	}
}
