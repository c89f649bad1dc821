package returnplan

import (
	"cmp"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
)

// A broker default that Kafka lacks is planned as settings of the topics, so that it counts in every forecast.
// With meta.CarryChanges, it then becomes Kafka's default, and those settings are removed.

var (
	noteSetsDefaults = note.Outcome.Of("defaults").Says("It sets these defaults, which apply here, on all of " +
		"Kafka's brokers in place of any values of their own")
	noteDefaultsOnTopics = Warning("defaults-on-topics", "Kafka does not let the return set these defaults on all of "+
		"its brokers, so only the returned topics get them, as their own settings")
	noteDefaultsShared = Warning("defaults-on-topics", "Kafka has other topics, or may hide some from this user, "+
		"so only the returned topics get these defaults of the source, as their own settings")
	noteDefaultsDelete = Warning("defaults-delete", "These defaults could delete records of Kafka's other topics, "+
		"so only the returned topics get them, as their own settings")
)

// planDefaults chooses the defaults to set at Kafka.
func planDefaults(p *Planning) {
	d := p.Draft
	for _, wanted := range p.Facts.Defaults {
		switch text := wanted.Setting.Key + "=" + wanted.Setting.After; {
		case wanted.IsShared:
			d.Notes.AddFor(noteDefaultsShared, text)
		case wanted.DeletesSooner:
			d.Notes.AddFor(noteDefaultsDelete, text)
		case wanted.IsRejected:
			d.Notes.AddFor(noteDefaultsOnTopics, text)
		case !p.carries(meta.CarryChanges):
			p.leave("the default %s for other topics than the returned ones", text)
		default:
			d.Return.Defaults = append(d.Return.Defaults, wanted.Setting)
			if wanted.Replaces != "" {
				text += " (" + wanted.Replaces + ")"
			}
			d.Notes.AddFor(noteSetsDefaults, text)
		}
	}
}

// newDefaults returns the values that Kafka's topics inherit from the plan's defaults, by key.
func (p *Planning) newDefaults() map[string]string {
	values := map[string]string{}
	for _, wanted := range p.Facts.Defaults {
		if slices.Contains(p.Draft.Return.Defaults, wanted.Setting) {
			values[wanted.TopicKey] = wanted.Setting.After
		}
	}
	return values
}

// checkTarget blocks if Kafka cannot have the topic at all.
func (t *TopicDraft) checkTarget() {
	d := t.Whole.Draft
	for _, key := range t.Target.UnknownLimits {
		t.Add(Warning("retention-unknown", "The source's last %s is unknown, so Kafka gets the standby's", key))
	}
	if int(t.Target.Replicas) > d.Kafka.Brokers && t.At != nil {
		t.Add(Blocker("few-brokers", "Too few Kafka brokers are running to recreate"))
	}
	if !t.Target.Failure.Is(errcode.TopicAuthorizationFailed) {
		d.Reject(t.Target.Failure)
		return
	}
	if _, collides := planrecord.NamesakesOf(d.Changes.Topics.Items).Of(t.Name); collides {
		t.Add(Blocker("rejected", "A topic whose name collides with a deleted one is validated under a longer name. "+
			"Grant Create and DescribeConfigs on these topic prefixes"))
		return
	}
	d.Deny(acl.Create, OnTopic(t.Name), "topics")
	d.Permissions.Needed.Add(OnTopic(t.Name), acl.AlterConfigs) // its settings cannot be planned yet
}

// PlanSettings decides the topic's settings during a copy with some needs and afterwards, as far as Kafka accepts them.
// It returns the final ones.
func (t *TopicDraft) PlanSettings(needs writeback.Needs) writeback.Configs {
	d, plan, defaults := t.Whole.Draft, t.Plan, t.Whole.newDefaults()
	q := FitQuestion{
		Topic: t.Name, Partitions: len(plan.Partitions), Replicas: t.Target.Replicas, Configs: t.Target.Configs,
		IsNew: !t.WasMirrored, IsUnrehearsed: outcome.Accepted(d.Return.Accepted).Has(outcome.Unrehearsed, t.Name), Needs: needs,
	}
	if plan.Recreates() {
		q.Mode = plan.Mode
	} else {
		q.Needs.Replicas = LeastReplicas(d.Kafka.Access[t.Name])
	}
	for _, key := range slices.Sorted(maps.Keys(defaults)) { // they must not change a value that the topic only inherits
		if !writeback.SameValue(q.Configs.Final(key), defaults[key]) {
			q.Configs.Pinned = append(slices.Clip(q.Configs.Pinned), key)
		}
	}
	planned, unknown := writeback.Settings(q.Configs, q.Needs)
	d.Notes.AddFor(Warning("unknown-settings", "Kafka does not know these topic settings, so they are left out"), unknown...)
	plan.Settings = planned
	plan.Replicas = t.Target.Replicas
	if len(planned) > 0 {
		d.Require(t.Name, acl.AlterConfigs)
	}
	fit := Ask(t.Whole.Draft, t.Whole.Facts.Known.Fits, q)
	d.ApplyFit(plan, fit, t.Whole.Facts.IsSource())
	final := q.Configs
	final.Wanted = maps.Clone(final.Wanted)
	for key := range fit.Lacking {
		delete(final.Wanted, key)
	}
	if !plan.Recreates() && !needs.Guest {
		checkISR(t, final.Number(writeback.MinISR))
	}
	if !t.WasMirrored {
		explainLacking(t, fit)
	}
	after := writeback.Values(plan.Settings, writeback.After)
	for _, key := range slices.Sorted(maps.Keys(defaults)) {
		value, changes := after[key]
		if present, isSet := final.Set[key]; isSet && !changes { // an aborted return has given it to the topic
			value = &present
		}
		if !slices.Contains(t.OwnKeys, key) && writeback.IsApplied(value, new(defaults[key])) {
			plan.Defaulted = append(plan.Defaulted, key)
		}
	}
	return final
}

