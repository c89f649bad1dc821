package planning

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

func (p *planner) planTopics(ctx context.Context) (err error) {
	if p.view, err = kafkastate.ReadView(ctx, p.kafka, p.topics); err != nil {
		return err
	}
	if err := p.draftSettings(ctx); err != nil {
		return err
	}
	found, err := p.survey(ctx, tasks.Survey)
	if err != nil {
		return err
	}
	p.surveys, p.diskNeed = map[string][]writeback.Survey{}, map[types.BrokerID]int64{}
	for _, r := range found.Results {
		p.surveys[r.Topic] = append(p.surveys[r.Topic], *r.Survey)
	}
	if err := p.planHanging(ctx); err != nil {
		return err
	}
	if err := p.findDeletedRecords(ctx); err != nil {
		return err
	}
	if err := p.findTruncated(ctx); err != nil {
		return err
	}
	if err := p.findSplitBrain(ctx); err != nil {
		return err
	}
	if err := p.findOutlived(ctx); err != nil {
		return err
	}
	for _, name := range p.topics {
		if err := p.planTopic(ctx, name, p.surveys[name]); err != nil {
			return err
		}
	}
	for _, broker := range slices.Sorted(maps.Keys(found.VaultRoom)) {
		if need, room := p.vaultNeed[broker], found.VaultRoom[broker]; need > max(room, 0) {
			p.notes.Add(blocker("vault-full", "The vault of broker %d needs %d bytes and has room for %d. "+
				"Find entries that you no longer need with `tidemark vault list` and purge them, "+
				"or raise vault.max.bytes.", broker, need, room))
		}
	}
	p.notes.Add(diskWarnings(p.diskNeed, found.DiskFree)...)
	p.changes.noteRoom(p.vaultNeed, found.VaultRoom, found.DiskFree)
	return nil
}

// diskWarnings names the brokers whose disks cannot hold what the return puts in their vaults.
func diskWarnings(need, free map[types.BrokerID]int64) (notes []note.Note) {
	for _, broker := range slices.Sorted(maps.Keys(free)) {
		if need[broker] > free[broker] {
			notes = append(notes, warning("disk-space", "Broker %d needs %s of disk space for the return's vault "+
				"entries, and has %s free. Add space, or it can stop with VAULT_FULL or DISK_FULL.",
				broker, phrase.Bytes(need[broker]), phrase.Bytes(free[broker])))
		}
	}
	return notes
}

func (p *planner) planTopic(ctx context.Context, name string, surveys []writeback.Survey) error {
	local, _ := p.image.TopicByName(name)
	t := meta.ReturnTopic{Name: name, ID: local.ID, Promotions: p.promotions(local.ID), Mode: p.chooseMode(local, surveys)}
	t.PromotedAt = localstate.PromotedAt(p.image, local.ID)
	p.chooseNumbering(&t, surveys)
	shown := status.ReturnTopicPlan{Topic: name, Mode: t.Mode, Renumber: t.Renumber,
		Partitions: len(surveys), Compacted: p.env.Config.Topic(local.Record.Configs).Compact}
	var backlog writeback.Backlog
	for _, s := range surveys {
		backlog.Add(s.Backlog)
		shown.TailRecords += s.TailRecords
	}
	if !t.Renumber {
		p.backlog.Add(backlog)
	}
	// A renumbered topic's transactional producers may start here after the preview, which must not outdate the plan.
	p.backlog.Transactional = p.backlog.Transactional || backlog.Transactional
	p.place(&t, surveys)
	if err := p.placeDeletedRecords(ctx, &t, surveys); err != nil {
		return err
	}
	p.placeTruncated(&t, surveys)
	if p.isRecreatedAtKafka(local) {
		p.notes.AddFor(noteRecreatedAtKafka, name)
	}
	p.checkNewPartitions(&t)
	if d := p.drafts[name]; d != nil {
		forecast := p.checkRetention(&t, local, d.configs, surveys)
		if err := p.blockIfRejected(p.planSettings(ctx, &t, local, d, forecast)); err != nil {
			return err
		}
		shown.DueRecords = forecast.Due
	}
	p.reserveVault(&t, surveys)
	shown.Records, shown.Bytes, shown.Gaps = backlog.Records, backlog.Bytes, backlog.Gaps
	shown.Settings = planrecord.LeftToDefaults(t)
	p.explain(t, shown)
	p.ret.Topics, p.shown.Topics = append(p.ret.Topics, t), append(p.shown.Topics, shown)
	return nil
}

