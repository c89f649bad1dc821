package exposure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/protocol/source"
)

// sourceTimeout allows for TLS and SASL with a distant broker.
const sourceTimeout = 10 * time.Second

var opExposure = peer.Operation[peer.None, Node]{Name: "exposure", Timeout: 5 * time.Second}

// Store is implemented by a host.Node whose metadata store can have ports. A simulated one has none.
type Store interface {
	// HasOpenMetadata reports whether one of them requires no credentials.
	HasOpenMetadata(context.Context) bool
}

// Register lets other nodes ask what this one leaves open.
func Register(env *host.Env, peers *peer.Router) {
	opExposure.Handle(peers, func(ctx context.Context, _ peer.Header, _ peer.None) (Node, error) {
		store, hasPorts := env.Node.(Store)
		return Of(env.Config, hasPorts && store.HasOpenMetadata(ctx)), nil
	})
}

// CheckChange rejects a request that gives a mirror its first credentials while a node is too open for them.
// old is nil for a new mirror.
func CheckChange(ctx context.Context, env *host.Env, peers *peer.Router, old, next *meta.MirrorRecord) error {
	if !IsSecured(next) || old != nil && IsSecured(old) {
		return nil
	}
	// A node that does not respond checks itself when it sees the mirror, or when it starts.
	nodes, _ := opExposure.Everywhere(ctx, peers, next.Name, peer.None{})
	slices.SortFunc(nodes, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	need := Need{Mirror: next.Name}
	var unknown error
	if slices.ContainsFunc(nodes, func(n Node) bool { return n.IgnoresACLs && !n.Trial }) {
		need.ACLs, unknown = mayHaveACLs(ctx, env, next)
	}
	err := Check(need, nodes...)
	switch {
	case err == nil:
		return nil
	case unknown != nil:
		err = fmt.Errorf("%w\nThe source is assumed to have ACLs, because listing them failed: %w", err, unknown)
	}
	return fmt.Errorf("%w: %w", mirrorconfig.ErrSpec, err)
}

// mayHaveACLs is false only for a source that reports that it has no authorizer.
func mayHaveACLs(ctx context.Context, env *host.Env, rec *meta.MirrorRecord) (bool, error) {
	client, done, err := env.ClientOf(rec)
	if err != nil {
		return true, err
	}
	defer done()
	kafka, ok := client.(host.KafkaSource)
	if !ok {
		return true, nil
	}
	ctx, cancel := clock.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	_, err = kafka.ACLs(ctx)
	if e, ok := errors.AsType[*source.Error](err); ok && e.Code == errcode.SecurityDisabled {
		return false, nil
	}
	return true, err
}
