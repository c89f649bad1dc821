package tokafka

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
)

func eagerCleaning() map[string]string {
	return map[string]string{"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"}
}

// stayWithBusyKeys fails over a compacted topic, and writes closed segments in which a busy key follows each rare one.
// It returns how many records that is.
func (p *pair) stayWithBusyKeys(more map[string]string) int {
	settings := eagerCleaning()
	maps.Copy(settings, more)
	p.kafka.createTopic("state", 1, settings)
	p.startMirror("state")
	p.failOver()
	return p.writeBusyKeys("state")
}

func (p *pair) writeBusyKeys(topic string) int {
	const rare = 20
	busy := strings.Repeat("b", 10_000)
	for n := range rare {
		p.here.produce(topic, fmt.Sprint("rare", n), busy, busy, busy)
	}
	time.Sleep(2 * time.Second)
	p.here.produce(topic, "last")
	time.Sleep(time.Minute) // the cleaner has had several turns
	return 4*rare + 1
}

func TestTheStayIsCompactedOnlyOnceTheDiskFills(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		written := p.stayWithBusyKeys(nil)
		if got := len(p.here.records("state")); got != written {
			t.Fatalf("%d of %d records are left", got, written)
		}
		p.fillDisk(1 << 20)
		time.Sleep(time.Minute)
		if got := len(p.here.records("state")); got > written/3 {
			t.Errorf("%d of %d records are left on a disk that is nearly full", got, written)
		}
	})
}

func TestATopicThatIsCreatedDuringTheStayIsNotCompacted(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.startMirror("orders")
		p.failOver()
		p.here.createTopic("state", 1, eagerCleaning())
		written := p.writeBusyKeys("state")
		if got := len(p.here.records("state")); got != written {
			t.Fatalf("%d of %d records are left", got, written)
		}
		p.fillDisk(1 << 20)
		time.Sleep(time.Minute)
		if got := len(p.here.records("state")); got > written/3 {
			t.Errorf("%d of %d records are left on a disk that is nearly full", got, written)
		}
	})
}

func TestATopicThatNoReturnCopiesIsCompactedDuringTheStay(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		spec := mirrorconfig.Spec{Name: mirror, Bootstrap: []string{kafkaAddress}, Topics: "orders"}
		check(t, p.here.Mirrors().Create(t.Context(), spec))
		check(t, p.here.Mirrors().Start(t.Context(), mirror))
		p.awaitMirrored("orders")
		p.failOver()
		p.here.createTopic("own", 1, eagerCleaning())
		written := p.writeBusyKeys("own")
		if got := len(p.here.records("own")); got > written/3 {
			t.Errorf("%d of %d records are left", got, written)
		}
	})
}

// Records that compaction would remove must not count towards retention.bytes, which would delete live keys instead.
func TestTheStayIsCompactedOnceItHasASizeLimit(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		written := p.stayWithBusyKeys(nil)
		_, err := p.here.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{
			{Name: "retention.bytes", Value: new("100000000")}, {Name: "cleanup.policy", Value: new("compact,delete")},
		}, "state")
		check(t, err)
		time.Sleep(time.Minute)
		if got := len(p.here.records("state")); got > written/3 {
			t.Errorf("%d of %d records are left", got, written)
		}
	})
}

func TestALogWithGapsReturnsInTheEstimatedTime(t *testing.T) {
	inBubble(t, layout{delay: 40 * time.Millisecond}, func(t *testing.T, p *pair) {
		written := p.stayWithBusyKeys(map[string]string{"max.compaction.lag.ms": "1000"})
		want := p.here.records("state")
		if len(want) > written/3 {
			t.Fatalf("%d of %d records are left after max.compaction.lag.ms", len(want), written)
		}
		estimate := time.Duration(p.preview(status.ReturnRequest{}).Difference.Cost.Ms) * time.Millisecond
		began := time.Now()
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		if took := time.Since(began); took > 2*estimate || estimate > 2*took {
			t.Errorf("the return took %s, and the estimate was %s", took, estimate)
		}
		if got := p.kafka.records("state"); !slices.Equal(got, want) {
			t.Errorf("Kafka has %.10q", got)
		}
	})
}
