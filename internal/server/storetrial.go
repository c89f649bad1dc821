package server

import (
	"context"
	"time"

	"tidemark/internal/broker/health"
	"tidemark/internal/metastore/etcd"
)

// storeTrialTimeout outlasts an election in the metadata store.
const storeTrialTimeout = 6 * time.Second

// tryStore is health.Node.TryStore.
func tryStore(ctx context.Context, b *Broker) (t health.StoreTrial) {
	ctx, cancel := context.WithTimeout(ctx, storeTrialTimeout)
	defer cancel()
	if !b.session.Lapsed() { // which has a finding of its own
		t.Write = b.session.TryWrite(ctx)
	}
	switch external, isExternal := b.store.(*etcd.Store); {
	case b.quorum != nil:
		t.Rejected, t.TrustStore = b.quorum.TryMembers(ctx).Rejected, b.quorum.TrustStoreFault()
	case isExternal:
		t.Bytes, t.MaxBytes, _ = external.Usage(ctx) // the write shows a store that does not respond
		login := external.TryLogin(ctx)
		reach := etcd.TryEndpoints(ctx, external.Endpoints(), MetadataTLS(b.cfg))
		t.Rejected, t.Down = reach.Rejected, reach.Down
		if login != nil {
			t.Rejected = append(t.Rejected, login)
		}
	}
	return t
}
