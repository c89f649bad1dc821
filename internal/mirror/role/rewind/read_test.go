package rewind

import (
	"errors"
	"testing"
	"testing/synctest"

	"tidemark/internal/mirror/peer"
)

// The sender of a request sees no error for peer.ErrNoResult, and would conclude that no group is ahead.
func TestANodeOnWhichTheMirrorHasStoppedReportsThat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, header := &Service{mirrorOf: func(string) *Mirror { return nil }}, peer.Header{Mirror: "m"}
		_, ofRead := s.readHere(t.Context(), header, readRequest{})
		_, ofLocal := s.localHere(t.Context(), header, localRequest{})
		for _, err := range []error{ofRead, ofLocal} {
			if err == nil || errors.Is(err, peer.ErrNoResult) {
				t.Errorf("the node responds with %v", err)
			}
		}
	})
}
