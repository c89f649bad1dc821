package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/logdir"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

const (
	// nodeRecordEvery bounds how recent a change can be whose loss the node's record does not reveal.
	nodeRecordEvery types.Millis = 5000
	// nodeRecordTimeout is short because the last node of a cluster shuts down without a quorum.
	nodeRecordTimeout    = time.Second
	rollbackCheckTimeout = 5 * time.Second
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

// rollbackCheckEvery is how often a node asks an external etcd whether it has been restored.
const rollbackCheckEvery types.Millis = 1000

func checkRollback(ctx context.Context, b *Broker) {
	ctx, cancel := clock.WithTimeout(ctx, rollbackCheckTimeout)
	defer cancel()
	if err := b.session.CheckRollback(ctx); err != nil {
		b.logger.Debug("cannot confirm this node's metadata record", "err", err)
	}
}

// explainRollback adds the reason code and the remedy to a rollback, and leaves other errors alone.
func explainRollback(err error) error {
	if !errors.Is(err, meta.ErrWentBack) {
		return err
	}
	return fmt.Errorf("METADATA_WENT_BACK: %w. The logs are kept. %s", err, logdir.RollbackRemedy)
}
