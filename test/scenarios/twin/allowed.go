package twin

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// Place names a partition.
type Place struct {
	Topic     string
	Partition int32
}

// Reader names a group on a partition.
type Reader struct {
	Place
	Group string
}

type placedKey struct {
	Place
	key string
}

type written struct {
	Place
	id   ID
	time time.Time
}

// Allowed tracks the ways in which a cluster may differ from its twin. It knows only what the clients did and
// which cluster was lost, and nothing that Tidemark has announced.
type Allowed struct {
	written []written
	last    map[placedKey]ID
	// compacted holds the topics that have had compaction, which runs at different times on the two clusters.
	// Its values say whether they still have it.
	compacted map[string]bool
	// expired holds the records that retention may have deleted on either cluster.
	expired map[ID]bool
	// unmirrored holds the records that only the lost Kafka has, and recovered those that came back at any position.
	unmirrored, recovered map[ID]bool
	// missed holds the groups that committed while records of their partition were lost, and so have yet to read them.
	missed map[Reader][]ID
	// outOfOrder holds the groups that process out of order, and may repeat what they had finished.
	outOfOrder map[string]bool
}

// NewAllowed returns one that allows no difference.
func NewAllowed() *Allowed {
	return &Allowed{
		last: map[placedKey]ID{}, compacted: map[string]bool{}, expired: map[ID]bool{}, unmirrored: map[ID]bool{},
		recovered: map[ID]bool{}, missed: map[Reader][]ID{}, outOfOrder: map[string]bool{},
	}
}

// Wrote notes a committed record with its timestamp.
func (a *Allowed) Wrote(at Place, id ID, key string, timestamp time.Time) {
	a.written = append(a.written, written{at, id, timestamp})
	a.last[placedKey{at, key}] = id
}

// HasExpiredKeys reports whether retention may have deleted a record of a compacted topic.
func (a *Allowed) HasExpiredKeys() bool {
	return slices.ContainsFunc(a.written, func(w written) bool { return a.expired[w.id] && a.compacted[w.Topic] })
}

// Configured notes the twin's settings of a topic. Call it after each write and each change of settings.
func (a *Allowed) Configured(topic string, settings map[string]Setting, now time.Time) {
	policy := settings["cleanup.policy"].Value
	if compacts := strings.Contains(policy, "compact"); compacts || a.WasCompacted(topic) {
		a.compacted[topic] = compacts
	}
	retention, err := strconv.ParseInt(settings["retention.ms"].Value, 10, 64)
	if err != nil || retention < 0 || !strings.Contains(policy, "delete") {
		return
	}
	for _, w := range a.written {
		if w.Topic == topic && now.Sub(w.time).Milliseconds() > retention {
			a.expired[w.id] = true
		}
	}
}

// WasCompacted reports whether a topic has had compaction.
func (a *Allowed) WasCompacted(topic string) bool {
	_, was := a.compacted[topic]
	return was
}

// Emptied notes that a partition has no records left, so that none of them may appear again. The exception is as in Trimmed.
func (a *Allowed) Emptied(at Place, primaryHadAny bool) {
	a.Trimmed(at, primaryHadAny)
	a.forget(func(w written) bool { return w.Place == at && (primaryHadAny || !a.unmirrored[w.id]) })
}

// Deleted notes the deletion of a topic.
func (a *Allowed) Deleted(topic string) {
	a.forget(func(w written) bool { return w.Topic == topic })
	delete(a.compacted, topic)
}

func (a *Allowed) forget(isGone func(written) bool) {
	a.written = slices.DeleteFunc(a.written, func(w written) bool {
		if !isGone(w) {
			return false
		}
		delete(a.expired, w.id)
		delete(a.unmirrored, w.id)
		return true
	})
}

// Trimmed notes that the records before one were deleted. Recovered records may lie on either side of it. So may
// unmirrored ones if the primary had no record before it, because the request then changed nothing there.
func (a *Allowed) Trimmed(at Place, primaryHadAny bool) {
	for _, w := range a.written {
		if w.Place == at && (a.recovered[w.id] || a.unmirrored[w.id] && !primaryHadAny) {
			a.expired[w.id] = true
		}
	}
}

// Unmirrored notes a record that is lost with Kafka.
func (a *Allowed) Unmirrored(id ID) { a.unmirrored[id] = true }

// Recovered notes a record that an operator brings back.
func (a *Allowed) Recovered(id ID) { a.recovered[id] = true }

// KafkaIsBack notes that the unmirrored records must have been recovered.
func (a *Allowed) KafkaIsBack() {
	for id := range a.unmirrored {
		a.recovered[id] = true
	}
	clear(a.unmirrored)
}

// Committed notes that a group has read on, or was reset.
func (a *Allowed) Committed(r Reader, outOfOrder bool) {
	a.outOfOrder[r.Group] = a.outOfOrder[r.Group] || outOfOrder
	delete(a.missed, r)
	for _, w := range a.written {
		if w.Place == r.Place && a.unmirrored[w.id] {
			a.missed[r] = append(a.missed[r], w.id)
		}
	}
}

// certain returns those of a partition's records that both clusters must have, in their order.
func (a *Allowed) certain(at Place, records []Record) []Record {
	isUncertain := func(id ID) bool { return a.expired[id] || a.unmirrored[id] }
	newest := map[string]Record{}
	for _, r := range records {
		// Without compaction, a recovered record may follow a newer one of its key.
		if a.compacted[at.Topic] || !a.recovered[r.ID] || r.ID > newest[r.Key].ID {
			newest[r.Key] = r
		}
	}
	return slices.DeleteFunc(slices.Clone(records), func(r Record) bool {
		if !a.WasCompacted(at.Topic) {
			return isUncertain(r.ID)
		}
		compactable := r.Key == "" || r.Tombstone || newest[r.Key].Offset != r.Offset
		return compactable || isUncertain(a.last[placedKey{at, r.Key}])
	})
}

// Landmarks returns the records of the twin's partition that mark the same position on both clusters.
func (a *Allowed) Landmarks(at Place, twin Partition) []Record {
	return slices.DeleteFunc(a.certain(at, twin.Records), func(r Record) bool { return a.recovered[r.ID] })
}
