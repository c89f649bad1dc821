package twin

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/test/scenarios/judge"
)

// Kind classifies a difference.
type Kind string

// The kinds of differences.
const (
	MissingTopic   Kind = "missing topic"
	ExtraTopic     Kind = "extra topic"
	Partitions     Kind = "number of partitions"
	MissingRecords Kind = "missing records"
	ExtraRecords   Kind = "extra records"
	DoubledRecords Kind = "doubled records"
	RecordOrder    Kind = "order of records"
	RecordOffsets  Kind = "offsets of records"
	KeyValue       Kind = "last value of a key"
	GroupPosition  Kind = "existence of a group's position"
	GroupSkips     Kind = "group skips records"
	GroupRepeats   Kind = "group repeats records"
	SettingValue   Kind = "value of a setting"
	SettingSource  Kind = "source of a setting"
	Fact           Kind = "access or broker setting"
)

// The kinds of wrong results that the steps find, because no view shows them.
const (
	NotContinued Kind = "needless rebuild or append"
	Renumbered   Kind = "needless renumbering"
	Unannounced  Kind = "effect that the preview does not state"
	FallsBehind  Kind = "copy falls behind"
	NotExact     Kind = "application is not exact"
	Forgotten    Kind = "records that the status does not name"
)

// Difference is one way in which a cluster differs from its twin.
type Difference struct {
	Kind Kind
	// Subject names what differs, and stays the same while the difference lasts.
	Subject string
	Detail  string
}

func (d Difference) String() string { return fmt.Sprintf("%s: %s: %s", d.Kind, d.Subject, d.Detail) }

type comparison struct {
	*Allowed
	found []Difference
}

func (c *comparison) add(kind Kind, subject, format string, args ...any) {
	c.found = append(c.found, Difference{kind, subject, fmt.Sprintf(format, args...)})
}

// Compare returns the differences that are not allowed.
func (a *Allowed) Compare(got, twin View) []Difference {
	c := comparison{Allowed: a}
	for _, name := range keysOf(got.Topics, twin.Topics) {
		here, isHere := got.Topics[name]
		there, isThere := twin.Topics[name]
		switch {
		case !isHere:
			c.add(MissingTopic, name, "the twin has it")
		case !isThere:
			c.add(ExtraTopic, name, "the twin does not have it")
		default:
			c.topic(name, here, there)
		}
	}
	for _, name := range keysOf(got.Facts, twin.Facts) {
		if got.Facts[name] != twin.Facts[name] {
			c.add(Fact, name, "%q, and %q at the twin", got.Facts[name], twin.Facts[name])
		}
	}
	return c.found
}

func keysOf[V any](a, b map[string]V) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b)))))
}

func (c *comparison) topic(name string, got, twin Topic) {
	for _, key := range keysOf(got.Settings, twin.Settings) {
		here, isHere := got.Settings[key]
		there, isThere := twin.Settings[key]
		switch {
		case !isHere && !there.Own, !isThere && !here.Own: // one of the releases does not know the key
		case !judge.SameSetting(here.Value, there.Value):
			c.add(SettingValue, name+" "+key, "%+v, and %+v at the twin", here, there)
		case here.Own != there.Own:
			c.add(SettingSource, name+" "+key, "%+v, and %+v at the twin", here, there)
		}
	}
	if len(got.Partitions) != len(twin.Partitions) {
		c.add(Partitions, name, "%d, and %d at the twin", len(got.Partitions), len(twin.Partitions))
	}
	for n := range min(len(got.Partitions), len(twin.Partitions)) {
		at := Place{name, int32(n)}
		here, there := got.Partitions[n], twin.Partitions[n]
		if c.records(at, here.Records, there.Records) {
			c.groups(at, here, there)
		}
	}
}

func (p Place) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) }

func (r Record) String() string { return fmt.Sprintf("%d:%s@%d", r.ID, r.Key, r.Offset) }

// without returns the records of a whose content is not in b.
func without(a, b []Record) []Record {
	in := map[Record]bool{}
	for _, r := range b {
		r.Offset = 0
		in[r] = true
	}
	return slices.DeleteFunc(slices.Clone(a), func(r Record) bool {
		r.Offset = 0
		return in[r]
	})
}

func some(records []Record) string {
	return fmt.Sprintf("%d, such as %v", len(records), records[:min(len(records), 4)])
}

func (c *comparison) groups(at Place, got, twin Partition) {
	for _, group := range keysOf(got.Groups, twin.Groups) {
		subject := group + " in " + at.String()
		here, isHere := got.Groups[group]
		there, isThere := twin.Groups[group]
		if isHere != isThere {
			c.add(GroupPosition, subject, "%t, and %t at the twin", isHere, isThere)
			continue
		}
		missed := c.missed[Reader{at, group}]
		reads := slices.DeleteFunc(c.certain(got.Records), func(r Record) bool { return !here.reads(r) })
		mustRead := slices.DeleteFunc(c.certain(twin.Records), func(r Record) bool {
			return !there.reads(r) && !slices.Contains(missed, r.ID)
		})
		if skipped := without(mustRead, reads); len(skipped) > 0 {
			c.add(GroupSkips, subject, "from %+v: %s", here, some(skipped))
		}
		repeated := slices.DeleteFunc(without(reads, mustRead), func(r Record) bool {
			return c.Exempts(RecoveredReread, c.of(r).recovered || c.of(r).replayed) ||
				c.Exempts(OutOfOrderReread, c.outOfOrder[group]) || c.Exempts(SetBack, c.rereads[Reader{at, group}][r.ID])
		})
		if len(repeated) > 0 {
			c.add(GroupRepeats, subject, "from %+v: %s", here, some(repeated))
		}
	}
}
