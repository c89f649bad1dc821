package returnplan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/types"
)

// Retention and compaction are suspended during a copy, so Kafka's disks must hold all of it. A broker whose disk
// fills up shuts down.

const (
	// removalMs is how long a replaced topic keeps its space. It is twice Kafka's default delay for deleting files.
	removalMs = 120_000
	// noticeableBytes is the size from which a copy gets a warning, and not just a detail, if Kafka's free space cannot be checked.
	noticeableBytes = 1 << 30
)

// checkSpace blocks a return that does not fit on Kafka's disks. Deletions that follow the cutover make no room for the copy.
func checkSpace(p *Planning, facts outcome.Facts) {
	growth, _ := p.Facts.Known.Growth.Get(GrowthQuestion{}) // the write rate is not measured for a short copy
	facts.Logs = maps.Clone(facts.Logs)
	var compacted, sparse []string
	for _, t := range p.Topics {
		for n, sample := range growth.Samples[t.Name] {
			log := facts.Logs[t.Partition(n)]
			log.Bytes += int64(float64(sample.Work.Bytes) / sample.Seconds * float64(facts.Ms) / 1000)
			facts.Logs[t.Partition(n)] = log
		}
		if t.Compact && t.Shown.Bytes > 0 {
			compacted = append(compacted, t.Name)
		}
		if !t.Plan.Renumber && p.Draft.way().Produces && (t.Shown.Gaps > 0 || t.Plan.Pads()) {
			sparse = append(sparse, t.Name)
		}
	}
	remedy := "Make room there, or return fewer topics at a time with --topic."
	if len(compacted) > 0 {
		remedy += fmt.Sprintf(" Compaction may be waiting for the return. To shrink %s first, set max.compaction.lag.ms "+
			"on the topics here until they are compacted.", phrase.Names(compacted))
	}
	if len(sparse) > 0 {
		remedy += fmt.Sprintf(" --renumber saves the space of the empty offsets in %s.", phrase.Names(sparse))
	}
	isTiered := func(t meta.ReturnTopic) bool { return isTrue(p.TopicDraft(t.Name).Target.Configs.Final(remoteStorage)) }
	for _, shortage := range p.Draft.shortages(p.Draft.checkable(facts, isTiered), facts) {
		p.Draft.Notes.Add(Blocker("disk-space", "%s. %s", shortage, remedy))
	}
}

// CheckRestoredSpace is checkSpace for a restore. The number of empty offsets is unknown until the restore has staged its
// records. So it only warns if the records fit, but the largest possible number of fillers would not.
func (d *Draft) CheckRestoredSpace(facts outcome.Facts) {
	topics := d.checkable(facts, func(t meta.ReturnTopic) bool {
		return slices.ContainsFunc(t.Settings, func(s meta.ReturnSetting) bool { return s.Key == remoteStorage && isTrue(s.After) })
	})
	least := outcome.Facts{Ms: facts.Ms, Logs: map[types.TopicPartition]outcome.Log{}}
	for tp, log := range facts.Logs {
		least.Logs[tp] = outcome.Log{Bytes: log.Bytes}
	}
	certain := d.shortages(topics, least)
	for _, shortage := range certain {
		d.Notes.Add(Blocker("disk-space", "%s. Make room there, or restore fewer topics.", shortage))
	}
	if possible := d.shortages(topics, facts); len(certain) == 0 && len(possible) > 0 {
		d.Notes.Add(Warning("disk-space", "%s, if most offsets have been compacted away. --renumber avoids that.", possible[0]))
	}
}

const remoteStorage = "remote.storage.enable"

func isTrue(value string) bool { return strings.EqualFold(value, "true") }

// checkable returns the planned topics that need space on Kafka's disks, and says what cannot be checked.
func (d *Draft) checkable(facts outcome.Facts, isTiered func(meta.ReturnTopic) bool) (topics []meta.ReturnTopic) {
	var bytes int64
	var tiered []string
	for _, t := range d.Return.Topics {
		var own int64
		for n := range t.Partitions {
			own += replicaBytes(t, n, facts)
		}
		bytes += own
		if own > 0 && isTiered(t) {
			tiered = append(tiered, t.Name)
		} else if own > 0 {
			topics = append(topics, t)
		}
	}
	unchecked := Detail
	if bytes >= noticeableBytes {
		unchecked = Warning
	}
	d.Notes.AddFor(unchecked("disk-space", "Check that Kafka's disks can hold what tiered storage has yet to take of"), tiered...)
	if failure := Ask(d, d.Known.Space, SpaceQuestion{}).Failure; failure != nil && len(topics) > 0 {
		d.Notes.Add(unchecked("disk-space", "Check that Kafka has room for %s and their replicas, "+
			"because its free space is unknown: %s.", phrase.Bytes(bytes), failure.Text))
	}
	return topics
}

