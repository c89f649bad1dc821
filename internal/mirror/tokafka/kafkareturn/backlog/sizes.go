// Package backlog measures what a return or a restore has left to copy, how fast that shrinks, and whether the
// applications outrun the copy. It needs only each partition's position, so it serves every way to copy.
package backlog

import (
	"context"
	"errors"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
)

var opSizes = peer.Operation[[]Position, []Size]{Name: "return-backlog", Timeout: peer.StatusTimeout}

// Position says how far a local log has been copied.
type Position struct {
	types.TopicPartition
	ID types.TopicID
	// Copied and Verified are local offsets, and Before is the value of Copied that was measured last.
	Copied, Verified, Before types.Offset
	// End is where the log ended when the copy last looked, or 0.
	End types.Offset `json:"-"`
	// Gaps counts the gaps that the copy has filled.
	Gaps int64 `json:"-"`
}

// Size is what its leader has found for a Position.
type Size struct {
	types.TopicPartition
	// Left has the bytes from Copied to End, Advance those between Before and Copied, and Unverified those from Verified to Copied.
	Left, Advance, Unverified int64
	End                       types.Offset
	HasTransactions           bool `json:",omitempty"`
}

// Register lets this node report the sizes of the logs that it leads.
func Register(env *host.Env, peers *peer.Router) {
	opSizes.Handle(peers, func(_ context.Context, _ peer.Header, positions []Position) ([]Size, error) {
		var sizes []Size
		for _, p := range positions {
			if size, isKnown := sizeHere(env, p); isKnown {
				sizes = append(sizes, size)
			}
		}
		return sizes, nil
	})
}

func sizeHere(env *host.Env, p Position) (Size, bool) {
	rec, _ := env.Node.Image().Partition(p.ID, p.Partition)
	replica, held := env.Node.Partition(p.ID, p.Partition)
	if !held || rec == nil || rec.Leader != env.Node.NodeID() {
		return Size{}, false
	}
	l := replica.Log()
	if l == nil {
		return Size{}, false
	}
	view := l.View()
	left, leftErr := l.SizeFrom(max(p.Copied, view.LogStart))
	before, beforeErr := l.SizeFrom(max(p.Before, view.LogStart))
	toVerify, verifyErr := l.SizeFrom(max(p.Verified, view.LogStart))
	size := Size{TopicPartition: p.TopicPartition, Left: left, End: view.LogEnd, HasTransactions: l.HasTransactionalProducer()}
	if p.Copied > p.Before {
		size.Advance = max(0, before-left)
	}
	if p.Copied > p.Verified {
		size.Unverified = max(0, toVerify-left)
	}
	return size, errors.Join(leftErr, beforeErr, verifyErr) == nil
}
