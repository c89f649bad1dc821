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
	noteDefaultsOnTopics = warning("defaults-on-topics", "Kafka does not let the return set these defaults on all of "+
		"its brokers, so only the returned topics get them, as their own settings")
	noteDefaultsShared = warning("defaults-on-topics", "Kafka has other topics, or may hide some from this user, "+
		"so only the returned topics get these defaults of the source, as their own settings")
	noteDefaultsDelete = warning("defaults-delete", "These defaults could delete records of Kafka's other topics, "+
		"so only the returned topics get them, as their own settings")
)

// planDefaults chooses the defaults to set at Kafka.
func planDefaults(p *planning) {
	d := p.draft
	for _, wanted := range p.facts.Defaults {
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
func (p *planning) newDefaults() map[string]string {
	values := map[string]string{}
	for _, wanted := range p.facts.Defaults {
		if slices.Contains(p.draft.Return.Defaults, wanted.Setting) {
			values[wanted.TopicKey] = wanted.Setting.After
		}
	}
	return values
}

// checkTarget blocks if Kafka cannot have the topic at all.
func (t *topic) checkTarget() {
	d := t.p.draft
	for _, key := range t.target.UnknownLimits {
		t.add(warning("retention-unknown", "The source's last %s is unknown, so Kafka gets the standby's", key))
	}
	if int(t.target.Replicas) > d.Kafka.Brokers && t.at != nil {
		t.add(blocker("few-brokers", "Too few Kafka brokers are running to recreate"))
	}
	if !t.target.Failure.Is(errcode.TopicAuthorizationFailed) {
		d.Reject(t.target.Failure)
		return
	}
	if _, collides := planrecord.NamesakesOf(d.Changes.Topics.Items).Of(t.Name); collides {
		t.add(blocker("rejected", "A topic whose name collides with a deleted one is validated under a longer name. "+
			"Grant Create and DescribeConfigs on these topic prefixes"))
		return
	}
	d.Deny(acl.Create, OnTopic(t.Name), "topics")
	d.Permissions.Needed.Add(OnTopic(t.Name), acl.AlterConfigs) // its settings cannot be planned yet
}

// planSettings decides the topic's settings during the copy and afterwards, as far as Kafka accepts them.
func (t *topic) planSettings(f writeback.Forecast) {
	d, plan, defaults := t.p.draft, t.plan, t.p.newDefaults()
	q := FitQuestion{
		Topic: t.Name, Partitions: len(plan.Partitions), Replicas: t.target.Replicas, Configs: t.target.Configs,
		IsNew: !t.WasMirrored, IsUnrehearsed: outcome.Accepted(d.Return.Accepted).Has(outcome.Unrehearsed, t.Name),
		Needs: writeback.Needs{
			BatchBytes: max(f.LargestBatch, t.BatchBytes), Replicas: t.target.Replicas, Keyless: f.Keyless > 0, Trims: plan.Pads(),
			Gaps: slices.ContainsFunc(t.surveys, func(s writeback.Survey) bool { return s.Backlog.Gaps > 0 }),
		},
	}
	if plan.Recreates() {
		q.Mode = plan.Mode
	} else {
		q.Needs.Replicas = leastReplicas(d.Kafka.Access[t.Name])
	}
	for _, key := range slices.Sorted(maps.Keys(defaults)) { // they must not change a value that the topic only inherits
		if !writeback.SameValue(q.Configs.Final(key), defaults[key]) {
			q.Configs.Pinned = append(slices.Clip(q.Configs.Pinned), key)
		}
	}
	planned, unknown := writeback.Settings(q.Configs, q.Needs)
	d.Notes.AddFor(warning("unknown-settings", "Kafka does not know these topic settings, so they are left out"), unknown...)
	plan.Settings = planned
	plan.Replicas = t.target.Replicas
	plan.LargestBatch = f.LargestBatch
	if len(planned) > 0 {
		d.Require(t.Name, acl.AlterConfigs)
	}
	fit := ask(t.p.draft, t.p.facts.Known.Fits, q)
	d.ApplyFit(plan, fit, t.p.facts.IsSource())
	final := q.Configs
	final.Wanted = maps.Clone(final.Wanted)
	for key := range fit.Lacking {
		delete(final.Wanted, key)
	}
	if !plan.Recreates() {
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
	plan.UnderRetention = writeback.CanPostpone(plan, final, t.surveys, t.p.facts.Now)
	if plan.Recreates() || len(writeback.Applied(*plan)) > 0 {
		pause := PauseOperator("return has ended")
		if t.p.facts.Kafka.ShowsNoOperator { // the return still halts if somebody reverts its settings
			pause.Severity = note.Detail
		}
		t.add(pause)
	}
	if plan.UnderRetention {
		t.add(notePostponed)
	}
}

// PauseOperator asks the operator to pause any topic operator until something has happened.
func PauseOperator(until string) note.Note {
	return notePauseOperator.Explains("If Strimzi or another topic operator manages these topics, pause it until the "+
		"%s, and give it their final settings. It would revert the settings that protect the records of", until)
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
		d.Notes.AddFor(warning(codes[key], "Kafka's policy would not allow their %s again, "+
			"so it stays in force during the copy of", key), t.Name)
	}
	for _, s := range t.Settings {
		if forbidden, isReplaced := fit.Forbidden[s.Key]; isReplaced {
			d.Notes.AddFor(detail("substitute", "Kafka forbids %s=%s, so the temporary value is %s for",
				s.Key, forbidden, s.During), t.Name)
		}
	}
	if fit.IsUnplaced && hadTopic && d.Kafka.Brokers > int(t.Replicas) {
		d.Notes.AddFor(detail("placement", "Kafka chooses the brokers of these topics. "+
			"Reassign them afterwards if they belong on particular ones"), t.Name)
	}
	d.Reject(fit.Rejection)
}

func lacksSetting(key, value string) note.Note {
	return warning("setting-lost", "These topics will LACK %s=%s, because Kafka rejects it or has the topic without it", key, value)
}

// explainLacking is for a topic at Kafka that takes the place of the source's original topic. It warns where the
// replication factor or a setting will differ from the original's.
func explainLacking(t *topic, fit Fit) {
	if t.Original.Replicas == 0 {
		if t.Promotions > 0 || t.p.facts.Early {
			t.add(warning("original-unknown",
				"The source's replication factor and uncopied settings, such as min.insync.replicas and tiering, "+
					"were not recorded. Check them afterwards on"))
		}
		return
	}
	if replicas := cmp.Or(t.target.Replicas, t.p.facts.Kafka.Access[t.Name].Replicas); replicas != t.Original.Replicas {
		t.add(warning("replicas", "The replication factor was %d at the source, and will be %d for", t.Original.Replicas, replicas))
	}
	for _, key := range slices.Sorted(maps.Keys(t.Original.Configs)) {
		value := t.Original.Configs[key]
		if _, isNamed := fit.Lacking[key]; !isNamed && !writeback.SameValue(t.target.Configs.Final(key), value) {
			t.add(lacksSetting(key, value))
		}
	}
}

// leastReplicas returns the smallest replication factor of a topic's partitions.
func leastReplicas(at Access) int16 {
	for _, c := range at.InSync {
		at.Replicas = min(at.Replicas, int16(c.Replicas))
	}
	return at.Replicas
}

// waitForISR stands for the blocker of checkISR, which ends when the replicas of a starting Kafka have caught up.
var waitForISR = returnapi.ReturnWait{For: "the shortage of in-sync replicas"}

// checkISR blocks if Kafka would reject acks=all.
func checkISR(t *topic, minISR int64) {
	for _, c := range t.p.facts.Kafka.Access[t.Name].InSync {
		if int64(c.InSync) < min(minISR, int64(c.Replicas)) {
			t.p.draft.Notes.AddFor(blocker("min-isr", "Kafka has fewer in-sync replicas than min.insync.replicas and would "+
				"reject the records; start its brokers or wait for them"), t.partition(int(c.Partition)).String())
			if !slices.Contains(t.p.shown.Waits, waitForISR) {
				t.p.shown.Waits = append(t.p.shown.Waits, waitForISR)
			}
		}
	}
}
