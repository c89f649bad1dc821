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
	uncompared := map[string]int64{}
	for _, entries := range [][]status.ReviewEntry{plain.Entries, plain.ByID} {
		for i, e := range entries {
			c := byEntry[e.Entry]
			byTopic[e.Topic].Add(c)
			if changed := min(c.Changed, e.Records); changed > e.Overtaken {
				entries[i].Overtaken, entries[i].Unchecked = changed, min(c.Unchecked, changed)
			}
			uncompared[e.Topic] += max(e.Records-max(c.Compared, e.Overtaken), 0)
		}
	}
	r.Review = NewReview(r, *plain, delivered)
	for i, t := range r.Review.Topics {
		if len(t.Reasons) > 0 {
			t.Comparison = byTopic[t.Topic]
			t.Summary = summaryOf(t, uncompared[t.Topic], plain.FailedOver)
			r.Review.Topics[i] = t
		}
	}
}

// summaryOf speaks only for this cluster's logs, because the mirror may be paused or behind.
func summaryOf(t status.ReviewTopic, uncompared int64, isPrimary bool) string {
	c := t.Comparison
	isMissed := c.Present+c.Superseded < t.Waiting
	isUnchanged := uncompared+t.Overtaken+c.Superseded+c.Uncertain+c.Present == 0
	return sentences(
		phrase.Count(t.Waiting, "record")+periodOf(c)+".",
		when(t.Overtaken > t.Unchecked, "The keys of %d have changed since.", t.Overtaken-t.Unchecked),
		when(t.Unchecked > 0, "%d may be outdated or sent again, because newer records are gone or look the same.", t.Unchecked),
		when(c.Uncertain > 0, "The keys of %d may have been deleted since.", c.Uncertain),
		when(isUnchanged, "This cluster has no newer record with their keys%s.",
			when(!isPrimary, ", but Kafka may have one that is not mirrored yet")),
		when(c.Superseded > 0, "Compaction would remove %d in favor of newer values, so they are no loss.", c.Superseded),
		when(c.Present > 0, "Kafka has got %d again.", c.Present),
		when(uncompared > 0, "%d could not be compared yet, or are too many for that.", uncompared),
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