func (p *planner) chooseMode(local *meta.Topic, surveys []writeback.Survey) string {
	name, chosen := local.Record.Name, ""
	if planrecord.Has(p.request.Rebuild, name) {
		chosen = meta.ModeRebuild
	} else if planrecord.Has(p.request.Append, name) {
		chosen = meta.ModeAppend
	}
	mode, err := writeback.Mode(p.view.Topics[name] != nil, chosen, surveys, p.tombstonesExpire(local))
	// With equal offsets, a continued log gets the local log start, which removes the outdated values.
	keepsOlder := mode == meta.ModeAppend || mode == meta.ModeContinue && planrecord.Covers(p.request.Renumber, name)
	if chosen == "" && keepsOlder && p.hasLostUpdates(local, surveys) {
		mode, err = "", writeback.ErrOutdated
	}
	if e := p.earlier(name); e != nil && writeback.HasFillerRecords(*e) && mode != meta.ModeRebuild {
		p.notes.AddFor(blocker("fillers-left",
			"An aborted return may have left placeholder records at Kafka. Choose --rebuild for"), name)
		return meta.ModeRebuild
	}
	if hasCommittedHere(surveys) {
		return p.modeForCommitted(name, mode)
	}
	if err != nil && planrecord.Has(p.request.Append, planrecord.AllTopics) {
		return meta.ModeAppend
	} else if err != nil {
		p.notes.AddFor(blocker("choose-mode", "Choose --append or --rebuild for each topic that %v", err), name)
	}
	return mode
}

// hasLostUpdates reports whether Kafka may have values of a compacted topic whose successors have expired here.
func (p *planner) hasLostUpdates(local *meta.Topic, surveys []writeback.Survey) bool {
	return p.env.Config.Topic(local.Record.Configs).Compact && slices.ContainsFunc(surveys, writeback.Survey.SkipsWrites)
}

// tombstonesExpire reports whether compaction may have removed tombstones that were written here.
func (p *planner) tombstonesExpire(local *meta.Topic) bool {
	settings := p.env.Config.Topic(local.Record.Configs)
	if p.promotions(local.ID) > 0 { // a topic that is no longer compacted still has the gaps
		return p.sinceFailover(local) >= settings.DeleteRetentionMs
	}
	return settings.Compact
}

// sinceFailover returns the time since a topic's last promotion, or 0 if it has had none.
func (p *planner) sinceFailover(local *meta.Topic) types.Millis {
	rec, _ := p.image.Partition(local.ID, 0)
	if len(rec.Promotions) == 0 {
		return 0
	}
	return p.env.Node.Now() - rec.Promotions[len(rec.Promotions)-1].At
}

// tombstonesExpiredEarlier is tombstonesExpire under the delete.retention.ms of the failover, which Kafka still has.
func (p *planner) tombstonesExpiredEarlier(local *meta.Topic) bool {
	d := p.drafts[local.Record.Name]
	if d == nil || p.promotions(local.ID) == 0 {
		return false
	}
	earlier := writeback.Configs{Set: d.configs.Set, Inherited: d.configs.Inherited}.Number("delete.retention.ms")
	return earlier >= 0 && int64(p.sinceFailover(local)) >= earlier
}

// place plans a topic's partitions, and checks what that requires.
func (p *planner) place(t *meta.ReturnTopic, surveys []writeback.Survey) {
	if at := p.view.Topics[t.Name]; at != nil {
		earlier := p.earlier(t.Name)
		t.KafkaID = at.ID
		t.Recopy = !p.wasMirrored(t.Name, t.ID) || earlier != nil && earlier.Recopy
		switch more := len(at.Partitions) - len(surveys); {
		case more > 0 && t.Mode == meta.ModeRebuild && p.isRecreated(t.Name):
		case more > 0 && t.Mode == meta.ModeRebuild:
			p.requirePartitions(t.Name)
		case more > 0:
			p.notes.AddFor(noteExtraPartitions, t.Name)
		case more < 0 && t.Mode != meta.ModeRebuild:
			p.require(t.Name, acl.Alter)
		}
	}
	for _, s := range surveys {
		plan, recopy := writeback.Place(t.Mode, s)
		if t.Renumber {
			plan, recopy = writeback.PlaceRenumbered(t, s, p.earlier(t.Name), len(t.Partitions))
		}
		t.Partitions, t.Recopy = append(t.Partitions, plan), t.Recopy || recopy
		if t.Mode == meta.ModeRebuild || !t.Renumber && planrecord.Deletes(t.Mode, plan) {
			p.require(t.Name, acl.Delete)
			older := s.KafkaStart < min(s.Start, s.Tail)
			if older || s.TailBytes > 0 {
				p.checkSavers(t, int32(len(t.Partitions)-1))
			}
		}
		if !planrecord.Recreates(t.Mode) && s.Start < s.KafkaStart && len(s.Map) == 0 {
			p.notes.AddFor(noteOlderHere, t.Name)
		}
	}
}

