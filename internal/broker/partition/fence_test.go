package partition

import (
	"testing"

	"tidemark/internal/broker/api"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
)

// A batch that isn't a marker may not get past the fence, whatever led it there.
func TestDataBehindAFence(t *testing.T) {
	p := newLeader(t)
	guard, _, err := p.Guard(t.Context(), 5, 0)
	if err != nil {
		t.Fatal(err)
	}
	raw := oneRecord(t, batch.BuilderOptions{Transactional: true, Producer: &batch.Producer{ID: 5}})
	if _, err := p.Append(t.Context(), raw, api.AppendRequest{Acks: 1, LeaderEpoch: types.NoLeaderEpoch, Guard: guard}); err != nil {
		t.Fatal(err)
	}
	m := api.TxnMarker{ProducerID: 5, CoordinatorEpoch: 1}
	err = p.Do(t.Context(), func(o *Owned) error {
		op := &appendOp{raw: m.Batch(1), req: api.AppendRequest{Origin: api.OriginCoordinator}, reply: make(chan struct{}, 2)}
		if p.stopsAtFence(op) || op.err != nil {
			t.Errorf("a marker of what is open is stopped: %v", op.err)
		}
		op = &appendOp{raw: oneRecord(t, batch.BuilderOptions{}), reply: make(chan struct{}, 2)}
		if !p.stopsAtFence(op) || api.CodeOf(op.err) != wire.ErrPolicyViolation {
			t.Errorf("records pass the fence: %v", op.err)
		}
		op = &appendOp{raw: m.Batch(1), reply: make(chan struct{}, 2)}
		if !p.stopsAtFence(op) || op.err == nil {
			t.Error("a client's marker passes the fence")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
