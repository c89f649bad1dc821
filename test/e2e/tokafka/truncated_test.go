package tokafka

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/relay"
)

// uploadTail saves one record as the truncated tail of an empty topic, as `tidemark kafka truncate` would.
func (p *pair) uploadTail(topic string) { p.upload(topic, 0, plainBatch(p.t, "tail", 0, 0)) }

func plainBatch(t *testing.T, value string, at types.Offset, epoch types.LeaderEpoch) []byte {
	builder := batch.NewBuilder(batch.BuilderOptions{})
	builder.Append(1, []byte("key"), []byte(value))
	raw, err := builder.Build()
	check(t, err)
	batch.Stamp(raw, at, epoch)
	return raw
}

// upload saves a replica's tail, which begins at a point.
func (p *pair) upload(topic string, point types.Offset, batches ...[]byte) {
	first, err := batch.ParseHeader(batches[0])
	check(p.t, err)
	last, err := batch.ParseHeader(batches[len(batches)-1])
	check(p.t, err)
	atKafka, _ := p.kafka.Image().TopicByName(topic)
	raw := slices.Concat(batches...)
	digest := sha256.Sum256(raw)
	var upload bytes.Buffer
	check(p.t, json.NewEncoder(&upload).Encode(status.TailHeader{
		ClusterID: p.kafka.ClusterID(), Topic: topic, TopicID: atKafka.ID,
		From: first.BaseOffset, Point: point, To: last.NextOffset(), LastEpoch: last.PartitionLeaderEpoch,
		Bytes: int64(len(raw)), Digest: hex.EncodeToString(digest[:]),
	}))
	upload.Write(raw)
	check(p.t, p.here.Mirrors().Truncations().Store(mirror, &upload))
}

// reportTruncated ends the truncation of Kafka's broker, which has found a number of replicas.
func (p *pair) reportTruncated(replicas int) {
	_, err := p.here.Mirrors().Truncations().Report(p.t.Context(), mirror, status.TruncationReport{
		ClusterID: p.kafka.ClusterID(), Broker: meta.TruncatedBroker{Broker: p.kafka.NodeID(), Finished: true, Replicas: replicas},
	})
	check(p.t, err)
}

func TestATruncatedTailThatAnElectionMayHaveDroppedWaits(t *testing.T) {
	t.Parallel()
	for name, isTruncated := range map[string]bool{"the new leader is truncated": true, "the new leader is missed": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("orders", 1, nil)
				p.startMirror("orders")
				p.failOver()
				p.here.produce("orders", "new")
				epoch := p.kafka.partition("orders").LeaderEpoch
				p.upload("orders", 0, plainBatch(t, "dropped", 0, epoch))
				if isTruncated {
					p.upload("orders", 0, plainBatch(t, "retried", 0, epoch+1))
				} else {
					p.kafka.stop()
					p.kafka.start()
					p.kafka.produce("orders", "retried")
				}
				p.reportTruncated(1)
				p.returnAsRecommended(status.ReturnRequest{})
				p.wantTable("orders 0 2 uncertain-truncation")
			})
		})
	}
}

func TestATruncatedTransactionThatMayHaveBeenCommittedHereWaits(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.commitAtKafka("paid", 0, 0, 0)
		p.startMirror("orders")
		p.failOver()
		first := batch.NewBuilder(batch.BuilderOptions{Transactional: true, Producer: &batch.Producer{ID: paymentsProducer}})
		first.Append(1, nil, []byte("paid"))
		stored, err := first.Build()
		check(t, err)
		batch.Stamp(stored, 0, p.kafka.partition("orders").LeaderEpoch)
		rewritten := batch.NewMarker(batch.Commit, paymentsProducer, 0, 0, 1)
		batch.Stamp(rewritten, 1, p.kafka.partition("orders").LeaderEpoch+1)
		p.upload("orders", 1, stored, rewritten)
		p.reportTruncated(1)
		p.here.deleteRecords("orders", 1)
		if topic := p.preview(status.ReturnRequest{NoCarry: true}).Topics[0]; topic.Waits != "uncertain-truncation" {
			t.Errorf("the preview has %+v", topic)
		}
	})
}

func TestAPartialReturnNoticesThatATruncationHasMissedADirectory(t *testing.T) {
	t.Parallel()
	for name, seen := range map[string]int{"missed": 1, "complete": 2} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("orders", 1, week)
				p.kafka.createTopic("state", 1, compacted)
				p.startMirror("orders", "state")
				p.failOver()
				p.uploadTail("state")
				p.reportTruncated(seen)
				topic := p.preview(status.ReturnRequest{Topics: []string{"state"}}).Topics[0]
				if rebuilds := topic.Recommended == meta.ModeRebuild; rebuilds != (seen == 1) {
					t.Errorf("the preview has %+v", topic)
				}
			})
		})
	}
}

