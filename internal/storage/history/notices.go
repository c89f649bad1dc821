package history

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
)

// The kinds of destructive changes.
const (
	RetentionShortened = "RETENTION_SHORTENED"
	PolicyChanged      = "POLICY_CHANGED"
	RecordsDeleted     = "RECORDS_DELETED"
	TopicDeleted       = "TOPIC_DELETED"
	OffsetsReset       = "OFFSETS_RESET"
	ACLsRemoved        = "ACLS_REMOVED"
)

const (
	// JoinWithin is how soon a change must follow another of its kind and subject to count as part of it.
	JoinWithin types.Millis = 30_000
	// maxNotices bounds a node's notices. Beyond it the oldest is dropped.
	maxNotices = 10_000
	// clockSlack allows for a source whose clock is ahead.
	clockSlack types.Millis = 10_000
	// pollsWithin is the longest time between two polls in which a group can be known to have stayed idle.
	pollsWithin types.Millis = 10_000
)

// Notice is a destructive change, as one node saw it.
type Notice struct {
	Mirror string `json:"mirror"`
	Kind   string `json:"kind"`
	Topic  string `json:"topic,omitempty"`
	Group  string `json:"group,omitempty"`
	Detail string `json:"detail"`
	// Before is the last recorded time without the change. It was seen from At to Last.
	Before types.Millis `json:"before"`
	At     types.Millis `json:"at"`
	Last   types.Millis `json:"last"`
	// Sizes counts the affected offsets by partition, or the ACLs.
	Sizes map[string]int64 `json:"sizes"`
	// Late is set if the node saw the change only after a gap. Another node may have seen it in time.
	Late bool `json:"late,omitempty"`
	// Follower is set while another node is to announce the change: a partition's leader, or the controller.
	Follower bool `json:"-"`
}

// Subject is the same for notices of one kind about the same thing.
func (n *Notice) Subject() string { return n.Mirror + sep + n.Kind + sep + n.Topic + sep + n.Group }

func (s *Store) loadNotices() {
	for key, value := range withPrefix(s.journal.state, noticeKeys) {
		if n := new(Notice); json.Unmarshal([]byte(value), n) == nil {
			s.notices[key] = n
		}
	}
}

// notice records one part of a change, unless a return or a restore is making it.
func (s *Store) notice(n Notice, part string, size int64, now types.Millis) {
	seen := cmp.Or(n.Before, types.Millis(s.recorded.Load()))
	n.Before = s.lastKnown(n.Mirror, seen)
	n.Late = n.Before < seen || s.lastKnown(n.Mirror, now) < now
	since := n.Before
	isSetting := n.Kind == RetentionShortened || n.Kind == PolicyChanged
	if isSetting {
		since = s.lastKnown(n.Mirror, types.Millis(s.recorded.Load())) - s.settingsDelay(n.Mirror)
	}
	ours := s.writerSince(n.Mirror, since)
	if n.Topic != "" && ours.Topic(n.Topic) != nil || isSetting && finishes(ours, n.Topic) {
		return
	}
	subject := n.Subject()
	key := s.newest[subject]
	if last := s.notices[key]; last == nil || now-last.Last > JoinWithin {
		if len(s.notices) >= maxNotices {
			s.dropNotice(slices.Min(slices.Collect(maps.Keys(s.notices)))) // keys start with the time
		}
		key, n.At, n.Sizes = fmt.Sprint(now, sep, subject), now, map[string]int64{}
		s.newest[subject] = key
		stored := n
		stored.Follower = true
		s.notices[key] = &stored
	}
	joined := s.notices[key]
	joined.Last, joined.Before = now, min(joined.Before, n.Before)
	joined.Sizes[part] += size
	if joined.Follower && !n.Follower && len(s.announce) < maxNotices {
		joined.Follower = false
		n.Before, n.At, n.Sizes = joined.Before, joined.At, nil
		s.announce = append(s.announce, n)
	}
	s.unsaved[key] = true
}

// saveNotices writes the notices that have changed.
func (s *Store) saveNotices() {
	for key := range s.unsaved {
		if n := s.notices[key]; n != nil {
			s.journal.setJSON(noticeKeys+key, n)
			s.mustSync = true
		}
	}
	clear(s.unsaved)
}

func (s *Store) dropNotice(key string) {
	if subject := s.notices[key].Subject(); s.newest[subject] == key {
		delete(s.newest, subject)
	}
	delete(s.notices, key)
	s.journal.set(noticeKeys+key, "")
}

func (s *Store) expireNotices(now types.Millis) {
	for key, n := range s.notices {
		if n.Before < s.cutoff(now, s.window(n.Mirror, n.Topic)) {
			s.dropNotice(key)
		}
	}
}

