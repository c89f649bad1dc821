package truncate

import (
	"fmt"
	"maps"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

func TestACompactedReplicaIsLeftAloneOnlyIfItHasLostSomething(t *testing.T) {
	spanning := func(at types.Offset) func(*standby) {
		return func(s *standby) { s.aborted = []status.SpanningTransaction{{Producer: 7, FirstOffset: at}} }
	}
	othersTruncated := func(s *standby) { s.headers = []status.TailHeader{{Digest: "of another broker"}} }
	for name, c := range map[string]struct {
		mirrored, kafka string
		prepare         func(*standby)
		lost            bool
	}{
		"an untouched closed segment":                 {"k=1 j=1", "k=1 j=1 k=2 | 7a", nil, false},
		"replaced by the tail":                        {"k=1 j=1", "k=1! j=1 k=2 | 7a", nil, true},
		"the last record replaced":                    {"j=1 k=1", "j=1 k=1! k=2 | 7a", nil, true},
		"replaced below the point":                    {"k=1 k=2 k=3", "k=1! k=2! k=3 k=4 |", nil, false},
		"replaced on both sides":                      {"k=1 k=2 j=1", "k=1! k=2! j=1 k=3 |", nil, true},
		"only an older value is left":                 {"k=1 k=2 j=1", "k=1 k=2! j=1 k=3 |", nil, true},
		"deleted below the point":                     {"k=1 k= j=1", "k=1! k=! j=1 k=2 |", nil, false},
		"a deletion that a follower missed":           {"k=1 k= j=1", "k=1 k=! j=1 k=2 |", nil, true},
		"a spanning one that the standby has cleaned": {"k=1 7+k=2! j=1", "k=1! 7+k=2 | j=1 7c", nil, true},
		"written after its deletion":                  {"k= k=1 j=1", "k=! k=1! j=1 k=2 |", nil, true},
		"compacted at the standby too":                {"k=1! k=2", "k=1! k=2 k=3 |", nil, false},
		"replaced by a commit":                        {"k=1 7+k=2 7c", "k=1! 7+k=2 7c k=3 |", nil, false},
		"followed by an abort":                        {"k=1 7+k=2 7a", "k=1! 7+k=2 7a k=3 |", nil, true},
		"an intact spanning transaction":              {"k=1 7+k=2 j=1", "k=1 7+k=2 | j=1 7c", spanning(1), false},
		"replaced by a spanning one":                  {"k=1 7+k=2 j=1", "k=1! 7+k=2 | j=1 7c", spanning(1), true},
		"a spanning one that is gone":                 {"k=1 7+k=2 j=1", "k=1 7+k=2! j=1 7a |", spanning(1), true},
		"a follower without a tail":                   {"k=1 k=2", "k=1! k=2", othersTruncated, false},
		"a tail that a follower dropped":              {"k=1 j=1", "k=1! j=1", othersTruncated, true},
		"a later record in place of that":             {"k=1 j=1", "k=1! j=1 e1 x", othersTruncated, true},
		"a longer tail than the saved one":            {"k=1 k=2", "k=1! | k=2 k=3", othersTruncated, false},
	} {
		t.Run(name, func(t *testing.T) {
			d, kafka, s := newDisk(t, true), tell(t, c.kafka), &standby{mirrored: tell(t, c.mirrored), compacted: true}
			d.add(orders, kafka)
			d.write(".lock", "")
			if c.prepare != nil {
				c.prepare(s)
			}
			before := d.files()
			plan, err := d.run(vfs.OS(), s)
			check(t, err)
			isLeft := len(plan.Left) == 1 && plan.Left[0].Obstacle == status.ObstacleCompacted && maps.Equal(before, d.files())
			isTruncated := len(plan.Left) == 0 && d.records(orders) == joined(kafka.batches[:len(s.mirrored.batches)])
			if isLeft != c.lost || isTruncated == c.lost {
				t.Errorf("left: %+v", plan.Left)
			}
		})
	}
}

func TestAReplicaIsCheckedOnceAndItsCleanerCheckpointLowered(t *testing.T) {
	d, s := newDisk(t, true), &standby{mirrored: tell(t, "k=1 k=2"), compacted: true}
	d.add(orders, tell(t, "k=1! k=2 j=1 |"))
	d.write(log.CleanerFile, "0\n1\norders 0 3\n")
	for range 2 {
		plan, err := d.run(vfs.OS(), s)
		check(t, err)
		if got := d.read(log.CleanerFile); len(plan.Left) > 0 || got != "0\n1\norders 0 2\n" || s.gapReads != 1 {
			t.Errorf("left %+v after %d reads, with the checkpoint %q", plan.Left, s.gapReads, got)
		}
	}
}

func TestManyReplicasThatAreLeftAloneCastNoDoubtOnOthers(t *testing.T) {
	const left = meta.LeftReplicasMax + 20
	d, s := newDisk(t, true), &standby{mirrored: tell(t, "a")}
	for n := range left {
		d.add(fmt.Sprint("orders-", n), tell(t, "a 7+"))
	}
	d.add(fmt.Sprint("orders-", left), tell(t, "a b"))
	_, err := d.run(vfs.OS(), s)
	check(t, err)
	for n := range int32(left + 1) {
		if got := s.reports[1].HasTruncated(types.TopicPartition{Topic: "orders", Partition: n}); got != (n == left) {
			t.Errorf("partition %d counts as truncated: %t", n, got)
		}
	}
}
