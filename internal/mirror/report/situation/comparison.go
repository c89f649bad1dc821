package situation

import (
	"fmt"
	"time"

	"tidemark/internal/core/phrase"
	"tidemark/internal/mirror/status"
)

// AddComparisons adds to a return's review how each waiting entry compares with Kafka's newer records. groups has, by topic,
// the consumer groups that may miss those entries.
func AddComparisons(r *status.ReturnStatus, byEntry map[string]status.Comparison, groups map[string][]string) {
	plain := r.Review
	byTopic, delivered := map[string]*status.Comparison{}, map[string]int64{}
	for _, t := range plain.Topics {
		byTopic[t.Topic] = &status.Comparison{Groups: groups[t.Topic]}
		delivered[t.Topic] = t.Delivered
	}
	for _, entries := range [][]status.ReviewEntry{plain.Entries, plain.ByID} {
		for i, e := range entries {
			c := byEntry[e.Entry]
			byTopic[e.Topic].Add(c)
			entries[i].Overtaken = max(e.Overtaken, min(c.Changed, e.Records))
		}
	}
	r.Review = NewReview(r, *plain, delivered)
	for i, t := range r.Review.Topics {
		if len(t.Reasons) > 0 {
			t.Comparison = byTopic[t.Topic]
			t.Summary = summaryOf(t)
			r.Review.Topics[i] = t
		}
	}
}

func summaryOf(t status.ReviewTopic) string {
	c := t.Comparison
	isMissed := c.Present+c.Superseded < t.Waiting
	isUnchanged := c.Compared >= t.Waiting && t.Overtaken+c.Superseded+c.Present == 0
	return sentences(
		phrase.Count(t.Waiting, "record")+periodOf(c)+".",
		when(t.Overtaken > 0, "The keys of %d have changed since.", t.Overtaken),
		when(isUnchanged, "No key has changed since."),
		when(c.Superseded > 0, "Compaction would remove %d in favor of newer values, so they are no loss.", c.Superseded),
		when(c.Present > 0, "Kafka has got %d again.", c.Present),
		when(max(c.Compared, t.Overtaken) < t.Waiting, "%d could not be compared yet, or are too many for that.",
			t.Waiting-c.Compared),
		when(isMissed && len(c.Groups) > 0, "These groups may miss them: %s.", phrase.Names(c.Groups)),
	)
}

func periodOf(c *status.Comparison) string {
	if c.FirstAt <= 0 {
		return ""
	}
	first, last := time.UnixMilli(int64(c.FirstAt)).UTC(), time.UnixMilli(int64(c.LastAt)).UTC()
	end := time.DateTime
	if first.Format(time.DateOnly) == last.Format(time.DateOnly) {
		end = time.TimeOnly
	}
	return fmt.Sprintf(" from %s to %s UTC", first.Format(time.DateTime), last.Format(end))
}
