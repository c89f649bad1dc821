package twin

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

var place = Place{Topic: "t"}

// record parses a word such as "a1", which is record 1 with the key a. A capital letter makes it a tombstone.
func record(word string, offset int64) Record {
	id, _ := strconv.Atoi(word[1:])
	key := strings.ToLower(word[:1])
	return Record{ID: ID(id), Offset: offset, Key: key, Value: word, Tombstone: key != word[:1]}
}

// view builds one partition from records. "|" is the group's position, "_" an empty offset, and "@7" the next offset.
func view(text string) View {
	p := Partition{Groups: map[string]Position{}}
	for _, word := range strings.Fields(text) {
		switch word[0] {
		case '|':
			p.Groups["g"] = Position{Offset: p.End}
		case '@':
			p.End, _ = strconv.ParseInt(word[1:], 10, 64)
		case '_':
			p.End++
		default:
			p.Records = append(p.Records, record(word, p.End))
			p.End++
		}
	}
	return View{Topics: map[string]Topic{"t": {Partitions: []Partition{p}}}}
}

// play tells a new judge a history. A record is written to the primary, and is unmirrored if it begins with "?", or
// replayed by an undo if with "!". The other words are events.
func play(history string) *Allowed {
	a, now, policy := NewAllowed(), time.Now(), "delete"
	var offset int64
	for _, word := range strings.Fields(history) {
		name, argument, _ := strings.Cut(word, ":")
		id, _ := strconv.Atoi(argument)
		switch name {
		case "compact", "delete":
			policy = name
		case "later":
			now = now.Add(time.Hour)
		case "back":
			a.KafkaIsBack()
		case "commit", "parallel":
			a.Committed(Reader{place, "g"}, offset, now, name == "parallel")
		case "setBack":
			a.SetBack("g", now)
		case "retry":
			a.Retried(ID(id), offset-1)
		case "needsAppend":
			a.NeedsAppend("t")
		case "append":
			a.Appended("t")
			a.Shifted("t", ID(id))
		case "shift":
			a.Shifted("t", ID(id))
		case "trim":
			a.Trimmed(place, ID(id))
		case "empty":
			a.Trimmed(place, End)
		case "drop":
			a.Deleted("t")
		case "crashKeeps", "followedCrashKeeps":
			a.Crashed(view(strings.ReplaceAll(argument, ",", " ")), name != "crashKeeps")
		default:
			r := record(strings.TrimLeft(word, "?!"), offset)
			a.Wrote(Written{place, r, now})
			offset++
			if word[0] == '?' {
				a.Unmirrored(r.ID)
				offset--
			} else if word[0] == '!' {
				a.Replayed(r.ID)
			}
		}
		a.Configured("t", map[string]Setting{"cleanup.policy": {Value: policy}, "retention.ms": {Value: "1000"}}, now)
	}
	return a
}

func kindsOf(differences []Difference) (kinds []Kind) {
	for _, d := range differences {
		kinds = append(kinds, d.Kind)
	}
	return kinds
}

// tail is a history in which records 2 and 3 come back after a failover, and tailAtTwin is the twin's log.
const (
	tail       = "a1 ?b2 ?c3 d4 back"
	tailAtTwin = "a1 b2 c3 d4"
)

// retry is a history in which record 3 follows a tail and is sent to both clusters, and retryAtTwin is the twin's log.
const (
	retry       = "a1 ?b2 c3 retry:3 d4 commit back"
	retryAtTwin = "a1 b2 c3 d4"
)

