package judge

import (
	"slices"
	"testing"
	"time"
)

// These tests hand the judge results that a broken product could produce.

func logOf(end int64, records ...Record) Log { return Log{StableEnd: end, End: end, Records: records} }

func TestAConsistentFailoverHasALowerBound(t *testing.T) {
	for _, c := range []struct {
		name string
		end  int64
		// crash is when the standby began to lose its transaction history, relative to the check.
		crash time.Duration
		want  string
	}{
		{"at the check", 3, time.Second, ""},
		{"at offset 0", 0, time.Second, "was reported complete"},
		{"before a confirmed marker", 2, time.Second, "was reported complete"},
		{"before a transaction that a crash made it forget", 1, -time.Second, ""},
		{"at offset 0 after a crash", 0, -time.Second, "was reported complete"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := Ledger{"t": NewTopic(1, nil)}
			p := l["t"].Partitions[0]
			write(p, 0, "a=1")
			write(p, 7, "a=2")
			p.Decide(7, Committed)
			l.Confirm(now)
			write(p, 0, "a=3")
			l.ForgetTransactionsSince(now.Add(c.crash))
			_, err := l.FailOver(Ends{"t": {0: c.end}}, true)
			expect(t, err, c.want)
		})
	}
}

func TestAnUncheckedLogMustHaveItsCommittedRecords(t *testing.T) {
	for _, c := range []struct {
		name    string
		visible []int
		want    string
	}{
		{"a deleted key", []int{0, 1, 3, 4}, ""},
		{"an aborted record", []int{0, 3, 4, 5}, ""},
		{"an aborted record that has replaced a committed one", []int{0, 4, 5}, ""},
		{"a value that was replaced beyond the end", []int{0, 3}, ""},
		{"a lost record", []int{3, 4}, "missing"},
		{"a lost record whose replacement is not there", []int{0, 4}, "missing"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := Ledger{"t": NewTopic(1, map[string]string{"cleanup.policy": "compact"})}
			p := l["t"].Partitions[0]
			records := write(p, 0, "kept=1", "deleted=1")
			l.Confirm(now)
			records = slices.Concat(records, write(p, 0, "deleted", "a=1", "b=1"), write(p, 7, "a=2"))
			p.Decide(7, Aborted)
			write(p, 0, "b=2")
			after, err := l.FailOver(Ends{"t": {0: 7}}, false)
			expect(t, err, "")
			got := logOf(7)
			for _, i := range c.visible {
				got.Records = append(got.Records, records[i])
			}
			expect(t, after["t"].Unchecked().CheckLog(0, got, now), c.want)
		})
	}
}

func TestOnlyAnExpiredTombstoneExcusesARevivedKey(t *testing.T) {
	for _, c := range []struct {
		name, retention string
		accepted        bool
		want            string
	}{
		{"expired and accepted", "300", true, ""},
		{"not accepted", "300", false, "the last value of a key"},
		{"too young to expire", "3600000", true, "the last value of a key"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := Ledger{"t": NewTopic(1, nil)}
			l["t"].Configure(map[string]string{"cleanup.policy": "compact", "delete.retention.ms": c.retention}, now)
			value := write(l["t"].Partitions[0], 0, "a=1")
			here := l.Clone()["t"]
			write(here.Partitions[0], 0, "a")
			here.AppendTo(l["t"], 0, c.accepted, now.Add(time.Second))
			expect(t, here.CheckLog(0, logOf(2, value...), now.Add(time.Second)), c.want)
		})
	}
}

func TestAStandbyDiffersOnlyAsChosen(t *testing.T) {
	l := Ledger{"t": NewTopic(1, map[string]string{"cleanup.policy": "delete", "retention.ms": "-1"})}
	records := write(l["t"].Partitions[0], 0, "a=1", "b=1", "c=1")
	from := func(start int64) Log { return Log{Start: start, StableEnd: 3, End: 3, Records: records[start:]} }
	late := l.AtStandby(Choices{Excluded: []string{"cleanup.policy"}, Starts: Ends{"t": {0: 1}}}, now)["t"]
	expect(t, late.CheckLog(0, from(1), now), "")
	expect(t, late.CheckLog(0, from(2), now), "missing")
	expect(t, late.CheckSettings(map[string]string{"cleanup.policy": "compact", "retention.ms": "-1"}), "")
	expect(t, late.CheckSettings(map[string]string{"cleanup.policy": "delete", "retention.ms": "5"}), "retention.ms")
	short := l.AtStandby(Choices{RetentionMs: "1000"}, now)["t"]
	expect(t, short.CheckLog(0, from(3), now), "missing")
	expect(t, short.CheckLog(0, from(3), now.Add(time.Second)), "")
	expect(t, l["t"].CheckLog(0, from(1), now.Add(time.Second)), "missing")
}

func TestOlderRecordsThatARestoreRemovesMustBeSaved(t *testing.T) {
	kafka := NewTopic(1, nil)
	records := write(kafka.Partitions[0], 0, "a=old", "a=new")
	restored := kafka.Restored("", now).Partitions[0]
	restored.LacksBefore(1)
	expect(t, kafka.CheckSaved(0, restored, records[:1], now), "")
	expect(t, kafka.CheckSaved(0, restored, nil, now), "not in the vault")
}

func TestCheckExactlyOnce(t *testing.T) {
	r := write(NewTopic(1, nil).Partitions[0], 0, "k=1", "k=2", "k=3")
	acknowledged := []string{"1", "2"}
	expect(t, CheckExactlyOnce(acknowledged, []Log{logOf(1, r[1]), logOf(1, r[0])}), "")
	expect(t, CheckExactlyOnce(acknowledged, []Log{logOf(2, r[0], r[0])}), `1 are missing ["2"] and 1 are doubled or unknown ["1"]`)
	expect(t, CheckExactlyOnce(acknowledged, []Log{logOf(3, r...)}), `unknown ["3"]`)
}

func TestAReturnRaisesAnOffsetNoFurtherThanTheLogStart(t *testing.T) {
	topic := NewTopic(1, nil)
	p := topic.Partitions[0]
	records := write(p, 0, "a=1", "a=2", "a=3")
	p.Commit("g", 0, 0)
	p.DeleteBefore(2)
	expect(t, topic.CheckLog(0, Log{Start: 2, StableEnd: 3, End: 3, Records: records[2:]}, now), "")
	expect(t, p.CheckOffset("g", 2), "want one of [0]")
	topic.MayRaiseOffsets()
	expect(t, p.CheckOffset("g", 3), "want one of [0]")
	expect(t, p.CheckOffset("g", 2), "")
	expect(t, p.CheckOffset("g", 0), "want one of [2]")
}

func TestARebuildKeepsAGroupThatOnlyKafkaKnows(t *testing.T) {
	kafka, here, _ := diverged(t)
	kafka.Partitions[0].Commit("g", 2, 0)
	here.KeepOffsets(kafka)
	expect(t, here.Partitions[0].CheckOffset("g", NoOffset), "want one of [1]")
	expect(t, here.Partitions[0].CheckOffset("g", 2), "want one of [1]")
}
