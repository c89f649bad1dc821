package tokafka

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
)

// uploadTail saves one record as the truncated tail of an empty topic, as `tidemark kafka truncate` would.
func (p *pair) uploadTail(topic string) {
	builder := batch.NewBuilder(batch.BuilderOptions{})
	builder.Append(1, []byte("key"), []byte("tail"))
	raw, err := builder.Build()
	check(p.t, err)
	batch.Stamp(raw, 0, 0)
	atKafka, _ := p.kafka.Image().TopicByName(topic)
	digest := sha256.Sum256(raw)
	var upload bytes.Buffer
	check(p.t, json.NewEncoder(&upload).Encode(status.TailHeader{
		ClusterID: p.kafka.ClusterID(), Topic: topic, TopicID: atKafka.ID, To: 1,
		Bytes: int64(len(raw)), Digest: hex.EncodeToString(digest[:]),
	}))
	upload.Write(raw)
	check(p.t, p.here.Mirrors().Truncations().Store(mirror, &upload))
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
