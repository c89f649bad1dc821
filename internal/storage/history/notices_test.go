package history

import (
	"slices"
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestNotices(t *testing.T) {
	type configs = map[string]string
	set := func(c configs) func(*testLog) {
		return func(l *testLog) { l.n.setTopic(l.id.Topic, l.TopicPartition().Topic, c) }
	}
	deleteAfter := func(age types.Millis) func(*testLog) {
		return func(l *testLog) { l.n.clock += age; l.deleteBefore(10) }
	}
	deleteWhile := func(sourceEnd, firstStart types.Offset) func(*testLog) {
		return func(l *testLog) {
			r := l.n.replica(l.id)
			rec := r.open.Record.Clone()
			rec.Mirror.SourceEnd, rec.Mirror.Backfill.Start = sourceEnd, firstStart
			r.open.Record = &rec
			l.deleteBefore(10)
		}
	}
	failWith := func(reasons ...string) func(*testLog) {
		return func(l *testLog) {
			for _, reason := range reasons {
				stored, _ := l.n.image.Partition(l.id.Topic, 0)
				rec := stored.Clone()
				rec.Mirror.Reason = reason
				l.n.put(l.n.image.Keys().Partition(l.id.Topic, 0), rec.Encode())
				l.n.tick()
			}
		}
	}
	large := configs{"retention.bytes": "50000"}
	commits := func(idle bool, offsets ...Offset) func(*testLog) {
		return func(l *testLog) {
			for _, o := range offsets {
				l.n.SeeGroup("m", "g", idle, map[Position]Offset{{TopicPartition: types.TopicPartition{Topic: "orders"}}: o})
				l.n.Record()
			}
		}
	}
	acls := func(then, now []acl.Binding) func(*testLog) {
		return func(l *testLog) { l.n.SeeACLs("m", then); l.n.Record(); l.n.SeeACLs("m", now) }
	}
	read := acl.Binding{Resource: acl.Topic, Pattern: acl.Literal, Name: "orders", Principal: "User:a", Host: "*", Operation: acl.Read, Permission: acl.Allow}
	short := configs{"retention.ms": "3600000"}
	for name, c := range map[string]struct {
		topic   string
		configs configs
		do      func(*testLog)
		want    string
	}{
		"shorter retention":     {do: set(short), want: RetentionShortened},
		"a first size limit":    {do: set(configs{"retention.bytes": "1"}), want: RetentionShortened},
		"longer retention":      {configs: short, do: set(nil)},
		"compaction turned on":  {do: set(configs{"cleanup.policy": "compact"}), want: PolicyChanged},
		"deletion turned on":    {configs: configs{"cleanup.policy": "compact"}, do: set(nil), want: PolicyChanged},
		"deletion turned off":   {configs: configs{"cleanup.policy": "compact,delete"}, do: set(configs{"cleanup.policy": "compact"})},
		"retention by age":      {configs: short, do: deleteAfter(hour)},
		"retention by size":     {configs: configs{"retention.bytes": "800"}, do: deleteAfter(0)},
		"young records deleted": {configs: short, do: deleteAfter(hour / 2), want: RecordsDeleted},
		"size, while lagging":   {configs: large, do: deleteWhile(1000, 0)},
		"far below the size":    {configs: large, do: deleteWhile(25, 0), want: RecordsDeleted},
		"before the mirror":     {do: deleteWhile(20, 10)},
		"after the mirror":      {do: deleteWhile(20, 9), want: RecordsDeleted},
		"a purge by Streams":    {topic: "a-repartition", do: deleteAfter(0)},
		"a purge by a join":     {topic: "a-j-subscription-response-topic", do: deleteAfter(0)},
		"a reset backward":      {do: commits(true, Offset{Offset: 9}, Offset{Offset: 1}), want: OffsetsReset},
		"a reset forward":       {do: commits(true, Offset{Offset: 1, HasEpoch: true}, Offset{Offset: 9}), want: OffsetsReset},
		"manual assignment":     {do: commits(true, Offset{Offset: 1}, Offset{Offset: 9})},
		"a member that seeks":   {do: commits(false, Offset{Offset: 9}, Offset{Offset: 1})},
		"a topic deleted":       {do: failWith("SOURCE_TOPIC_GONE"), want: TopicDeleted},
		"a topic that is back":  {do: failWith("SOURCE_TOPIC_GONE", "")},
		"an ACL removed":        {do: acls([]acl.Binding{read}, nil), want: ACLsRemoved},
		"an ACL added":          {do: acls(nil, []acl.Binding{read})},
	} {
		n := newNode(t)
		if c.topic == "" {
			c.topic = "orders"
		}
		l := n.newLog(c.topic, c.configs)
		l.write(make([]int, 20)...)
		n.SeeGroupList("m", nil)
		n.SeeACLs("m", nil)
		before := n.tick()
		c.do(l)
		n.tick()
		n.open()
		var got, want []string
		for _, notice := range n.Report("m").Notices {
			if got = append(got, notice.Kind); notice.Before < before || notice.Before >= notice.At {
				t.Errorf("%s: the time to restore is %d, not %d", name, notice.Before, before)
			}
		}
		if c.want != "" {
			want = []string{c.want}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
}

func TestADeletionIsDatedBeforeTheSourceMadeIt(t *testing.T) {
	n := newNode(t)
	l := n.newLog("orders", nil)
	l.write(1, 2, 3)
	n.SeeSource(l.id, 0, 3)
	n.tick()
	n.SeeSource(l.id, 3, 3)
	n.tick()
	n.tick()
	l.deleteBefore(3)
	n.tick()
	notices := n.Report("m").Notices
	if len(notices) != 1 {
		t.Fatalf("%+v", notices)
	}
	if seen := must(n.At("m", notices[0].Before)).Source(l.id); seen == nil || seen.Start != 0 {
		t.Errorf("at the suggested time the source had %+v", seen)
	}
}

// Settings are polled, so a deletion can arrive before the setting that caused it.
func TestASettingIsDatedBeforeTheDeletionThatItCaused(t *testing.T) {
	for delay, caused := range map[types.Millis]bool{0: true, hour / 2: false} {
		n := newNode(t)
		l := n.newLog("orders", nil)
		l.write(make([]int, 20)...)
		n.tick()
		l.deleteBefore(10)
		for until := n.tick() + delay; n.clock <= until; {
			n.tick()
		}
		n.setTopic(l.id.Topic, "orders", map[string]string{"retention.ms": "1"})
		n.tick()
		byKind := map[string]Notice{}
		for _, notice := range n.Report("m").Notices {
			byKind[notice.Kind] = notice
		}
		setting, deletion := byKind[RetentionShortened], byKind[RecordsDeleted]
		if len(byKind) != 2 || (setting.Before == deletion.Before) != caused || (setting.Sizes["0"] == 20) != caused {
			t.Errorf("%d ms after the deletion: %+v", delay, byKind)
		}
	}
}

func TestASettingIsDatedBeforeTheSourceDeletedAnything(t *testing.T) {
	for name, c := range map[string]struct {
		earlier, followed bool
		wait, delay       types.Millis
	}{
		"the log has not followed yet":          {delay: 10_000},
		"the log has just followed":             {followed: true, delay: 10_000},
		"the mirror polls slowly":               {followed: true, wait: 40_000, delay: 60_000},
		"it joins an earlier deletion's notice": {earlier: true, followed: true, wait: 2000, delay: 10_000},
	} {
		n := newNode(t)
		n.o.SettingsDelay = func(*meta.MirrorRecord) types.Millis { return c.delay }
		pass := func(d types.Millis) {
			for until := n.clock + d; n.clock < until; {
				n.tick()
			}
		}
		l := n.newLog("orders", nil)
		l.write(make([]int, 20)...)
		n.SeeSource(l.id, 0, 20)
		written := n.tick()
		if c.earlier {
			l.deleteBefore(1)
			pass(22_000)
		}
		intact := n.tick()
		n.SeeSource(l.id, 10, 20)
		n.tick()
		if c.followed {
			l.deleteBefore(10)
		}
		pass(c.wait)
		n.setTopic(l.id.Topic, "orders", map[string]string{"retention.ms": "1"})
		n.tick()
		notices := n.Report("m").Notices
		i := slices.IndexFunc(notices, func(n Notice) bool { return n.Kind == RetentionShortened })
		if i < 0 || notices[i].Before <= written || notices[i].Before > intact {
			t.Errorf("%s: want a time after %d and up to %d: %+v", name, written, intact, notices)
		}
	}
}
