package fate

import (
	"fmt"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// incident returns the facts of an entry that ends where a finished return's copy does.
func incident(cause Cause) Facts {
	topic := meta.ReturnTopic{Name: "t", PromotedAt: 100, Partitions: []meta.ReturnPartition{{Verified: 10}}}
	return Facts{
		Entry:  &Entry{TopicPartition: types.TopicPartition{Topic: "t"}, Cause: cause, To: 10, At: 250},
		Return: &meta.Return{ID: "r", Phase: meta.ReturnDone, StartedAt: 200, OpenedAt: 300, Topics: []meta.ReturnTopic{topic}},
	}
}

type change func(*Facts)

func entered(kind, state string) change {
	return func(f *Facts) {
		f.Record = &meta.LedgerRecord{Kind: kind, State: state, Topic: "t", Return: "r", SavedAt: 250, Holders: []types.BrokerID{1}}
		f.IsEntered = true
	}
}

func advised(scope, waits string, rewritten ...types.ProducerID) change {
	return func(f *Facts) {
		f.Return.Topics[0].Replay = &meta.TailReplay{Scope: scope, Rewritten: rewritten}
		f.Return.Topics[0].Waits = waits
	}
}

func named(topic string) change {
	return func(f *Facts) { f.Entry.Topic, f.Return.Topics[0].Name = topic, topic }
}

var (
	owedTail    = entered(meta.LedgerTail, meta.LedgerOwed)
	partialTail = entered(meta.LedgerTail, meta.LedgerPartial)
)

func onlyCopy(f *Facts)     { f.Entry.MayBeOnlyCopy = true }
func placed(f *Facts)       { f.Entry.HasPlaceAtKafka = true }
func verified(f *Facts)     { f.Entry.IsVerified = true }
func replayed(f *Facts)     { f.Entry.IsReplayed = true }
func unprovable(f *Facts)   { f.Entry.IsUnprovable = true }
func early(f *Facts)        { f.Entry.At = 50 }
func switchedOver(f *Facts) { f.Return.AfterSwitchover = true }
func older(f *Facts)        { f.Record.Older = true }
func truncated(f *Facts)    { f.Record.Truncated = true }
func carried(f *Facts)      { f.Record.Carried = true }
func vanished(f *Facts)     { f.Entry, f.Record.Holders = nil, nil }
func unreadable(f *Facts)   { f.IsEntered = true }
func outdated(f *Facts)     { f.IsOutdated = true }
func running(f *Facts)      { f.Return.Phase = meta.ReturnCopying }

func deletedTopic(f *Facts) {
	f.Return.Topics, f.Return.Deletions.Topics = nil, []meta.DeletedTopic{{Name: "t"}}
}

func purged(f *Facts)   { named("app-x-repartition")(f) }
func unpurged(f *Facts) { f.Return.Topics[0].Unpurged = true }
func obsolete(f *Facts) { f.Return.Topics[0].Partitions[0].ObsoleteTail = types.TopicID{1} }

// describe has a word for each part of a decision that applies.
func describe(d Decision) string {
	removals := map[Removal]string{NotYet: "not-yet", OnceMirrored: "once-mirrored", Now: "now"}
	text := fmt.Sprint(d.State, " ", d.Waits)
	if d.IsOfIncident {
		text += " purge:" + removals[d.Purge]
	}
	if d.IsOfRoundTrip {
		text += " cleanup:" + removals[d.Cleanup]
	}
	return strings.Join(strings.Fields(text), " ")
}

var cases = []struct {
	name    string
	cause   Cause
	changes []change
	want    string
}{
	{"an ordinary truncation", Truncation, nil, "saved"},
	{"a follower's truncation", Divergence, nil, "saved"},
	{"the same, with outdated metadata", Divergence, []change{outdated}, "protected"},
	{"an unreadable record", Divergence, []change{unreadable}, "owed"},
	{"the same, of a tail", Tail, []change{unreadable}, "owed purge:not-yet"},
	{"a tail that Kafka keeps", Tail, []change{onlyCopy}, "protected purge:once-mirrored"},
	{"the same, during the return", Tail, []change{onlyCopy, running}, "protected"},
	{"the tail of an earlier outage", Tail, []change{onlyCopy, early}, "protected"},
	{"a removed tail", Tail, []change{owedTail, advised(meta.ReplayAll, "")}, "owed not-delivered purge:now"},
	{"output", Tail, []change{owedTail, advised(meta.ReplayNone, "", 7)}, "owed exactly-once-output purge:now"},
	{"output that a replay has left", Tail, []change{partialTail, advised(meta.ReplayPart, "", 7)},
		"owed exactly-once-output purge:now"},
	{"a failed transaction", Tail, []change{partialTail, advised(meta.ReplayPart, "failed-transaction", 7)},
		"owed failed-transaction purge:now"},
	{"keys that a replay has left", Tail, []change{partialTail}, "owed partly-replayed purge:now"},
	{"a doubtful tail", Tail, []change{owedTail, advised(meta.ReplayReview, "")}, "owed needs-review purge:now"},
	{"a stored reason", Tail, []change{owedTail, advised(meta.ReplayReview, "schema-conflict")},
		"owed schema-conflict purge:now"},
	{"an earlier return's advice", Tail, []change{owedTail, carried, advised(meta.ReplayNone, "")},
		"owed not-delivered purge:now"},
	{"older records", Older, []change{owedTail, older}, "owed older-records purge:now"},
	{"a kept tail", Tail, []change{replayed, entered(meta.LedgerKept, meta.LedgerOwed)}, "owed needs-review purge:now"},
	{"a lost vault", Tail, []change{owedTail, vanished}, "no-copy purge:not-yet"},
	{"replayed from another copy", Tail, []change{entered(meta.LedgerTail, meta.LedgerDelivered)}, "replayed purge:now"},
	{"left by an earlier return", Tail, []change{early, entered(meta.LedgerLeftover, meta.LedgerOwed)}, "owed left-over"},
	{"a deleted topic's tail", Tail, []change{deletedTopic, entered(meta.LedgerDeleted, meta.LedgerOwed)},
		"owed deleted-topic purge:now"},
	{"a deleted topic's records", Older, []change{deletedTopic, onlyCopy}, "protected purge:now"},
	{"a consistent failover", Consistent, []change{early, entered(meta.LedgerLost, meta.LedgerOwed), truncated},
		"owed consistent-failover purge:not-yet"},
	{"returned and verified", Returned, []change{verified}, "verified purge:not-yet"},
	{"returned and mirrored again", Returned, []change{verified, replayed}, "replayed purge:now"},
	{"returned and due to expire", Returned, []change{placed, unprovable}, "protected purge:once-mirrored"},
	{"returned and lost", Returned, []change{verified, entered(meta.LedgerDisplaced, meta.LedgerOwed)},
		"owed lost-at-source purge:not-yet"},
	{"of an earlier return", Returned, []change{placed, early}, "protected"},
	{"a round trip, not compared yet", Returned, []change{switchedOver, verified}, "verified cleanup:not-yet"},
	{"a round trip, mirrored again", Returned, []change{switchedOver, replayed}, "replayed cleanup:once-mirrored"},
	{"a round trip that may have the only copy", Returned, []change{switchedOver, placed}, "protected purge:once-mirrored"},
	{"the same, in a topic that is named like a repartition topic", Returned, []change{switchedOver, placed, purged, unpurged},
		"protected purge:once-mirrored"},
	{"the same, in a topic that Kafka Streams purges", Returned, []change{switchedOver, placed, purged},
		"protected cleanup:once-mirrored"},
	{"a round trip that Kafka has lost", Returned, []change{switchedOver, placed, unprovable, purged},
		"protected purge:once-mirrored"},
	{"what Kafka Streams has purged", Older, []change{switchedOver, onlyCopy, obsolete, purged},
		"protected cleanup:once-mirrored"},
	{"what a client has deleted", Older, []change{switchedOver, onlyCopy, obsolete}, "protected purge:once-mirrored"},
}

func TestRecordedDecisions(t *testing.T) {
	for _, c := range cases {
		f := incident(c.cause)
		for _, apply := range c.changes {
			apply(&f)
		}
		if got := describe(Decide(f)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
		f.Return = nil
		if d := Decide(f); d.IsOfIncident || d.Purge != NotYet || d.Cleanup != NotYet {
			t.Errorf("%s: without a return, the decision is %+v", c.name, d)
		}
	}
}
