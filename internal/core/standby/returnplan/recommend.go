package returnplan

import (
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
)

// Planner plans a request on the same facts each time.
type Planner func(returnapi.ReturnRequest) (Result, error)

// WithDefaults returns a planner that carries the changes and delivers the tails which a request does not rule out.
// Each round adds options, so they end.
func WithDefaults(plan Planner) Planner {
	return func(r returnapi.ReturnRequest) (Result, error) {
		for {
			result, err := plan(r)
			if err != nil {
				return result, err
			}
			r = result.Request
			if !r.NoCarry {
				r.Carry = slices.Concat(r.Carry, result.toCarry)
			}
			if result.shouldDeliver && !r.NoDeliver && len(r.Deliver) == 0 {
				r.Deliver = []string{planrecord.AllTopics}
			}
			if countOptions(r) == countOptions(result.Request) {
				return result, nil
			}
		}
	}
}

func countOptions(r returnapi.ReturnRequest) int {
	r = Normalized(r)
	return len(r.Carry) + len(r.Rebuild) + len(r.Append) + len(r.Renumber) + len(r.Deliver)
}

// Improve returns a series of plans from the requested one to the recommended one.
func Improve(requested Result, plan Planner) ([]Result, error) {
	series, err := complete([]Result{requested}, plan)
	if err != nil {
		return nil, err
	}
	return cureAppends(series, plan), nil
}

// complete extends a series until its last plan needs nothing.
func complete(series []Result, plan Planner) ([]Result, error) {
	for {
		r, isBetter := series[len(series)-1].improved()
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
func (result Result) improved() (returnapi.ReturnRequest, bool) {
	r := result.Request
	r.Renumber = slices.Concat(r.Renumber, result.halfRenumbered)
	for _, t := range result.Preview.Topics {
		switch t.Recommended {
		case meta.ModeRebuild:
			r.Rebuild = append(slices.Clip(r.Rebuild), t.Topic)
		case meta.ModeAppend:
			r.Append = append(slices.Clip(r.Append), t.Topic)
		}
	}
	if countOptions(r) == countOptions(result.Request) {
		r.Renumber = slices.Concat(r.Renumber, result.estimate.toRenumber())
	}
	return r, countOptions(r) > countOptions(result.Request)
}

// Recommend returns the preview of the last of a series of improved plans, with the reasons for its choices.
func Recommend(series []Result) *returnapi.ReturnPlan {
	last := series[len(series)-1]
	chosen, caveats := last.Preview, skipCaveats(last.Preview)
	chosen.Topics = slices.Clone(chosen.Topics)
	for step, earlier := range series[:len(series)-1] {
		for i, t := range earlier.Preview.Topics {
			if t.Recommended != "" {
				chosen.Topics[i].Recommended, chosen.Topics[i].Why = t.Recommended, t.Why+caveats[t.Topic]
			}
		}
		for _, c := range earlier.curable {
			if t := &chosen.Topics[c.index]; t.Mode == meta.ModeRebuild {
				t.Recommended, t.Why = meta.ModeRebuild, c.why
			}
		}
		if len(series[step+1].Request.Renumber) > len(earlier.Request.Renumber)+len(earlier.halfRenumbered) {
			why := fmt.Sprintf("%s This plan therefore RENUMBERS %s. To keep their offsets, give the plan's other flags "+
				"without --renumber, with --yes.", earlier.estimate.why(), phrase.Names(earlier.estimate.toRenumber()))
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
		case ownOffsets, noteRetried.Code:
			notes[i].Action = ""
		case noteAppendCompacted.Code:
			notes[i].Severity = note.Detail
		}
	}
	return notes
}
