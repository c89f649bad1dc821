package returnplan

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// topic plans one topic.
type topic struct {
	*Topic
	p      *planning
	target Target
	// surveys are as the return finds the logs once it has aborted the hanging transactions.
	surveys []writeback.Survey
	// at is Kafka's topic, and earlier what an aborted return has written to it. Either may be nil.
	at      *KafkaTopic
	earlier *meta.ReturnTopic
	// readers has the offsets of the moving groups, by group.
	readers map[string][]planrecord.Position

	plan  *meta.ReturnTopic
	shown *returnapi.ReturnTopicPlan
	// hasOriginalTail and mustKeepTail are IsOriginal and MustKeepTail of writeback.Advice.
	hasOriginalTail, mustKeepTail bool
	// needsRebuild says why only a rebuild gives the right result, if that is so.
	needsRebuild string
	// keptDeleted counts the offsets of records that were deleted here, and that the mode leaves at Kafka.
	keptDeleted int64
	// tailPrecedesDeletion is set if a Kafka that never failed might have deleted unmirrored records on request.
	tailPrecedesDeletion bool
}

// findTargets reports whether all topics have been surveyed.
func (p *planning) findTargets() bool {
	f, ret := p.facts, p.draft.Return
	ret.Earlier = f.Mirror.Earlier
	ret.Topics = make([]meta.ReturnTopic, len(f.Topics))
	p.shown.Topics = make([]returnapi.ReturnTopicPlan, len(f.Topics))
	for i := range f.Topics {
		local := &f.Topics[i]
		question := TargetQuestion{Topic: local.Name, Rebuild: planrecord.Has(p.request.Rebuild, local.Name)}
		target := ask(p.draft, p.facts.Known.Targets, question)
		ret.Topics[i] = meta.ReturnTopic{Name: local.Name, ID: local.ID, Promotions: local.Promotions, PromotedAt: local.PromotedAt}
		if f.Level >= meta.LevelSafeDefaults {
			ret.Topics[i].FailedOver = local.failedOver()
		}
		p.topics = append(p.topics, &topic{
			Topic: local, p: p, target: target, surveys: slices.Clone(target.Surveys),
			at: f.Kafka.Topics[local.Name], earlier: f.WrittenEarlier(local.Name),
			plan: &ret.Topics[i], shown: &p.shown.Topics[i], readers: map[string][]planrecord.Position{},
		})
	}
	for _, g := range f.Groups.Moving {
		for _, o := range g.Offsets {
			readers := p.topic(o.Topic).readers
			readers[g.Name] = append(readers[g.Name], o)
		}
	}
	return p.draft.Open == nil
}