func TestWrongResultsAreReported(t *testing.T) {
	for name, c := range map[string]struct {
		history, got, twin string
		want               Kind
	}{
		"a missing record":            {"a1 b2", "a1", "a1 b2", MissingRecords},
		"an extra record":             {"a1", "a1 b2", "a1", ExtraRecords},
		"a doubled record":            {"a1", "a1 a1", "a1", DoubledRecords},
		"swapped records":             {"a1 b2", "b2 a1", "a1 b2", RecordOrder},
		"an unrecovered tail":         {tail, "a1 d4", tailAtTwin, MissingRecords},
		"a tail replayed twice":       {tail, "a1 d4 b2 c3 b2 c3", tailAtTwin, DoubledRecords},
		"a tail replayed three times": {tail, "a1 d4 b2 c3 b2 c3 b2 c3", tailAtTwin, DoubledRecords},
		"the same under compaction":   {"compact " + tail, "a1 d4 b2 c3 b2 c3 b2 c3", tailAtTwin, DoubledRecords},
		"a tail replayed in reverse":  {tail, "a1 d4 c3 b2", tailAtTwin, RecordOrder},
		"a tail before older records": {tail, "b2 c3 a1 d4", tailAtTwin, RecordOrder},
		"an undo out of order":        {"a1 !b2 c3", "a1 c3 b2", "a1 b2 c3", RecordOrder},

		"a tail missing after a DeleteRecords":     {"e0 " + tail + " trim:1", "_ a1 d4", "_ " + tailAtTwin, MissingRecords},
		"a tail that outlives an emptying":         {tail + " empty", "@2 b2", "", ExtraRecords},
		"a mirrored record missing with a tail":    {"?a1 b2 trim:2 back", "", "_ b2", MissingRecords},
		"a later record missing after a purge":     {"a1 empty b2", "", "_ b2", MissingRecords},
		"a deleted record that is back":            {"a1 b2 later trim:2", "a1 b2", "_ b2", ExtraRecords},
		"a loss after compaction was turned off":   {"compact a1 delete b2 b3", "a1 _ b3", "a1 b2 b3", MissingRecords},
		"a value replaced after it was turned off": {"compact a1 delete a2", "_ a2", "a1 a2", MissingRecords},
		"a tail over a newer value":                {"compact a1 ?a2 a3 back", "a1 a3 a2", "a1 a2 a3", KeyValue},
		"a deleted key that is back":               {"compact a1 A2", "a1", "", KeyValue},
		"an aborted record under compaction":       {"compact a2", "a1 a2", "a2", ExtraRecords},
		"a record that has not expired":            {"a1 later b2", "", "a1 b2", MissingRecords},

		"every offset shifted":              {"a1 b2", "@1000 a1 b2", "a1 b2", RecordOffsets},
		"a shift before the appended range": {tail + " shift:4", "_ a1 b2 c3 d4", tailAtTwin, RecordOffsets},
		"an append that was not planned":    {tail, tailAtTwin, tailAtTwin, RecordOffsets},

		"a survivor of the crash is missing":     {"a1 ?b2 ?c3 d4 crashKeeps:a1,b2 back", "a1 d4", tailAtTwin, MissingRecords},
		"a mirrored record is lost in the crash": {"a1 b2 crashKeeps:a1 back", "a1", "a1 b2", MissingRecords},
		"the same under a supervisor":            {"a1 b2 followedCrashKeeps:a1", "a1", "a1 b2", MissingRecords},

		"a second copy without an append": {tail + " shift:4", "a1 b2 c3 d4 b2 c3", tailAtTwin, DoubledRecords},
		"a third delivery": {
			"a1 ?b2 ?c3 d4 commit back append:4", "a1 b2 c3 d4 b2 c3 b2 c3", tailAtTwin, DoubledRecords,
		},
		"a second delivery in reverse": {
			"a1 ?b2 ?c3 ?e4 d5 commit back append:5", "a1 b2 c3 e4 d5 e4 c3 b2", "a1 b2 c3 e4 d5", RecordOrder,
		},

		"a retry doubled by a needless append": {retry + " append:4", "a1 b2 c3 c3 d4", retryAtTwin, DoubledRecords},
		"a retry doubled without an append":    {retry + " needsAppend", "a1 b2 c3 c3 d4", retryAtTwin, DoubledRecords},
		"a third copy of a retried record": {
			retry + " needsAppend append:4", "a1 b2 c3 c3 d4 b2 c3", retryAtTwin, DoubledRecords,
		},
		"a replayed copy in place of the retry": {
			retry + " needsAppend append:4", "a1 b2 c3 d4 b2 c3", retryAtTwin, RecordOrder,
		},
		"another record doubled by an append": {
			retry + " needsAppend append:4", "a1 b2 c3 c3 d4 d4", retryAtTwin, DoubledRecords,
		},

		"a group without a position":         {"a1", "a1", "| a1", GroupPosition},
		"a group that skips":                 {"a1", "a1 |", "| a1", GroupSkips},
		"a group that repeats":               {"a1", "| a1", "a1 |", GroupRepeats},
		"a set-back group that skips":        {"commit a1 commit setBack", "a1 |", "| a1", GroupSkips},
		"a group set back too far":           {"compact commit a1 commit later b2 commit setBack", "| a1 b2", "a1 b2 |", GroupRepeats},
		"a repeat before the first position": {"compact a1 later commit b2 commit setBack", "| a1 b2", "a1 b2 |", GroupRepeats},
		"a repeat after the next commit":     {"commit a1 commit setBack commit", "| a1", "a1 |", GroupRepeats},
		"a parallel group that skips":        {"a1 parallel", "a1 |", "| a1", GroupSkips},
		"a group that skips what it missed":  {"a1 ?a2 a3 commit back shift:3", "a1 a2 a3 |", "a1 a2 a3 |", GroupSkips},
	} {
		if got := kindsOf(play(c.history).Compare(view(c.got), view(c.twin))); !slices.Equal(got, []Kind{c.want}) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestExemptionsAreCounted(t *testing.T) {
	for _, c := range []struct {
		history, got, twin string
		want               []Exemption
	}{
		{"a1 b2", "a1 | b2", "a1 | b2", nil},
		{"a1 ?a2 a3", "a1 a3", "a1 a2 a3", []Exemption{NotMirrored}},
		{"a1 ?a2 a3 crashKeeps:a1 back", "a1 a3", "a1 a2 a3", []Exemption{LostWithDisks}},
		{"a1 later b2", "_ b2", "a1 b2", []Exemption{Expired}},
		{"compact a1 a2 b3 B4", "_ a2", "a1 a2 b3 B4", []Exemption{Compacted}},
		{"compact a1 a2 delete", "_ a2", "a1 a2", []Exemption{Compacted}},
		{tail, "a1 d4 b2 c3", tailAtTwin, []Exemption{RecoveredLate, RecoveredOffset}},
		{"a1 b2 followedCrashKeeps:a1 c3", "a1 _ c3 b2", "a1 b2 c3", []Exemption{RecoveredLate, RecoveredOffset}},
		{tail + " trim:4", "_ d4 b2 c3", "@3 d4", []Exemption{RecoveredLate, RecoveredOffset, RecoveredPastTrim}},
		{"?a1 ?b2 a3 back", "a3 b2 a1", "a1 b2 a3", []Exemption{ChangedKeyLate, RecoveredLate, RecoveredOffset}},
		{"a1 !b2", "a1 | _ b2", "a1 b2 |", []Exemption{RecoveredOffset, RecoveredReread}},
		{"a1 ?b2 c3 back shift:3", "a1 b2 c3", "a1 b2 c3", []Exemption{PlannedShift}},
		{"a1 commit later b2 commit setBack", "a1 | b2", "a1 b2 |", []Exemption{SetBack}},
		{"a1 parallel", "| a1", "a1 |", []Exemption{OutOfOrderReread}},
		{"?a1 empty back", "a1", "", []Exemption{KeptDespiteTrim}},
		{"?a1 ?b2 trim:2 back", "", "_ b2", []Exemption{HeldForReview}},
		{
			"a1 ?a2 a3 commit back append:3", "a1 a2 a3 | a2", "a1 a2 a3 |",
			[]Exemption{DeliveredTwice, PlannedShift, RecoveredLate, RecoveredOffset},
		},
		{
			retry + " needsAppend append:4", "a1 b2 c3 c3 d4 b2", retryAtTwin,
			[]Exemption{DeliveredTwice, RetriedTwice, PlannedShift, RecoveredLate, RecoveredOffset},
		},
	} {
		a := play(c.history)
		found := a.Compare(view(c.got), view(c.twin))
		slices.Sort(c.want)
		if len(found) > 0 || !slices.Equal(a.Used(), c.want) {
			t.Errorf("%q after %q: found %v and used %q, want only %q", c.got, c.history, found, a.Used(), c.want)
		}
	}
}

func TestUndeliveredRecordsAreCounted(t *testing.T) {
	for _, c := range []struct {
		history, atKafka string
		want             int
	}{
		{"a1 ?b2 ?c3 drop", "", 2},
		{"a1 ?b2 ?c3 drop crashKeeps:a1,b2", "", 1},
		{"a1 ?b2 later drop", "", 0},
		{"?a1 ?b2 trim:2", "", 2},
		{"?a1 ?b2 trim:2", "b2", 1},
		{"a1 ?b2", "a1", 0}, // the comparison reports it
	} {
		if got := play(c.history).Undelivered(view(c.atKafka))["t"]; got != c.want {
			t.Errorf("%q with %q at Kafka: %d records, want %d", c.history, c.atKafka, got, c.want)
		}
	}
}

func TestEveryExemptionIsListed(t *testing.T) {
	source, err := os.ReadFile("exemption.go")
	if err != nil {
		t.Fatal(err)
	}
	var declared []Exemption
	for _, match := range regexp.MustCompile(`Exemption = "(.*)"`).FindAllSubmatch(source, -1) {
		declared = append(declared, Exemption(match[1]))
	}
	if !slices.Equal(declared, Exemptions) {
		t.Errorf("declared %q, listed %q", declared, Exemptions)
	}
}

func TestCompareTopicsSettingsAndFacts(t *testing.T) {
	got := View{Facts: map[string]string{"quota": "1"}, Topics: map[string]Topic{
		"a": {},
		"c": {Settings: map[string]Setting{"pinned": {"1", true}, "other": {"1", false}, "only here": {"1", false}}},
	}}
	twin := View{Topics: map[string]Topic{
		"b": {},
		"c": {Settings: map[string]Setting{"pinned": {"1", false}, "other": {"2", false}}},
	}}
	kinds := kindsOf(NewAllowed().Compare(got, twin))
	if want := []Kind{ExtraTopic, MissingTopic, SettingValue, SettingSource, Fact}; !slices.Equal(kinds, want) {
		t.Errorf("got %q, want %q", kinds, want)
	}
}
