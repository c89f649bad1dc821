package clientplan

import (
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/returnapi"
)

// Improve returns a series of plans from the requested one to the recommended one.
func Improve(requested returnplan.Result, plan returnplan.Planner) ([]returnplan.Result, error) {
	series, err := complete([]returnplan.Result{requested}, plan)
	if err != nil {
		return nil, err
	}
	return cureAppends(series, plan), nil
}

// complete extends a series until its last plan needs nothing.
func complete(series []returnplan.Result, plan returnplan.Planner) ([]returnplan.Result, error) {
	for {
		r, isBetter := improved(series[len(series)-1])
		if !isBetter {
			return series, nil
		}
		result, err := plan(r)
		if err != nil {
			return nil, err
		}
		series = append(series, result)
	}
}

// improved returns a request with the modes that the plan leaves open, and the renumbering that an aborted return has
// begun. If there are none, it renumbers the topics that are too slow or would get their first markers. It reports
// false if the plan needs nothing. Each improvement adds options, so a series of them ends.
func improved(result returnplan.Result) (returnapi.ReturnRequest, bool) {
	r := result.Request
	r.Renumber = slices.Concat(r.Renumber, wayOf(result).halfRenumbered)
	for _, t := range result.Preview.Topics {
		switch t.Recommended {
		case meta.ModeRebuild:
			r.Rebuild = append(slices.Clip(r.Rebuild), t.Topic)
		case meta.ModeAppend:
			r.Append = append(slices.Clip(r.Append), t.Topic)
		}
	}
	if returnplan.CountOptions(r) == returnplan.CountOptions(result.Request) {
		r.Renumber = slices.Concat(r.Renumber, wayOf(result).estimate.toRenumber())
	}
	return r, returnplan.CountOptions(r) > returnplan.CountOptions(result.Request)
}

// Recommend returns the preview of the last of a series of improved plans, with the reasons for its choices.
func Recommend(series []returnplan.Result) *returnapi.ReturnPlan {
	last := series[len(series)-1]
	chosen, caveats := last.Preview, returnplan.SkipCaveats(last.Preview)
	chosen.Topics = slices.Clone(chosen.Topics)
	for step, earlier := range series[:len(series)-1] {
		for i, t := range earlier.Preview.Topics {
			if t.Recommended != "" {
				chosen.Topics[i].Recommended, chosen.Topics[i].Why = t.Recommended, t.Why+caveats[t.Topic]
			}
		}
		for _, c := range wayOf(earlier).curable {
			if t := &chosen.Topics[c.index]; t.Mode == meta.ModeRebuild {
				t.Recommended, t.Why = meta.ModeRebuild, c.why
			}
		}
		if len(series[step+1].Request.Renumber) > len(earlier.Request.Renumber)+len(wayOf(earlier).halfRenumbered) {
			why := fmt.Sprintf("%s This plan therefore RENUMBERS %s. To keep their offsets, give the plan's other flags "+
				"without --renumber, with --yes.", wayOf(earlier).estimate.why(), phrase.Names(wayOf(earlier).estimate.toRenumber()))
			chosen.Message = slices.Concat([]string{why}, chosen.Message)
			chosen.Findings = slices.Concat(chosen.Findings, note.Warning.Of(returnapi.TooSlow).For(why))
		}
	}
	chosen.Findings = withoutSecondThoughts(chosen.Findings, series[0].Request)
	return &chosen
}

// withoutSecondThoughts keeps the consequences of the appends that a recommendation has chosen, but not the advice against them.
func withoutSecondThoughts(notes []note.Note, requested returnapi.ReturnRequest) []note.Note {
	if len(requested.Append) > 0 {
		return notes
	}
	notes = slices.Clone(notes)
	for i, n := range notes {
		switch n.Code {
		case ownOffsets, returnplan.NoteRetried.Code:
			notes[i].Action = ""
		case noteAppendCompacted.Code:
			notes[i].Severity = note.Detail
		}
	}
	return notes
}
