package embed

import (
	"errors"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/metastore"
	"tidemark/internal/testkit/await"
)

func TestRecoveryFromNoSpace(t *testing.T) {
	o := Options{Dir: t.TempDir(), Name: "node-1", UnsafeNoSync: true, quotaBytes: 4 << 20, reclaimEvery: time.Hour}
	s, err := Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	put := func(key string) error {
		_, err := s.Store().Txn(t.Context(), metastore.Txn{Then: []meta.Op{meta.Put(key, make([]byte, 200<<10))}})
		return err
	}
	await.True(t, "NOSPACE", func() bool {
		err = put("/history")
		return err != nil && strings.Contains(err.Error(), "space exceeded")
	})
	if !errors.Is(err, metastore.ErrUnknownOutcome) {
		t.Errorf("etcd may apply a write that it rejects with NOSPACE, but the error is: %v", err)
	}
	await.True(t, "the alarm", func() bool { return len(spaceAlarms(s.etcd.Server)) > 0 })
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	o.reclaimEvery = 20 * time.Millisecond
	if s, err = Start(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	await.NoError(t, time.Minute, "a write after the alarm", func() error { return put("/new") })
	if kv, _, err := s.Store().Get(t.Context(), "/history"); err != nil || len(kv.Value) != 200<<10 {
		t.Errorf("%d bytes survived: %v", len(kv.Value), err)
	}
}
