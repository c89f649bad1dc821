package planning

import (
	"context"
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

// checkRetention blocks if Kafka would delete records that this cluster keeps, and states what
// expires anyway. It returns the counts summed over the partitions, and the largest sizes.
func (p *planner) checkRetention(t *meta.ReturnTopic, local *meta.Topic, final writeback.Configs, surveys []writeback.Survey) (all writeback.Forecast) {
	here, kafka := p.env.Config.Topic(local.Record.Configs), final.Retention()
	headless := false // Kafka's log starts above records that are kept here
	for n, s := range surveys {
		f := s.Forecast
		if f == nil {
			p.notes.Add(blocker("old-broker", "A broker runs an older Tidemark that cannot check what Kafka would "+
				"keep. Finish the rolling upgrade first."))
			return all
		}
		all.Due, all.TooOld, all.Keyless, all.LargestBatch = all.Due+f.Due, all.TooOld+f.TooOld, all.Keyless+f.Keyless, max(all.LargestBatch, f.LargestBatch)
		headless = headless || !planrecord.Recreates(t.Mode) && f.Kept < s.Shared() && s.Map.Position(f.Kept) < s.KafkaStart
		if f.Bytes > all.Bytes {
			all.Bytes, all.Fillers = f.Bytes, f.Fillers
		}
		if localstate.StoresSafeguards(p.image) && !planrecord.Covers(p.request.AllowExpiry, t.Name) {
			t.Partitions[n].Room = f.Room(kafka)
		}
	}
	if all.Outgrows(kafka) {
		p.wouldLose(t, fmt.Sprintf("a partition needs %d bytes there, of which %d fill compacted offsets, and retention.bytes is %d", all.Bytes, all.Fillers, kafka.Bytes),
			"Raise retention.bytes of the topic here well above that")
	} else if kafka.Bytes >= 0 && all.Fillers > 0 {
		p.notes.Add(detail("filler-bytes", "Topic %s: up to %d bytes of a partition fill compacted offsets. "+
			"They count against retention.bytes=%d at Kafka until its cleaner removes them.", t.Name,
			all.Fillers, kafka.Bytes))
	}
	// Otherwise it is usually an application's DeleteRecords that was not mirrored.
	if headless && (here.Compact || p.earlier(t.Name) != nil) {
		p.wouldLose(t, "its log already starts above records that cleanup.policy and retention keep here", "Choose --rebuild")
	}
	if present := (writeback.Configs{Set: final.Set, Inherited: final.Inherited}); present.Retention().Compact &&
		!here.Compact && !planrecord.Recreates(t.Mode) {
		p.changes.needsRebuild(t.Name, "Kafka may have compacted records that are kept here")
		p.notes.AddFor(loss("compacted-at-kafka", "Kafka's present cleanup.policy may have compacted records that "+
			"this cluster still has. Only --rebuild restores them"), t.Name)
	}
	if all.TooOld > 0 {
		p.wouldLose(t, fmt.Sprintf("%d records are older than its retention.ms of %d", all.TooOld, kafka.Ms), "Set a longer retention.ms on the topic here")
	}
	if n := p.outlived[t.Name]; n > 0 {
		p.wouldLose(t, phrase.Count(n, "record")+" outlived retention.ms here, because the source's outage did not count as age",
			"Let the groups read them, or set a longer retention.ms on the topic here and choose --rebuild")
	}
	if lag := final.Number(writeback.CompactionLag); kafka.Compact && !here.Compact {
		p.wouldLose(t, "it compacts the topic, and this cluster does not", "Set the same cleanup.policy on both clusters")
	} else if kafka.Compact && lag < int64(here.MinCompactionLagMs) {
		p.wouldLose(t, fmt.Sprintf("its min.compaction.lag.ms is %d, and %d here", lag, here.MinCompactionLagMs), "Set the same value on both clusters")
	}
	if all.Keyless > 0 {
		p.notes.Add(loss("keyless", "Topic %s: %d records have no key. "+
			"They are copied, and compaction then removes them.", t.Name, all.Keyless))
	}
	return all
}

// findOutlived leaves out the records that every group of their topic has read. Kafka would have deleted those
// by now if it had never failed, and nobody misses them.
func (p *planner) findOutlived(ctx context.Context) error {
	found := map[types.TopicPartition]*writeback.Forecast{}
	for name, surveys := range p.surveys {
		for n, s := range surveys {
			if s.Forecast != nil && s.Forecast.Outlived > 0 {
				found[types.TopicPartition{Topic: name, Partition: int32(n)}] = s.Forecast
			}
		}
	}
	if len(found) == 0 {
		return nil
	}
	groups, err := p.settledGroups(ctx)
	if err != nil {
		return err
	}
	readers, finished := map[string]int{}, map[types.TopicPartition]int{}
	for _, g := range groups.Moving {
		reads := map[string]bool{}
		for _, o := range g.Offsets {
			reads[o.Topic] = true
			if f := found[o.TopicPartition]; f != nil && o.Offset >= f.OutlivedEnd {
				finished[o.TopicPartition]++
			}
		}
		for topic := range reads {
			readers[topic]++
		}
	}
	p.outlived = map[string]int64{}
	for tp, f := range found {
		if readers[tp.Topic] == 0 || finished[tp] < readers[tp.Topic] {
			p.outlived[tp.Topic] += f.Outlived
		}
	}
	return nil
}

// wouldLose blocks the plan, unless the operator has accepted the loss.
func (p *planner) wouldLose(t *meta.ReturnTopic, why, remedy string) {
	lost := fmt.Sprintf("Kafka would delete records of topic %s that this cluster keeps: %s.", t.Name, why)
	switch {
	case !planrecord.Covers(p.request.AllowExpiry, t.Name):
		p.notes.Add(blocker("expiry", "%s %s, or accept the loss with --allow-expiry %s.", lost, remedy, t.Name))
	case !localstate.StoresSafeguards(p.image):
		p.notes.Add(blocker("upgrade", "Run `tidemark cluster upgrade`; --allow-expiry needs feature level 6."))
	default:
		t.MayExpire = true
		p.notes.Add(loss("expiry", "%s You accepted this with --allow-expiry.", lost))
	}
}
