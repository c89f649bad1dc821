package restore

import (
	"cmp"
	"context"
	"fmt"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/storage/log"
)

var opExpiry = newOperation[map[string]retention, expiry]("archive-expiry", peer.OperationTimeout)

// retention has a topic's limits. A negative one is off.
type retention struct {
	Ms    types.Millis `json:"ms"`
	Bytes int64        `json:"bytes"`
}

// expiry has the partitions that a node leads and the groups that it coordinates.
type expiry struct {
	Logs    []expiringLog         `json:"logs"`
	Offsets []meta.RestoredOffset `json:"offsets"`
}

// expiringLog loses at most the offsets from Start to Expired, which take Bytes.
type expiringLog struct {
	Name    types.TopicPartition `json:"name"`
	Start   types.Offset         `json:"start"`
	Expired types.Offset         `json:"expired"`
	End     types.Offset         `json:"end"`
	Bytes   int64                `json:"bytes"`
}

func (s *Service) expiryHere(ctx context.Context, _ string, limits map[string]retention) (found expiry, err error) {
	isAsked := func(t *meta.Topic, _ *meta.Partition) bool {
		_, asked := limits[t.Record.Name]
		return asked
	}
	for _, led := range s.d.LedHere(s.d.Node.Image(), isAsked) {
		if l := led.Partition.Log(); l != nil {
			e, err := expiring(l, limits[led.Name.Topic], s.d.Node.Now())
			if err != nil {
				return found, fmt.Errorf("cannot read %s: %w", led.Name, err)
			}
			found.Logs = append(found.Logs, e)
		}
	}
	groups, code := s.d.Groups.List(ctx, nil, nil)
	for _, g := range groups {
		entries, failed := s.d.Groups.Offsets(ctx, g.Group)
		code = cmp.Or(code, failed)
		for _, e := range entries {
			if _, asked := limits[e.Topic]; asked {
				found.Offsets = append(found.Offsets, meta.RestoredOffset{
					Group: g.Group, Topic: e.Topic, Partition: e.Partition, Offset: e.Offset,
				})
			}
		}
	}
	if code != errcode.None {
		return found, code
	}
	return found, nil
}

func expiring(l *log.Log, limits retention, now types.Millis) (expiringLog, error) {
	v := l.View()
	e := expiringLog{Name: l.TopicPartition(), Start: v.LogStart, Expired: v.LogStart, End: v.LogEnd}
	if limits.Ms >= 0 {
		kept, keepsAny, err := l.OffsetForTimestamp(max(now-limits.Ms, 0), v.LogEnd)
		if err != nil {
			return e, err
		}
		e.Expired = v.LogEnd
		if keepsAny {
			e.Expired = kept.Offset
		}
	}
	if limits.Bytes >= 0 {
		excess := v.Size - limits.Bytes
		for _, segment := range l.Version().Segments {
			excess -= segment.Size
			if excess >= 0 {
				e.Expired = max(e.Expired, segment.End)
			}
		}
	}
	all, errAll := l.SizeFrom(e.Start)
	rest, errRest := l.SizeFrom(e.Expired)
	e.Bytes = all - rest
	if e.Bytes <= 0 { // no whole batch has expired
		e.Expired, e.Bytes = e.Start, 0
	}
	return e, cmp.Or(errAll, errRest)
}

// addRetention compares the topics that were rebuilt earlier, as they are now, with what their limits leave of them.
func (c *comparison) addRetention(ctx context.Context) {
	limits, unmeasured := map[string]retention{}, 0
	for _, archived := range c.earlier {
		t, exists := c.image.TopicByName(archived.Name)
		if !exists {
			continue
		}
		now := c.topicState(t.Record.Configs, t.Record.Partitions)
		now.ID = t.ID
		next := now
		next.Own = withRetention(now.Own, archived.Configs)
		c.before.Topics[archived.Name], c.after.Topics[archived.Name] = now, next
		if final := c.d.Config.Topic(next.Own); final.Delete {
			limits[archived.Name] = retention{Ms: final.RetentionMs, Bytes: final.RetentionBytes}
			unmeasured += int(t.Record.Partitions)
		}
	}
	nodes, missing := opExpiry.Ask(ctx, c.d.Peers, liveBrokers(c.image), rebuildName, limits)
	for _, n := range nodes {
		for _, e := range n.Body.Logs {
			t := c.before.Topics[e.Name.Topic] // shares its offsets with the state afterwards
			if _, seen := c.facts.Logs[e.Name]; seen || int(e.Name.Partition) >= len(t.Ends) {
				continue
			}
			t.Starts[e.Name.Partition], t.Ends[e.Name.Partition] = e.Start, e.End
			c.facts.Logs[e.Name] = outcome.Log{Expired: e.Expired}
			c.out.ExpiringBytes += e.Bytes
			unmeasured--
		}
		for _, o := range n.Body.Offsets {
			c.before.Offsets[outcome.PositionOf(o)], c.after.Offsets[outcome.PositionOf(o)] = o.Offset, o.Offset
		}
	}
	if unmeasured > 0 {
		missing = cmp.Or(missing, fmt.Errorf("%d partitions have no leader", unmeasured))
	}
	if missing != nil {
		c.out.Warnings = append(c.out.Warnings, fmt.Sprintf("Retention may delete more than is shown: %v.", missing))
	}
}