// Kafka forgets what a share group has acknowledged when its start offset is set.
func TestAShareGroupAtKafkaForgetsTheRecordsOfATruncatedTail(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.startMirror("orders")
		p.failOver()
		p.uploadTail("orders")
		p.reportTruncated(1)
		start := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "workers", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
			Topic: "orders", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}},
		}}}
		_, err := start.RequestWith(t.Context(), p.kafka.client)
		check(t, err)
		var isSet atomic.Bool
		p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
			isSet.CompareAndSwap(false, key == kmsg.AlterShareGroupOffsets)
			return relay.Treatment{}
		})
		p.returnAsRecommended(status.ReturnRequest{})
		if got := p.kafka.shareStart("workers", "orders"); got != 0 || !isSet.Load() {
			t.Errorf("the group starts at %d, and the return has set that: %t", got, isSet.Load())
		}
	})
}

func TestATruncatedTopicIsRebuiltIfAReplicaMayHaveCompactedItsTail(t *testing.T) {
	t.Parallel()
	const notFound, missed = "not-found", "missed"
	for name, c := range map[string]struct {
		// runs has what each run of the command has found at Kafka's broker.
		runs     []string
		rebuilds bool
	}{
		"truncated":                      {[]string{notFound}, false},
		"truncated in a second run":      {[]string{status.ObstacleOpenTransaction, notFound}, false},
		"compacted":                      {[]string{status.ObstacleCompacted}, true},
		"compacted, then without a tail": {[]string{status.ObstacleCompacted, notFound}, true},
		"unreadable":                     {[]string{status.ObstacleUnreadable}, true},
		"missed":                         {[]string{missed}, true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("state", 1, compacted)
				p.startMirror("state")
				p.failOver()
				p.uploadTail("state")
				for _, found := range c.runs {
					report := meta.TruncatedBroker{Broker: types.BrokerID(p.kafka.id()), Finished: true, Replicas: 1}
					if found == missed {
						report.Broker++
					} else if found != notFound {
						report.Left = []meta.LeftReplica{{Topic: "state", Obstacle: found}}
					}
					_, err := p.here.Mirrors().Truncations().Report(t.Context(), mirror,
						status.TruncationReport{ClusterID: p.kafka.ClusterID(), Broker: report})
					check(t, err)
				}
				topic := p.preview(status.ReturnRequest{}).Topics[0]
				if rebuilds := topic.Recommended == meta.ModeRebuild; rebuilds != c.rebuilds {
					t.Errorf("the preview has %+v", topic)
				}
			})
		})
	}
}

func TestTheStandbyNamesItsCommittedRecordsInAReplicasGaps(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("state", 1, compacted)
		p.kafka.produce("state", "a", "b", "a", "c")
		p.kafka.transact("state", "aborted")(false)
		p.kafka.transact("state", "committed")(true)
		p.kafka.produce("state", "d")
		p.startMirror("state")
		p.failOver()
		topic, _ := p.kafka.Image().TopicByName("state")
		gaps := []status.LogGap{{From: 0, To: 1}, {From: 2, To: 3}, {From: 4, To: 8}}
		found, err := p.here.Mirrors().Truncations().Compare(t.Context(), mirror, status.TruncationQuery{
			ClusterID: p.kafka.ClusterID(),
			Replicas:  []status.ReplicaEnd{{Topic: "state", TopicID: topic.ID, LogEnd: 9, End: 9, Gaps: gaps}},
		})
		check(t, err)
		want := []status.GapRecord{
			{Offset: 2, Key: status.GapKey([]byte("a"))}, {Offset: 6, Key: status.GapKey([]byte("committed"))},
		}
		if got := found.Points[0]; !slices.Equal(got.InGaps, want) || got.GapsEnd != 8 {
			t.Errorf("the response is %+v", got)
		}
	})
}

func TestEveryReplicaThatWasLeftAloneIsRecorded(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("state", 1, compacted)
		p.startMirror("state")
		p.failOver()
		p.uploadTail("state")
		var left []meta.LeftReplica
		for n := range int32(2 * meta.LeftReplicasMax) {
			left = append(left, meta.LeftReplica{Topic: "other", Partition: n, Obstacle: status.ObstacleLogStart})
		}
		report := meta.TruncatedBroker{Broker: types.BrokerID(p.kafka.id()), Finished: true, Replicas: 1 + len(left)}
		report.SetLeft(left)
		st, err := p.here.Mirrors().Truncations().Report(t.Context(), mirror,
			status.TruncationReport{ClusterID: p.kafka.ClusterID(), Broker: report})
		check(t, err)
		topic := p.preview(status.ReturnRequest{}).Topics[0]
		if topic.Recommended != "" || !slices.Equal(st.Brokers[0].AllLeft(), left) {
			t.Errorf("the preview has %+v after %+v", topic, st.Brokers)
		}
	})
}
