package cluster

import (
	"bytes"
	"context"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/metastore"
)

// A store that was rolled back can repeat its next revisions exactly, for example when the
// same lease expires again. A checkpoint of such a revision is valid in both histories.

// metadataState is the store's content at one revision. The zero value means unknown.
type metadataState struct {
	revision meta.Revision
	kvs      []metastore.KV
}

func (c *Cluster) metadataAt(revision meta.Revision) metadataState {
	kvs, err := c.Store.RangeAt(context.Background(), meta.KeysOf("cluster").Root(), revision)
	if err != nil {
		return metadataState{}
	}
	return metadataState{revision, kvs}
}

// equal reports whether both states are known and identical.
func (s metadataState) equal(other metadataState) bool {
	return s.revision > 0 && s.revision == other.revision && slices.EqualFunc(s.kvs, other.kvs, func(a, b metastore.KV) bool {
		return a.Key == b.Key && a.CreateRevision == b.CreateRevision && a.ModRevision == b.ModRevision && bytes.Equal(a.Value, b.Value)
	})
}

// saveCheckpointed saves the metadata at each stopped machine's checkpoint, before a rollback.
func (c *Cluster) saveCheckpointed() {
	for _, m := range c.Machines {
		if c.restores.wentBack && !m.joinedBack {
			continue // its checkpoint is from before the previous rollback
		}
		m.noteFollowed()
		m.checkpointed = c.metadataAt(m.followedTo)
	}
}

// checkpointRepeated reports whether the store, read at revision read, has passed
// through the very state that the machine checkpointed before the rollback.
func (m *Machine) checkpointRepeated(read meta.Revision) bool {
	return m.followedTo <= read && m.checkpointed.equal(m.Cluster.metadataAt(m.followedTo))
}
