package expiry

import (
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/testkit/mirrortest"
)

const day types.Millis = 24 * 3_600_000

var partition = meta.PartitionID{Topic: mirrortest.TopicID}

type observed struct {
	since, until, caughtUp types.Millis
	dropped                bool
}

func (o observed) Contact() (since, until types.Millis)      { return o.since, o.until }
func (o observed) CaughtUp() (types.Millis, bool)            { return o.caughtUp, o.caughtUp != 0 }
func (o observed) Dropped(string, types.TopicPartition) bool { return o.dropped }

func rulesOf(t *testing.T, m Mirror) Rules {
	n, keys := mirrortest.NewNode(t, 1), meta.KeysOf(mirrortest.ClusterID)
	n.Put(t, keys.Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
	n.Put(t, keys.Mirror("m"), meta.MirrorRecord{Name: "m", Bootstrap: []string{"source:9092"}, Want: meta.WantRunning}.Encode())
	return Rules{Image: n.Image, Config: config.Default(), Mirror: func(string) Mirror { return m }}
}

func TestAnOutageDoesNotAgeProducersOrRecords(t *testing.T) {
	const written, now = 1000, 40 * day
	for name, c := range map[string]struct {
		mirror              Mirror
		promotedAt          types.Millis
		producers, segments int // that expire
	}{
		"in contact":             {mirror: observed{until: now}, producers: 1},
		"caught up":              {mirror: observed{until: now, caughtUp: now}, producers: 1},
		"another partition lags": {mirror: observed{until: now, caughtUp: written}},
		"just reconnected":       {mirror: observed{since: now - 1000, until: now, caughtUp: now}},
		"reconnected yesterday":  {mirror: observed{since: now - day, until: now, caughtUp: now}, producers: 1},
		"in an outage":           {mirror: observed{until: written}},
		"restarted":              {mirror: observed{}},
		"not running":            {},
		"promoted today":         {promotedAt: now - day + 1},
		"promoted yesterday":     {promotedAt: now - day, producers: 1},
		"promoted last week":     {promotedAt: now - 8*day, producers: 1, segments: 1},
	} {
		r := rulesOf(t, c.mirror)
		rec, _ := r.Image().Partition(partition.Topic, 0)
		if c.promotedAt > 0 {
			rec = &meta.PartitionRecord{
				Writable: true, Promotions: []meta.PromotionRecord{{SourceSeenAt: written, At: c.promotedAt}},
			}
		}
		marker := batch.NewMarker(batch.Commit, 7, 0, 0, written)
		batch.Stamp(marker, 0, 0)
		l := mirrortest.LogOf(t, marker)
		l.SetHighWatermark(1)
		got, err := l.EnforceLimits(now, r.Retention()(partition, rec))
		if err != nil || got.Producers != c.producers || got.Segments != c.segments {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

func TestOnlyCopiedRecordsExpireDuringAReturn(t *testing.T) {
	for name, c := range map[string]struct {
		isGuest       bool
		copied, start types.Offset
	}{
		"as a client":      {copied: 2},
		"position unknown": {isGuest: true},
		"partly copied":    {isGuest: true, copied: 2, start: 2},
		"all copied":       {isGuest: true, copied: 3, start: 3},
	} {
		n, keys := mirrortest.NewNode(t, 1), meta.KeysOf(mirrortest.ClusterID)
		ret := &meta.Return{ID: "r", Phase: meta.ReturnCopying, Guest: c.isGuest, Topics: []meta.ReturnTopic{{Name: "t"}}}
		n.Put(t, keys.Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
		n.Put(t, keys.Mirror("m"), meta.MirrorRecord{Name: "m", Bootstrap: []string{"source:9092"}, Want: meta.WantStopped,
			Return: ret}.Encode())
		r := Rules{Image: n.Image, Config: config.Default(), Mirror: func(string) Mirror { return nil },
			CopiedBelow: func(types.TopicPartition) types.Offset { return c.copied }}
		l := mirrortest.LogOf(t)
		for offset := range types.Offset(3) {
			marker := batch.NewMarker(batch.Commit, 7, 0, 0, 1000)
			batch.Stamp(marker, offset, 0)
			if _, err := l.AppendAsFollower(marker, 0); err != nil || l.Roll() != nil {
				t.Fatalf("cannot write a segment: %v", err)
			}
		}
		l.SetHighWatermark(3)
		got, err := l.EnforceLimits(40*day, r.Retention()(partition, &meta.PartitionRecord{Writable: true}))
		if err != nil || got.LogStart != c.start {
			t.Errorf("%s: the log starts at %d, want %d: %v", name, got.LogStart, c.start, err)
		}
	}
}

func TestNoCompactionBecomesDueInAnOutage(t *testing.T) {
	if got := rulesOf(t, observed{until: day}).CompactionTime(partition, 30*day); got != day {
		t.Errorf("compaction is judged at %d, want the last contact", got)
	}
}

func TestAMissingGroupCountsOnceTheSourceHasSettled(t *testing.T) {
	for o, want := range map[observed]types.Millis{
		{since: day, until: 2 * day, dropped: true}:   2 * day,
		{since: day, until: 2*day - 1, dropped: true}: 0,
		{since: day, until: 30 * day}:                 0,
	} {
		if got := rulesOf(t, o).Offset("g", types.TopicPartition{Topic: "t"}); !got.Mirrored || got.AbsentAt != want {
			t.Errorf("%+v: %+v", o, got)
		}
	}
}
