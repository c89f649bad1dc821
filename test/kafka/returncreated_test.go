//go:build kafka

package kafka_test

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

// TestReturnToASharedKafka has two brokers behind relays, where a client or a topic operator acts just before a request arrives.
func TestReturnToASharedKafka(t *testing.T) {
	relays := []*relay.Relay{relay.Start(t), relay.Start(t)}
	kafka := cluster.Start(t, cluster.Options{Brokers: 2, Combined: true, Advertised: []int{relays[0].Port(), relays[1].Port()},
		Props: map[string]string{
			"default.replication.factor": "1", "min.insync.replicas": "1", "broker.session.timeout.ms": "60000",
		}})
	for i, via := range relays {
		via.Point(fmt.Sprint("127.0.0.1:", kafka.Node(i+1).Port))
	}
	for name, run := range map[string]func(*sharedCase){"created": (*sharedCase).created, "expiring": (*sharedCase).expiring} {
		t.Run(name, func(t *testing.T) {
			run(&sharedCase{restoreCase{returnCase: returnCase{newRoundTrip(t, kafka.AdminBootstrap(), 1), name,
				relays[0].Addr()}}, relays})
		})
	}
}

type sharedCase struct {
	restoreCase
	relays []*relay.Relay
}

// before calls act with each of the standby's requests of one kind. A response takes the place of Kafka's.
func (r *sharedCase) before(key kmsg.Key, act func(kmsg.Request) kmsg.Response) {
	for _, via := range r.relays {
		r.t.Cleanup(func() { via.Intercept(nil) })
		via.Intercept(func(got kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
			if got != key {
				return relay.Treatment{}
			}
			request, err := decode()
			if err != nil {
				return relay.Treatment{Drop: true}
			}
			return relay.Treatment{Response: act(request)}
		})
	}
}

func (r *sharedCase) brokersOf(topic string) (brokers [][]int32) {
	topics, err := r.admin(r.kafka).ListTopics(r.ctx, topic)
	must.NoError(r.t, err, topics.Error())
	for _, p := range topics[topic].Partitions.Sorted() {
		brokers = append(brokers, p.Replicas)
	}
	return brokers
}

// created returns a deleted topic, a pinned one, and one that a client creates first, while the controller is throttled.
func (r *sharedCase) created() {
	deleted, pinned, raced := r.name+".deleted", r.name+".pinned", r.name+".raced"
	cl, admin := client(r.t, r.kafka), r.admin(r.kafka)
	createTopic(r.ctx, r.t, cl, deleted, 1, 2, "min.insync.replicas", "2", "local.retention.ms", "3600000")
	createTopic(r.ctx, r.t, cl, raced, 3, 2)
	onSecond := []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Partition: 0, Replicas: []int32{2}},
		{Partition: 1, Replicas: []int32{2}}}
	_, err := cl.Request(r.ctx, &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: pinned, NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: onSecond}}})
	must.NoError(r.t, err)
	r.write(r.kafka, raced, 2, 5, "old")
	r.mirror("create", "--source", r.secured, "--topics", r.name+".*")
	r.awaitStandby(r.kafka, deleted, pinned, raced)
	r.mirror("failover", "--yes")
	_, err = admin.DeleteTopic(r.ctx, deleted)
	must.NoError(r.t, err)
	r.write(r.here, deleted, 0, 5, "new")
	want := r.read(r.here, deleted, raced)

	var throttled, overtaken atomic.Bool
	r.before(kmsg.CreateTopics, func(request kmsg.Request) kmsg.Response {
		create := request.(*kmsg.CreateTopicsRequest)
		if !throttled.Swap(true) {
			return &kmsg.CreateTopicsResponse{Version: create.Version,
				Topics: []kmsg.CreateTopicsResponseTopic{{Topic: create.Topics[0].Topic,
					ErrorCode: kerr.ThrottlingQuotaExceeded.Code}}}
		}
		if create.Topics[0].Topic == raced && !create.ValidateOnly && !overtaken.Swap(true) {
			_, err := admin.CreateTopic(r.ctx, 1, 1, nil, raced)
			for errors.Is(err, kerr.TopicAlreadyExists) { // the deletion is still in flight
				_, err = admin.CreateTopic(r.ctx, 1, 1, nil, raced)
			}
			if err != nil {
				r.t.Error(err)
			}
		}
		return nil
	})
	r.goBack(0, "will LACK min.insync.replicas=2", "--dry-run", "--replication-factor", "1")
	r.goBack(0, "", "--rebuild", pinned, "--rebuild", raced)
	r.requireEqual(want, r.read(r.kafka, deleted, raced))
	r.requireSettings(deleted, "local.retention.ms=3600000", "min.insync.replicas=2")
	if got := fmt.Sprint(len(r.brokersOf(deleted)[0]), len(r.brokersOf(raced)[0]),
		r.brokersOf(pinned)); got != "2 2 [[2] [2]]" || !overtaken.Load() {
		r.t.Errorf("the replicas are %s, want 2 2 [[2] [2]]", got)
	}
}

// expiring has an operator revert the retention, which deletes the oldest records before each copy is read back.
func (r *sharedCase) expiring() {
	topic, group := r.create(r.kafka, ".orders", "retention.ms", "3600000"), r.name+".group"
	r.write(r.kafka, topic, 0, 10, "old")
	r.mirror("create", "--source", r.secured, "--topics", r.name+".*")
	r.chooseMoment(topic)
	r.write(r.kafka, topic, 0, 2, "bad")
	r.commit(r.kafka, group, topic, 11)
	r.awaitStandby(r.kafka, topic)

	expire := func(kmsg.Request) kmsg.Response {
		admin := r.admin(r.kafka)
		defer admin.Close()
		configs, _ := admin.DescribeTopicConfigs(r.ctx, topic) // the test fails below unless this works in the end
		isCopy := len(configs) == 1 && slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool {
			return c.Key == "retention.ms" && c.MaybeValue() == "-1"
		})
		if ends, _ := admin.ListEndOffsets(r.ctx, topic); isCopy && ends[topic][0].Offset >= 10 {
			_, _ = admin.AlterTopicConfigs(r.ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("3600000")}}, topic)
			_, _ = admin.DeleteRecords(r.ctx, kadm.Offsets{topic: {0: {Topic: topic, At: 4}}})
		}
		return nil
	}
	r.before(kmsg.Fetch, expire)
	r.restore(1, "Somebody else has changed retention.ms", "--to-source", "--replace", topic)

	abort := []string{"mirror", "restore", "standby", "--to-source", "--abort", "--yes"}
	r.before(kmsg.Produce, func(request kmsg.Request) kmsg.Response {
		denied := []kmsg.ProduceResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}
		return &kmsg.ProduceResponse{
			Version: request.GetVersion(), Topics: []kmsg.ProduceResponseTopic{{Topic: topic, Partitions: denied}},
		}
	})
	r.expect(1, "TOPIC_AUTHORIZATION_FAILED", abort...)
	r.awaitCommitted(r.kafka, group, topic, 11)

	r.before(kmsg.Fetch, expire)
	r.expect(0, "back as they were", abort...)
	r.awaitCommitted(r.kafka, group, topic, 11)
	if got := r.read(r.kafka, topic)[topic+"-0 committed"]; len(got) != 8 {
		r.t.Errorf("Kafka has %q, want the eight records that have not expired", got)
	}
	r.requireSettings(topic, "retention.ms=3600000")
}