// failedOver counts the partitions that the topic had at its failover.
func (t *Topic) failedOver() (count int32) {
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
func planTopics(p *planning) {
	planDefaults(p)
	truncation := newTruncation(p)
	for _, t := range p.topics {
		t.checkTarget()
		truncation.checkReplicas(t)
		t.plan.Mode = t.chooseMode()
		t.chooseNumbering()
		t.place()
		t.placeDeletedRecords()
		truncation.place(t)
		if t.isRecreatedAtKafka() {
			t.add(noteRecreatedAtKafka)
		}
		p.draft.CheckNewPartitions(t.plan)
		var forecast writeback.Forecast
		if t.target.Failure == nil {
			forecast = t.checkRetention()
			t.planSettings(forecast)
		}
		t.show(forecast)
	}
}

// checkSizes follows the decisions about the tails. It returns the room that each node has left.
func checkSizes(p *planning) map[types.BrokerID]int64 {
	need := vaultNeed{vault: map[types.BrokerID]int64{}, disk: map[types.BrokerID]int64{}}
	for _, t := range p.topics {
		t.checkTailFits()
		need.add(t)
	}
	return need.check(p)
}

// add notes a finding about the topic.
func (t *topic) add(n note.Note) { t.p.draft.Notes.AddFor(n, t.Name) }

func (t *topic) partition(n int) types.TopicPartition {
	return types.TopicPartition{Topic: t.Name, Partition: int32(n)}
}

// place plans the partitions, and checks what that requires.
func (t *topic) place() {
	plan, d := t.plan, t.p.draft
	if t.at != nil {
		plan.KafkaID = t.at.ID
		plan.Recopy = !t.WasMirrored || t.earlier != nil && t.earlier.Recopy
		switch more := t.at.Partitions - len(t.surveys); {
		case more > 0 && plan.Mode == meta.ModeRebuild && t.IsRecreated:
		case more > 0 && plan.Mode == meta.ModeRebuild:
			t.requirePartitions()
		case more > 0:
			t.add(noteExtraPartitions)
		case more < 0 && plan.Mode != meta.ModeRebuild:
			d.Require(t.Name, acl.Alter)
		}
	}
	for n, s := range t.surveys {
		placed, recopy := writeback.Place(plan.Mode, s)
		if plan.Renumber {
			placed, recopy = writeback.PlaceRenumbered(plan, s, t.earlier, n)
		}
		plan.Partitions = append(plan.Partitions, placed)
		plan.Recopy = plan.Recopy || recopy
		if plan.Mode == meta.ModeRebuild || !plan.Renumber && planrecord.Deletes(plan.Mode, placed) {
			d.Require(t.Name, acl.Delete)
			if hasOlderAtKafka(s) || s.TailBytes > 0 {
				t.checkSavers(t.Partitions[n])
			}
		}
		if !plan.Recreates() && s.Start < s.KafkaStart && len(s.Map) == 0 {
			t.add(noteOlderHere)
		}
	}
}

// hasOlderAtKafka reports whether Kafka has mirrored records below the local log start.
func hasOlderAtKafka(s writeback.Survey) bool { return s.KafkaStart < min(s.Start, s.Tail) }

func hasTail(s writeback.Survey) bool { return s.Tail < s.KafkaEnd }

// requirePartitions blocks a return until the topic has as many partitions here as at Kafka.
func (t *topic) requirePartitions() {
	command := fmt.Sprintf("tidemark topic alter %s --partitions %d", t.Name, t.at.Partitions)
	t.add(blocker("extra-partitions", "A rebuild or an exactly-once application needs partitions that only Kafka has, of").
		Asks("Add them here.", command))
}

// checkSavers blocks unless a majority of a partition's replicas can save what the return deletes at Kafka.
func (t *topic) checkSavers(local Partition) {
	switch savers := len(local.Replicas) - len(local.Lagging); {
	case len(local.Lagging) == 0:
	case savers > len(local.Lagging):
		t.add(warning("node-down", "This cluster's node %d is down or out of sync, "+
			"so only %d replicas save what is deleted at Kafka in", local.Lagging[0], savers))
	default:
		t.add(blocker("nodes-down", "A majority of the replicas must save what is deleted at Kafka. "+
			"Start this cluster's node %d, or move its replicas with kafka-reassign-partitions.sh, or choose --append",
			local.Lagging[0]))
	}
}

// show adds the topic to the preview, and states what its mode means. Until one is chosen, it states both.
func (t *topic) show(forecast writeback.Forecast) {
	plan, shown := t.plan, t.shown
	*shown = returnapi.ReturnTopicPlan{
		Topic: t.Name, Mode: plan.Mode, Renumber: plan.Renumber, Partitions: len(t.surveys), Compacted: t.Compact,
		DueRecords: forecast.Due, Settings: planrecord.LeftToDefaults(*plan),
	}
	for _, s := range t.surveys {
		shown.Records += s.Backlog.Records
		shown.Bytes += s.Backlog.Bytes
		shown.Gaps += s.Backlog.Gaps
		shown.TailRecords += s.TailRecords
	}
	add := func(applies bool, n note.Note) {
		if applies {
			t.add(n)
		}
	}
	appends := plan.Mode == "" || plan.Mode == meta.ModeAppend
	add(appends, noteAppend)
	add(appends && t.Compact, noteAppendCompacted)
	add(plan.Mode == "" || plan.Mode == meta.ModeRebuild, noteRebuild)
	add(plan.Mode == meta.ModeCreate, detail("mode", "Created at Kafka with replication factor %d", plan.Replicas))
	add(plan.Recopy, noteRecopy)
	add(shown.Gaps > 0 && !plan.Renumber, noteGaps)
	for _, s := range plan.Settings {
		add(s.Key == writeback.TimestampType && s.During != s.After, noteAppendTime)
		add(s.Key == writeback.MaxBytes && s.During != s.After,
			detail("mode", "Batches here can exceed Kafka's max.message.bytes, which is %s during the copy", s.During))
	}
}

// vaultNeed has the bytes that each node's vault gets, and those that the return adds to its disk.
type vaultNeed struct{ vault, disk map[types.BrokerID]int64 }

func (need vaultNeed) add(t *topic) {
	plan := t.plan
	// Truncated records move to the vault without a copy, and give way when they are mirrored again.
	movesInPlace := !plan.Recopy && !plan.MayExpire
	for n, s := range t.surveys {
		for _, replica := range t.Partitions[n].Replicas {
			var own int64
			switch {
			case !plan.Recopy:
				own = s.Backlog.Bytes + t.deliveredBytes(n)
			case replica == t.Partitions[n].Leader || plan.MayExpire || !plan.Recreates() && s.Start < s.KafkaStart:
				own = s.LogBytes + t.deliveredBytes(n)
			}
			need.vault[replica] += s.TailBytes + own
			need.disk[replica] += s.TailBytes + t.deliveredBytes(n)
			if !movesInPlace {
				need.disk[replica] += own
			}
		}
	}
}

// check compares the need with each node's vault and disk, and returns the room that is left.
func (need vaultNeed) check(p *planning) map[types.BrokerID]int64 {
	f, left := p.facts, map[types.BrokerID]int64{}
	for _, broker := range slices.Sorted(maps.Keys(f.VaultRoom)) {
		room := f.VaultRoom[broker]
		left[broker] = max(0, room-need.vault[broker])
		if need.vault[broker] > max(room, 0) {
			p.draft.Notes.Add(blocker("vault-full", "The vault of broker %d needs %d bytes and has room for %d. "+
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
			p.draft.Notes.Add(warning("disk-space", "Broker %d needs %s of disk space for the return's vault "+
				"entries, and has %s free. Add space, or it can stop with VAULT_FULL or DISK_FULL.",
				broker, phrase.Bytes(need.disk[broker]), phrase.Bytes(free)))
		}
	}
	return left
}
