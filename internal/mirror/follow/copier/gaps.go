package copier

import (
	"context"
	"slices"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/mirror/host"
)

// AwaitGaps waits, for a while, until the records of partitions led here say that they stand
// at a gap where their copiers do: the status has told it by then, and a verb for those
// partitions would hear that there are none.
func (set *Set) AwaitGaps(ctx context.Context, topics []string) {
	ctx, cancel := clock.WithTimeout(ctx, host.RunTimeout)
	defer cancel()
	for slices.ContainsFunc(set.All(), func(c *Copier) bool { return host.Selects(topics, c.tp.Topic) && c.owesGap() }) {
		if !host.Sleep(ctx, 10*time.Millisecond) {
			return
		}
	}
}

// owesGap reports whether a copier stands at a gap that its partition's record is yet to say.
func (c *Copier) owesGap() bool {
	s := c.status.Load()
	rec, _ := c.link.Node.Image().Partition(c.id.Topic, c.id.Number)
	if s == nil || s.Reason != core.SourceGap || rec == nil || rec.Leader != c.link.Node.Me().ID {
		return false
	}
	return rec.IsMirror() && (rec.Mirror.State == meta.MirrorMirroring || rec.Mirror.State == meta.MirrorLogAlignment)
}

// continuesOverGaps is false by default for a mirror with its own retention, because a gap empties the log.
// Kafka Streams purges its repartition topics all the time, but only those with its suffix override gap.policy=fail.
func (c *Copier) continuesOverGaps(s *config.Mirror) bool {
	const key = "gap.policy"
	if strings.HasSuffix(c.tp.Topic, "-repartition") {
		return true
	}
	rec := c.link.Record() // the simulator's detached links have none, and always set the policy
	if s.GapPolicy != "continue" || rec == nil || rec.Settings[key] != "" || c.link.Config.Sets(key) {
		return s.GapPolicy == "continue"
	}
	followsRetention := s.RetentionMs == config.SourceRetention && s.RetentionBytes == config.SourceRetention
	return followsRetention || txnhistory.IsRepartition(c.tp.Topic)
}
