package logcopy

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

var forever = writeback.Retention{Ms: -1, Bytes: -1}

func TestForecastMeasuresWhatTheCopyWrites(t *testing.T) {
	for seed := range uint64(50) {
		local, k := randomLog(rand.New(rand.NewPCG(seed, 2))), newFake(t, nil)
		f, err := Forecast(Log{}, local.log(), Outlook{Here: forever, Kafka: writeback.Retention{Compact: true, Ms: -1, Bytes: 1 << 30}, From: local.start, BatchBytes: 140})
		if err == nil {
			err = copyTo(newCopy(meta.ReturnPartition{ClientPartition: meta.ClientPartition{Trim: local.start}}), k, local, local.end)
		}
		written := slices.DeleteFunc(k.batches, func(raw []byte) bool { return headerOf(raw).BaseOffset < f.Kept })
		if size := len(slices.Concat(written...)); err != nil || f.Bytes != int64(size) || f.Keyless != int64(len(local.visible(local.start))) {
			t.Fatalf("seed %d: forecast %+v, but %d bytes were written: %v", seed, f, size, err)
		}
	}
}

func TestForecastTellsLossFromExpiry(t *testing.T) {
	// A record's timestamp is the length of its value, and the time is 100.
	old, fresh := "x", strings.Repeat("x", 100)
	aged := logOf(old).data(0, old).data(0, old, fresh).data(0, old)
	busy := new(memoryLog)
	for range 100 {
		busy.data(0, fresh)
	}
	compacted := logOf(fresh)
	compacted.end += 100
	compacted.data(0, fresh)
	age, size := writeback.Retention{Ms: 50, Bytes: -1}, writeback.Retention{Ms: -1, Bytes: 5000}
	for name, c := range map[string]struct {
		local       *memoryLog
		here, kafka writeback.Retention
		from        types.Offset
		due, tooOld int64
		outgrows    bool
	}{
		"old on both":            {local: aged, here: age, kafka: age, due: 2},
		"old, kept here":         {local: aged, here: forever, kafka: age, tooOld: 2},
		"old, at Kafka already":  {local: aged, here: forever, kafka: age, from: 2, due: 2},
		"old, kept at Kafka":     {local: aged, here: age, kafka: forever},
		"full on both":           {local: busy, here: size, kafka: size, from: 90, due: 73},
		"full, kept here":        {local: busy, here: forever, kafka: size, outgrows: true},
		"full, at Kafka already": {local: busy, here: forever, kafka: size, from: 90, due: 73},
		"gap in the first batch": {local: logOf("", fresh), here: age, kafka: age},
		"fillers":                {local: compacted, here: size, kafka: size, from: 1, outgrows: true},
	} {
		f, err := Forecast(c.local.log().below(c.from), c.local.log(), Outlook{Here: c.here, Kafka: c.kafka, Now: 100, From: c.from, BatchBytes: 140})
		if err != nil || f.Due != c.due || f.TooOld != c.tooOld || f.Outgrows(c.kafka) != c.outgrows {
			t.Errorf("%s: %+v, %v", name, f, err)
		}
	}
}

func TestFillersDisplaceRecords(t *testing.T) {
	filled := logOf("oldest")
	for range 10 {
		filled.marker(7, batch.Abort)
	}
	filled.data(0, "newest")
	plain, _ := Measure(logOf("oldest").data(0, "newest").log(), 0)
	for name, c := range map[string]struct {
		limit int64
		want  bool
	}{
		"only the records fit":   {plain.Bytes, true},
		"not even the records":   {plain.Bytes - 1, false},
		"the fillers fit too":    {10_000, false},
		"there is no size limit": {-1, false},
	} {
		retention := writeback.Retention{Ms: -1, Bytes: c.limit, Compact: true}
		expired, err := ExpiredBelow(filled.log(), retention, 0)
		got, failed := FillersDisplace(filled.log(), retention, expired, 0)
		if got != c.want || err != nil || failed != nil {
			t.Errorf("%s: got %v, %v, %v", name, got, err, failed)
		}
	}
}

func TestAnOldTimestampDoesNotHideTheRecordsThatFillersDisplace(t *testing.T) {
	const recent, old = "long, and therefore recent", "old" // a record's timestamp is its length
	l := logOf(recent).data(0, old)
	for range 10 {
		l.marker(7, batch.Abort)
	}
	l.data(0, recent)
	retention, now := writeback.Retention{Ms: 10, Bytes: 500, Compact: true}, types.Millis(len(recent))
	expired, err := ExpiredBelow(l.log(), retention, now)
	displaces, failed := FillersDisplace(l.log(), retention, expired, now)
	if !displaces || err != nil || failed != nil {
		t.Errorf("got %v, %v, %v", displaces, err, failed)
	}
}

func TestEmptyOffsetsAreNotRecordsThatExpire(t *testing.T) {
	l := new(memoryLog).marker(7, batch.Abort).marker(7, batch.Abort).data(0, "a").marker(7, batch.Abort).data(0, "b").log()
	for below, want := range map[types.Offset]types.Offset{0: 0, 2: 0, 3: 3, 4: 3, 5: 5} {
		if got, err := RecordsEnd(l, below); got != want || err != nil {
			t.Errorf("the records below %d end at %d, want %d: %v", below, got, want, err)
		}
	}
}
