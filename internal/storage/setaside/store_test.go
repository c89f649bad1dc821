package setaside

import (
	"fmt"
	"path/filepath"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func open(fsys vfs.FS, o log.Options) *log.Log {
	o.FS, o.Config, o.Now = fsys, log.DefaultConfig(), func() types.Millis { return 1 }
	o.Config.SegmentBytes = 300
	l, _, err := log.Open(o)
	return must(l, err)
}

func write(l *log.Log, n int) {
	for range n {
		b := batch.NewBuilder(batch.BuilderOptions{BaseOffset: l.View().LogEnd})
		b.Append(1, nil, fmt.Append(nil, l.View().LogEnd))
		must(l.AppendAsFollower(must(b.Build()), 0))
	}
}

func topicOf(name string, id byte, deletedAt types.Millis) *Topic {
	t := history.Topic{ID: types.TopicID{id}, Mirror: "a/mirror", Name: name, Partitions: 1}
	return &Topic{Deletion: history.Deletion{Topic: t}, DeletedAt: deletedAt}
}

func save(t *testing.T, s *Store, topic *Topic, l *log.Log) {
	t.Helper()
	if err := must(s.Link(topic, l, 0, "attempt")).Finish(); err != nil {
		t.Fatal(err)
	}
}

func TestCopyOutlivesItsLog(t *testing.T) {
	disk := vfs.NewMem()
	s, topic := New(disk, []string{"/other", "/d"}), topicOf("t", 1, 100)
	l := open(disk, log.Options{Dir: "/d/t-0"})
	write(l, 10)
	save(t, s, topic, l)
	save(t, s, topic, l)
	write(l, 2) // the source had only hidden the topic, and deletes it later
	save(t, s, topic, l)
	must(0, l.Close())
	must(0, disk.RemoveAll("/d/t-0"))

	copies := must(s.List(topic.Mirror, Filter{Topics: []string{"t"}}, 10))
	if len(copies) != 1 || len(copies[0].Replicas) != 2 {
		t.Fatalf("copies: %+v", copies)
	}
	for _, end := range []types.Offset{10, 12} {
		source := s.Source(topic.Mirror, []Key{topic.Key()})
		logDir, create, err := source.Fork(t.Context(), meta.PartitionID{Topic: topic.ID}, 0, end)
		if err != nil || logDir != "/d" {
			t.Fatal(logDir, err)
		}
		dir := fmt.Sprint("/d/fork-", end)
		m := must(create(log.Fork{Dir: dir, TopicID: types.TopicID{9}}))
		fork := open(disk, log.Options{Dir: dir, RecoveryPoint: m.RecoveryPoint, HighWatermark: m.HighWatermark})
		if v := fork.View(); v.LogStart != 0 || v.LogEnd != end {
			t.Errorf("the fork up to %d has %d to %d", end, v.LogStart, v.LogEnd)
		}
		must(0, fork.Close())
		if report := must(log.VerifyDir(disk, dir)); len(report.Problems) > 0 {
			t.Errorf("the fork is damaged: %v", report.Problems)
		}
	}

	must(0, disk.Remove(filepath.Join(New(disk, nil).copyDir("/d", topic), replicaName(0, 12), log.FileName(0, ".log"))))
	if copies, err := s.List(topic.Mirror, Filter{}, 10); err == nil || len(copies[0].Replicas) != 1 {
		t.Errorf("with a missing segment: %+v, %v", copies, err)
	}
}

func TestRemoveTakesOnlyWhatIsSelected(t *testing.T) {
	// These names have the same CRC-32.
	a, b, later := topicOf("plumless", 1, 100), topicOf("buckeroo", 2, 200), topicOf("plumless", 3, 300)
	for name, c := range map[string]struct {
		filter Filter
		left   string
	}{
		"by age":  {Filter{Before: 200}, "[300 200]"},
		"by name": {Filter{Topics: []string{a.Name}}, "[200]"},
		"by key":  {Filter{Keys: []Key{later.Key()}}, "[200 100]"},
	} {
		disk := vfs.NewMem()
		s, l := New(disk, []string{"/d"}), open(disk, log.Options{Dir: "/d/t-0"})
		for _, topic := range []*Topic{a, b, later} {
			save(t, s, topic, l)
		}
		must(0, s.Remove("another", Filter{}))
		must(0, s.Remove(a.Mirror, c.filter))
		var left []types.Millis
		for _, kept := range must(s.List(a.Mirror, Filter{}, 10)) {
			left = append(left, kept.DeletedAt)
		}
		if fmt.Sprint(left) != c.left || fmt.Sprint(s.Mirrors()) != "[a/mirror]" {
			t.Errorf("%s: %v are left of %q", name, left, s.Mirrors())
		}
	}
}