func (s *Store) assessTopic(old, next *seenTopic, now types.Millis) {
	was, is := old.settings, next.settings
	report := func(kind, detail string) {
		n := Notice{Mirror: next.Mirror, Kind: kind, Topic: next.Name, Detail: detail, Follower: !s.isController()}
		if kind != TopicDeleted {
			var deleted map[string]int64
			n.Before, deleted = s.recentDeletions(next, now)
			for part, size := range deleted {
				s.notice(n, part, size, now)
			}
		}
		s.notice(n, "0", 0, now)
		for number := range next.Partitions {
			if m, ok := decodeMark(s.journal.state[markKeys+partitionKey(meta.PartitionID{Topic: next.ID, Number: number})]); ok {
				s.notice(n, fmt.Sprint(number), int64(m.High-m.Start), now)
			}
		}
	}
	shorter := func(from, to int64) bool { return is.Delete && to >= 0 && (from < 0 || to < from) }
	switch {
	case next.Deleted && !old.Deleted:
		report(TopicDeleted, "the topic was deleted")
	case old.Deleted && !next.Deleted:
		s.withdrawDeletion(next)
	case is.Delete && !was.Delete || is.Compact && !was.Compact:
		report(PolicyChanged, fmt.Sprintf("cleanup.policy changed from %s to %s", policyOf(was), policyOf(is)))
	case shorter(int64(was.RetentionMs), int64(is.RetentionMs)):
		report(RetentionShortened, fmt.Sprintf("retention.ms changed from %d to %d", was.RetentionMs, is.RetentionMs))
	case shorter(was.RetentionBytes, is.RetentionBytes):
		report(RetentionShortened, fmt.Sprintf("retention.bytes changed from %d to %d", was.RetentionBytes, is.RetentionBytes))
	}
}

// withdrawDeletion drops the notice of a topic that the source lists again, unless a restore has brought it back.
func (s *Store) withdrawDeletion(t *seenTopic) {
	subject := (&Notice{Mirror: t.Mirror, Kind: TopicDeleted, Topic: t.Name}).Subject()
	var newest string
	for key, n := range s.notices { // s.newest lacks those from before a restart
		if n.Subject() == subject {
			newest = max(newest, key)
		}
	}
	if newest != "" && s.writerSince(t.Mirror, s.notices[newest].Before).Topic(t.Name) == nil {
		s.dropNotice(newest)
	}
}

func (s *Store) isController() bool {
	c, ok := s.o.Image().Controller()
	return ok && c.Record.Broker == s.o.Config.NodeID
}

func policyOf(t config.Topic) string {
	switch {
	case t.Compact && t.Delete:
		return "compact,delete"
	case t.Compact:
		return "compact"
	case t.Delete:
		return "delete"
	}
	return "none"
}

func (s *Store) assessDeletions(id meta.PartitionID, open Log, deletions []deletion, now types.Millis) {
	t := s.topics[id.Topic]
	for _, d := range deletions {
		if t != nil && !isRoutine(t.Name, t.settings, d, now) && !isRoutine(t.Name, t.local, d, now) {
			s.notice(Notice{
				Mirror: t.Mirror, Kind: RecordsDeleted, Topic: t.Name, Before: d.before, Follower: !open.Leads,
				Detail: "the log start moved further than retention explains",
			}, fmt.Sprint(id.Number), int64(d.To-d.From), now)
		}
	}
}

// isRoutine reports whether retention explains a deletion, or Kafka Streams, which purges its
// repartition topics. The size is halved because the standby may lag.
func isRoutine(topic string, c config.Topic, d deletion, now types.Millis) bool {
	byAge := c.RetentionMs >= 0 && now+clockSlack-d.Newest > c.RetentionMs
	bySize := c.RetentionBytes >= 0 && d.Remaining >= c.RetentionBytes/2
	return c.Delete && (byAge || bySize) || txnhistory.IsRepartition(topic)
}

// assessOffsets looks for a reset, which Kafka allows only in a group without members. A move
// forward counts if it lacks the leader epoch that the group's consumers had committed.
func (s *Store) assessOffsets(id groupID, g *seenGroup, next seenGroup, now types.Millis) {
	stayedIdle := g.idle && !next.everActive && next.at-g.at <= pollsWithin+s.Interval()
	ours := s.writerSince(id.mirror, g.polled)
	for tp, is := range next.offsets {
		was, known := g.offsets[tp]
		back := is.Offset < was.Offset && (g.idle || next.everIdle)
		forward := is.Offset > was.Offset && stayedIdle && was.HasEpoch && !is.HasEpoch
		isOurs := setsOffsets(ours, id.name, tp.Topic) || s.wasReturnedSince(id.mirror, tp.Topic, g.polled)
		if known && (back || forward) && !isOurs {
			s.notice(Notice{
				Mirror: id.mirror, Kind: OffsetsReset, Group: id.name, Before: s.staleSince(id.mirror, Groups), Follower: !s.isController(),
				Detail: fmt.Sprintf("the offset of %s moved from %d to %d", tp.TopicPartition, was.Offset, is.Offset),
			}, tp.String(), int64(max(is.Offset-was.Offset, was.Offset-is.Offset)), now)
		}
	}
}

// wasReturnedSince reports whether a return has set the groups' offsets of a topic at the source since a time.
func (s *Store) wasReturnedSince(mirror, topic string, since types.Millis) bool {
	e, ok := s.o.Image().Mirror(mirror)
	return ok && e.Record.Return.Topic(topic) != nil && e.Record.Return.FencedAt >= since
}
