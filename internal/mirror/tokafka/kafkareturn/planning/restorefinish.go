package planning

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// planFinish plans the final settings of restored topics, and finds the records that retention will then delete.
func (p *restorePlanner) planFinish(ctx context.Context) (err error) {
	selected := writeback.SelectUnfinished(p.to.Unfinished, p.query.Topics)
	if len(selected) == 0 {
		return fmt.Errorf("mirror %s: no restored topic is waiting to be finished: %w", p.rec.Name, status.ErrState)
	}
	p.topics = planrecord.UnfinishedNames(selected)
	err = p.require(ctx, acl.Read, acl.DescribeConfigs, acl.AlterConfigs)
	if err != nil || p.draft.IsBlocked() {
		return err
	}
	err = p.readView(ctx, p.topics)
	if err != nil {
		return err
	}
	before, err := kafkastate.Read(ctx, p.kafka, kafkastate.Scope{Topics: p.topics, Configs: true, Groups: kafkastate.AllGroups})
	if err != nil {
		return err
	}
	for _, t := range selected {
		if err := p.addFinish(t, before); err != nil {
			return err
		}
	}
	err = source.Overlap(ctx, len(p.to.Finish), source.ValidationsAtOnce, func(i int) error {
		t := p.to.Finish[i]
		return p.validateFinish(ctx, t, before.Topics[t.Name])
	})
	if err != nil {
		return p.blockIfRejected(err)
	}
	facts, displaced, err := p.findExpiring(ctx, before.State)
	if err == nil && len(displaced) > 0 {
		p.deferSizeLimit(displaced)
		facts, _, err = p.findExpiring(ctx, before.State)
	}
	p.compared = p.draft.Difference(before.State, nil, facts)
	return err
}

// deferSizeLimit leaves the retention.bytes of topics for a later --finish, so that Kafka's cleaner can remove their fillers first.
func (p *restorePlanner) deferSizeLimit(topics []string) {
	const reason = "retention.bytes would delete records only because of the placeholders of compacted offsets. " +
		"Repeat --finish once Kafka's cleaner has removed those, which takes at least delete.retention.ms, or add --accept " + string(outcome.OlderRecords) + ". This concerns"
	isLimit := func(s meta.ReturnSetting) bool { return s.Key == writeback.RetentionBytes && !writeback.IsStale(s) }
	var deferred []string
	others := 0
	for i, t := range p.to.Finish {
		if slices.Contains(topics, t.Name) && slices.ContainsFunc(t.Settings, isLimit) {
			p.to.Finish[i].Settings, deferred = slices.DeleteFunc(slices.Clone(t.Settings), isLimit), append(deferred, t.Name)
		}
		others += len(p.to.Finish[i].Settings)
	}
	if others == 0 {
		p.draft.Notes.AddFor(note.Blocker.Of("fillers-remain").Says("The %s", reason), deferred...)
		return
	}
	p.draft.Notes.AddFor(note.Later.Of("fillers-remain").Asks("The size stays unlimited for now: the "+reason), deferred...)
}

// addFinish plans the settings of one topic that nobody has changed since its restore.
func (p *restorePlanner) addFinish(t meta.UnfinishedTopic, before kafkastate.Snapshot) error {
	at, exists := before.Topics[t.Name]
	switch {
	case !exists && t.KafkaID.IsZero() && len(p.query.Topics) > 0:
		return fmt.Errorf("%w: the source has no topic %s", mirrorconfig.ErrSpec, t.Name)
	case !exists || !t.KafkaID.IsZero() && at.ID != t.KafkaID:
		p.draft.Notes.AddFor(note.Outcome.Of("already-deleted").
			Says("These topics have been deleted since their restore, and need nothing more"), t.Name)
		p.to.Unfinished = slices.DeleteFunc(slices.Clone(p.to.Unfinished), func(u meta.UnfinishedTopic) bool { return u.Name == t.Name })
		return nil
	}
	var changed []string
	t.KafkaID = at.ID
	t.Settings, changed = writeback.StillPending(t.Settings, at.Own)
	p.to.Unfinished = writeback.Narrow(p.to.Unfinished, t)
	p.draft.Notes.AddFor(note.Warning.Of("settings-changed").Says("These settings of %s have been changed since its restore, "+
		"by hand or by a restart of Kafka, and stay. Check them", t.Name), changed...)
	p.to.Finish = append(p.to.Finish, t)
	return nil
}

// validateFinish asks whether the source accepts a topic's final settings, and adds the defaults that its own hide.
func (p *restorePlanner) validateFinish(ctx context.Context, t meta.UnfinishedTopic, at outcome.Topic) error {
	maps.Copy(at.Defaults, p.rehearsal().Defaults(ctx, p.view.Controller, t.Name, len(at.Ends), at.Replicas))
	if len(t.Settings) == 0 {
		return nil
	}
	return p.kafka.AlterConfigs(ctx, source.ConfigValues{t.Name: writeback.Values(t.Settings, writeback.After)}, true)
}

// findExpiring reads the source's logs up to the first record that the final retention keeps. It also
// returns the topics in which fillers make records expire, unless the operator has accepted that.
func (p *restorePlanner) findExpiring(ctx context.Context, before outcome.State) (facts outcome.Facts, displaced []string, err error) {
	after := outcome.After(before, p.ret, nil)
	expiry := tasks.Task{Kind: tasks.Expiry, Kafka: tasks.ConnectionOf(p.ret)}
	facts.Logs = map[types.TopicPartition]outcome.Log{}
	for _, t := range p.to.Finish {
		at := after.Topics[t.Name]
		final := writeback.Configs{Set: at.Own, Inherited: at.Defaults}.Retention()
		_, knowsAge := at.Setting(writeback.RetentionMs)
		_, knowsSize := at.Setting(writeback.RetentionBytes)
		changes := func(key string) bool { return at.Own[key] != before.Topics[t.Name].Own[key] }
		if !slices.ContainsFunc([]string{writeback.RetentionMs, writeback.RetentionBytes, writeback.CleanupPolicy}, changes) {
			continue
		}
		for n, end := range at.Ends {
			switch tp := (types.TopicPartition{Topic: t.Name, Partition: int32(n)}); {
			case !knowsAge || !knowsSize:
				facts.Logs[tp] = outcome.Log{Expired: end}
				p.draft.Notes.AddFor(note.Warning.Of("retention-unknown").Says("The source does not tell this user its default "+
					"retention, so the preview assumes that it deletes every record of"), t.Name)
			case final.Limited():
				expiry.Parts = append(expiry.Parts, tasks.Part{TopicPartition: tp, Final: &final})
			}
		}
	}
	p.progress.begin("finding the records that would expire")
	found, err := p.leaders.Dispatch(ctx, p.rec.Name, expiry, p.progress.follow(expiry))
	for _, r := range found.Results {
		facts.Logs[r.TopicPartition] = outcome.Log{Expired: r.Expired}
		if r.Displaced && !outcome.Accepted(p.ret.Accepted).Has(outcome.OlderRecords, r.Topic) {
			displaced = append(displaced, r.Topic)
		}
	}
	return facts, displaced, cmp.Or(err, found.Failure())
}