// ApplyFit gives a topic what Kafka accepts, and says where that differs from the plan. hadTopic is set if Kafka is the
// cluster on whose brokers the topic used to be.
func (d *Draft) ApplyFit(t *meta.ReturnTopic, fit Fit, hadTopic bool) {
	if fit.Settings != nil {
		t.Settings = slices.Concat(fit.Settings)
	}
	t.Placement = fit.Placement
	for _, key := range slices.Sorted(maps.Keys(fit.Lacking)) {
		d.Notes.AddFor(lacksSetting(key, fit.Lacking[key]), t.Name)
	}
	codes := map[string]string{writeback.RetentionMs: "retention-stays", writeback.SegmentMs: "segment-age-stays"}
	for _, key := range fit.Irreversible {
		d.Notes.AddFor(Warning(codes[key], "Kafka's policy would not allow their %s again, "+
			"so it stays in force during the copy of", key), t.Name)
	}
	for _, s := range t.Settings {
		if forbidden, isReplaced := fit.Forbidden[s.Key]; isReplaced {
			d.Notes.AddFor(Detail("substitute", "Kafka forbids %s=%s, so the temporary value is %s for",
				s.Key, forbidden, s.During), t.Name)
		}
	}
	if fit.IsUnplaced && hadTopic && d.Kafka.Brokers > int(t.Replicas) {
		d.Notes.AddFor(Detail("placement", "Kafka chooses the brokers of these topics. "+
			"Reassign them afterwards if they belong on particular ones"), t.Name)
	}
	d.Reject(fit.Rejection)
}

func lacksSetting(key, value string) note.Note {
	return Warning("setting-lost", "These topics will LACK %s=%s, because Kafka rejects it or has the topic without it", key, value)
}

// explainLacking is for a topic at Kafka that takes the place of the source's original topic. It warns where the
// replication factor or a setting will differ from the original's.
func explainLacking(t *TopicDraft, fit Fit) {
	if t.Original.Replicas == 0 {
		if t.Promotions > 0 || t.Whole.Facts.Early {
			t.Add(Warning("original-unknown",
				"The source's replication factor and uncopied settings, such as min.insync.replicas and tiering, "+
					"were not recorded. Check them afterwards on"))
		}
		return
	}
	if replicas := cmp.Or(t.Target.Replicas, t.Whole.Facts.Kafka.Access[t.Name].Replicas); replicas != t.Original.Replicas {
		t.Add(Warning("replicas", "The replication factor was %d at the source, and will be %d for", t.Original.Replicas, replicas))
	}
	for _, key := range slices.Sorted(maps.Keys(t.Original.Configs)) {
		value := t.Original.Configs[key]
		if _, isNamed := fit.Lacking[key]; !isNamed && !writeback.SameValue(t.Target.Configs.Final(key), value) {
			t.Add(lacksSetting(key, value))
		}
	}
}

// LeastReplicas returns the smallest replication factor of a topic's partitions.
func LeastReplicas(at Access) int16 {
	for _, c := range at.InSync {
		at.Replicas = min(at.Replicas, int16(c.Replicas))
	}
	return at.Replicas
}

// waitForISR stands for the blocker of checkISR, which ends when the replicas of a starting Kafka have caught up.
var waitForISR = returnapi.ReturnWait{For: "the shortage of in-sync replicas"}

// checkISR blocks if Kafka would reject acks=all.
func checkISR(t *TopicDraft, minISR int64) {
	for _, c := range t.Whole.Facts.Kafka.Access[t.Name].InSync {
		if int64(c.InSync) < min(minISR, int64(c.Replicas)) {
			t.Whole.Draft.Notes.AddFor(Blocker("min-isr", "Kafka has fewer in-sync replicas than min.insync.replicas and would "+
				"reject the records; start its brokers or wait for them"), t.Partition(int(c.Partition)).String())
			if !slices.Contains(t.Whole.Shown.Waits, waitForISR) {
				t.Whole.Shown.Waits = append(t.Whole.Shown.Waits, waitForISR)
			}
		}
	}
}
