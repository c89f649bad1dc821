package replay

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// The entry has offsets 2 to 4, and the destination has five other records.
func TestAReplayInOrderLeavesOutWhatMayHaveLostItsRetry(t *testing.T) {
	for name, c := range map[string]struct {
		cause     log.Cause
		start     types.Offset
		change    func(*Request)
		unchecked int64
	}{
		"all newer records are there": {cause: vault.CauseSourceTail, start: 2},
		"the first is deleted":        {cause: vault.CauseSourceTail, start: 3, unchecked: 3},
		"after a failback":            {cause: log.CauseTimeline, start: 3, unchecked: 3},
		"after an unclean election":   {cause: log.CauseDivergence, start: 3, unchecked: 3},
		"after a consistent failover": {cause: log.CauseConsistent, start: 3, unchecked: 3},
		"deleted before the copy": {cause: vault.CauseSourceTail, unchecked: 3, change: func(r *Request) {
			r.Divergence = &meta.Divergence{Offset: 2, Trimmed: true}
		}},
		"the start of a log": {cause: log.CauseLogStart, start: 5, unchecked: 3}, // an interrupted replay may be gone
		"in any order":       {cause: vault.CauseSourceTail, start: 3, change: func(r *Request) { r.InOrder = false }},
		"to another topic":   {cause: vault.CauseSourceTail, change: func(r *Request) { r.Topic = "review" }},
		"to one that is trimmed": {cause: vault.CauseSourceTail, start: 3, unchecked: 3, change: func(r *Request) {
			r.Topic = "review"
		}},
		"to one that still has older records": {cause: vault.CauseSourceTail, start: 3, change: func(r *Request) {
			r.Topic, r.Open = "review", tailAt(t, 2, 300, "a", "b", "c").Open
		}},
		"only the tail itself is deleted": {cause: vault.CauseSourceTail, start: 5, change: func(r *Request) {
			r.Entry.AtKafka = &vault.AtKafka{}
		}},
		"at a standby with the same topic id": {cause: vault.CauseSourceTail, start: 3, unchecked: 3, change: func(r *Request) {
			r.Entry.AtKafka, r.WritableFrom = &vault.AtKafka{}, new(types.Offset(2))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r, held := tailAt(t, 2, 100, "a", "b", "c"), &heldLog{start: c.start}
			for range 5 {
				appendAt(t, held, 200)
			}
			r.Local, r.InOrder, r.Entry.Cause = held, true, c.cause
			if c.change != nil {
				c.change(&r)
			}
			_, out := appended(t, r, held)
			if out.Unchecked != c.unchecked || out.Overtaken != c.unchecked || out.Replayed != 3-c.unchecked {
				t.Errorf("%+v", out)
			}
		})
	}
}

// After an aborted rebuild, Kafka's topic shares no offset with the standby's, so the divergence is at 0.
func TestADeliveryIgnoresADeletionFromBeforeTheFailover(t *testing.T) {
	for start, want := range map[types.Offset]string{2: "c=1 d=1", 3: ""} {
		r, held := keyedTail(t, "c=1 d=1", "e=2")
		r.Settings, r.InOrder, r.Divergence, r.WritableFrom = Settings{}, true, &meta.Divergence{}, new(types.Offset(2))
		r.Entry.Cause, r.Entry.AtKafka, held.start = vault.CauseSourceTail, &vault.AtKafka{}, start
		if got, out := appended(t, r, held); got != want {
			t.Errorf("a log that starts at %d has gained %q: %+v", start, got, out)
		}
	}
}
