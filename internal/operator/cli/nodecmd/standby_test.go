package nodecmd

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"tidemark/internal/mirror/status"
)

func copying(lag, bytes int64) status.Status {
	return status.Status{Mirror: "standby", State: "RUNNING", Partitions: []status.PartitionStatus{
		{Topic: "t", State: "MIRRORING", Bytes: bytes, LagRecords: lag, LagBytes: lag * 100, Loss: &status.Loss{Known: true}},
		{Topic: "t", Partition: 1, State: "MIRRORING", Bytes: 10, Loss: &status.Loss{Known: true}},
	}}
}

func TestCopyStateText(t *testing.T) {
	r := &rate{}
	begin := time.Unix(0, 0)
	r.seen(begin, 0)
	for i := range 60 {
		r.seen(begin.Add(time.Duration(i+1)*time.Second), int64(i+1)*1000)
	}
	got := copyStateOf(copying(50, 60_000)).text(r)
	for _, want := range []string{"58.6 KiB here", "1 of 2 partitions complete", "999 B/s", "4.9 KiB (50 records) left", "5s to go"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
	if got := copyStateOf(status.Status{State: "CONNECTING", Reason: "refused"}).text(r); got != "first copy: CONNECTING: refused" {
		t.Error(got)
	}
}

// What is logged meanwhile goes above the line, which is gone at the end.
func TestCopyWatchDrawsOneLine(t *testing.T) {
	var out bytes.Buffer
	live := &liveLine{w: &out}
	looks := 0
	w := &copyWatch{log: slog.New(slog.NewTextHandler(live, nil)), line: live, status: func(context.Context) (status.Status, error) {
		if looks++; looks < 2 {
			return copying(5, 100), nil
		}
		return copying(0, 600), nil
	}}
	w.run(t.Context())
	s := out.String()
	if !strings.Contains(s, "500 B (5 records) left") || !strings.Contains(s, "first copy is complete") || !strings.HasSuffix(s, "\r\x1b[K") {
		t.Errorf("%q", s)
	}
	fmt.Fprint(live, "after")
	if !strings.HasSuffix(out.String(), "after") {
		t.Errorf("a line was drawn after the end: %q", out.String())
	}
}

// What mirror wait says of a partition that isn't complete; an unknown number is no number.
