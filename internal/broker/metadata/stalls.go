package metadata

import (
	"slices"
	"strconv"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/metastore"
)

// AnnounceStall tells the other nodes, for the length of a lease, that this node's disk has stalled. It reports whether
// another node has announced that too. Of two nodes that call it at the same time, at least one sees the other.
func (s *Session) AnnounceStall() (isShared bool, err error) {
	ctx, cancel := clock.WithTimeout(s.o.Context, s.o.TTL/4)
	defer cancel()
	lease, err := s.o.Store.Grant(ctx, s.o.TTL)
	if err != nil {
		return false, err
	}
	prefix := s.Image().Keys().Root() + "stalls/"
	own := prefix + strconv.Itoa(int(s.o.Self.NodeID))
	_, err = s.o.Store.Txn(ctx, metastore.Txn{Then: []meta.Op{meta.PutLeased(own, []byte(`{"v":1}`), lease)}})
	if err != nil {
		return false, err
	}
	all, _, err := s.o.Store.Range(ctx, prefix)
	isOther := func(kv meta.KV) bool { return kv.Key != own && kv.Lease != 0 } // one from a backup has no lease
	return slices.ContainsFunc(all, isOther), err
}
