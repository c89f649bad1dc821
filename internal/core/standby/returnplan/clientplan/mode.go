package clientplan

import (
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
)

// A topic is continued if Kafka's log is a prefix of the one here. Otherwise the operator chooses between an append and
// a rebuild, and the preview recommends the rebuild.

// Question implements returnplan.Way.
func (w *way) Question(p *returnplan.Planning, topic string) returnplan.TargetQuestion {
	return returnplan.TargetQuestion{Topic: topic, Rebuild: planrecord.Has(p.Request.Rebuild, topic)}
}

// Place implements returnplan.Way.
func (w *way) Place(t *returnplan.TopicDraft) {
	if t.Copying != nil {
		placeAdded(t)
		return
	}
	t.Plan.Mode = chooseMode(t)
	w.chooseNumbering(t)
	forecastWithoutFillers(t)
	place(t)
}

// placeAdded keeps the partitions of a topic that is being copied, and places those that have been added since.
func placeAdded(t *returnplan.TopicDraft) {
	plan := t.Plan
	plan.Mode, plan.KafkaID, plan.Renumber = meta.ModeContinue, t.Copying.KafkaID, t.Copying.Renumber
	plan.Partitions = slices.Clone(t.Copying.Partitions)
	forecastWithoutFillers(t)
	if t.At == nil || t.At.ID != plan.KafkaID {
		t.Add(returnplan.Blocker("replaced", "Abort the return, because somebody has deleted at Kafka"))
	} else if t.At.Partitions < len(t.Surveys) {
		t.Whole.Draft.Require(t.Name, acl.Alter)
	}
	for n := len(plan.Partitions); n < len(t.Surveys); n++ {
		placed, _ := writeback.Place(plan.Mode, t.Surveys[n])
		if plan.Renumber {
			placed, _ = writeback.PlaceRenumbered(plan, t.Surveys[n], nil, n)
		}
		plan.Partitions = append(plan.Partitions, placed)
		if returnplan.HasTail(t.Surveys[n]) {
			t.Add(returnplan.Blocker("choose-mode", "Kafka has records of its own in partitions that were added here. "+
				"Abort the return, and choose --append or --rebuild for"))
		}
	}
}

// forecastWithoutFillers corrects the forecasts of a topic that is renumbered.
func forecastWithoutFillers(t *returnplan.TopicDraft) {
	if t.Plan.Renumber {
		t.ForecastWithoutFillers()
	}
}

// chooseMode returns the topic's mode. It returns none, and blocks, if the operator has to choose.
func chooseMode(t *returnplan.TopicDraft) string {
	r, chosen := t.Whole.Request, ""
	if planrecord.Has(r.Rebuild, t.Name) {
		chosen = meta.ModeRebuild
	} else if planrecord.Has(r.Append, t.Name) {
		chosen = meta.ModeAppend
	}
	mode, err := writeback.Mode(t.At != nil, chosen, t.Surveys, t.MayLackTombstones(t.DeleteRetentionMs))
	// With equal offsets, a continued log gets the local log start, which removes the outdated values.
	keepsOlder := mode == meta.ModeAppend || mode == meta.ModeContinue && planrecord.Covers(r.Renumber, t.Name)
	if chosen == "" && keepsOlder && t.HasLostUpdates() {
		mode, err = "", writeback.ErrOutdated
	}
	lacksCommits := slices.ContainsFunc(t.Surveys, returnplan.IsCommittedHere) && !planrecord.Recreates(mode)
	switch {
	case t.Earlier != nil && writeback.HasFillerRecords(*t.Earlier) && mode != meta.ModeRebuild:
		t.Add(returnplan.Blocker("fillers-left", "An aborted return may have left placeholder records at Kafka. Choose --rebuild for"))
		return meta.ModeRebuild
	case lacksCommits && chosen == meta.ModeAppend: // the operator gives them up by naming the topic
		t.Add(noteCommittedHere)
	case lacksCommits:
		t.Add(blockCommittedHere)
		return ""
	case err != nil && planrecord.Has(r.Append, planrecord.AllTopics):
		return meta.ModeAppend
	case err != nil:
		t.Add(returnplan.Blocker("choose-mode", "Choose --append or --rebuild for each topic that %v", err))
	}
	return mode
}

