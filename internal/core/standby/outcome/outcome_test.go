package outcome

import (
	"fmt"
	"slices"
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

var (
	oldID, newID = types.TopicID{1}, types.TopicID{2}
	partition    = types.TopicPartition{Topic: "t", Partition: 0}
)

// kafka has the offsets 100 to 1000 of topic t, and the groups "early" at 400 and "late" at 950.
func kafka() State {
	return State{
		Topics: map[string]Topic{"t": {ID: oldID, Replicas: 3, Own: map[string]string{"cleanup.policy": "compact"},
			Defaults: map[string]string{"cleanup.policy": "delete"}, Starts: []types.Offset{100}, Ends: []types.Offset{1000}}},
		Offsets: map[Position]types.Offset{{"early", partition}: 400, {"late", partition}: 950},
	}
}

func replacement(start, end types.Offset) *meta.Return {
	return &meta.Return{ToSource: &meta.ToSource{}, Topics: []meta.ReturnTopic{{Name: "t", KafkaID: oldID, Mode: meta.ModeCreate, Replicas: 3,
		Partitions: []meta.ReturnPartition{{ClientPartition: meta.ClientPartition{Trim: start}, Goal: end}}}}}
}

func offsets(early, late types.Offset) []meta.RestoredOffset {
	return []meta.RestoredOffset{{Group: "early", Topic: "t", Offset: early}, {Group: "late", Topic: "t", Offset: late}}
}

func brief(changes []Change) (lines []string) {
	for _, c := range changes {
		lines = append(lines, fmt.Sprintf("%s %s %d %s", c.Kind, c.Group, c.Offsets, c.Harm))
	}
	return lines
}

func TestDiffOfRecordsAndGroups(t *testing.T) {
	continued := replacement(0, 1200)
	continued.Topics[0].Mode = meta.ModeContinue
	for name, c := range map[string]struct {
		plan    *meta.Return
		commits []meta.RestoredOffset
		log     Log
		want    []string
	}{
		"an equal copy":   {replacement(100, 1000), offsets(400, 950), Log{Shared: 1000, Deleted: 100}, nil},
		"a continued log": {continued, nil, Log{Shared: 1000}, nil},
		"an earlier time": {replacement(100, 900), offsets(400, 900), Log{Shared: 900, Deleted: 100},
			[]string{"newer-records-leave  100 ", "group late 50 "}},
		"a standby with less retention": {replacement(600, 1000), offsets(600, 950), Log{Shared: 1000, Deleted: 100},
			[]string{"older-records-leave  500 older-records", "group early 200 older-records"}},
		"records that the primary deleted": {replacement(600, 1000), offsets(600, 950), Log{Shared: 1000, Deleted: 600},
			[]string{"older-records-leave  500 ", "group early 200 "}},
		"a standby with more retention": {replacement(40, 1000), offsets(400, 950), Log{Shared: 1000, Deleted: 100},
			[]string{"erased-records-return  60 erased-records"}},
		"an undone deletion of records": {replacement(40, 1000), offsets(400, 950), Log{Shared: 1000, Deleted: 40}, nil},
		"a group that is left out": {replacement(100, 1000), offsets(400, 950)[:1], Log{Shared: 1000, Deleted: 100},
			[]string{"group late 0 group-position"}},
		"retention overtakes a group": {replacement(100, 1000), offsets(400, 950), Log{Shared: 1000, Deleted: 100, Expired: 500},
			[]string{"group early 100 unread-records", "records-expire  400 "}},
	} {
		got := brief(Diff(kafka(), After(kafka(), c.plan, c.commits), Facts{Logs: map[types.TopicPartition]Log{partition: c.log}}).Changes)
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestDiffOfSettingsAndShape(t *testing.T) {
	plan := replacement(100, 1000)
	topic := &plan.Topics[0]
	padded := meta.ReturnPartition{ClientPartition: meta.ClientPartition{Trim: 5_000_000}, Goal: 5_000_001}
	topic.Replicas, topic.Partitions = 2, append(topic.Partitions, padded)
	topic.Settings = []meta.ReturnSetting{{Key: "cleanup.policy", Before: "compact"}, {Key: "segment.ms", During: "1"}}
	d := Diff(kafka(), After(kafka(), plan, offsets(400, 950)), Facts{Logs: map[types.TopicPartition]Log{partition: {Shared: 1000}}})
	want := []string{"t: partitions: 1 -> 2", "t: replicas: 3 -> 2", "t: cleanup.policy: compact -> delete"}
	if got := Summary(d.Changes); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if d.Cost.Padding != 5_000_100 || d.Cost.DiskBytes == 0 {
		t.Errorf("the cost leaves out the padding: %+v", d.Cost)
	}
}

func TestHarmsAreAcceptedByName(t *testing.T) {
	d := Difference{Changes: []Change{{Topic: "a", Harm: OlderRecords}, {Topic: "b", Harm: OlderRecords}, {Topic: "a", Harm: ErasedRecords}, {Topic: "a"}}}
	for blocked, accepted := range []Accepted{{"older-records", "erased-records:a"}, {"older-records"}, {"older-records:a", "erased-records:b"}, nil} {
		if got := d.Unaccepted(accepted); len(got) != blocked || accepted.Validate() != nil {
			t.Errorf("%q leaves %v: %v", accepted, got, accepted.Validate())
		}
	}
	for _, name := range []string{"", "all", "older-records:", "mismatch:a"} {
		if (Accepted{name}).Validate() == nil {
			t.Errorf("%q is accepted", name)
		}
	}
}

func TestReadersOfACopy(t *testing.T) {
	read := func(permission acl.Permission, principal, prefix string) acl.Binding {
		return acl.Binding{Resource: acl.Topic, Pattern: acl.Prefixed, Name: prefix, Principal: principal, Operation: acl.Read, Permission: permission}
	}
	for name, c := range map[string]struct {
		acls []acl.Binding
		want []string
	}{
		"the same readers":    {[]acl.Binding{read(acl.Allow, "User:a", "t"), read(acl.Allow, "User:a", "old.")}, nil},
		"another reader":      {[]acl.Binding{read(acl.Allow, "User:a", "t"), read(acl.Allow, "User:b", "old.")}, []string{"readers  0 "}},
		"a copy without ACLs": {[]acl.Binding{read(acl.Allow, "User:a", "t")}, []string{"readers  0 "}},
		"an escaped denial":   {[]acl.Binding{read(acl.Deny, "User:a", "t"), read(acl.Allow, "User:a", "old.")}, []string{"readers  0 new-readers"}},
	} {
		acls := map[acl.Binding]bool{}
		for _, b := range c.acls {
			acls[b] = true
		}
		if got := brief(readerChanges(acls, "t", "old.t")); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestCompareFindsEveryKindOfMismatch(t *testing.T) {
	grant := acl.Binding{Resource: acl.Topic, Pattern: acl.Literal, Name: "t", Principal: "User:a", Operation: acl.Read, Permission: acl.Allow}
	plan := replacement(100, 1000)
	plan.Phase, plan.ToSource.AddACLs = meta.ReturnMirroring, []acl.Binding{grant}
	plan.Topics[0].Partitions[0].Verified = 1000
	plan.Topics[0].Settings = []meta.ReturnSetting{{Key: "cleanup.policy", After: "compact"}, {Key: "max.message.bytes"}}
	for name, c := range map[string]struct {
		change func(*State, *Topic)
		want   int
	}{
		"as planned":           {func(*State, *Topic) {}, 0},
		"clients have started": {func(s *State, t *Topic) { t.Ends[0]++; s.Offsets[Position{"late", partition}]++ }, 0},
		"recreated":            {func(_ *State, t *Topic) { t.ID = newID }, 1},
		"fewer replicas":       {func(_ *State, t *Topic) { t.Replicas-- }, 1},
		"short":                {func(_ *State, t *Topic) { t.Ends[0]-- }, 1},
		"padding remains":      {func(_ *State, t *Topic) { t.Starts[0]-- }, 1},
		"records are gone":     {func(_ *State, t *Topic) { t.Starts[0]++ }, 1},
		"a temporary setting":  {func(_ *State, t *Topic) { t.Own["max.message.bytes"] = "78" }, 1},
		"a missing setting":    {func(_ *State, t *Topic) { clear(t.Own) }, 1},
		"missing offsets":      {func(s *State, _ *Topic) { clear(s.Offsets) }, 2},
		"a missing ACL":        {func(s *State, _ *Topic) { clear(s.ACLs) }, 1},
	} {
		got := kafka()
		got.ACLs = map[acl.Binding]bool{grant: true}
		topic := got.Topics["t"]
		c.change(&got, &topic)
		got.Topics["t"] = topic
		if mismatches := Compare(got, plan, offsets(400, 950)); len(mismatches) != c.want {
			t.Errorf("%s: got %q, want %d mismatches", name, mismatches, c.want)
		}
	}
	if len(Compare(State{}, plan, nil)) != 1 {
		t.Error("a missing topic is not a mismatch")
	}
}

func TestAnUndoMayLoseOldRecordsOnlyToTheTopicsOwnRetention(t *testing.T) {
	plan := replacement(100, 1000)
	plan.Phase, plan.Undo, plan.Topics[0].Partitions[0].Verified = meta.ReturnMirroring, meta.UndoRunning, 1000
	for policy, want := range map[string]int{"": 1, "compact": 1, "compact,delete": 0, "delete": 0} {
		plan.Topics[0].Settings = []meta.ReturnSetting{{Key: "cleanup.policy", After: policy, EmptyAfter: policy == ""}}
		got := kafka()
		got.Topics["t"].Own["cleanup.policy"] = policy
		got.Topics["t"].Starts[0]++
		if mismatches := Compare(got, plan, nil); len(mismatches) != want {
			t.Errorf("%s: got %q", policy, mismatches)
		}
	}
}

func TestCompareFindsAGroupThatWasNotRewound(t *testing.T) {
	rewind := meta.RestoredOffset{Group: "g", Topic: "t", Before: 90, Offset: 60}
	for _, c := range []struct {
		offset  types.Offset
		running bool
		want    int
	}{{60, false, 0}, {70, false, 0}, {90, true, 0}, {90, false, 1}} {
		got := State{Offsets: map[Position]types.Offset{PositionOf(rewind): c.offset}, Running: map[string]bool{"g": c.running}}
		if mismatches := Compare(got, &meta.Return{}, []meta.RestoredOffset{rewind}); len(mismatches) != c.want {
			t.Errorf("%+v: got %q", c, mismatches)
		}
	}
}
