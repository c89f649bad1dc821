package planning

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/role/sizefence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/following"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/protocol/source"
)

// oldClusterTimeout bounds the wait for an old cluster, which may be gone.
const oldClusterTimeout = 5 * time.Second

// findUnfenced finds the topics that the old cluster of a migration still accepts writes to. A cluster that does not
// respond is taken to be lost, and a Tidemark source has fenced itself in its switchover.
func findUnfenced(ctx context.Context, g *gatherer) error {
	rec, f := g.rec, g.facts
	if f.IsSource() || f.Early || g.request.SkipFence || hasFencedItself(rec) {
		return nil
	}
	old, err := g.env.DialWriter(rec.Bootstrap, rec.ClientConfig, rec.SourceClusterID)
	if err != nil {
		return err
	}
	defer old.Close()
	if !responds(ctx, old) {
		return ctx.Err()
	}
	present, _ := kafkaadmin.Describe(ctx, old, g.topics) // a topic that cannot be read counts as unfenced
	f.Mirror.Unfenced = slices.DeleteFunc(slices.Clone(g.topics), func(name string) bool {
		at := present[name]
		return at.Code == source.CodeUnknownTopicOrPartition || sizefence.IsIntact(at) || planrecord.Has(f.Mirror.Fenced, name)
	})
	if rec.SwitchedOver != rec.StartID && len(f.Mirror.Unfenced) == 0 { // a switchover has ended them, or kept them open here
		f.Mirror.Uncommitted, err = withOpenTransactions(ctx, old, g.topics)
	}
	if err != nil && !kafkaadmin.IsRefusal(err) { // SaveOldTail reports a denial
		return fmt.Errorf("cannot look for open transactions at the old cluster: %w; try again, or add --no-fence if it is lost", err)
	}
	return ctx.Err()
}

// CheckOldFenced makes that check for a follower, whose plan was made while the old cluster was the primary.
func (svc *Service) CheckOldFenced(ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest) error {
	reader, err := svc.connect(rec, new(*rec.Return))
	if err != nil {
		return err
	}
	defer reader.close()
	g := &gatherer{reader: reader, request: r}
	g.topics, g.facts.Kafka.ClusterID = following.Followable(g.image, rec), rec.Return.ClusterID
	g.describeMirror()
	err = findUnfenced(ctx, g)
	if open := g.facts.Mirror.Uncommitted; err == nil && len(open) > 0 {
		return fmt.Errorf("mirror %s: the old cluster can still commit a transaction in %s: %w; "+
			"wait until that has timed out, or abort it with kafka-transactions.sh", rec.Name, phrase.Names(open), status.ErrState)
	}
	if err != nil || len(g.facts.Mirror.Unfenced) == 0 {
		return err
	}
	return fmt.Errorf("mirror %s: the old cluster still accepts writes to %s, which nothing would copy: %w; "+
		"run `tidemark mirror fence %[1]s`, or stop its producers yourself and pass --no-fence",
		rec.Name, phrase.Names(g.facts.Mirror.Unfenced), status.ErrState)
}

func withOpenTransactions(ctx context.Context, old source.Writer, topics []string) ([]string, error) {
	view, err := kafkastate.ReadView(ctx, old, topics)
	if err != nil {
		return nil, err
	}
	_, open, err := view.SpansAndOpen(ctx, old, topics)
	return slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return !open[name] }), err
}

func hasFencedItself(rec *meta.MirrorRecord) bool {
	return rec.Switch != nil && rec.Switch.StartID == rec.StartID && rec.Switch.State == meta.SwitchOrdered
}

func responds(ctx context.Context, old source.Writer) bool {
	ctx, cancel := clock.WithTimeout(ctx, oldClusterTimeout)
	defer cancel()
	_, err := old.Metadata(ctx, []string{})
	return err == nil || errors.Is(err, source.ErrAuth)
}

// SaveOldTail precedes a return to another cluster, after which nothing reads the old one any more. A failure becomes a loss in
// the result, because the old cluster may be the reason for the move.
func (svc *Service) SaveOldTail(ctx context.Context, rec *meta.MirrorRecord, ret *meta.Return) error {
	if ret.ClusterID == rec.SourceClusterID || ret.AfterSwitchover && rec.SourceFence != nil || hasFencedItself(rec) {
		return nil
	}
	old, err := svc.env.DialWriter(rec.Bootstrap, rec.ClientConfig, rec.SourceClusterID)
	if err != nil {
		return err
	}
	defer old.Close()
	if !responds(ctx, old) {
		return ctx.Err()
	}
	_, err = svc.SaveTail(ctx, rec, status.SaveTailRequest{Topics: planrecord.NamesOf(ret.Topics)})
	if err != nil {
		findings.Record(ret, findings.LeftBehind, "The old cluster may have unmirrored records that are not in the vault, so keep "+
			"it until you have checked that: "+phrase.Brief(err.Error())+".")
	}
	return ctx.Err()
}
