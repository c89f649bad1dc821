package verify

import (
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
)

// Verifier compares a node's mirrors with their sources, and keeps the reports and the
// offsets up to which partitions were found equal.
type Verifier struct {
	env     *host.Env
	linkOf  func(mirror string) *host.Link
	reports *reportBook

	mu     sync.Mutex
	proved map[meta.PartitionID]provedTo // guarded by mu
}

// New returns a verifier. linkOf returns nil for a mirror that does not run on this node.
func New(env *host.Env, linkOf func(mirror string) *host.Link) *Verifier {
	return &Verifier{env: env, linkOf: linkOf, reports: newReportBook(env.FS, env.ReportDir, env.Logger), proved: map[meta.PartitionID]provedTo{}}
}

// Summary describes a mirror's last verification on this node; nil if there was none.
func (verifier *Verifier) Summary(mirror string) *status.VerifySummary {
	if r := verifier.reports.latest(mirror); r != nil {
		return r.Summary()
	}
	return nil
}

// ProvedTo is how far a partition was found equal, and in which start of the mirror.
type provedTo struct {
	startID string
	to      types.Offset
}

// ProvedTo returns the offset below which a partition was found equal in a generation, or NoOffset.
func (verifier *Verifier) ProvedTo(id meta.PartitionID, startID string) types.Offset {
	verifier.mu.Lock()
	defer verifier.mu.Unlock()
	if p, ok := verifier.proved[id]; ok && p.startID == startID {
		return p.to
	}
	return types.NoOffset
}

func (verifier *Verifier) prove(id meta.PartitionID, p provedTo) {
	verifier.mu.Lock()
	defer verifier.mu.Unlock()
	verifier.proved[id] = p
}

// Unprove takes back what a cut has taken from under a proof.
func (verifier *Verifier) Unprove(id meta.PartitionID, end types.Offset) {
	verifier.mu.Lock()
	defer verifier.mu.Unlock()
	if p, ok := verifier.proved[id]; ok && p.to > end {
		p.to = end
		verifier.proved[id] = p
	}
}
