package planning

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/clientplan"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/protocol/source"
)

// restoredSettings plans the settings of restored topics.
type restoredSettings struct {
	*reader
	draft *returnplan.Draft
	query status.SourceRestoreRequest
	to    *meta.ToSource
}

// restoredTopic is one topic on its way through restoredSettings.plan.
type restoredTopic struct {
	*meta.ReturnTopic
	past status.RestoredTopic
	// defaults are the settings that the source would give to a new topic.
	defaults map[string]string
	// fitter is nil if the topic cannot be created at all.
	fitter    *fitter
	rejection *returnplan.Failure
}

// plan decides the restored topics' settings and replicas, and has the source validate them. It adds the source's
// defaults to the state before the restore. The steps that send requests run for many topics at once.
func (p restoredSettings) plan(ctx context.Context, past []status.RestoredTopic, before kafkastate.Snapshot) error {
	topics, names := make([]restoredTopic, len(past)), make([]string, len(past))
	for i := range past {
		topics[i] = restoredTopic{ReturnTopic: &p.ret.Topics[i], past: past[i]}
		names[i] = past[i].Of
	}
	forAll := func(step func(context.Context, *restoredTopic) error) error {
		return source.Overlap(ctx, len(topics), source.ValidationsAtOnce, func(i int) (err error) {
			topics[i].rejection, err = rejectionOf(step(ctx, &topics[i]))
			return err
		})
	}
	originals, err := kafkaadmin.Describe(ctx, p.kafka, names) // each may be deleted or denied
	if err != nil {
		return err
	}
	if err := forAll(p.readDefaults); err != nil {
		return err
	}
	for i := range topics {
		if err := p.planTopic(&topics[i], before, originals[names[i]].Set); err != nil {
			return err
		}
	}
	topics = slices.DeleteFunc(topics, func(t restoredTopic) bool { return t.fitter == nil })
	if err := forAll(p.fit); err != nil {
		return err
	}
	for _, t := range topics {
		if t.rejection == nil && p.to.Replace {
			p.draft.Notes.AddFor(clientplan.PauseOperator("restore has been finished with --finish"), t.Name)
		}
		p.draft.ApplyFit(t.ReturnTopic, t.fitter.fit, true)
		p.draft.Reject(t.rejection)
	}
	return nil
}

// readDefaults finds a topic's replication factor and default settings.
func (p restoredSettings) readDefaults(ctx context.Context, t *restoredTopic) error {
	fresh := source.NewTopic{Name: t.Name, Partitions: int32(len(t.Partitions)), Replicas: -1}
	defaults, err := p.kafka.ValidateTopic(ctx, p.view.Controller, fresh)
	exists := p.view.Topics[t.Name] != nil
	if err != nil && !(exists && source.CodeOf(err) == errcode.TopicAlreadyExists) {
		return err
	}
	t.Replicas = p.restoredReplicas(t.past, defaults.Replicas)
	if int(t.Replicas) > len(p.view.Brokers) {
		return nil
	}
	if p.query.ReplicationFactor > 0 { // a provider may put its own in place of it
		fresh.Replicas = t.Replicas
		if granted, err := p.validateCreation(ctx, fresh); err == nil && granted.Replicas > 0 {
			t.Replicas = granted.Replicas
		}
	}
	t.defaults = defaults.Configs
	if exists {
		t.defaults = p.rehearsal().Defaults(ctx, p.view.Controller, t.Name, len(t.Partitions), t.Replicas)
	}
	return nil
}

// planTopic decides a topic's settings, or adds the blocker that prevents its creation.
func (p restoredSettings) planTopic(t *restoredTopic, before kafkastate.Snapshot, original map[string]string) error {
	p.draft.CheckNewPartitions(t.ReturnTopic)
	switch {
	case t.rejection.Is(errcode.TopicAuthorizationFailed):
		p.draft.Deny(acl.Create, returnplan.OnTopic(t.Name), "topics")
		return nil
	case t.rejection != nil:
		p.draft.Reject(t.rejection)
		return nil
	case int(t.Replicas) > len(p.view.Brokers):
		p.draft.Notes.AddFor(note.Blocker.Of("few-brokers").Says("Too few brokers are running at the source for %d replicas of",
			t.Replicas), t.Name)
		return nil
	}
	at, exists := before.Topics[t.Name]
	if exists {
		maps.Copy(at.Defaults, t.defaults)
		t.defaults = at.Defaults
		p.planOld(t.ReturnTopic, at)
	} else {
		at.Defaults = t.defaults
		before.Topics[t.Name] = at
	}
	if len(at.Defaults) == 0 {
		return fmt.Errorf("no default configs came from the source for topic %s", t.Name)
	}
	p.decideSettings(t.ReturnTopic, t.past, at, original)
	t.fitter = newFitter(p.reader, t.ReturnTopic)
	return nil
}

