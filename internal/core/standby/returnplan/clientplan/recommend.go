package clientplan

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/returnapi"
)

// A recommendation never shifts offsets by itself. It rebuilds the topics that need a mode, and names the append and the
// renumbering with their price.

// Improve returns a series of plans from the requested one to the recommended one.
func Improve(requested returnplan.Result, plan returnplan.Planner) ([]returnplan.Result, error) {
	series := []returnplan.Result{requested}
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

// improved returns a request with the modes that the plan leaves open, and the renumbering that the operator has chosen for
// an aborted return. It reports false if the plan needs nothing. Each improvement adds options, so a series of them ends.
func improved(result returnplan.Result) (returnapi.ReturnRequest, bool) {
	r := result.Request
	r.Renumber = slices.Concat(r.Renumber, wayOf(result).halfRenumbered)
	for _, t := range result.Preview.Topics {
		if t.Recommended == meta.ModeRebuild {
			r.Rebuild = append(slices.Clip(r.Rebuild), t.Topic)
		}
	}
	return r, returnplan.CountOptions(r) > returnplan.CountOptions(result.Request)
}

// Recommend returns the preview of the last of a series of improved plans, with the reasons for its choices.
func Recommend(series []returnplan.Result) *returnapi.ReturnPlan {
	chosen := series[len(series)-1].Preview
	caveats := returnplan.SkipCaveats(chosen)
	chosen.Topics = slices.Clone(chosen.Topics)
	for _, earlier := range series[:len(series)-1] {
		for i, t := range earlier.Preview.Topics {
			if t.Recommended != "" {
				chosen.Topics[i].Recommended, chosen.Topics[i].Why = t.Recommended, t.Why+caveats[t.Topic]
			}
		}
	}
	offer := wayOf(series[0]).appendOffer.Gathered()
	chosen.Findings = slices.Concat(chosen.Findings, offer)
	chosen.Message = slices.Concat(chosen.Message, note.Messages(offer))
	return &chosen
}

// offerAppend names the topics without a mode that could be appended to, with what that saves and costs.
func offerAppend(p *returnplan.Planning) (offer note.List) {
	var topics []string
	var appended, rebuilt int64
	for _, t := range p.Topics {
		if t.Plan.Mode != "" || !t.AllowsAppend {
			continue
		}
		topics = append(topics, t.Name)
		for _, s := range t.Surveys {
			appended += s.Backlog.Bytes
			rebuilt += s.LogBytes
		}
	}
	offer.AddFor(returnplan.Warning("append-instead", "--append would copy %s instead of %s, but it shifts offsets, and "+
		"Kafka keeps its unmirrored records beside the delivered ones. It is possible for",
		phrase.Bytes(appended), phrase.Bytes(rebuilt)), topics...)
	return offer
}