// requirePartitions blocks a return until a topic has as many partitions here as at Kafka.
func (p *planner) requirePartitions(topic string) {
	command := fmt.Sprintf("tidemark topic alter %s --partitions %d", topic, len(p.view.Topics[topic].Partitions))
	p.notes.AddFor(blocker("extra-partitions", "A rebuild or an exactly-once application needs partitions that only Kafka has, of").
		Asks("Add them here.", command), topic)
}

// newPartitionsMax is how many partitions one request can create. Kafka's controller accepts 10,000
// metadata records for it, which include the topic's own and one for each config.
const newPartitionsMax = 9900

// checkNewPartitions blocks a topic that Kafka would not create or grow. Kafka cannot validate
// that while the old topic exists, and a rebuild would have deleted it by then.
func (p *planner) checkNewPartitions(t *meta.ReturnTopic) {
	added, at := len(t.Partitions), p.view.Topics[t.Name]
	if at != nil && !planrecord.Recreates(t.Mode) {
		added -= len(at.Partitions)
	}
	if added <= newPartitionsMax || p.view.Tidemark {
		return
	}
	remedy := "Create or grow these topics there in steps first"
	switch {
	case t.Past != nil:
		remedy = "Restore a copy here, without --to-source, of"
	case t.Mode == meta.ModeRebuild:
		remedy = "Choose --append for"
	}
	p.notes.AddFor(blocker("many-partitions", "Kafka cannot create more than %d partitions of a topic at once. %s",
		newPartitionsMax, remedy), t.Name)
}

// wasMirrored reports whether Kafka's topic is the one that the local topic was copied from.
func (p *planner) wasMirrored(name string, id types.TopicID) bool {
	at := p.view.Topics[name]
	return at != nil && p.ret.ClusterID == p.rec.SourceClusterID && host.IsSourceOfAll(p.image, id, at.ID)
}

// reserveVault adds what a topic will put in each broker's vault.
func (p *planner) reserveVault(t *meta.ReturnTopic, surveys []writeback.Survey) {
	// Truncated records move to the vault without a copy, and give way when they are mirrored again.
	movesInPlace := !t.Recopy && !t.MayExpire && localstate.FeatureLevel(p.env) >= meta.LevelFaithful
	for n, s := range surveys {
		rec, _ := p.image.Partition(t.ID, int32(n))
		for _, replica := range rec.Replicas {
			var own int64
			switch {
			case !t.Recopy:
				own = s.Backlog.Bytes
			case replica == rec.Leader || t.MayExpire || !planrecord.Recreates(t.Mode) && s.Start < s.KafkaStart:
				own = s.LogBytes
			}
			p.vaultNeed[replica] += s.TailBytes + own
			p.diskNeed[replica] += s.TailBytes
			if !movesInPlace {
				p.diskNeed[replica] += own
			}
		}
	}
}

// checkSavers blocks unless a majority of a partition's replicas can save what the return deletes at Kafka.
func (p *planner) checkSavers(t *meta.ReturnTopic, partition int32) {
	live, down := tasks.Followers(p.image, tasks.Part{TopicPartition: types.TopicPartition{Partition: partition}, ID: t.ID})
	switch {
	case len(down) == 0:
	case tasks.IsMajority(live, down):
		p.notes.AddFor(warning("node-down", "This cluster's node %d is down or out of sync, "+
			"so only %d replicas save what is deleted at Kafka in", *down[0].Follower, 1+len(live)), t.Name)
	default:
		p.notes.AddFor(blocker("nodes-down", "A majority of the replicas must save what is deleted at Kafka. "+
			"Start this cluster's node %d, or move its replicas with kafka-reassign-partitions.sh, or choose --append",
			*down[0].Follower), t.Name)
	}
}
