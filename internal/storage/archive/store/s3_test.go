package store

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"tidemark/internal/storage/archive/bucket"
	"tidemark/internal/testkit/buckettest"
)

func TestFailedAndInterruptedRequestsAreRepeated(t *testing.T) {
	b, _ := Open((&buckettest.S3{FaultEvery: 2}).Start(t))
	data := bytes.Repeat([]byte("0123456"), 1000)
	for range 2 {
		if _, err := b.Put(t.Context(), "object", data); err != nil {
			t.Fatal(err)
		}
	}
	for range 4 {
		if got, err := b.Get(t.Context(), "object", "", 10, 5000); err != nil || !bytes.Equal(got, data[10:5010]) {
			t.Fatalf("read %d bytes: %v", len(got), err)
		}
	}
	if _, err := b.Get(t.Context(), "other", "", 0, 1); !errors.Is(err, bucket.ErrNotFound) {
		t.Errorf("a missing object: %v", err)
	}
}

func TestEachKindOfListingIsComplete(t *testing.T) {
	for _, listing := range []buckettest.Listing{buckettest.Versions, buckettest.NoVersions, buckettest.OtherMarkers} {
		server := &buckettest.S3{Listing: listing, FaultEvery: 2}
		for i := range 2500 {
			server.Store(fmt.Sprintf("dir/%04d", i), nil)
		}
		b, _ := Open(server.Start(t))
		next := 100
		err := b.Scan(t.Context(), "dir/", "dir/0099", func(page []bucket.Object, _ bool) bool {
			for _, o := range page {
				if o.Name != fmt.Sprintf("dir/%04d", next) {
					t.Fatalf("listing %d has %s in place %d", listing, o.Name, next)
				}
				next++
			}
			return true
		})
		if err != nil || next != 2500 {
			t.Errorf("listing %d ends at %d: %v", listing, next, err)
		}
	}
}
