package judge

import (
	"cmp"
	"testing"
	"time"
)

func TestRenumbering(t *testing.T) {
	// Offsets 0 and 3 are committed. Offset 1 is aborted, and 2 is its marker.
	for name, c := range map[string]struct {
		positions []int64
		atKafka   string
		group     int64
		right     bool
	}{
		"right":                 {[]int64{0, 1, 1, 1, 2}, "ac", 1, true},
		"record left out":       {[]int64{0, 0, 0, 0, 1}, "c", 0, false},
		"aborted record copied": {[]int64{0, 1, 2, 2, 3}, "abc", 2, false},
		"translation skips":     {[]int64{0, 1, 2, 1, 2}, "ac", 1, false},
		"other order":           {[]int64{0, 1, 1, 1, 2}, "ca", 1, false},
		"doubled":               {[]int64{0, 1, 1, 1, 2}, "acc", 1, false},
		"group not translated":  {[]int64{0, 1, 1, 1, 2}, "ac", 3, false},
	} {
		topic, now := NewTopic(1, nil), time.Now()
		p := topic.Partitions[0]
		p.Append(Record{Offset: 0, Value: []byte("a")}, 0, 0, true)
		p.Append(Record{Offset: 1, Value: []byte("b")}, 0, 1, true)
		p.Decide(1, Aborted)
		p.Append(Record{Offset: 3, Value: []byte("c")}, 0, 0, true)
		p.Commit("g", 3, 0)
		got := Log{End: int64(len(c.atKafka)), StableEnd: int64(len(c.atKafka))}
		for i, value := range []byte(c.atKafka) {
			got.Records = append(got.Records, Record{Offset: int64(i), Value: []byte{value}})
		}
		err := topic.Renumber(0, Renumbering{Positions: c.positions}, nil, false, now)
		err = cmp.Or(err, topic.CheckLog(0, got, now), p.CheckOffset("g", c.group))
		if (err == nil) != c.right {
			t.Errorf("%s: %v", name, err)
		}
	}
}
