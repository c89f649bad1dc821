// Package recovery looks after the records that wait in the vault. It enters this node's vault in the ledger, builds the review
// and the lists of a status, and finds the entries that may be removed. Package fate makes the decisions. See
// docs/internals/ledger.md.
package recovery

import (
	"context"
	"fmt"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/ledger"
)

// Mirrored says how far the standby has followed Kafka since a return.
type Mirrored interface {
	// HasCopied returns those of a return's partitions that are mirrored up to the end of its copy. It leaves out a
	// partition whose leader does not respond.
	HasCopied(ctx context.Context, ret *meta.Return, partitions []types.TopicPartition) map[types.TopicPartition]bool
}

// Service is a node's part in the recovery of waiting records.
type Service struct {
	env      *host.Env
	peers    *peer.Router
	mirrored Mirrored
	ledger   *ledger.Ledger
	reads    entryReads

	recording      sync.Once
	watching       sync.Once
	consistentWake chan struct{}
}

// New returns the service and registers its operations. It is idle until Notice is called.
func New(env *host.Env, peers *peer.Router, mirrored Mirrored) *Service {
	svc := &Service{env: env, peers: peers, mirrored: mirrored, reads: entryReads{}, consistentWake: make(chan struct{}, 1)}
	svc.ledger = ledger.New(env.Node, peers, svc.surveyVault)
	if env.VaultWriter != nil {
		env.VaultWriter.OnChange(svc.ledger.Changed) // both last as long as the node
	}
	opCompare.Handle(peers, svc.serveCompare)
	return svc
}

// Notice must be called whenever a mirror's record may have changed. It does not block.
func (svc *Service) Notice() {
	if svc.env.VaultWriter != nil {
		svc.recording.Do(func() { svc.env.Start(func() { svc.ledger.Run(svc.env.Ctx, svc.env.Logger) }) })
		svc.ledger.Wake()
	}
}

// EnterVault updates the ledger, and so the states of this node's vault entries. It waits for at most a second.
func (svc *Service) EnterVault(ctx context.Context) {
	if svc.env.VaultWriter != nil {
		svc.ledger.Enter(ctx)
	}
}

// EnterAllVaults asks the running nodes to enter their vaults. A node that does not respond does so by itself later.
func (svc *Service) EnterAllVaults(ctx context.Context, rec *meta.MirrorRecord) { svc.read(ctx, rec) }

// Waive records that the operator has purged this node's copy of a vault entry. For an entry that this node does not have,
// it reports whether the ledger has given it up, because no other node has it either.
func (svc *Service) Waive(ctx context.Context, id string) (bool, error) {
	changed, err := svc.ledger.Waive(ctx, id)
	if err != nil {
		return false, fmt.Errorf("the metadata still lists entry %s, so repeat the purge: %w", id, err)
	}
	return changed, nil
}
