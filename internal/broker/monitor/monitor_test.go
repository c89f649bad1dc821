package monitor

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
)

func wantKinds(t *testing.T, events []Event, kinds ...string) {
	t.Helper()
	if !slices.EqualFunc(events, kinds, func(e Event, kind string) bool { return e.Kind == kind }) {
		t.Fatalf("events %+v, want %v", events, kinds)
	}
}

func TestOnlyLastingOutageIsReported(t *testing.T) {
	var o Outages
	down := []control.Outage{{Topic: "t"}}
	for _, list := range [][]control.Outage{down, down, nil, down, down} {
		wantKinds(t, o.Poll(list))
	}
	wantKinds(t, o.Poll(down), PartitionsOffline)
	wantKinds(t, o.Poll(down))
	wantKinds(t, o.Poll(nil), PartitionsOnline)
}

func TestElectionsAreSummarized(t *testing.T) {
	var e Elections
	for range namesMax + 2 {
		e.Add(control.ElectedRecovered, "t-0")
		e.Add(control.ElectedInSync, "t-1")
	}
	events := e.Poll()
	wantKinds(t, events, LeaderRecovered)
	if !strings.Contains(events[0].Message, "t-0 and 2 more") {
		t.Error(events[0].Message)
	}
	wantKinds(t, e.Poll())
}

func TestDiskChangesAreReportedOnce(t *testing.T) {
	var d Disk
	full := errors.New("full")
	wantKinds(t, slices.Concat(d.Poll(nil), d.Poll(full), d.Poll(full), d.Poll(nil), d.Poll(nil)), DiskFull, DiskAvailable)
}

type fakeEtcd struct {
	size      int64
	compacted meta.Revision
}

func (e *fakeEtcd) Usage(context.Context) (int64, int64, error) { return e.size, 100, nil }

func (e *fakeEtcd) HasRevision(_ context.Context, r meta.Revision) (bool, error) {
	return r >= e.compacted, nil
}

func TestStoreWarnings(t *testing.T) {
	etcd, now := &fakeEtcd{size: 69}, time.Unix(0, 0)
	s := Store{Etcd: etcd}
	after := func(d time.Duration, kinds ...string) {
		t.Helper()
		now = now.Add(d)
		events, err := s.Poll(t.Context(), now, 50)
		if err != nil {
			t.Fatal(err)
		}
		wantKinds(t, events, kinds...)
	}
	after(0)
	after(historyMax, MetadataHistory)
	etcd.compacted = 50
	after(historyMax)
	etcd.size = 70
	after(time.Minute, MetadataSpace)
	after(time.Minute)
	after(time.Hour, MetadataSpace)
}
