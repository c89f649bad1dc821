package judge

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

var now = time.UnixMilli(1_000_000)

// write appends records given as "key=value", or as "key" for a tombstone, and returns them.
func write(p *Partition, txn int, records ...string) (written []Record) {
	for _, text := range records {
		key, value, hasValue := strings.Cut(text, "=")
		r := Record{Offset: p.End, Key: []byte(key), Timestamp: now.UnixMilli()}
		if hasValue {
			r.Value = []byte(value)
		}
		p.Append(r, r.Timestamp, txn, false)
		written = append(written, r)
	}
	return written
}

func expect(t *testing.T, err error, want string) {
	t.Helper()
	if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestCheckLog(t *testing.T) {
	compact, expiring := map[string]string{"cleanup.policy": "compact"}, map[string]string{"cleanup.policy": "delete", "retention.ms": "0"}
	for _, c := range []struct {
		name     string
		settings map[string]string
		start    int64
		visible  []int
		want     string
	}{
		{"everything", nil, 0, []int{0, 1, 2, 3}, ""},
		{"an aborted record", nil, 0, []int{0, 1, 2, 3, 4}, "was aborted"},
		{"compaction without the policy", nil, 0, []int{1, 2, 3}, "1 committed records are missing"},
		{"compaction", compact, 0, []int{2}, ""},
		{"a deleted key", compact, 0, []int{1, 2}, "the last value of a key"},
		{"an outdated value", compact, 0, []int{0}, "the last value of a key"},
		{"a lost key", compact, 0, nil, "missing"},
		{"time retention", expiring, 3, []int{3}, ""},
		{"a hole above the log start", expiring, 1, []int{2, 3}, "missing"},
		{"retention without the policy", map[string]string{"cleanup.policy": "", "retention.ms": "0"}, 3, []int{3}, "missing"},
		{"size retention", map[string]string{"cleanup.policy": "delete", "retention.bytes": "130"}, 1, []int{1, 2, 3}, ""},
		{"size retention below the limit", map[string]string{"cleanup.policy": "delete", "retention.bytes": "130"}, 2, []int{2, 3}, "missing"},
	} {
		t.Run(c.name, func(t *testing.T) {
			topic := NewTopic(1, c.settings)
			p := topic.Partitions[0]
			records := slices.Concat(write(p, 0, "a=1", "b=1", "a=2", "b"), write(p, 7, "a=3"))
			p.Decide(7, Aborted)
			got := Log{Start: c.start, StableEnd: 6, End: 6}
			for _, i := range c.visible {
				got.Records = append(got.Records, records[i])
			}
			expect(t, topic.CheckLog(0, got, now), c.want)
		})
	}
}

func TestChangedRecordsAreFound(t *testing.T) {
	for want, change := range map[string]func(*Log){
		"was written as":    func(l *Log) { l.Records[0].Value = nil },
		"has the timestamp": func(l *Log) { l.Records[0].Timestamp++ },
		"never written":     func(l *Log) { l.Records[0].Offset++ },
		"the log ends at":   func(l *Log) { l.End++ },
	} {
		topic := NewTopic(1, nil)
		got := Log{StableEnd: 1, End: 1, Records: write(topic.Partitions[0], 0, "a=")}
		change(&got)
		expect(t, topic.CheckLog(0, got, now), want)
	}
}

func TestAPolicyExcusesOnlyWhatItCouldReach(t *testing.T) {
	topic := NewTopic(1, map[string]string{"cleanup.policy": "compact"})
	records := write(topic.Partitions[0], 0, "a=1", "a=2")
	topic.Configure(map[string]string{"cleanup.policy": "delete"}, now)
	records = append(records, write(topic.Partitions[0], 0, "a=3")...)
	expect(t, topic.CheckLog(0, Log{StableEnd: 3, End: 3, Records: records[1:]}, now), "")
	expect(t, topic.CheckLog(0, Log{StableEnd: 3, End: 3, Records: records[2:]}, now), "missing")
}

func TestFailOver(t *testing.T) {
	l := Ledger{"t": NewTopic(2, nil)}
	for _, p := range l["t"].Partitions {
		write(p, 0, "a=1")
		p.Commit("g", 0, 0)
	}
	l.Confirm(now)
	for _, p := range l["t"].Partitions {
		write(p, 7, "a=2")
		p.Commit("g", 1, 7)
		p.Decide(7, Committed)
	}
	for _, c := range []struct {
		name                string
		first, second       int64
		consistent          bool
		offset              int64
		want, wantForOffset string
	}{
		{"loses confirmed records", 0, 3, false, 0, "was reported complete", ""},
		{"splits a transaction", 2, 3, false, 0, "", ""},
		{"splits it consistently", 2, 3, true, 0, "splits transaction 7", ""},
		{"keeps a transaction without its offset", 3, 3, true, 0, "", "want one of [1]"},
		{"keeps the offset of a dropped transaction", 2, 1, true, 1, "", "want one of [0]"},
		{"loses a confirmed offset", 3, 3, false, NoOffset, "", "want one of [1 0]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			after, err := l.FailOver(Ends{"t": {0: c.first, 1: c.second}}, c.consistent)
			if expect(t, err, c.want); err == nil {
				expect(t, after["t"].Partitions[0].CheckOffset("g", c.offset), c.wantForOffset)
			}
		})
	}
}