// fit has the source validate a topic's settings and brokers.
func (p restoredSettings) fit(ctx context.Context, t *restoredTopic) error {
	final := writeback.Configs{Inherited: t.defaults, Set: map[string]string{}}
	for key, value := range writeback.OwnValues(t.ReturnTopic) {
		if value != nil {
			final.Set[key] = *value
		}
	}
	isUnrehearsed := outcome.Accepted(p.query.Accept).Has(outcome.Unrehearsed, t.Name)
	if err := t.fitter.validate(ctx, final.Retention().Ms, t.defaults, isUnrehearsed); err != nil {
		return err
	}
	return t.fitter.place(ctx, t.past.Of)
}

// copyNeeds leaves out what only the staged logs show: larger batches, and records without a key.
func (p restoredSettings) copyNeeds(local map[string]string, replicas int16, pads bool) writeback.Needs {
	here := p.env.Config.Topic(local)
	return writeback.Needs{BatchBytes: int64(min(here.MaxMessageBytes, here.SegmentBytes)), Replicas: replicas, Trims: pads}
}

// presentCopy returns the settings of the standby's topic of a name, or nil.
func (p restoredSettings) presentCopy(name string) map[string]string {
	if local, here := p.image.TopicByName(name); here {
		return local.Record.Configs
	}
	return nil
}

// planOld records how an abort would recreate the topic that the restore deletes.
func (p restoredSettings) planOld(t *meta.ReturnTopic, at outcome.Topic) {
	configs := writeback.Configs{Set: at.Own, Inherited: at.Defaults, Recreated: true}
	settings, _ := writeback.Settings(configs, p.copyNeeds(p.presentCopy(t.Name), at.Replicas, true))
	t.Past.Old = &meta.OldTopic{Span: meta.SavedTopic{ID: at.ID, Starts: at.Starts, Ends: at.Ends}, Replicas: at.Replicas, Settings: settings}
	t.Past.Old.Placement = p.placement(t.Name, len(at.Ends), at.Replicas)
	local, here := p.image.TopicByName(t.Name)
	if !here || !localstate.IsSameTopic(p.image, local.ID, at.ID) || p.rec.Want != meta.WantRunning {
		p.draft.Notes.AddFor(note.Warning.Of("no-undo").Says("The standby is not copying these topics, "+
			"so --abort may be unable to put them back once they are deleted"), t.Name)
	}
}

// decideSettings gives a topic the source's own settings of the chosen time, with retention and
// compaction turned off until the restore is finished.
func (p restoredSettings) decideSettings(
	t *meta.ReturnTopic, past status.RestoredTopic, at outcome.Topic, original map[string]string,
) {
	own, unknown := p.sourceSettings(past, at.Defaults, original)
	c := writeback.Configs{Set: at.Own, Inherited: at.Defaults, Wanted: maps.Clone(own), Recreated: true}
	for key, value := range keepEverything(outcome.Topic{Own: own, Defaults: at.Defaults}, unknown) {
		c.Wanted[key] = value
		if slices.Contains(unknown, writeback.CleanupPolicy) {
			p.draft.Notes.AddFor(note.Warning.Of("policy-unknown").Says("The history does not have the source's cleanup.policy, "+
				"so retention and compaction stay off until you set all three yourself, on"), t.Name)
			continue
		}
		if slices.Contains(unknown, key) {
			p.draft.Notes.AddFor(note.Warning.Of("retention-unknown").Says(
				"The history does not have the source's %s, so it stays unlimited on", key), t.Name)
			continue
		}
		var final *string
		if earlier, set := own[key]; set {
			final = &earlier
		}
		s := writeback.NewSetting(key, &value, &value, final)
		t.Past.Final = append(t.Past.Final, s)
	}
	// At the chosen time, the topic may have been waiting for an earlier restore to be finished.
	waiting, _ := writeback.StillPending(writeback.PendingOf(p.to.Unfinished, past.Of, p.sourceID(past)), own)
	for _, s := range waiting {
		if !slices.ContainsFunc(t.Past.Final, func(other meta.ReturnSetting) bool { return other.Key == s.Key }) {
			t.Past.Final = append(t.Past.Final, s)
		}
	}
	slices.SortFunc(t.Past.Final, func(a, b meta.ReturnSetting) int { return strings.Compare(a.Key, b.Key) })
	c.Pinned = slices.Collect(maps.Keys(c.Wanted))
	c.Removed = slices.DeleteFunc(slices.Collect(maps.Keys(at.Own)), func(key string) bool { return slices.Contains(c.Pinned, key) })
	if p.to.Replace {
		c.Stale = slices.AppendSeq([]string{writeback.MaxBytes, writeback.Compression}, maps.Keys(p.presentCopy(t.Name)))
	}
	var unsupported []string
	t.Settings, unsupported = writeback.Settings(c, p.copyNeeds(past.Configs, t.Replicas, t.Pads()))
	p.draft.Notes.AddFor(note.Warning.Of("unknown-settings").Says(
		"The source does not know these topic settings, so they are left out"), unsupported...)
}

