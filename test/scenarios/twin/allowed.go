package twin

import (
	"maps"
	"math"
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

// Written is a committed record, with the offset at which the primary acknowledged it.
type Written struct {
	Place
	Record
	Time time.Time
}

// tracked is what has happened to a written record.
type tracked struct {
	Written
	// compactable is set once its topic has had compaction, and expired once retention may have deleted it.
	compactable, expired bool
	// unmirrored is set while only the lost Kafka has it, and lost if that Kafka's disks may not have it either.
	unmirrored, lost bool
	// recovered is set if it may have come back after newer records, and replayed if it has come back in its order.
	recovered, replayed bool
	// deliveredAgain is set if an append has kept it in Kafka's tail, and has delivered it too.
	deliveredAgain bool
	// retried is set if both clusters have stored it, and keptTwice if a return may have kept both copies.
	retried, keptTwice bool
	// shifted is set if a plan has given it another offset.
	shifted bool
	// outlives is set if the twin has deleted it, and says why the primary may still have it.
	outlives Exemption
	// held is set if the return may leave it in the vault for a review.
	held bool
}

// Allowed tracks the ways in which a cluster may differ from its twin. It knows what the clients and the operator did,
// and which cluster was lost. No warning of Tidemark's excuses a difference.
type Allowed struct {
	records map[ID]*tracked
	// deletedTails are the unmirrored records of topics that have been deleted since.
	deletedTails []*tracked
	// last holds each key's newest record, and lastCompactable the newest for which compaction may drop older ones.
	last, lastCompactable map[placedKey]ID
	// compacted holds the topics that have had compaction. Its values say whether they still have it.
	compacted map[string]bool
	// needsAppend holds the topics for which a rebuild is no better than an append.
	needsAppend map[string]bool
	// missed holds the groups that committed while records of their partition were lost, and so have yet to read them.
	missed map[Reader][]ID
	// outOfOrder holds the groups that process out of order, and may repeat what they had finished.
	outOfOrder map[string]bool
	// commits holds each group's commits, and rereads the records that a failover has undone them for.
	commits map[Reader][]commit
	rereads map[Reader]map[ID]bool
	// hasDeleted is set once retention or a request may have deleted a record.
	hasDeleted bool
	used       map[Exemption]bool
}

// NewAllowed returns one that allows no difference.
func NewAllowed() *Allowed {
	return &Allowed{
		records: map[ID]*tracked{}, last: map[placedKey]ID{}, lastCompactable: map[placedKey]ID{},
		compacted: map[string]bool{}, missed: map[Reader][]ID{}, outOfOrder: map[string]bool{}, used: map[Exemption]bool{},
		commits: map[Reader][]commit{}, rereads: map[Reader]map[ID]bool{},
		needsAppend: map[string]bool{},
	}
}

// Wrote notes a record. IDs must rise with the order in which a partition gets its records.
func (a *Allowed) Wrote(w Written) {
	a.records[w.ID] = &tracked{Written: w}
	key := placedKey{w.Place, w.Key}
	a.last[key] = max(a.last[key], w.ID)
}

// Retried notes the offset at which another primary has acknowledged a record again.
func (a *Allowed) Retried(id ID, offset int64) {
	a.records[id].Offset = offset
	a.records[id].retried = true
}

// NeedsAppend notes that a rebuild would renumber a topic, or would break the order of one of its keys.
func (a *Allowed) NeedsAppend(topic string) { a.needsAppend[topic] = true }

// Appended notes that a return has appended to a topic. That keeps its tail beside the delivered records. It may also
// keep both copies of a retried record, but only if the topic needed the append.
func (a *Allowed) Appended(topic string) {
	for _, r := range a.records {
		if r.Topic == topic && (r.unmirrored || r.recovered) && !r.retried {
			r.deliveredAgain = true
		}
		if r.Topic == topic && r.retried && a.needsAppend[topic] {
			r.keptTwice = true
			r.shifted = true
		}
	}
}

// HasDeleted reports whether retention or a request may have deleted a record.
func (a *Allowed) HasDeleted() bool { return a.hasDeleted }

// HasExpiredKeys reports whether retention may have deleted a record of a compacted partition that a message names.
func (a *Allowed) HasExpiredKeys(message string) bool {
	for _, r := range a.records {
		if r.expired && a.compacted[r.Topic] && strings.Contains(message, r.Topic+"-"+strconv.Itoa(int(r.Partition))) {
			return true
		}
	}
	return false
}

// Configured notes the twin's settings of a topic. Call it after each write and each change of settings.
func (a *Allowed) Configured(topic string, settings map[string]Setting, now time.Time) {
	policy := settings["cleanup.policy"].Value
	compacts := strings.Contains(policy, "compact")
	if compacts || a.WasCompacted(topic) {
		a.compacted[topic] = compacts
	}
	retention, err := strconv.ParseInt(settings["retention.ms"].Value, 10, 64)
	expires := err == nil && retention >= 0 && strings.Contains(policy, "delete")
	for _, r := range a.records {
		if r.Topic != topic {
			continue
		}
		if expires && now.Sub(r.Time).Milliseconds() > retention {
			r.expired = true
			a.hasDeleted = true
		}
		if compacts && !r.compactable {
			r.compactable = true
			key := placedKey{r.Place, r.Key}
			a.lastCompactable[key] = max(a.lastCompactable[key], r.ID)
		}
	}
}

// WasCompacted reports whether a topic has had compaction.
func (a *Allowed) WasCompacted(topic string) bool {
	_, was := a.compacted[topic]
	return was
}

// Deleted notes the deletion of a topic.
func (a *Allowed) Deleted(topic string) {
	for _, r := range a.records {
		if r.Topic == topic && r.unmirrored {
			a.deletedTails = append(a.deletedTails, r)
		}
	}
	maps.DeleteFunc(a.records, func(_ ID, r *tracked) bool { return r.Topic == topic })
	delete(a.compacted, topic)
	a.hasDeleted = true
}

// End is an ID after those of all records.
const End ID = math.MaxInt

// Trimmed notes that a partition's records before a landmark, or before End, were deleted. None of them may appear
// again, unless it lies elsewhere on the primary or was never mirrored.
func (a *Allowed) Trimmed(at Place, before ID) {
	a.hasDeleted = true
	passesTail := false
	for id, r := range a.records {
		switch {
		case r.Place != at || id >= before:
		case r.unmirrored:
			r.outlives = KeptDespiteTrim
			passesTail = true
		case r.recovered && before != End:
			r.outlives = RecoveredPastTrim
		default:
			delete(a.records, id)
		}
	}
	for _, r := range a.records {
		r.held = r.held || passesTail && r.unmirrored && r.Topic == at.Topic
	}
}

// commit is a group's position on the primary from a time on.
type commit struct {
	at     time.Time
	offset int64
}

// pollMargin is how much older than a loss the newest offsets can be that a standby has recorded before it.
const pollMargin = 5 * time.Second

// SetBack notes a group that a failover has set back, and when the standby last had all that Kafka had committed. Until
// its next commit, the group may repeat what it has read since then, because its output for that may be missing.
func (a *Allowed) SetBack(group string, complete time.Time) {
	for reader, commits := range a.commits {
		if reader.Group != group {
			continue
		}
		from := commits[0].offset // no group goes back before its first position
		for _, c := range commits {
			if c.at.Before(complete.Add(-pollMargin)) {
				from = c.offset
			} else {
				from = min(from, c.offset)
			}
		}
		a.rereads[reader] = map[ID]bool{}
		for id, r := range a.records {
			isNewer := !r.Time.Before(complete.Add(-pollMargin))
			a.rereads[reader][id] = r.Place == reader.Place && (r.Offset >= from || isNewer)
		}
	}
}

// Unmirrored notes a record that is lost with Kafka.
func (a *Allowed) Unmirrored(id ID) { a.records[id].unmirrored = true }

// Replayed notes a record that an undo removes, and brings back before any newer one is written.
func (a *Allowed) Replayed(id ID) { a.records[id].replayed = true }

// Crashed takes what a Kafka has after it has lost pages. The unmirrored records that it lacks are lost, and the others
// that it lacks must come back from the standby. That can be late if the standby has followed this Kafka.
func (a *Allowed) Crashed(kafka View, standbyFollows bool) {
	survivors := kafka.ids()
	for _, r := range a.deletedTails {
		r.lost = r.lost || !survivors[r.ID]
	}
	for id, r := range a.records {
		switch {
		case survivors[id]:
		case r.unmirrored:
			r.lost = true
		case standbyFollows:
			r.recovered = true
		}
	}
}

// KafkaIsBack notes that the unmirrored records must have been recovered.
func (a *Allowed) KafkaIsBack() {
	a.deletedTails = nil
	for _, r := range a.records {
		if r.unmirrored {
			r.recovered = true
			r.unmirrored = false
		}
	}
}

// Shifted notes that a plan gives other offsets to a topic's records from one on.
func (a *Allowed) Shifted(topic string, from ID) {
	for id, r := range a.records {
		if r.Topic == topic && id >= from {
			r.shifted = true
		}
	}
}

// Committed notes that a group has read on, or was reset, to an offset of the primary.
func (a *Allowed) Committed(reader Reader, offset int64, at time.Time, outOfOrder bool) {
	a.outOfOrder[reader.Group] = a.outOfOrder[reader.Group] || outOfOrder
	a.commits[reader] = append(a.commits[reader], commit{at, offset})
	delete(a.rereads, reader)
	delete(a.missed, reader)
	for id, r := range a.records {
		if r.Place == reader.Place && r.unmirrored {
			a.missed[reader] = append(a.missed[reader], id)
		}
	}
}

// of returns what is known of a record, which is nothing if it was never committed or has been deleted.
func (a *Allowed) of(r Record) *tracked {
	if known := a.records[r.ID]; known != nil {
		return known
	}
	return &tracked{}
}

// whyCleaned says why either cluster may have removed a record by itself, or returns "".
func (a *Allowed) whyCleaned(r Record) Exemption {
	known := a.of(r)
	isSuperseded := a.lastCompactable[placedKey{known.Place, r.Key}] > r.ID
	switch {
	case known.expired:
		return Expired
	case known.compactable && (r.Key == "" || r.Tombstone || isSuperseded):
		return Compacted
	}
	return ""
}

// whyAbsent says why the primary may lack a record that the twin has, or returns "".
func (a *Allowed) whyAbsent(r Record) Exemption {
	switch known := a.of(r); {
	case known.lost:
		return LostWithDisks
	case known.unmirrored:
		return NotMirrored
	case known.held:
		return HeldForReview
	}
	return a.whyCleaned(r)
}

// whyPresent says why the primary may have a record that the twin lacks, or returns "".
func (a *Allowed) whyPresent(r Record) Exemption {
	if why := a.of(r).outlives; why != "" {
		return why
	}
	return a.whyCleaned(r)
}

// certain returns those of a partition's records that both clusters must have.
func (a *Allowed) certain(records []Record) []Record {
	return slices.DeleteFunc(slices.Clone(records), func(r Record) bool { return a.whyAbsent(r) != "" || a.whyPresent(r) != "" })
}

// Landmarks returns the records of the twin's partition that mark the same position on both clusters.
func (a *Allowed) Landmarks(twin Partition) []Record {
	return slices.DeleteFunc(a.certain(twin.Records), func(r Record) bool { return a.of(r).recovered || a.of(r).replayed })
}
