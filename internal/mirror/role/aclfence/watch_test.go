package aclfence

import (
	"context"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

type listing []source.ACL

func (l listing) ACLs(context.Context) ([]source.ACL, error) { return l, nil }

func TestAFenceThatDoesNotHoldIsReported(t *testing.T) {
	var w Watch
	fence, whole := &meta.SourceFence{ID: "f", Kept: true, Denied: []string{"a", "b"}}, listing(denials("a", "b"))
	poll := func(second types.Millis, acls listing, written bool, want string) {
		t.Helper()
		w.Observe(t.Context(), acls, fence, second*1000, written)
		if got := w.Fault(); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("at %d s: %q, want %q", second, got, want)
		}
	}
	poll(1, whole, true, "")
	poll(20, whole, true, "") // those writes may be older than the fence
	poll(40, whole[:1], false, "ACLs on b")
	poll(41, whole, true, "")
	poll(50, whole, false, "")
	poll(51, whole, true, "despite the fence")
	poll(70, whole, false, "despite the fence")
	fence = nil
	poll(71, nil, true, "")
}
