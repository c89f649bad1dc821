package returnplan

import (
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/returnapi"
)

// afterRebuild says how a group gets the records that a rebuild moves to the vault, by the advice for their replay.
var afterRebuild = map[string]string{
	meta.ReplayAll:    "the printed replay brings them back",
	meta.ReplayPart:   "the printed replay brings back those that are not exactly-once output",
	meta.ReplayNone:   "they are exactly-once output, which waits there for a review",
	meta.ReplayReview: reviewFirst,
	"":                reviewFirst,
}

// removers names what takes a tail to the vault, by the mode.
var removers = map[string]string{
	meta.ModeRebuild: "rebuild moves", meta.ModeTruncate: "truncation moves", meta.ModeRewrite: "rewrite moves",
	meta.ModeAppend: "append copies",
}

const reviewFirst = "they come back only if you review and replay them"

// effectLines sums up sorted effects by group and topic.
func effectLines(effects []meta.GroupEffect, topics []returnapi.ReturnTopicPlan) (lines []string) {
	plans := map[string]returnapi.ReturnTopicPlan{}
	for _, t := range topics {
		plans[t.Topic] = t
	}
	var skips, repeats int64
	for i, e := range effects {
		skips, repeats = skips+e.Skips, repeats+e.Repeats
		if i+1 < len(effects) && effects[i+1].Group == e.Group && effects[i+1].Topic == e.Topic {
			continue
		}
		if skips > 0 {
			lines = append(lines, skipLine(e.Group, skips, plans[e.Topic]))
		}
		if repeats > 0 {
			lines = append(lines, fmt.Sprintf("Group %q will read %s of %s again.", e.Group, phrase.Count(repeats, "record"), e.Topic))
		}
		skips, repeats = 0, 0
	}
	return findings.FirstLines(lines, "%d more counts of skipped or repeated records are in the output of -o json.")
}

// skipLine says what a topic's mode means for the records that a group skips.
func skipLine(group string, skips int64, t returnapi.ReturnTopicPlan) string {
	records := phrase.Count(skips, "record") + " of " + t.Topic
	if t.OwesTail() && t.Deliver {
		return fmt.Sprintf("Group %q skips %s at their old offsets, and reads them once they are delivered.", group, records)
	}
	if t.OwesTail() {
		return fmt.Sprintf("Group %q skips %s, which the %s to the vault; %s.",
			group, records, removers[t.Mode], afterRebuild[t.Replay])
	}
	return fmt.Sprintf("Group %q will never read %s. To bring them back, pass --rebuild %s.", group, records, t.Topic)
}

// SkipCaveats returns, by topic, what a recommendation must add because groups skip records in its plan.
func SkipCaveats(plan returnapi.ReturnPlan) map[string]string {
	groups := map[string][]string{}
	for _, e := range plan.GroupEffects {
		if e.Skips > 0 {
			groups[e.Topic] = append(groups[e.Topic], e.Group)
		}
	}
	caveats := map[string]string{}
	for _, t := range plan.Topics {
		switch names := phrase.Names(groups[t.Topic]); {
		case names == "", t.Deliver:
		case !t.OwesTail():
			caveats[t.Topic] = "; but these groups will never read some of its records: " + names
		case t.Replay != meta.ReplayNone:
			caveats[t.Topic] = "; these groups skip its unmirrored records until you replay them: " + names
		}
	}
	return caveats
}