// replicaBytes returns what a plan writes to each replica of a partition.
func replicaBytes(t meta.ReturnTopic, n int, facts outcome.Facts) int64 {
	log := facts.Logs[types.TopicPartition{Topic: t.Name, Partition: int32(n)}]
	if t.Renumber {
		return log.Bytes
	}
	return log.DiskBytes(int64(max(0, t.Partitions[n].Trim-t.Partitions[n].Begin)))
}

// shortages describes each broker of Kafka that lacks the disk space for the given topics.
func (d *Draft) shortages(topics []meta.ReturnTopic, facts outcome.Facts) (found []string) {
	space := Ask(d, d.Known.Space, SpaceQuestion{})
	created := d.newReplicaBytes(topics, facts)
	for _, broker := range slices.Sorted(maps.Keys(space.Brokers)) {
		all := diskUse{place: fmt.Sprint("broker ", broker), written: created[broker] + created[types.NoBroker]}
		var uses []diskUse
		for _, dir := range space.Brokers[broker] {
			use := useOf(dir, topics, facts)
			use.place = fmt.Sprintf("%s of broker %d", dir.Path, broker)
			all.written += use.written
			all.replaced += use.replaced
			all.free += use.free
			uses = append(uses, use)
		}
		// Kafka chooses the directory of a new replica, so new replicas count only in the broker's sum.
		for _, use := range slices.Insert(uses, 0, all) {
			if needed := use.peak(facts.Ms); needed > use.free {
				found = append(found, fmt.Sprintf("The copy needs %s of disk space at Kafka on %s, which has %s free",
					phrase.Bytes(needed), use.place, phrase.Bytes(use.free)))
				break
			}
		}
	}
	return found
}

// newReplicaBytes returns, by broker, the size of the replicas that a plan creates. The key types.NoBroker stands for the
// replicas that Kafka will place. Its value is what any broker must expect of them: an even share, and at least the largest
// replica.
func (d *Draft) newReplicaBytes(topics []meta.ReturnTopic, facts outcome.Facts) map[types.BrokerID]int64 {
	byBroker := map[types.BrokerID]int64{}
	var unplaced, largest int64
	for _, t := range topics {
		first, replicas := 0, t.Replicas
		if !t.Recreates() {
			first, replicas = d.Kafka.Topics[t.Name].Partitions, d.Kafka.Access[t.Name].Replicas
		}
		for n := first; n < len(t.Partitions); n++ {
			bytes := replicaBytes(t, n, facts)
			if t.Placement == nil {
				unplaced += bytes * int64(replicas)
				largest = max(largest, bytes)
				continue
			}
			for _, broker := range t.Placement[n] {
				byBroker[broker] += bytes
			}
		}
	}
	byBroker[types.NoBroker] = max(largest, unplaced/int64(max(1, d.Kafka.Brokers)))
	return byBroker
}

// diskUse is what a plan does to a log directory, or to all of a broker's.
type diskUse struct {
	place                   string
	free, written, replaced int64
}

// useOf returns what a plan does to the replicas that a log directory has now.
func useOf(dir LogDir, topics []meta.ReturnTopic, facts outcome.Facts) diskUse {
	use := diskUse{free: dir.Free}
	for _, t := range topics {
		for n, size := range dir.Sizes[t.Name] {
			if t.Recreates() || t.Mode == meta.ModeRewrite && int(n) < len(t.Partitions) {
				use.replaced += size
			}
			if !t.Recreates() && int(n) < len(t.Partitions) {
				use.written += replicaBytes(t, int(n), facts)
			}
		}
	}
	return use
}

// peak returns the most additional space that a copy of the given duration takes. The peak is either just before Kafka removes
// the replaced logs, or at the end of the copy.
func (use diskUse) peak(ms types.Millis) int64 {
	early := float64(use.written) * removalMs / float64(max(ms, removalMs))
	return max(int64(early), use.written-use.replaced)
}
