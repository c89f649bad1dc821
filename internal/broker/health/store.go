package health

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
)

// StoreTrial is what a node has found by using the metadata store as a failover and a restart would.
type StoreTrial struct {
	// Write is why the store accepts no write from the node, or why the node does not learn of writes.
	Write error
	// Rejected are the reasons why new connections fail. Down are those of an external store's members that accept none.
	Rejected, Down []error
	// TrustStore is why the node's member does not use the trust store in its file.
	TrustStore error
	// Bytes and MaxBytes are the size and quota of an external store, or 0.
	Bytes, MaxBytes int64
}

// TryConnections tests the node's access to the other nodes and to the metadata store.
func (n *Node) TryConnections(ctx context.Context) []verdict.Note {
	var store []verdict.Note
	var work sync.WaitGroup
	if n.TryStore != nil {
		work.Go(func() { store = n.TryStore(ctx).notes(n.ID) })
	}
	peers := n.tryPeers(ctx)
	work.Wait()
	return slices.Concat(peers, store)
}

func (t StoreTrial) notes(node types.BrokerID) (notes []verdict.Note) {
	say := func(level verdict.Level, fix, what string, cause error) {
		notes = append(notes, verdict.Note{Area: verdict.Quorum, Level: level, Fix: fix,
			Detail: fmt.Sprintf("node %d %s: %s", node, what, phrase.Brief(cause.Error()))})
	}
	if t.Write != nil {
		say(verdict.Fail, "check `tidemark cluster status`, and an external etcd's alarms and permissions",
			"cannot write to the metadata store, which a failover needs", t.Write)
	}
	if len(t.Rejected) > 0 {
		say(verdict.Fail, "correct the metadata.ssl.* files or metadata.password; see Rotate credentials in docs/security.md",
			"cannot open a new connection to the metadata store, so it loses the store when the open ones end", t.Rejected[0])
	}
	if t.TrustStore != nil {
		say(verdict.Fail, "put the CAs of all nodes' certificates into metadata.ssl.truststore.location",
			"still uses an earlier trust store, and could not rejoin the quorum after a restart", t.TrustStore)
	}
	if len(t.Down) > 0 {
		say(verdict.Warn, "start that member, or correct the setting metadata", "cannot reach a member of the metadata store", t.Down[0])
	}
	return append(notes, sizeNotes("the external etcd", t.Bytes, t.MaxBytes)...)
}
