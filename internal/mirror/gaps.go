package mirror

import (
	"context"
	"fmt"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// AcceptGap lets partitions that stand at a gap of their source go on behind it, once (R28).
func (m *Mirrors) AcceptGap(ctx context.Context, name string, topics []string) ([]string, error) {
	if _, ok := m.env.Node.Image().Mirror(name); !ok {
		return nil, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	list, err := m.peers.Everywhere(ctx, peer.OpGap, peer.Request{Mirror: name, Topics: topics}, peer.OperationTimeout)
	if err != nil {
		return nil, fmt.Errorf("mirror %s: %w; try again", name, err)
	}
	var words []string
	for _, o := range list {
		if o.Reason == "" {
			words = append(words, o.String()+": skipping this gap; the local log moves to the vault")
		}
	}
	if len(words) == 0 {
		return nil, fmt.Errorf("mirror %s: no partition is blocked by a gap: %w", name, status.ErrState)
	}
	if r := m.run(name); r != nil {
		r.copiers.RetryNow()
	}
	return words, nil
}

func (m *Mirrors) acceptGapHere(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
	m.awaitGaps(ctx, p)
	return m.changeHere(ctx, p, core.AcceptGap)
}

func (m *Mirrors) awaitGaps(ctx context.Context, p peer.Request) {
	if r := m.run(p.Mirror); r != nil {
		r.copiers.AwaitGaps(ctx, p.Topics)
	}
}
