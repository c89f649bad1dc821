package guestplan

import (
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
)

const throttledFollowers = "follower.replication.throttled.replicas"

// A message without a full stop is followed by the names that it applies to.
var (
	noteExtraPartitions = returnplan.Warning("extra-partitions",
		"Kafka has partitions that do not exist here, and they are left as they are")
	noteOlderHere = returnplan.Warning("older-here", "This cluster has records below Kafka's log start. "+
		"Kafka does not get them, and a standby without its own retention deletes them too")
	noteThrottled = returnplan.Warning("throttled", "Kafka's replication throttle also limits the copy, which can then "+
		"take much longer. If a reassignment has left it behind, remove "+throttledFollowers+" from")
	noteTruncate = returnplan.Routine("mode", "Kafka's replicas truncate their unmirrored records, which are then only in the "+
		"vault, and fetch those written here at the same offsets. An abort does not bring them back. That applies to")
	// An amendment tries again, because a broker can still show a copy that the follower has deleted.
	blockExisting = returnplan.Blocker("wait", "A follower creates all of its topics. Delete these at Kafka")
	noteRebuild   = returnplan.Routine("mode", "Kafka's topic is DELETED and recreated, as it was here. An abort does not bring it back")
)

// Place implements returnplan.Way.
func (w *way) Place(t *returnplan.TopicDraft) {
	t.ForecastWithoutFillers()
	t.Plan.RaisesEpochs = true
	if t.Copying != nil {
		placeAdded(t)
		return
	}
	plan := t.Plan
	plan.Mode = w.chooseMode(t)
	plan.Recopy = plan.Recreates() || !t.WasMirrored
	if t.At != nil {
		plan.KafkaID = t.At.ID
	}
	switch {
	case plan.Recreates():
	case t.At.Partitions > len(t.Surveys):
		t.Add(noteExtraPartitions)
	case t.At.Partitions < len(t.Surveys):
		t.Whole.Draft.Require(t.Name, acl.Alter)
	}
	if t.Whole.Request.Follow && t.At != nil {
		t.Add(blockExisting)
	}
	if plan.Mode == meta.ModeRebuild || t.Whole.Request.Follow {
		t.Whole.Draft.Require(t.Name, acl.Delete)
	}
	for n, s := range t.Surveys {
		placed := place(t, n)
		plan.Partitions = append(plan.Partitions, placed)
		losesOlder := planrecord.Empties(plan.Mode, placed) && returnplan.HasOlderAtKafka(s)
		if losesOlder || planrecord.Deletes(plan.Mode, placed) && s.TailBytes > 0 {
			t.CheckSavers(t.Partitions[n])
		}
		if !plan.StartsOver() && s.Start < s.KafkaStart && s.KafkaStart <= placed.Begin {
			t.Add(noteOlderHere)
		}
	}
}

func (w *way) chooseMode(t *returnplan.TopicDraft) string {
	switch {
	case t.At == nil:
		return meta.ModeCreate
	case t.IsRecreated:
		return meta.ModeRebuild
	case w.rewritten[t.Name] != "":
		return meta.ModeRewrite
	case slices.ContainsFunc(t.Surveys, hasOtherBatches):
		return meta.ModeTruncate
	}
	return meta.ModeContinue
}

// hasOtherBatches reports whether Kafka has a tail, or records that an aborted return has written as its client.
func hasOtherBatches(s writeback.Survey) bool { return s.Identical < s.KafkaEnd }

// place decides where the guest truncates a partition.
func place(t *returnplan.TopicDraft, n int) meta.ReturnPartition {
	s := t.Surveys[n]
	p := meta.ReturnPartition{Tail: s.Tail, End: s.KafkaEnd, Goal: s.End}
	if !t.Plan.StartsOver() {
		p.Begin, p.Verified = s.Identical, s.Identical
	}
	if !t.Plan.Recreates() {
		p.KafkaStart = s.KafkaStart
	}
	if s.Start > p.Begin {
		p.Trim = s.Start
	}
	if !t.Plan.Recreates() && t.Copying == nil {
		p.Assignment = slices.Clone(t.Whole.Facts.Kafka.Access[t.Name].Placement[int32(n)])
	}
	return p
}

// placeAdded keeps the partitions of a topic that is being copied, and places those that have been added since.
func placeAdded(t *returnplan.TopicDraft) {
	plan := t.Plan
	plan.Mode, plan.KafkaID = meta.ModeContinue, t.Copying.KafkaID
	plan.Partitions = slices.Clone(t.Copying.Partitions)
	if t.At == nil || t.At.ID != plan.KafkaID {
		t.Add(returnplan.Blocker("replaced", "Abort the return, because somebody has deleted at Kafka"))
	} else if t.At.Partitions < len(t.Surveys) {
		t.Whole.Draft.Require(t.Name, acl.Alter)
	}
	for n := len(plan.Partitions); n < len(t.Surveys); n++ {
		plan.Partitions = append(plan.Partitions, place(t, n))
		if hasOtherBatches(t.Surveys[n]) {
			t.Add(returnplan.Blocker("added-records", "Kafka has records of its own in partitions that were added here. "+
				"Abort the return, and preview another for"))
		}
	}
}

// Adapt implements returnplan.Way.
func (w *way) Adapt(t *returnplan.TopicDraft, _ writeback.Forecast) {
	if t.Target.Failure == nil {
		t.PlanSettings(writeback.Needs{Guest: true, Follower: t.Whole.Request.Follow})
		if !t.Plan.Recreates() && t.Target.Configs.Set[throttledFollowers] != "" {
			t.Add(noteThrottled)
		}
	}
	switch t.Plan.Mode {
	case meta.ModeCreate:
		t.Add(returnplan.Detail("mode", "Created at Kafka with replication factor %d", t.Plan.Replicas))
	case meta.ModeRebuild:
		t.Add(noteRebuild)
	case meta.ModeRewrite:
		t.Add(returnplan.Detail("mode", "Emptied at Kafka and copied in full, because %s", w.rewritten[t.Name]))
	case meta.ModeTruncate:
		t.Add(noteTruncate)
	}
	if why := whyRewritten(t); why != "" && t.Copying == nil && !t.Plan.StartsOver() {
		w.rewritten[t.Name] = why
	}
}
