package broker

import (
	"context"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
)

const (
	// nodeRecordEvery bounds how recent a change can be whose loss the node's record does not reveal.
	nodeRecordEvery types.Millis = 5000
	// nodeRecordTimeout is short because the last node of a cluster shuts down without a quorum.
	nodeRecordTimeout = time.Second
)

// advanceNodeRecord makes a rollback of the metadata changes seen so far detectable at the next startup.
// It writes nothing if there were none. After a failure, the next call tries again.
func advanceNodeRecord(ctx context.Context, b *Broker) {
	ctx, cancel := clock.WithTimeout(ctx, nodeRecordTimeout)
	defer cancel()
	if err := b.session.RewriteNodeRecord(ctx); err != nil {
		b.logger.Debug("cannot rewrite this node's metadata record", "err", err)
	}
	b.dirs.SaveNodeRecord(b.Image())
}
