package pointfinder

import (
	"context"
	"time"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/txn/offsetlog"
	"tidemark/internal/protocol/source"
)

// ownCluster lets an offsetlog.Reader observe this cluster as it observes a mirror's source.
type ownCluster struct {
	Node
	interval time.Duration
}

func (o ownCluster) Interval() time.Duration             { return o.interval }
func (ownCluster) SourceIntact(context.Context) bool     { return true }
func (ownCluster) HasOffsets() bool                      { return false }
func (ownCluster) MayHaveTransactions() bool             { return true }
func (ownCluster) Throttle(context.Context, int64, bool) {}

func (o ownCluster) Partitions() []types.TopicPartition {
	return partitionsOf(o.Image(), restorepoint.Own)
}

// Ends says that no partition lags.
func (o ownCluster) Ends(context.Context) map[types.TopicPartition]types.Offset {
	ends := map[types.TopicPartition]types.Offset{}
	for _, tp := range o.Partitions() {
		ends[tp] = 1<<63 - 1
	}
	return ends
}

func hasTransactions(image *meta.Image) bool {
	_, exists := image.TopicByName(transactions.StateTopic)
	return exists
}

// ObserveOwn reads this cluster's offsets topic while clients can write transactions here, until ctx ends.
// connect returns a new client of this cluster.
func (f *Finder) ObserveOwn(ctx context.Context, connect func() *source.Client) {
	own := ownCluster{Node: f.d.Node, interval: time.Duration(f.d.Config.Mirror.TransactionSampleMs) * time.Millisecond}
	stop := func() {}
	defer func() { stop() }()
	var seen *meta.Image
	for own.interval > 0 && f.sleep(ctx) {
		image := f.d.Node.Image()
		if image == seen {
			continue
		}
		seen = image
		switch needed := hasTransactions(image) && len(own.Partitions()) > 0; {
		case needed && f.own.Load() == nil:
			reader := offsetlog.Open(offsetlog.Options{Mirror: own, Client: connect()})
			stop = reader.Start(ctx)
			f.own.Store(reader)
		case !needed:
			f.own.Store(nil)
			stop()
			stop = func() {}
		}
	}
}
