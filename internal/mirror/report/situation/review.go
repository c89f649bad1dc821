package situation

import (
	"cmp"
	"fmt"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
)

// NewReview completes a review that has its entries with the table and the commands. delivered counts records by topic.
func NewReview(r *status.ReturnStatus, review status.Review, delivered map[string]int64) *status.Review {
	review.Topics, review.Waive = []status.ReviewTopic{}, "tidemark vault purge --return "+r.Mirror
	rows := map[string]status.ReviewTopic{}
	for topic, records := range delivered {
		rows[topic] = status.ReviewTopic{Delivered: records}
	}
	for _, e := range review.Waiting() {
		row := rows[e.Topic]
		row.Waiting += e.Records
		row.Overtaken += e.Overtaken
		row.Unchecked += e.Unchecked
		if !slices.Contains(row.Reasons, e.Reason) {
			row.Reasons = append(row.Reasons, e.Reason)
			row.Why += when(row.Why != "", "; ") + returnapi.WaitTexts[e.Reason].Why
		}
		rows[e.Topic] = row
	}
	for topic, row := range rows {
		row.Topic = topic
		if row.Overtaken > 0 && row.Overtaken == row.Waiting {
			row.Why = whyOvertaken(row)
		}
		review.Topics = append(review.Topics, row)
	}
	slices.SortFunc(review.Topics, func(a, b status.ReviewTopic) int { // topics with waiting records come first
		return cmp.Or(min(len(b.Reasons), 1)-min(len(a.Reasons), 1), cmp.Compare(a.Topic, b.Topic))
	})
	review.Show = when(len(review.Entries) > 0, "tidemark vault export --return %s", r.Mirror)
	review.Write, review.WriteTopic = "", ""
	if len(review.Entries) == 0 || review.FailedOver {
		return &review
	}
	review.WriteTopic = "tidemark vault replay --return " + r.Mirror + " --waiting --only TOPIC" +
		ReplayTarget(r.Bootstrap, r.Secured) + " --any-order"
	if replayable := slices.DeleteFunc(slices.Clone(review.Entries), isOvertaken); len(replayable) > 0 {
		review.Write = replayCommand(r, "--return", selectorOf(replayable))
	}
	return &review
}

func whyOvertaken(t status.ReviewTopic) string {
	const changed, deleted = "their keys have changed since", "newer records are gone or look the same"
	switch t.Unchecked {
	case 0:
		return changed
	case t.Overtaken:
		return deleted
	}
	return changed + "; " + deleted
}

// isOvertaken reports whether all waiting records of an entry have keys with newer values, so that a replay in order
// would write nothing.
func isOvertaken(e status.ReviewEntry) bool { return e.Overtaken > 0 && e.Overtaken == e.Records }

// NeedsNoReview reports whether some entry waits only because it was not delivered, and has records that a replay in
// order can write. No application can have written such records again.
func NeedsNoReview(waiting []status.ReviewEntry) bool {
	return slices.ContainsFunc(waiting, func(e status.ReviewEntry) bool {
		return e.Reason == returnapi.WaitsUndelivered && !isOvertaken(e)
	})
}

// selectorOf returns the flag with which a replay selects the waiting records. Records that need no review are replayed first,
// because the applications' output for those records shows whether the other records are still needed.
func selectorOf(waiting []status.ReviewEntry) string {
	if NeedsNoReview(waiting) {
		return ""
	}
	return " --waiting"
}

// Overtaken returns a warning about the waiting records that a replay in order leaves out, or "" if no such record is known.
func Overtaken(r *status.Review) string {
	changed, withChanged := countRecords(r, func(t status.ReviewTopic) int64 { return t.Overtaken - t.Unchecked })
	unchecked, withUnchecked := countRecords(r, func(t status.ReviewTopic) int64 { return t.Unchecked })
	return sentences(
		when(changed > 0, "The keys of %s of %s have changed since, so a replay is right for events, but sets a "+
			"table's rows back.", phrase.Count(changed, "waiting record"), phrase.Names(withChanged)),
		when(unchecked > 0, "Newer records of %s are gone or look the same, so a replay of %s can double a retried write, "+
			"or set a table's rows back.", phrase.Names(withUnchecked), phrase.Count(unchecked, "waiting record")))
}

// countRecords sums a count over a review's topics, and names those that add to it.
func countRecords(r *status.Review, count func(status.ReviewTopic) int64) (records int64, topics []string) {
	for _, t := range r.Topics {
		if n := count(t); n > 0 {
			records += n
			topics = append(topics, t.Topic)
		}
	}
	return records, topics
}

// ReviewOf returns a return's review, which is never nil.
func ReviewOf(r *status.ReturnStatus) *status.Review { return cmp.Or(r.Review, &status.Review{}) }

// Recovery says what a finished return has left in the vault, and gives the command that replays it in order. The
// command is empty if no waiting record can be replayed in order.
func Recovery(r *status.ReturnStatus) (left, command string) {
	review := ReviewOf(r)
	var records int64
	var topics []string
	for _, e := range review.Waiting() {
		records += e.Records
		topics = append(topics, e.Topic)
	}
	switch {
	case len(review.Entries) > 0:
		return fmt.Sprintf("The vault has %s of %s waiting for your review.",
			phrase.Count(records, "record"), phrase.Names(topics)), review.Write
	case r.Unsearched != "":
		return Unsearched(r), ""
	case len(r.Owed) > 0:
		return "No other unmirrored record is left to recover.", ""
	}
	return "No unmirrored record is left to recover.", ""
}

// Unsearched says why a return's review may be incomplete, or returns "".
func Unsearched(r *status.ReturnStatus) string {
	return when(r.Unsearched != "", "Not every vault could be searched for records to recover: %s.", r.Unsearched)
}

// withReview amends a standby's situation with the records that wait after its return.
func (f Facts) withReview(s *status.Situation) {
	r := f.Return
	left, write := Recovery(r)
	waiting := ReviewOf(r).Entries
	if len(waiting) == 0 {
		return
	}
	next, command := "Review them, and then replay or waive them.", f.command("return", "--status")
	if len(r.Displaced) > 0 {
		left = sentences(left, returnapi.WaitTexts[returnapi.WaitsLost].Check)
	}
	isNext := s.Level == verdict.Pass
	if NeedsNoReview(waiting) {
		command = write
		next = sentences("Replay them to Kafka.", when(r.Secured,
			"--command-config names the client properties of a Kafka user who may read and write these topics."))
		isNext = s.State == status.SituationStandbyAgain && s.Level != verdict.Fail
	}
	if !isNext {
		s.Causes = append(s.Causes, status.Cause{Level: verdict.Warn, Subject: "return", Detail: left + " " + next, Fix: command})
		return
	}
	s.Level, s.Risk, s.Next, s.Command = verdict.Warn, left, next, command
}
