package tokafka

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

// mirrorWithoutIDs mirrors a Kafka that offers the APIs of version 2.7. Only "empty" has no records.
func (p *pair) mirrorWithoutIDs(topics ...string) {
	respondTo(p, kmsg.ApiVersions, func(r *kmsg.ApiVersionsRequest) kmsg.Response {
		response := &kmsg.ApiVersionsResponse{Version: r.Version}
		kversion.V2_7_0().EachMaxKeyVersion(func(key, version int16) {
			response.ApiKeys = append(response.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: version})
		})
		return response
	})
	for _, topic := range topics {
		p.kafka.createTopic(topic, 2, nil)
		if topic != "empty" {
			p.kafka.produce(topic, "a", "b")
		}
	}
	p.startMirror()
	time.Sleep(time.Second)
}

// upgradeKafka shows the topics' ids, and lets enough virtual time pass for a comparison that rejects one.
func (p *pair) upgradeKafka() {
	p.endFaults()
	p.front.Point(behindRelay)
	time.Sleep(12 * time.Second)
}

func (p *pair) recreateAtKafka(topic string, values ...string) {
	time.Sleep(time.Second) // so that equal values get other timestamps
	p.kafka.deleteTopic(topic)
	p.kafka.createTopic(topic, 2, nil)
	p.kafka.produce(topic, values...)
}

func (p *pair) wantRecreatedAtKafka(topics ...string) {
	p.t.Helper()
	var got []string
	for _, n := range p.preview(status.ReturnRequest{}).Findings {
		if n.Code == "recreated-at-kafka" {
			got = append(got, n.Subjects...)
		}
	}
	if !slices.Equal(got, topics) {
		p.t.Errorf("the preview takes %q for recreated, want %q", got, topics)
	}
}

func TestAReturnToAnUpgradedKafkaKeepsTheLogs(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"before the failover", "during the stay"} {
		t.Run(when, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.mirrorWithoutIDs("empty", "grown", "tail")
				if when == "before the failover" {
					p.upgradeKafka()
				}
				p.failOver()
				_, err := p.here.admin.CreatePartitions(t.Context(), 1, "grown")
				check(t, err)
				p.kafka.produce("tail", "tail")
				for _, topic := range []string{"empty", "grown", "tail"} {
					p.here.produce(topic, "c")
				}
				p.upgradeKafka()
				p.wantRecreatedAtKafka()
				p.wantReturnWithoutRecopy()
			})
		})
	}
}

func (p *pair) wantReturnWithoutRecopy() {
	before := p.here.topicID("grown")
	p.startReturn(status.ReturnRequest{Append: []string{"tail"}})
	p.awaitEnd(meta.ReturnDone, "")
	p.kafka.wantRecords("empty", "c")
	p.kafka.wantRecords("grown", "a", "b", "c")
	p.kafka.wantRecords("tail", "a", "b", "tail", "c", "tail")
	if p.here.topicID("grown") != before {
		p.t.Error("the local logs were replaced")
	}
	await(p.t, "all partitions are mirrored", func() bool {
		isStopped := func(s status.PartitionStatus) bool { return s.State != meta.MirrorMirroring }
		partitions := screenOf(p.here).Partitions
		return len(partitions) == 7 && !slices.ContainsFunc(partitions, isStopped)
	})
}

func TestAnUpgradeHidesNoRecreatedTopic(t *testing.T) {
	inBubble(t, layout{}, func(_ *testing.T, p *pair) {
		p.mirrorWithoutIDs("after", "before", "empty", "same")
		p.failOver()
		p.recreateAtKafka("before", "a", "b")
		p.recreateAtKafka("empty", "new")
		p.upgradeKafka()
		p.recreateAtKafka("after", "a", "b")
		time.Sleep(12 * time.Second)
		p.wantRecreatedAtKafka("after", "before", "empty")
	})
}

func TestAComparisonAfterAnUpgradeDelaysNoNewTopic(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		promoted := []string{"a", "b", "c"}
		p.mirrorWithoutIDs(append(promoted, "mirrored")...)
		_, err := p.here.Mirrors().Failover(t.Context(), mirror, promoted)
		check(t, err)
		defer withhold(t, p.front, kmsg.Fetch)()
		p.front.Point(behindRelay)
		time.Sleep(12 * time.Second)
		p.kafka.createTopic("new", 1, nil)
		began := time.Now()
		await(t, "the new topic is found", func() bool { return p.here.hasTopic("new") })
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("the new topic was found after %s", took)
		}
	})
}
