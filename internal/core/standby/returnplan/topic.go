package returnplan

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// TopicDraft plans one topic.
type TopicDraft struct {
	*Topic
	Whole  *Planning
	Target Target
	// Surveys are as the return finds the logs once it has aborted the hanging transactions.
	Surveys []writeback.Survey
	// At is Kafka's topic, and Earlier what an aborted return has written to it. Either may be nil.
	At      *KafkaTopic
	Earlier *meta.ReturnTopic
	// Copying is the plan under which the return in progress is writing the topic, or nil.
	Copying *meta.ReturnTopic
	// Readers has the offsets of the moving groups, by group.
	Readers map[string][]planrecord.Position

	Plan  *meta.ReturnTopic
	Shown *returnapi.ReturnTopicPlan
	// AllowsAppend is that of writeback.Advice.
	AllowsAppend bool
	// NeedsRebuild says why only a rebuild gives the right result, if that is so.
	NeedsRebuild string
	// IsHeadless is set if Kafka's log starts above records that it should have.
	IsHeadless bool
	// keptDeleted counts the offsets of records that were deleted here, and that the mode leaves at Kafka.
	keptDeleted int64
	// tailPrecedesDeletion is set if a Kafka that never failed might have deleted unmirrored records on request.
	tailPrecedesDeletion bool
}

// findTargets reports whether all topics have been surveyed.
func (p *Planning) findTargets() bool {
	f, ret := p.Facts, p.Draft.Return
	ret.Earlier = f.Mirror.Earlier
	ret.Topics = make([]meta.ReturnTopic, len(f.Topics))
	p.Shown.Topics = make([]returnapi.ReturnTopicPlan, len(f.Topics))
	for i := range f.Topics {
		local := &f.Topics[i]
		target := Ask(p.Draft, p.Facts.Known.Targets, p.way.Question(p, local.Name))
		ret.Topics[i] = meta.ReturnTopic{Name: local.Name, ID: local.ID, Promotions: local.Promotions, PromotedAt: local.PromotedAt}
		ret.Topics[i].FailedOver = local.keyPartitions()
		p.Topics = append(p.Topics, &TopicDraft{
			Topic: local, Whole: p, Target: target, Surveys: slices.Clone(target.Surveys),
			At: f.Kafka.Topics[local.Name], Earlier: f.WrittenEarlier(local.Name), Copying: f.Copying(local.Name),
			Plan: &ret.Topics[i], Shown: &p.Shown.Topics[i], Readers: map[string][]planrecord.Position{},
		})
	}
	for _, g := range f.Groups.Moving {
		for _, o := range g.Offsets {
			readers := p.TopicDraft(o.Topic).Readers
			readers[g.Name] = append(readers[g.Name], o)
		}
	}
	return p.Draft.Open == nil
}

// keyPartitions counts the partitions that the topic had when its tails began.
func (t *Topic) keyPartitions() int32 { return t.FailedOver() - t.AddedInLag }

// FailedOver counts the partitions that the topic had at its failover.
func (t *Topic) FailedOver() (count int32) {
	for _, p := range t.Partitions {
		if p.Failover != nil {
			count++
		}
	}
	return count
}

// WrittenEarlier returns what aborted returns have written to one of Kafka's present topics, or nil.
func (f *Facts) WrittenEarlier(name string) *meta.ReturnTopic {
	aborted := meta.Return{Topics: f.Mirror.Earlier}
	if t, at := aborted.Topic(name), f.Kafka.Topics[name]; t != nil && at != nil && t.KafkaID == at.ID {
		return t
	}
	return nil
}

// planTopics decides what becomes of each topic's records and settings.
func planTopics(p *Planning) {
	planDefaults(p)
	truncation := newTruncation(p)
	for _, t := range p.Topics {
		t.checkTarget()
		if t.Copying == nil {
			truncation.checkReplicas(t)
			p.way.Place(t)
			t.placeDeletedRecords()
			truncation.place(t)
		} else {
			p.way.Place(t)
			t.deleteCopied()
		}
		if t.isRecreatedAtKafka() {
			t.Add(noteRecreatedAtKafka)
		}
		p.Draft.CheckNewPartitions(t.Plan)
		var forecast writeback.Forecast
		if t.Target.Failure == nil {
			forecast = t.checkRetention()
		}
		p.way.Adapt(t, forecast)
		t.show(forecast)
	}
}

// checkSizes follows the decisions about the tails. It returns the room that each node has left.
func checkSizes(p *Planning) map[types.BrokerID]int64 {
	need := vaultNeed{vault: map[types.BrokerID]int64{}, disk: map[types.BrokerID]int64{}}
	for _, t := range p.Topics {
		t.checkTailFits()
		need.add(t)
	}
	return need.check(p)
}

// Add notes a finding about the topic.
func (t *TopicDraft) Add(n note.Note) { t.Whole.Draft.Notes.AddFor(n, t.Name) }

// Partition names one of the topic's partitions.
func (t *TopicDraft) Partition(n int) types.TopicPartition {
	return types.TopicPartition{Topic: t.Name, Partition: int32(n)}
}

// HasOlderAtKafka reports whether Kafka has mirrored records below the local log start.
func HasOlderAtKafka(s writeback.Survey) bool { return s.KafkaStart < min(s.Start, s.Tail) }

