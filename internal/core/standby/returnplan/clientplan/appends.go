package clientplan

import (
	"cmp"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
)

// An append leaves Kafka's tail behind the groups that have read on here, and keeps both copies of a retried write.
// A rebuild that delivers the tail has neither fault, so it is recommended where it is possible and affordable.

// curedBytesMax bounds what a recommendation rebuilds for skipped records, which a replay can still deliver. It is about
// a quarter of an hour's copy of one partition to a Kafka that is 80 ms away and has the default socket buffers. Nothing
// removes a doubled record, so topics with retries have no bound.
const curedBytesMax = 1 << 30

// curableAppend is an appended topic of which a rebuild would give every group each record once.
type curableAppend struct {
	// index is the topic's place in the plan.
	index int
	bytes int64
	why   string
	// doubles is set if the append would keep both copies of a retried write.
	doubles bool
}

// findCurableAppends returns the smallest topic first.
func findCurableAppends(p *returnplan.Planning) (found []curableAppend) {
	skipped := map[string]bool{}
	for _, e := range p.Shown.GroupEffects {
		skipped[e.Topic] = skipped[e.Topic] || e.Skips > 0
	}
	for i, t := range p.Topics {
		keepsTail := t.Plan.Mode == meta.ModeAppend && t.Shown.TailRecords > 0
		if !keepsTail || t.MustKeepTail {
			continue
		}
		c := curableAppend{index: i, doubles: returnplan.HasRetries(t)}
		switch {
		case skipped[t.Name] && returnplan.Overtaken(t) == 0:
			c.why = "after an append, groups would skip Kafka's unmirrored records"
		case c.doubles:
			c.why = "an append would double records that a producer has sent again"
		default:
			continue
		}
		for _, s := range t.Surveys {
			c.bytes += s.LogBytes
		}
		found = append(found, c)
	}
	slices.SortStableFunc(found, func(a, b curableAppend) int { return cmp.Compare(a.bytes, b.bytes) })
	return found
}

// cureAppends extends a series by plans that rebuild the curable topics. It leaves out those whose tail would not be
// delivered, or whose rebuild is slow unless they are renumbered, which stops their consumers and changes every
// stored offset. It leaves the series as it is unless the last of those plans is an improvement.
func cureAppends(series []returnplan.Result, plan returnplan.Planner) []returnplan.Result {
	last := series[len(series)-1]
	if last.IsBlocked() {
		return series
	}
	small, large := chooseCured(series[0].Request, last)
	longer := cure(series, slices.Concat(small, large), plan)
	if len(longer) == len(series) && len(large) > 0 { // the large topics may be the only obstacle
		return cure(series, small, plan)
	}
	return longer
}

// cure is cureAppends for some of the topics.
func cure(series []returnplan.Result, topics []string, plan returnplan.Planner) []returnplan.Result {
	last := series[len(series)-1]
	for len(topics) > 0 {
		longer, err := withRebuilds(series, topics, plan)
		if err != nil { // a rebuild needs more of Kafka and of the local log, and the append is still possible
			break
		}
		cured := longer[len(longer)-1]
		isUncured := func(name string) bool {
			t := cured.Return.Topic(name)
			becomesSlow := slices.Contains(wayOf(cured).estimate.slow, name) && !slices.Contains(wayOf(last).estimate.slow, name)
			return !t.Deliver || becomesSlow || t.Renumber && !last.Return.Topic(name).Renumber
		}
		if slices.ContainsFunc(topics, isUncured) {
			topics = slices.DeleteFunc(topics, isUncured)
			continue
		}
		if isImprovement(cured, last) {
			return longer
		}
		break
	}
	return series
}

// chooseCured returns the curable topics up to curedBytesMax, and the others with retries. It leaves out those that the
// operator has chosen to append to.
func chooseCured(requested returnapi.ReturnRequest, last returnplan.Result) (small, large []string) {
	var bytes int64
	for _, c := range wayOf(last).curable {
		switch name := last.Return.Topics[c.index].Name; {
		case planrecord.Covers(requested.Append, name):
		case bytes+c.bytes <= curedBytesMax:
			small = append(small, name)
			bytes += c.bytes
		case c.doubles:
			large = append(large, name)
		}
	}
	return small, large
}

// withRebuilds extends a series by the plans that rebuild topics instead of appending to them.
func withRebuilds(series []returnplan.Result, topics []string, plan returnplan.Planner) ([]returnplan.Result, error) {
	r := series[len(series)-1].Request
	r.Append = slices.DeleteFunc(slices.Clone(r.Append), func(name string) bool { return slices.Contains(topics, name) })
	r.Rebuild = slices.Concat(r.Rebuild, topics)
	result, err := plan(r)
	if err != nil {
		return nil, err
	}
	return complete(append(slices.Clip(series), result), plan)
}

// isImprovement reports whether a plan with further rebuilds can start, renumbers no further topic, and has no new kind
// of loss.
func isImprovement(cured, last returnplan.Result) bool {
	isNewLoss := func(n note.Note) bool { return n.Severity == note.Loss && !note.Has(last.Preview.Findings, n.Code) }
	addsLoss := slices.ContainsFunc(cured.Preview.Findings, isNewLoss)
	renumbersMore := len(cured.Request.Renumber) > len(last.Request.Renumber)
	return !cured.IsBlocked() && !addsLoss && !renumbersMore
}
