package ledger

import (
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// UnlistedNotes reports the committed records that have left a node's logs, and that the ledger does not offer for a replay.
func UnlistedNotes(image *meta.Image, v *vault.Vault, node types.BrokerID) (notes []verdict.Note) {
	add := func(id, format string, match func(*vault.Entry) bool) {
		entries := v.Matching(func(e *vault.Entry) bool { return e.DataRecords() > 0 && !e.IsReplayed() && match(e) })
		if len(entries) == 0 {
			return
		}
		var records int64
		var topics, ids []string
		for _, e := range entries {
			records, topics, ids = records+e.DataRecords(), append(topics, e.Topic), append(ids, e.ID)
		}
		what := fmt.Sprintf("up to %s of %s on node %d", phrase.Count(records, "record"), phrase.Names(topics), node)
		notes = append(notes, verdict.Note{
			Area: verdict.Replication, Level: verdict.Warn, ID: id, Fix: "tidemark vault export " + ids[0],
			Detail: fmt.Sprintf(format, what) + "; replay or purge their vault entries " + phrase.Names(ids),
		})
	}
	add("election-removed", "an election in this cluster has removed %s that had been committed",
		func(e *vault.Entry) bool { return isLostInElection(image, e) })
	add("repair-removed", "a repair has removed %s, which the source has either deleted or lost",
		func(e *vault.Entry) bool { return e.Cause == vault.CauseRepair })
	return notes
}

// isLostInElection leaves out the partitions that were mirrored then, because the mirror copies their records again.
func isLostInElection(image *meta.Image, e *vault.Entry) bool {
	rec, _ := image.Partition(e.TopicID, e.Partition)
	if rec == nil || e.OrderedBy != log.OrderedByLeader {
		return false
	}
	if e.Cause == log.CauseLogStart { // no mirror copies the oldest records again
		return len(e.Epochs) > 0 && e.Epochs[0].Epoch < rec.OutsiderEpoch
	}
	if e.Cause != log.CauseDivergence || e.BelowHighWatermark == 0 || rec.IsMirror() {
		return false
	}
	made := rec.LastPromotion()
	return made == nil || made.At <= e.At && len(e.Epochs) > 0 && e.Epochs[len(e.Epochs)-1].Epoch >= made.PromotedEpoch
}
