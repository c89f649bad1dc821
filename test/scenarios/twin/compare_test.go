package twin

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

var place = Place{Topic: "t"}

// view builds one partition from words such as "a1", which is record 1 with the key a. "|" is the group's position.
func view(text string) View {
	p := Partition{Groups: map[string]Position{}}
	for _, word := range strings.Fields(text) {
		offset := int64(len(p.Records))
		if word == "|" {
			p.Groups["g"] = Position{Offset: offset}
			continue
		}
		id, _ := strconv.Atoi(word[1:])
		p.Records = append(p.Records, Record{ID: ID(id), Offset: offset, Key: word[:1], Value: word})
	}
	return View{Topics: map[string]Topic{"t": {Partitions: []Partition{p}}}}
}

func TestCompare(t *testing.T) {
	now := time.Now()
	configure := func(a *Allowed, policy string) {
		a.Configured("t", map[string]Setting{"cleanup.policy": {Value: policy}, "retention.ms": {Value: "1000"}}, now)
	}
	compacted := func(a *Allowed) { configure(a, "compact") }
	lost := func(a *Allowed) { a.Unmirrored(2) }
	back := (*Allowed).KafkaIsBack
	commits := func(a *Allowed) { a.Committed(Reader{place, "g"}, false) }
	expires := func(a *Allowed) {
		a.Wrote(place, 4, "d", now.Add(-time.Hour))
		configure(a, "delete")
	}
	emptied := func(a *Allowed) { a.Emptied(Place{Topic: "t"}, true) }
	type events = []func(*Allowed)
	for name, c := range map[string]struct {
		got, twin string
		events    events
		want      []Kind
	}{
		"equal":                       {"a1 | b2", "a1 | b2", nil, nil},
		"missing":                     {"a1", "a1 b2", nil, []Kind{MissingRecords}},
		"extra":                       {"a1 b2", "a1", nil, []Kind{ExtraRecords}},
		"twice":                       {"a1 a1", "a1", nil, []Kind{RecordOrder}},
		"swapped":                     {"b2 a1", "a1 b2", nil, []Kind{RecordOrder}},
		"lost with Kafka":             {"a1 a3", "a1 a2 a3", events{lost}, nil},
		"never recovered":             {"a1 a3", "a1 a2 a3", events{lost, back}, []Kind{MissingRecords}},
		"recovered":                   {"a1 a3 a2", "a1 a2 a3", events{lost, back}, nil},
		"recovered over a newer one":  {"a1 a3 a2", "a1 a2 a3", events{compacted, lost, back}, []Kind{KeyValue}},
		"compacted earlier":           {"a3", "a1 a2 a3", events{compacted}, nil},
		"expired":                     {"a1", "a1 d4", events{expires}, nil},
		"back after a purge":          {"d4", "", events{expires, emptied}, []Kind{ExtraRecords}},
		"no position":                 {"a1", "| a1", nil, []Kind{GroupPosition}},
		"skips":                       {"a1 |", "| a1", nil, []Kind{GroupSkips}},
		"repeats":                     {"| a1", "a1 |", nil, []Kind{GroupRepeats}},
		"skips what it could not see": {"a1 a2 a3 |", "a1 a2 a3 |", events{lost, commits, back}, []Kind{GroupSkips}},
		"gets what it could not see":  {"a1 a2 a3 | a2", "a1 a2 a3 |", events{lost, commits, back}, nil},
	} {
		a := NewAllowed()
		for id := range ID(3) {
			a.Wrote(place, id+1, "a", now)
		}
		for _, event := range c.events {
			event(a)
		}
		var kinds []Kind
		for _, d := range a.Compare(view(c.got), view(c.twin)) {
			kinds = append(kinds, d.Kind)
		}
		if !slices.Equal(kinds, c.want) {
			t.Errorf("%s: got %q, want %q", name, kinds, c.want)
		}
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
	var kinds []Kind
	for _, d := range NewAllowed().Compare(got, twin) {
		kinds = append(kinds, d.Kind)
	}
	if want := []Kind{ExtraTopic, MissingTopic, SettingValue, SettingSource, Fact}; !slices.Equal(kinds, want) {
		t.Errorf("got %q, want %q", kinds, want)
	}
}
