package restore

import (
	"context"
	"errors"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

type nodeAt struct {
	Node
	now types.Millis
}

func (n nodeAt) Now() types.Millis { return n.now }

func TestAPurgeIsForgottenADayAfterItsHistoryHasExpired(t *testing.T) {
	cfg, errStop := config.Default(), errors.New("stop before the nodes are asked")
	limit := cfg.Mirror.HistoryMs + purgeKeptMs
	for now, want := range map[types.Millis]bool{limit: true, limit + 1: false} {
		rec := meta.MirrorRecord{Purges: map[string]meta.Purge{"old": {}}}
		update := func(_ context.Context, _ string, change func(*meta.MirrorRecord) error) error {
			return errors.Join(change(&rec), errStop)
		}
		s := Service{d: Deps{Node: nodeAt{now: now}, Config: cfg, Update: update}}
		_, err := s.purge(t.Context(), "m", "new", nil, true)
		if _, kept := rec.Purges["old"]; kept != want || !errors.Is(err, errStop) {
			t.Errorf("at %d: %v, %v", now, rec.Purges, err)
		}
	}
}