// sourceID returns the id that a restored topic had at the source, if an earlier restore created it.
func (p restoredSettings) sourceID(past status.RestoredTopic) types.TopicID {
	for _, t := range p.to.Unfinished {
		if t.Name == past.Of && localstate.IsSameTopic(p.image, past.TopicID, t.KafkaID) {
			return t.KafkaID
		}
	}
	return past.TopicID
}

// keepEverything returns the settings that stop retention and compaction of a topic.
func keepEverything(t outcome.Topic, unknown []string) map[string]string {
	policy, known := t.Setting(writeback.CleanupPolicy)
	known = known && !slices.Contains(unknown, writeback.CleanupPolicy)
	values := map[string]string{}
	if !known || strings.Contains(policy, "delete") {
		values[writeback.RetentionMs], values[writeback.RetentionBytes] = "-1", "-1"
	}
	if !known || strings.Contains(policy, "compact") {
		never := strconv.FormatInt(math.MaxInt64, 10)
		values[writeback.CompactionLag], values[writeback.MaxCompactionLag] = never, never
	}
	maps.DeleteFunc(values, func(key, value string) bool {
		present, _ := t.Setting(key)
		return present == value && !slices.Contains(unknown, key)
	})
	return values
}

// sourceSettings returns the settings that the source's topic had, and the keys for retention that
// are unknown. A history from release 0.3.0 has only the standby's settings; the keys for which
// those say nothing about the source are then taken from the original topic as it is now.
func (p restoredSettings) sourceSettings(
	past status.RestoredTopic, defaults, original map[string]string,
) (own map[string]string, unknown []string) {
	policy := topicconfig.Policy{Node: p.env.Config, Mirror: p.settings}
	isCopied := func(key string) bool {
		_, stored := past.Configs[key]
		ownRetention := topicconfig.IsRetention(key) && (policy.Overrides(key, past.Configs, nil) || !stored && p.env.Config.SetsTopicDefault(key))
		return !ownRetention && !slices.Contains(p.settings.ConfigExclude, key)
	}
	own, copiedKeys := map[string]string{}, lifetimeKeys
	if past.Source != nil {
		maps.Copy(own, past.Source.Configs)
	} else {
		copiedKeys = slices.AppendSeq(slices.Clone(lifetimeKeys), maps.Keys(past.Configs))
		for key, value := range original {
			if !topicconfig.IsRetention(key) && (!isCopied(key) || !config.IsTopicValue(key, value)) {
				own[key] = value
			}
		}
		unknown = slices.DeleteFunc([]string{writeback.RetentionMs, writeback.RetentionBytes}, isCopied)
		if !isCopied(writeback.CleanupPolicy) && !p.isOriginal(past) {
			unknown = append(unknown, writeback.CleanupPolicy)
		}
	}
	// A broker default that has changed since must not decide what the topic keeps.
	for _, key := range copiedKeys {
		_, set := own[key]
		earlier := p.env.Config.PastTopicText(past.Configs, key)
		if fallback, known := defaults[key]; !set && isCopied(key) && !(known && writeback.SameValue(fallback, earlier)) {
			own[key] = earlier
		}
	}
	maps.DeleteFunc(own, func(key, _ string) bool { return strings.HasSuffix(key, ".throttled.replicas") })
	return writeback.WithoutFreeze(own), unknown
}

// isOriginal reports whether the source still has the topic of the chosen time.
func (p restoredSettings) isOriginal(past status.RestoredTopic) bool {
	local, here := p.image.TopicByName(past.Of)
	isAtSource := p.facts.Kafka.Access[past.Of].Replicas > 0
	return here && isAtSource && local.ID == past.TopicID && !localstate.IsOrphaned(p.image, local.ID)
}

// restoredReplicas returns the original's replication factor. A recreated topic may have got
// the default by accident, so it counts only as a minimum.
func (p restoredSettings) restoredReplicas(past status.RestoredTopic, byDefault int16) int16 {
	present := p.facts.Kafka.Access[past.Of].Replicas
	local, here := p.image.TopicByName(past.Of)
	switch {
	case p.query.ReplicationFactor > 0:
		return p.query.ReplicationFactor
	case p.isOriginal(past):
		return present
	case past.Source != nil && past.Source.Replicas > 0:
		return max(present, past.Source.Replicas)
	case !here:
		return cmp.Or(present, byDefault)
	}
	if rec, _ := p.image.Partition(local.ID, 0); rec != nil {
		present = max(present, int16(min(len(rec.Target()), len(p.view.Brokers))))
	}
	return max(present, byDefault)
}
