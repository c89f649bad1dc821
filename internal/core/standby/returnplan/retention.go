package returnplan

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// presentConfigs returns the settings that Kafka's topic has before the return.
func presentConfigs(c writeback.Configs) writeback.Configs {
	return writeback.Configs{Set: c.Set, Inherited: c.Inherited}
}

// checkRetention blocks if Kafka would delete records that this cluster keeps, and states what
// expires anyway. It returns the counts summed over the partitions, and the largest sizes.
func (t *TopicDraft) checkRetention() (all writeback.Forecast) {
	d, final, kafka := t.Whole.Draft, t.Target.Configs, t.Target.Configs.Retention()
	headless := false // Kafka's log starts above records that are kept here
	for n, s := range t.Surveys {
		f := s.Forecast
		all.Due += f.Due
		all.TooOld += f.TooOld
		all.Keyless += f.Keyless
		all.LargestBatch = max(all.LargestBatch, f.LargestBatch)
		headless = headless || !t.Plan.StartsOver() && f.Kept < s.Shared() && s.Map.Position(f.Kept) < s.KafkaStart
		if f.Bytes > all.Bytes {
			all.Bytes, all.Fillers = f.Bytes, f.Fillers
		}
		if !planrecord.Covers(t.Whole.Request.AllowExpiry, t.Name) {
			t.Plan.Partitions[n].Room = f.Room(kafka)
		}
	}
	if all.Outgrows(kafka) {
		t.wouldLose(fmt.Sprintf("a partition needs %d bytes there, of which %d fill compacted offsets, and retention.bytes is %d",
			all.Bytes, all.Fillers, kafka.Bytes), "Raise retention.bytes of the topic here well above that")
	} else if kafka.Bytes >= 0 && all.Fillers > 0 {
		d.Notes.Add(Detail("filler-bytes", "Topic %s: up to %d bytes of a partition fill compacted offsets. "+
			"They count against retention.bytes=%d at Kafka until its cleaner removes them.", t.Name, all.Fillers, kafka.Bytes))
	}
	// Otherwise it is usually an application's DeleteRecords that was not mirrored.
	t.IsHeadless = headless && (t.Compact || t.Earlier != nil)
	if t.IsHeadless {
		t.wouldLose("its log already starts above records that cleanup.policy and retention keep here", "Choose --rebuild")
	}
	if !t.Plan.StartsOver() && t.Copying == nil && t.Earlier != nil && slices.ContainsFunc(t.Earlier.Partitions, mayRegainOldStart) {
		t.NeedsRebuild = "an aborted return has lowered its log start, and a broker's crash may have undone that"
	}
	if presentConfigs(final).Retention().Compact && !t.Compact && !t.Plan.StartsOver() {
		t.NeedsRebuild = "Kafka may have compacted records that are kept here"
		t.Add(Loss("compacted-at-kafka", "Kafka's present cleanup.policy may have compacted records that "+
			"this cluster still has. Only --rebuild restores them"))
	}
	if all.TooOld > 0 {
		t.wouldLose(fmt.Sprintf("%d records are older than its retention.ms of %d", all.TooOld, kafka.Ms),
			"Set a longer retention.ms on the topic here")
	}
	t.checkOutlived()
	if lag := final.Number(writeback.CompactionLag); kafka.Compact && !t.Compact {
		t.wouldLose("it compacts the topic, and this cluster does not", "Set the same cleanup.policy on both clusters")
	} else if kafka.Compact && lag < int64(t.MinCompactionLagMs) {
		t.wouldLose(fmt.Sprintf("its min.compaction.lag.ms is %d, and %d here", lag, t.MinCompactionLagMs),
			"Set the same value on both clusters")
	}
	if all.Keyless > 0 {
		d.Notes.Add(Loss("keyless", "Topic %s: %d records have no key. "+
			"They are copied, and compaction then removes them.", t.Name, all.Keyless))
	}
	return all
}

