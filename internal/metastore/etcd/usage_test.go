package etcd_test

import (
	"testing"

	"tidemark/internal/metastore"
	"tidemark/internal/metastore/etcd"
)

func TestUsageAndHistory(t *testing.T) {
	_, s := startSingle(t, 128, etcd.Options{})
	ctx := bounded(t)
	size, quota, err := s.Usage(ctx)
	if err != nil || size <= 0 || quota != 2<<30 {
		t.Fatalf("%d of %d bytes: %v", size, quota, err)
	}
	var at metastore.Revision
	for i := range 3 {
		if at, err = count(ctx, s, i, at); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Compact(ctx, at-1); err != nil {
		t.Fatal(err)
	}
	for revision, want := range map[metastore.Revision]bool{at - 2: false, at - 1: true} {
		if got, err := s.HasRevision(ctx, revision); got != want || err != nil {
			t.Errorf("revision %d of %d: kept %v, %v", revision, at, got, err)
		}
	}
}
