package failover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/txn/opentxns"
	"tidemark/internal/storage/log"
)

// decideTransactions lists in a promoted partition's record the open transactions that are not to be aborted.
// It runs on the partition's shard, before the log is truncated.
func (pr *Promoter) decideTransactions(
	p *promoting, c *copier.Copier, l *log.Log, chooser *opentxns.Chooser, rec *meta.PartitionRecord,
) (err error) {
	made := rec.LastPromotion()
	rec.KeptTransactions, err = chooser.Kept(p.tp, l, made.LogEnd)
	if err != nil {
		return err
	}
	rec.CompletedTransactions = pr.completed(p, c, l, made.Consistent, rec.KeptTransactions)
	if pr.link.Rules.ForgetsKeptCommits {
		return nil
	}
	committed, err := chooser.Settle(p.tp, l, made.LogEnd, rec.KeptTransactions)
	for producer, epoch := range committed {
		rec.CompletedTransactions = withMarker(rec.CompletedTransactions, core.Completion{Producer: producer, Epoch: epoch})
	}
	return err
}

// completed returns the transactions that a partition's promotion commits. A consistent point names them. Without a point,
// each partition decides alone, and leaves the kept transactions to their coordinators. It runs on the partition's shard.
func (pr *Promoter) completed(
	p *promoting, c *copier.Copier, l *log.Log, isAtPoint bool, kept map[types.ProducerID]string,
) meta.MarkerEpochs {
	if isAtPoint {
		cut := pr.link.PresentCut(pr.link.Name)
		if cut == nil {
			return nil
		}
		return maps.Clone(cut.Completed[p.id.Topic.String()][p.id.Number])
	}
	if len(l.OpenTransactions()) == 0 {
		return nil
	}
	var epochs meta.MarkerEpochs
	for _, done := range pr.history.Completions(c.OpenFacts(p.tp, l)) {
		if kept[done.Producer] == "" {
			epochs = withMarker(epochs, done)
		}
	}
	return epochs
}

func withMarker(epochs meta.MarkerEpochs, c core.Completion) meta.MarkerEpochs {
	if epochs == nil {
		epochs = meta.MarkerEpochs{}
	}
	epochs[c.Producer] = c.Epoch
	return epochs
}

// completedByTopicID returns meta.ConsistentCut.Completed. The offsets topic needs no markers, because the point has the offsets.
func completedByTopicID(image *meta.Image, list []core.Completion) (topics map[string]map[int32]meta.MarkerEpochs) {
	for _, c := range list {
		t, exists := image.TopicByName(c.Topic)
		if !exists || c.Topic == core.OffsetsTopic {
			continue
		}
		if topics == nil {
			topics = map[string]map[int32]meta.MarkerEpochs{}
		}
		key := t.ID.String()
		if topics[key] == nil {
			topics[key] = map[int32]meta.MarkerEpochs{}
		}
		topics[key][c.Partition] = withMarker(topics[key][c.Partition], c)
	}
	return topics
}

// completionFindings names the producers whose last transactions a consistent failover commits.
func (svc *Service) completionFindings(mirror string, c *consistent) (notes []note.Note) {
	idOf := svc.idsOf(mirror)
	var whole, partial []string
	for _, producer := range core.ProducersOf(c.completions) {
		name := cmp.Or(idOf(producer), fmt.Sprint("producer ", producer))
		if slices.ContainsFunc(c.rollbacks, func(r core.Rollback) bool { return r.Producer == producer }) {
			partial = append(partial, name)
		} else {
			whole = append(whole, name)
		}
	}
	if len(whole) > 0 {
		notes = note.Notice.Of("transactions").For("The source has not written all markers of these producers' last commits, " +
			"so the failover writes them: " + phrase.Names(whole) + ".")
	}
	if len(partial) > 0 {
		notes = append(notes, note.Warning.Of("partial").For("These producers cannot repeat their last commits, so the failover "+
			"commits the parts that it keeps. The truncated parts wait in the vault: "+phrase.Names(partial)+".")...)
	}
	return notes
}
