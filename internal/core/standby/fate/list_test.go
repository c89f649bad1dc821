package fate

import (
	"fmt"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func heldTail(id, topic string, from, to types.Offset, changes ...func(*Record)) Record {
	r := Record{ID: id, LedgerRecord: meta.LedgerRecord{
		Kind: meta.LedgerTail, State: meta.LedgerOwed, Topic: topic, From: from, To: to, Return: "r", Holders: []types.BrokerID{1},
	}}
	for _, change := range changes {
		change(&r)
	}
	return r
}

// wantSurvey requires each entry's id, list and reason, and a star if the return's commands select it.
func wantSurvey(t *testing.T, mirror *meta.MirrorRecord, records []Record, want ...string) {
	t.Helper()
	lists := map[List]string{
		ToReview: "toReview", InReplayed: "replayed", Unrecovered: "unrecovered", Withheld: "withheld", Rewritten: "rewritten",
		Displaced: "displaced", Unlisted: "-",
	}
	var got []string
	for _, l := range Survey(mirror, records, func(string) bool { return false }) {
		got = append(got, strings.TrimSpace(fmt.Sprintln(l.ID, lists[l.List], l.Waits, map[bool]string{true: "*"}[l.IsSelected])))
	}
	if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func returned(phase meta.ReturnPhase) *meta.MirrorRecord {
	return &meta.MirrorRecord{Return: &meta.Return{ID: "r", Phase: phase, Topics: []meta.ReturnTopic{
		{Name: "doubtful", Replay: &meta.TailReplay{Scope: meta.ReplayReview}},
		{Name: "output", Replay: &meta.TailReplay{Scope: meta.ReplayNone}},
		{Name: "t"},
	}}}
}

func TestEntriesAreListedByAdvice(t *testing.T) {
	wantSurvey(t, returned(meta.ReturnDone), []Record{
		heldTail("doubtful", "doubtful", 0, 5), heldTail("output", "output", 5, 9), heldTail("unknown", "t", 5, 9),
		heldTail("expired", "output", 0, 5, func(r *Record) { r.Older = true }),
		heldTail("now", "t", 20, 25, func(r *Record) { r.Kind = meta.LedgerKept }),
		heldTail("before", "t", 20, 22, func(r *Record) { r.Kind, r.Return = meta.LedgerKept, "earlier" }),
	}, "expired toReview older-records *", "unknown unrecovered not-delivered *", "doubtful withheld needs-review *",
		"now withheld needs-review *", "before withheld needs-review *", "output rewritten exactly-once-output *")
}

func TestOnlyAHeldCopyOfTheSameTailHidesAShorterOne(t *testing.T) {
	const whole, short = "whole unrecovered not-delivered *", "short unrecovered not-delivered *"
	for name, c := range map[string]struct {
		change func(*Record)
		want   []string
	}{
		"the same tail":    {func(*Record) {}, []string{whole}},
		"it is replayed":   {func(r *Record) { r.State = meta.LedgerDelivered }, nil},
		"no node has it":   {func(r *Record) { r.Holders = nil }, []string{short, "whole - no-copy *"}},
		"a truncated tail": {func(r *Record) { r.Truncated = true }, []string{whole, short}},
		"another topic id": {func(r *Record) { r.TopicID = types.TopicID{1} }, []string{whole, short}},
	} {
		t.Run(name, func(t *testing.T) {
			records := []Record{heldTail("short", "t", 10, 12), heldTail("whole", "t", 10, 20, c.change)}
			wantSurvey(t, returned(meta.ReturnDone), records, c.want...)
		})
	}
}

func TestOnlyAReturnInProgressHidesItsOwnTails(t *testing.T) {
	records := []Record{
		heldTail("own", "t", 10, 12, func(r *Record) { r.Pending = true }),
		heldTail("carried", "t", 0, 2, func(r *Record) { r.Carried = true }),
	}
	wantSurvey(t, returned(meta.ReturnCopying), records, "carried unrecovered not-delivered")
	wantSurvey(t, returned(meta.ReturnAborted), records, "carried unrecovered not-delivered", "own unrecovered aborted-return")
}

func TestAReplayOfARestoreClosesAnEntryOnlyIfNothingIsUndecided(t *testing.T) {
	restore := &meta.Return{ToSource: &meta.ToSource{Replaced: []meta.ReplacedTopic{{Name: "t", Entries: []string{"e"}}}}}
	mirror := &meta.MirrorRecord{SourceRestore: restore}
	for isUndecided, want := range map[bool]string{false: "e replayed", true: "e replayed partly-replayed"} {
		e := Entry{ID: "e", TopicPartition: types.TopicPartition{Topic: "t"}, Cause: Tail, HasEndedReplay: true, IsUndecided: isUndecided}
		wantSurvey(t, mirror, []Record{{ID: "e", LedgerRecord: *withHolder(*e.ofRestore(mirror), 1)}}, want)
	}
}

// An entry keeps an aborted return's id while its holders are down.
func TestTheNewestReturnsTailHidesAnAbortedOnesCopy(t *testing.T) {
	const old, whole = "old unrecovered not-delivered *", "whole unrecovered not-delivered *"
	for name, c := range map[string]struct {
		change func(old, whole *Record)
		want   []string
	}{
		"it is delivered":       {func(_, w *Record) { w.State = meta.LedgerDelivered }, nil},
		"the same range":        {func(o, w *Record) { o.To, o.Pending = w.To, true }, []string{whole}},
		"the old one is longer": {func(o, _ *Record) { o.To = 30 }, []string{old, whole}},
		"no node has it":        {func(_, w *Record) { w.Holders = nil }, []string{old, "whole - no-copy *"}},
		"unknown topic ids":     {func(o, w *Record) { o.TopicID, w.TopicID = types.TopicID{}, types.TopicID{} }, []string{whole, old}},
	} {
		t.Run(name, func(t *testing.T) {
			records := []Record{heldTail("old", "t", 10, 12), heldTail("whole", "t", 10, 20)}
			records[0].Return, records[0].TopicID, records[1].TopicID = "aborted", types.TopicID{1}, types.TopicID{1}
			c.change(&records[0], &records[1])
			wantSurvey(t, returned(meta.ReturnDone), records, c.want...)
		})
	}
}
