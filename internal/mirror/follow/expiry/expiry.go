// Package expiry decides how mirrored and promoted partitions age. Time in which a mirror has no
// contact with its source does not count, so a late failover finds what a prompt one would have found.
package expiry

import (
	"math"

	"tidemark/internal/config"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/returnway"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/storage/log"
)

// Mirror is what this node has observed of one mirror's source. An unknown time is 0 or less.
type Mirror interface {
	// Contact returns the start and end of the latest period in which the source has responded regularly.
	Contact() (since, until types.Millis)
	// CaughtUp returns the time up to which the transactions of all partitions are mirrored, or false if none are tracked.
	CaughtUp() (types.Millis, bool)
	// Dropped reports whether the source was seen without a group's offset.
	Dropped(group string, tp types.TopicPartition) bool
}

// Rules are those of one node.
type Rules struct {
	Image  func() *meta.Image
	Config *config.Broker
	// Mirror returns nil for a mirror that does not run on this node.
	Mirror func(name string) Mirror
	// CopiedBelow returns the offset below which Kafka has a partition's records in a return with a guest, or 0.
	CopiedBelow func(types.TopicPartition) types.Offset
}

const forever types.Millis = math.MaxInt64

// reconnectMargin is how long transactional producers are kept after an outage or a restart. However old their markers
// are, this node has only just seen them, so a consistent failover may still have to truncate them.
const reconnectMargin types.Millis = 15 * 60_000

// stopped lets nothing expire.
var stopped = log.Limits{Pause: log.Pause{To: forever}, TxnPause: log.Pause{To: forever}}

// mirrorLimits is a mirror's part in one retention check.
type mirrorLimits struct {
	policy            topicconfig.Policy
	contact, caughtUp types.Millis
}

// Retention returns the limits of each partition for one retention check. A mirrored partition
// loses records only when the source deletes them, unless the operator chose a limit.
func (r Rules) Retention() func(meta.PartitionID, *meta.PartitionRecord) log.Limits {
	image := r.Image()
	mirrors := r.mirrorLimits(image)
	return func(id meta.PartitionID, rec *meta.PartitionRecord) log.Limits {
		t, exists := image.Topic(id.Topic)
		if rec == nil || !exists {
			return stopped
		}
		applies := !image.IsReturning(t.Record.Name)
		if !rec.IsMirror() {
			own := log.Limits{Age: applies, Size: applies, Pause: Outage(rec), TxnPause: Outage(rec)}
			if !applies && needsOnlyUncopied(image, t.Record.Name) {
				own.KeepFrom = r.CopiedBelow(types.TopicPartition{Topic: t.Record.Name, Partition: id.Number})
				own.Age, own.Size = own.KeepFrom > 0, own.KeepFrom > 0
			}
			return own
		}
		m, running := mirrors[rec.Mirror.Name]
		if !running {
			return stopped
		}
		contact := max(m.contact, image.SourceOffsets(id, rec.Mirror).SeenAt)
		return log.Limits{
			Age:   applies && m.policy.Enforces(topicconfig.RetentionMs, t.Record.Configs),
			Size:  applies && m.policy.Enforces(topicconfig.RetentionBytes, t.Record.Configs),
			Pause: log.Pause{From: contact, To: forever},
			// The rest of a transaction can be in any partition, so the slowest one decides.
			TxnPause: log.Pause{From: min(contact, m.caughtUp), To: forever},
		}
	}
}

// needsOnlyUncopied reports whether nothing but a return with a guest depends on a topic's records.
func needsOnlyUncopied(image *meta.Image, topic string) bool {
	for e := range image.Mirrors() {
		ret := e.Record.Return
		letsExpire := ret.Active() && !returnway.Of(ret).SuspendsRetention && !e.Record.SourceRestore.Active()
		if !letsExpire && e.Record.NeedsRecordsOf(topic) {
			return false
		}
	}
	return true
}

func (r Rules) mirrorLimits(image *meta.Image) map[string]mirrorLimits {
	all := map[string]mirrorLimits{}
	for e := range image.Mirrors() {
		m := r.Mirror(e.ID)
		settings, err := mirrorconfig.SettingsOf(r.Config.Mirror, e.Record.Settings)
		if m == nil || err != nil {
			continue
		}
		since, contact := m.Contact()
		caughtUp, tracked := m.CaughtUp()
		if !tracked {
			caughtUp = forever
		}
		caughtUp = min(caughtUp, contact)
		if caughtUp-since < min(reconnectMargin, r.Config.Current().ProducerIDExpirationMs) {
			caughtUp = 0
		}
		all[e.ID] = mirrorLimits{topicconfig.Policy{Node: r.Config, Mirror: settings}, contact, caughtUp}
	}
	return all
}

// Outage returns the time between the last contact with the source and a partition's latest promotion.
func Outage(rec *meta.PartitionRecord) log.Pause {
	if len(rec.Promotions) == 0 {
		return log.Pause{}
	}
	made := &rec.Promotions[len(rec.Promotions)-1]
	if made.SourceSeenAt < 0 || made.Coverage.SourceDeleted {
		return log.Pause{}
	}
	return log.Pause{From: made.SourceSeenAt, To: made.At}
}

// CompactionTime returns the time by which a partition's compaction lags are measured. A compaction
// that became due during an outage could reach above the point of a consistent failover.
func (r Rules) CompactionTime(id meta.PartitionID, now types.Millis) types.Millis {
	image := r.Image()
	rec, _ := image.Partition(id.Topic, id.Number)
	if rec == nil || !rec.IsMirror() {
		return now
	}
	var contact types.Millis
	if m := r.Mirror(rec.Mirror.Name); m != nil {
		_, contact = m.Contact()
	}
	return min(now, max(contact, image.SourceOffsets(id, rec.Mirror).SeenAt))
}

// maxSettling is how long a source must have been back before its missing groups count as deleted.
// A Kafka that is still recovering omits the groups without a coordinator, and reports no error.
const maxSettling types.Millis = 24 * 3_600_000

// Offset returns how a group's committed offset ages.
func (r Rules) Offset(groupID string, tp types.TopicPartition) (a group.Ageing) {
	image := r.Image()
	t, exists := image.TopicByName(tp.Topic)
	if !exists {
		return a
	}
	rec, _ := image.Partition(t.ID, tp.Partition)
	if rec == nil {
		return a
	}
	if n := len(rec.Promotions); n > 0 {
		a.PromotedAt = rec.Promotions[n-1].At
	}
	if !rec.IsMirror() {
		return a
	}
	a.Mirrored = true
	m := r.Mirror(rec.Mirror.Name)
	if m == nil || !m.Dropped(groupID, tp) {
		return a
	}
	retention := types.Millis(r.Config.Current().Offsets.RetentionMinutes) * 60_000
	if since, until := m.Contact(); until-since >= min(retention/2, maxSettling) {
		a.AbsentAt = until
	}
	return a
}
