package driving

import (
	"slices"
	"sync/atomic"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnway"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// A leader that fails during a handover can leave a batch in the log without a response. If its producer sends it again
// only to Kafka, it is there twice, because a copy without a guest has other producer ids.

// leaders has the registration of each partition's leader.
type leaders map[types.TopicPartition]types.BrokerEpoch

// handoverLeaders holds the leaders at the beginning of the handover, if this node has begun it.
type handoverLeaders struct{ atomic.Pointer[leaders] }

func (d *returnDriver) presentLeaders() leaders {
	image, found := d.Env.Node.Image(), leaders{}
	for _, p := range d.Parts {
		if rec, _ := image.Partition(p.ID, p.Partition); rec != nil {
			found[p.TopicPartition] = rec.LeaderBrokerEpoch
		}
	}
	return found
}

func (d *returnDriver) rememberLeaders() {
	running.Remember[handoverLeaders](d.Progress).Store(new(d.presentLeaders()))
}

// recordUnacknowledged names the topics whose leader has changed during the handover. If another process has begun that,
// they are all.
func (d *returnDriver) recordUnacknowledged(r *meta.Return) {
	if r.HandoverAt == 0 || returnway.Of(r).KeepsBatches {
		return
	}
	topics := tasks.TopicsOf(d.Parts)
	if before := running.Remember[handoverLeaders](d.Progress).Load(); before != nil {
		topics = nil
		for tp, now := range d.presentLeaders() {
			if earlier, wasKnown := (*before)[tp]; wasKnown && earlier != now {
				topics = append(topics, tp.Topic)
			}
		}
	}
	if len(topics) > 0 {
		findings.Record(r, findings.Unacknowledged, "A node has stopped or leaders have changed here during the cutover. A batch that "+
			"got no response then may be at Kafka twice, so check the records from that time in: "+
			phrase.Names(slices.Compact(planrecord.Sorted(topics)))+".")
	}
}
