package logcopy

import (
	"testing"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
	"tidemark/internal/storage/vfs"
)

func TestForecastReadsOnlyTheEndsOfAnIndexedLog(t *testing.T) {
	const records = 4000
	l, _, err := log.Open(log.Options{
		FS: vfs.NewMem(), Dir: "t-0", Config: log.Config{SegmentBytes: 1 << 20, IndexIntervalBytes: 4096},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer l.CloseUnclean()
	for i := range types.Offset(records) {
		b := batch.NewBuilder(batch.BuilderOptions{BaseOffset: i})
		b.Append(types.Millis(i), nil, make([]byte, 1000))
		raw, err := b.Build()
		if err == nil {
			_, err = l.AppendAsFollower(raw, 0)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	read := 0
	plain := Log{End: records, Read: func(from types.Offset) ([]byte, error) {
		raw, err := logread.Read(l, from, records, 8000)
		read += len(raw)
		return raw, err
	}}
	indexed := plain
	indexed.Index = l
	for _, r := range []writeback.Retention{{Ms: -1, Bytes: 1 << 30}, {Ms: -1, Bytes: 2 << 20},
		{Ms: 1000, Bytes: 2 << 20}, {Ms: 2500, Bytes: -1}} {
		o := Outlook{Here: r, Kafka: r, Now: records, From: records - 10, Identical: records - 10, BatchBytes: 1 << 20}
		kafka := plain.below(records - 5) // with a tail
		want, err := Forecast(kafka, plain, o)
		if err != nil {
			t.Fatal(err)
		}
		read = 0
		got, err := Forecast(kafka, indexed, o)
		if err != nil || got != want || read > 100_000 {
			t.Errorf("%+v: %+v after %d bytes, want %+v: %v", r, got, read, want, err)
		}
	}
}
