package planning

import (
	"context"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/transaction"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
)

var opFailedCommits = peer.Operation[peer.None, []transaction.FailedCommit]{
	Name: "return-failed-commits", Timeout: peer.QueryTimeout,
}

// serveFailedCommits lists the source's transactions that this node's coordinators have reported as failed.
func (svc *Service) serveFailedCommits(
	ctx context.Context, h peer.Header, _ peer.None,
) (failed []transaction.FailedCommit, err error) {
	otherSources := generationsOfOtherSources(svc.env.Node.Image(), h.Mirror)
	err = svc.visitTransactionalIDs(ctx, func(_ string, described transaction.Metadata) {
		if described.Failed().IsSet && !otherSources[described.Origin.Generation] {
			failed = append(failed, described.Failed())
		}
	})
	return failed, err
}

// visitTransactionalIDs describes each id that this node coordinates.
func (svc *Service) visitTransactionalIDs(ctx context.Context, visit func(id string, described transaction.Metadata)) error {
	all, code := svc.env.Transactions.List(ctx, transaction.Filter{OpenFor: -1})
	if code != errcode.None {
		return code
	}
	for _, l := range all {
		switch described, code := svc.env.Transactions.Describe(ctx, l.ID); code {
		case errcode.None:
			visit(l.ID, described)
		case errcode.TransactionalIDNotFound: // it has just expired
		default:
			return code
		}
	}
	return nil
}

// generationsOfOtherSources reports, by mirror generation, whether a mirror has another source cluster than the named mirror.
// Each Kafka counts its producer ids from zero, so the same id from another source is another producer.
func generationsOfOtherSources(image *meta.Image, mirror string) map[string]bool {
	generations := map[string]bool{}
	own, exists := image.Mirror(mirror)
	for other := range image.Mirrors() {
		generations[other.Record.StartID] = exists && other.Record.SourceClusterID != own.Record.SourceClusterID
	}
	return generations
}

// readFailedCommits asks all coordinators.
func (g *gatherer) readFailedCommits(ctx context.Context) (failed returnplan.Listing[transaction.FailedCommit]) {
	failed.Failure = failureOf(halts.Await(ctx, func() error {
		found, err := opFailedCommits.Everywhere(ctx, g.peers, g.rec.Name, peer.None{})
		failed.Items = slices.Concat(found...)
		return err
	}))
	return failed
}