// tailBytes returns the size of a partition's tails once they are written again.
func (t *TopicDraft) tailBytes(n int) int64 {
	s := t.Surveys[n]
	if s.Forecast == nil || s.Forecast.Delivery == 0 {
		return s.TailBytes
	}
	return s.Forecast.Delivery
}

// DeliveredBytes returns what the plan appends to a partition here, and then copies to Kafka.
func (t *TopicDraft) DeliveredBytes(n int) int64 {
	if !t.Plan.Deliver {
		return 0
	}
	return t.tailBytes(n)
}

// checkTailFits completes checkRetention once the plan says what becomes of the tails. They follow all other records,
// so a size limit deletes those first.
func (t *TopicDraft) checkTailFits() {
	if t.Plan.Replay == nil || t.Target.Failure != nil {
		return
	}
	kafka := t.Target.Configs.Retention()
	var needed, ofTail int64
	for n, s := range t.Surveys {
		if s.Forecast != nil && t.tailBytes(n) > 0 && s.Forecast.Bytes+t.tailBytes(n) > needed {
			ofTail = t.tailBytes(n)
			needed = s.Forecast.Bytes + ofTail
		}
	}
	if kafka.Bytes < 0 || needed <= kafka.Bytes {
		return
	}
	why := fmt.Sprintf("a partition needs %d bytes there, of which %d are unmirrored records with their new headers, "+
		"and retention.bytes is %d", needed, ofTail, kafka.Bytes)
	if t.Plan.Deliver {
		t.wouldLose(why, "Raise retention.bytes of the topic here well above that")
		return
	}
	t.Whole.Draft.Notes.Add(Warning("expiry", "Raise retention.bytes of topic %s before a replay, which would otherwise "+
		"make Kafka delete other records: %s.", t.Name, why))
}

// checkOutlived deals with the records that only an outage has kept here. A Kafka that never failed would have deleted them
// by now, so they block the plan only if the outage has kept a group from reading them in time.
func (t *TopicDraft) checkOutlived() {
	var records int64
	for _, s := range t.Surveys {
		records += s.Forecast.Outlived
	}
	if records == 0 {
		return
	}
	d := t.Whole.Draft
	groups, overtaken := t.groupsBehindOutlived()
	d.Notes.AddFor(Warning("outlived", "These groups have already lost records to retention, and lose those that the outage has kept"),
		overtaken...)
	lost := fmt.Sprintf("Kafka deletes %s of topic %s before these groups have read them, because the outage counts as age "+
		"there: %s.", phrase.Count(records, "record"), t.Name, phrase.Names(groups))
	isAccepted := outcome.Accepted(t.Whole.Request.Accept).Has(outcome.UnreadRecords, t.Name) ||
		planrecord.Covers(t.Whole.Request.AllowExpiry, t.Name)
	switch {
	case len(t.Readers) == 0:
		t.Add(Warning("outlived", "Kafka deletes the records older than retention.ms, which the outage has kept here. "+
			"First let any consumer without a group read"))
	case len(groups) == 0:
	case isAccepted:
		d.Notes.Add(Loss(string(outcome.UnreadRecords), "%s You accepted this.", lost))
	default:
		d.Notes.Add(Blocker(string(outcome.UnreadRecords), "%s Let the groups catch up, or set a longer retention.ms on the "+
			"topic here and choose --rebuild, or add --accept %s.", lost, outcome.UnreadRecords.On(t.Name)))
	}
}

// groupsBehindOutlived returns the groups that have yet to read outlived records. It lists apart those that retention has
// overtaken here in spite of the outage.
func (t *TopicDraft) groupsBehindOutlived() (reading, overtaken []string) {
	for _, group := range slices.Sorted(maps.Keys(t.Readers)) {
		positions := map[int]types.Offset{}
		for _, o := range t.Readers[group] {
			positions[int(o.Partition)] = o.Offset
		}
		for n, s := range t.Surveys {
			position, hasCommitted := positions[n]
			switch {
			case s.Forecast.Outlived == 0, hasCommitted && position >= s.Forecast.OutlivedEnd:
			case hasCommitted && position < s.Start:
				overtaken = append(overtaken, group)
			default:
				reading = append(reading, group)
			}
		}
	}
	return slices.Compact(reading), overtaken
}