// HasTail reports whether Kafka has records that were never mirrored.
func HasTail(s writeback.Survey) bool { return s.Tail < s.KafkaEnd }

// RequirePartitions blocks a return until the topic has as many partitions here as at Kafka.
func (t *TopicDraft) RequirePartitions() {
	command := fmt.Sprintf("tidemark topic alter %s --partitions %d", t.Name, t.At.Partitions)
	t.Add(Blocker("extra-partitions", "A rebuild or an exactly-once application needs partitions that only Kafka has, of").
		Asks("Add them here.", command))
}

// CheckSavers blocks unless a majority of a partition's replicas can save what the return deletes at Kafka.
func (t *TopicDraft) CheckSavers(local Partition) {
	switch savers := len(local.Replicas) - len(local.Lagging); {
	case len(local.Lagging) == 0:
	case savers > len(local.Lagging):
		t.Add(Warning("node-down", "This cluster's node %d is down or out of sync, "+
			"so only %d replicas save what is deleted at Kafka in", local.Lagging[0], savers))
	default:
		otherwise := ", or choose --append"
		if t.Whole.Draft.way().Truncates {
			otherwise = ", for"
		}
		t.Add(Blocker("nodes-down", "A majority of the replicas must save what is deleted at Kafka. "+
			"Start this cluster's node %d, or move its replicas with kafka-reassign-partitions.sh%s", local.Lagging[0], otherwise))
	}
}

// show adds the topic to the preview.
func (t *TopicDraft) show(forecast writeback.Forecast) {
	plan, shown := t.Plan, t.Shown
	*shown = returnapi.ReturnTopicPlan{
		Topic: t.Name, Mode: plan.Mode, Renumber: plan.Renumber, Partitions: len(t.Surveys), Compacted: t.Compact,
		DueRecords: forecast.Due, Settings: planrecord.LeftToDefaults(*plan),
	}
	for _, s := range t.Surveys {
		shown.Records += s.Backlog.Records
		shown.Bytes += s.Backlog.Bytes
		shown.Gaps += s.Backlog.Gaps
		shown.TailRecords += s.TailRecords
	}
}

// vaultNeed has the bytes that each node's vault gets, and those that the return adds to its disk.
type vaultNeed struct{ vault, disk map[types.BrokerID]int64 }

func (need vaultNeed) add(t *TopicDraft) {
	plan := t.Plan
	for n, s := range t.Surveys {
		// Every replica keeps the returned records while it mirrors them again. Verified vault entries give way to that.
		twice := s.Backlog.Bytes + t.DeliveredBytes(n)
		keepsLog := t.Whole.Draft.way().KeepsBatches
		if keepsLog {
			twice = 0
		} else if plan.Recopy {
			twice = s.LogBytes + t.DeliveredBytes(n)
		}
		for _, replica := range t.Partitions[n].Replicas {
			var own int64
			switch {
			case keepsLog, !plan.Recopy:
				own = twice
			case replica == t.Partitions[n].Leader || plan.MayExpire || !plan.StartsOver() && s.Start < s.KafkaStart:
				own = s.LogBytes + t.DeliveredBytes(n)
			}
			need.vault[replica] += s.TailBytes + own
			need.disk[replica] += s.TailBytes + t.DeliveredBytes(n) + twice
			if plan.MayExpire {
				need.disk[replica] += own
			}
		}
	}
}

// check compares the need with each node's vault and disk, and returns the room that is left.
func (need vaultNeed) check(p *Planning) map[types.BrokerID]int64 {
	f, left := p.Facts, map[types.BrokerID]int64{}
	for _, broker := range slices.Sorted(maps.Keys(f.VaultRoom)) {
		room := f.VaultRoom[broker]
		left[broker] = max(0, room-need.vault[broker])
		if need.vault[broker] > max(room, 0) {
			p.Draft.Notes.Add(Blocker("vault-full", "The vault of broker %d needs %d bytes and has room for %d. "+
				"Find entries that you no longer need with `tidemark vault list` and purge them, "+
				"or raise vault.max.bytes.", broker, need.vault[broker], room))
		}
	}
	for _, broker := range slices.Sorted(maps.Keys(f.DiskFree)) {
		free := f.DiskFree[broker]
		if room, limited := f.VaultRoom[broker]; !limited || free < room {
			left[broker] = max(0, free-need.vault[broker])
		}
		if need.disk[broker] > free {
			p.Draft.Notes.Add(Warning("disk-space", "Broker %d needs %s of disk space for the return's vault "+
				"entries and to mirror its records again, and has %s free. Add space, or it can stop with VAULT_FULL or DISK_FULL.",
				broker, phrase.Bytes(need.disk[broker]), phrase.Bytes(free)))
		}
	}
	return left
}

// ForecastWithoutFillers corrects the forecasts for a copy that does not fill empty offsets.
func (t *TopicDraft) ForecastWithoutFillers() {
	for n, s := range t.Surveys {
		if s.Forecast != nil {
			dense := *s.Forecast
			dense.Bytes -= dense.Fillers
			dense.Fillers = 0
			t.Surveys[n].Forecast = &dense
		}
	}
}