// chooseNumbering decides whether the topic is renumbered, and whether that continues an aborted return.
func (w *way) chooseNumbering(t *returnplan.TopicDraft) {
	plan, earlier := t.Plan, t.Earlier
	plan.Renumber = planrecord.Covers(t.Whole.Request.Renumber, t.Name)
	hasCopied := slices.ContainsFunc(t.Surveys, func(s writeback.Survey) bool { return s.Renumbered })
	// Kafka's log also ends at other offsets after an aborted renumbering without a tail.
	if hasCopied && plan.Mode == meta.ModeAppend && earlier.Mode != meta.ModeAppend &&
		!planrecord.Covers(t.Whole.Request.Append, t.Name) {
		plan.Mode = meta.ModeContinue
	}
	plan.Renumber = plan.Renumber || plan.Mode == meta.ModeAppend && slices.ContainsFunc(t.Surveys, writeback.Survey.Shifts)
	if plan.Recreates() || earlier == nil || !earlier.Renumber {
		return
	}
	switch {
	case !hasCopied && earlier.Mode != meta.ModeRebuild: // a rebuild has already renumbered the groups' offsets
		return
	case slices.ContainsFunc(t.Surveys, func(s writeback.Survey) bool { return s.Spoiled }):
		t.Add(returnplan.Blocker("renumber-spoiled",
			"The records that an aborted return has renumbered no longer fit those here. Choose --rebuild for"))
	case !plan.Renumber:
		w.halfRenumbered = append(w.halfRenumbered, t.Name)
		t.Add(returnplan.Blocker("renumber-begun", "An aborted return has renumbered records at Kafka. "+
			"Continue with --renumber, or choose --rebuild, for"))
	}
	plan.Series = earlier.Series
}

// place plans the partitions, and checks what that requires.
func place(t *returnplan.TopicDraft) {
	plan, d := t.Plan, t.Whole.Draft
	if t.At != nil {
		plan.KafkaID = t.At.ID
		plan.Recopy = !t.WasMirrored || t.Earlier != nil && t.Earlier.Recopy
		switch more := t.At.Partitions - len(t.Surveys); {
		case more > 0 && plan.Mode == meta.ModeRebuild && t.IsRecreated:
		case more > 0 && plan.Mode == meta.ModeRebuild:
			t.RequirePartitions()
		case more > 0:
			t.Add(noteExtraPartitions)
		case more < 0 && plan.Mode != meta.ModeRebuild:
			d.Require(t.Name, acl.Alter)
		}
	}
	for n, s := range t.Surveys {
		placed, recopy := writeback.Place(plan.Mode, s)
		if plan.Renumber {
			placed, recopy = writeback.PlaceRenumbered(plan, s, t.Earlier, n)
		}
		plan.Partitions = append(plan.Partitions, placed)
		plan.Recopy = plan.Recopy || recopy
		if plan.Mode == meta.ModeRebuild || !plan.Renumber && planrecord.Deletes(plan.Mode, placed) {
			d.Require(t.Name, acl.Delete)
			if returnplan.HasOlderAtKafka(s) || s.TailBytes > 0 {
				t.CheckSavers(t.Partitions[n])
			}
		}
		if !plan.Recreates() && s.Start < s.KafkaStart && len(s.Map) == 0 {
			t.Add(noteOlderHere)
		}
	}
}

// explainMode states what the topic's mode means. Until one is chosen, it states both.
func explainMode(t *returnplan.TopicDraft) {
	plan := t.Plan
	add := func(applies bool, n note.Note) {
		if applies {
			t.Add(n)
		}
	}
	appends := plan.Mode == "" || plan.Mode == meta.ModeAppend
	add(appends, noteAppend)
	add(appends && t.Compact, noteAppendCompacted)
	add(plan.Mode == "" || plan.Mode == meta.ModeRebuild, noteRebuild)
	add(plan.Mode == meta.ModeCreate, returnplan.Detail("mode", "Created at Kafka with replication factor %d", plan.Replicas))
	add(plan.Recopy, noteRecopy)
	add(hasGaps(t) && !plan.Renumber, noteGaps)
	for _, s := range plan.Settings {
		add(s.Key == writeback.TimestampType && s.During != s.After, noteAppendTime)
		add(s.Key == writeback.MaxBytes && s.During != s.After,
			returnplan.Detail("mode", "Batches here can exceed Kafka's max.message.bytes, which is %s during the copy", s.During))
	}
}

func hasGaps(t *returnplan.TopicDraft) bool {
	return slices.ContainsFunc(t.Surveys, func(s writeback.Survey) bool { return s.Backlog.Gaps > 0 })
}