// diverged returns a topic at Kafka and here, each with one record of its own.
func diverged(t *testing.T) (kafka, here *Topic, records []Record) {
	l := Ledger{"t": NewTopic(1, nil)}
	records = write(l["t"].Partitions[0], 0, "a=shared")
	after, err := l.FailOver(Ends{"t": {0: 1}}, false)
	expect(t, err, "")
	return l["t"], after["t"], slices.Concat(records, write(l["t"].Partitions[0], 0, "a=tail"), write(after["t"].Partitions[0], 0, "a=here"))
}

func TestAppendKeepsTheTailAndShiftsOffsets(t *testing.T) {
	kafka, here, records := diverged(t)
	here.Partitions[0].Commit("g", 2, 0)
	if err := here.Renumber(0, Renumbering{From: 1, Begin: 2, Positions: []int64{0, 1, 3}}, kafka, false, now); err != nil {
		t.Fatal(err)
	}
	records[2].Offset++
	expect(t, here.CheckLog(0, Log{StableEnd: 3, End: 3, Records: records}, now), "")
	expect(t, here.CheckLog(0, Log{StableEnd: 3, End: 3, Records: []Record{records[0], records[2]}}, now), "missing")
	expect(t, here.Partitions[0].CheckOffset("g", 2), "want one of [3]")
}

func TestARebuildMustSaveTheTail(t *testing.T) {
	kafka, here, records := diverged(t)
	expect(t, kafka.CheckSaved(0, here.Partitions[0], records[1:2], now), "")
	expect(t, kafka.CheckSaved(0, here.Partitions[0], nil, now), "not in the vault")
}

func TestCheckSettings(t *testing.T) {
	topic := NewTopic(1, map[string]string{"cleanup.policy": "", "min.cleanable.dirty.ratio": "0"})
	expect(t, topic.CheckSettings(map[string]string{"cleanup.policy": "", "min.cleanable.dirty.ratio": "0.0"}), "")
	expect(t, topic.CheckSettings(map[string]string{"cleanup.policy": "delete", "min.cleanable.dirty.ratio": "0"}), `cleanup.policy is "delete"`)
}

func TestSharesNoCodeWithTheProduct(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	own := slices.DeleteFunc(strings.Fields(string(out)), func(path string) bool { return !strings.HasPrefix(path, "tidemark/") })
	if !slices.Equal(own, []string{"tidemark/test/scenarios/judge"}) {
		t.Errorf("the judge links %v", own)
	}
}