// wouldLose blocks the plan, unless the operator has accepted the loss.
func (t *TopicDraft) wouldLose(why, remedy string) {
	d, lost := t.Whole.Draft, fmt.Sprintf("Kafka would delete records of topic %s that this cluster keeps: %s.", t.Name, why)
	if !planrecord.Covers(t.Whole.Request.AllowExpiry, t.Name) {
		d.Notes.Add(Blocker("expiry", "%s %s, or accept the loss with --allow-expiry %s.", lost, remedy, t.Name))
		return
	}
	t.Plan.MayExpire = true
	d.Notes.Add(Loss("expiry", "%s You accepted this with --allow-expiry.", lost))
}

// expireOlderAtKafka applies the final settings to the records that Kafka has below a partition's local log start.
func expireOlderAtKafka(t *TopicDraft, n int, log *outcome.Log) {
	s, placed := t.Surveys[n], t.Plan.Partitions[n]
	end := min(s.Map.Position(s.Start), s.Tail)
	if end <= max(s.KafkaStart, placed.Start) || planrecord.Empties(t.Plan.Mode, placed) {
		return
	}
	present, final := t.acceptedConfigs().Retention(), t.Target.Configs.Retention()
	// Kafka does not say at which offset a size is reached, or which keys are superseded.
	losesAny := isLowerLimit(final.Bytes, present.Bytes) || final.Compact && !present.Compact
	isShorter := isLowerLimit(int64(final.Ms), int64(present.Ms))
	var keptNow, keptThen types.Offset
	switch {
	case !losesAny && !isShorter:
	case t.isLedByGuest(): // it cannot search a partition by time
		keptThen = end
	case losesAny:
		keptNow, keptThen = t.Whole.firstWithin(t.Partition(n), present.Ms, end), end
	default:
		keptNow = t.Whole.firstWithin(t.Partition(n), present.Ms, end)
		keptThen = t.Whole.firstWithin(t.Partition(n), final.Ms, end)
	}
	log.Expired = max(log.Expired, keptThen)
	log.Irreplaceable = int64(max(0, keptThen-max(s.KafkaStart, log.Deleted, keptNow)))
	staysAtKafka := log.Irreplaceable == 0 || keptThen < end
	if staysAtKafka && !txnhistory.IsRepartition(t.Name) { // Streams purges those itself
		t.Add(noteOlderAtKafka)
	}
}

// acceptedConfigs returns the settings under which Kafka keeps its older records now. While a guest copies the topic, those
// are the ones that the return has given it, and a way back to Kafka's own needs consent too.
func (t *TopicDraft) acceptedConfigs() writeback.Configs {
	configs := presentConfigs(t.Target.Configs)
	if !t.isLedByGuest() {
		return configs
	}
	configs.Wanted = map[string]string{}
	for key, after := range writeback.Values(t.Copying.Settings, writeback.After) {
		if after == nil {
			configs.Removed = append(configs.Removed, key)
		} else {
			configs.Wanted[key] = *after
		}
	}
	return configs
}

// isLowerLimit compares two limits, of which a negative one is none.
func isLowerLimit(a, b int64) bool { return a >= 0 && (b < 0 || a < b) }

// mayRegainOldStart reports whether a return was aborted before Kafka had checkpointed a log start that its guest had lowered.
// The guest counts nothing as copied until then. Only a leader shows its start, so no survey can clear all replicas.
func mayRegainOldStart(p meta.ReturnPartition) bool {
	return p.ProvedIn > 0 && p.KafkaStart > max(p.Begin, p.Trim) && p.Verified <= p.Begin
}
