package restore

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/history"
)

// gapsOf returns the periods that no node knows, oldest first. A node knows nothing before its history begins.
func gapsOf(reports []history.Report) []status.HistoryGap {
	common := []status.HistoryGap{{From: math.MinInt64, To: math.MaxInt64}}
	for _, r := range reports {
		if r.From == 0 {
			continue
		}
		var both []status.HistoryGap
		for own, i, k := unknownTo(r), 0, 0; i < len(own) && k < len(common); {
			a, b := own[i], common[k]
			g := status.HistoryGap{From: max(a.From, b.From), To: min(a.To, b.To), Cause: cmp.Or(a.Cause, b.Cause)}
			if b.From > a.From && b.Cause != "" {
				g.Cause = b.Cause // the last node to stop knowing explains the gap
			}
			if g.From+1 < g.To {
				both = append(both, g)
			}
			if a.To < b.To {
				i++
			} else {
				k++
			}
		}
		common = both
	}
	common = slices.DeleteFunc(common, func(g status.HistoryGap) bool { return g.From == math.MinInt64 })
	for i := range common {
		if common[i].To == math.MaxInt64 {
			common[i].To = 0
		}
	}
	return common
}

// unknownTo returns a node's gaps in order, joined where they overlap. The first, which has no
// cause, is the time before its history.
func unknownTo(r history.Report) []status.HistoryGap {
	list := []status.HistoryGap{{From: math.MinInt64, To: r.From}}
	for _, g := range r.Gaps {
		last, to := &list[len(list)-1], cmp.Or(g.To, math.MaxInt64)
		switch {
		case g.From >= last.To:
			list = append(list, status.HistoryGap{From: g.From, To: to, Cause: g.Cause})
		case g.Cause != history.GapNotStarted && last.Cause == "" && to > last.To:
			list = append(list, status.HistoryGap{From: last.To - 1, To: to, Cause: g.Cause})
		default:
			last.To = max(last.To, to)
		}
	}
	return list
}

var gapCauses = map[string]string{
	history.GapDown:        "the standby was down",
	history.GapStalled:     "the standby's process was stalled",
	history.GapClockJump:   "the standby's clock jumped",
	history.GapUnreachable: "the source was unreachable",
	history.GapPaused:      "the mirror was not running",
	history.GapWriteFailed: "the history could not be written",
	history.GapNotStarted:  "the standby had not reached the source yet",
}

func causeText(g status.HistoryGap) string {
	text := cmp.Or(gapCauses[g.Cause], g.Cause)
	if g.To == 0 && (g.Cause == history.GapDown || g.Cause == history.GapStalled) {
		text += " and has not caught up with the source since"
	}
	return text
}

// GapText describes a gap with its period and its cause.
func GapText(g status.HistoryGap) string {
	cause := causeText(g)
	if g.To == 0 {
		return fmt.Sprintf("since %s (%s)", status.TimeText(g.From), cause)
	}
	return fmt.Sprintf("from %s to %s (%s)", status.TimeText(g.From), status.TimeText(g.To), cause)
}

// gapAdvice says why a time is unknown, and which times to use instead.
func gapAdvice(g status.HistoryGap) string {
	cause := causeText(g)
	if g.To == 0 {
		return fmt.Sprintf("%s; the nearest known time is %s", cause, status.TimeText(g.From))
	}
	return fmt.Sprintf("%s; the nearest known times are %s and %s", cause, status.TimeText(g.From), status.TimeText(g.To))
}

func (all survey) gapAt(at types.Millis) (status.HistoryGap, bool) {
	i := slices.IndexFunc(all.Gaps, func(g status.HistoryGap) bool { return history.Gap(g).Contains(at) })
	if i < 0 {
		return status.HistoryGap{}, false
	}
	return all.Gaps[i], true
}
