package kafkareturn

import (
	"cmp"
	"context"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vault"
)

// A mirror stores only its newest return, so each return takes over what the previous one has left to recover.

// planWithUnreplayed plans a return that is about to begin.
func (svc *Service) planWithUnreplayed(ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest) (*meta.Return, error) {
	ret, err := svc.plans.PlanReturn(ctx, rec, r)
	if err == nil && (&adoption.Promotion{Mirror: rec}).Lossless() {
		ret.AfterSwitchover = true
	}
	last := rec.Return
	if err != nil || last == nil {
		return ret, err
	}
	isDeleted := func(t meta.ReturnTopic) bool { return rec.HasDeleted(t.KafkaID) }
	if last.Phase != meta.ReturnDone { // the plan covers an aborted return's own tails
		ret.Unreplayed = slices.DeleteFunc(slices.Clone(last.Unreplayed), isDeleted)
		return ret, nil
	}
	st := status.ReturnStatus{Mirror: rec.Name}
	if err := svc.addUnrecovered(&st, svc.holdingsOf(ctx, rec.Name)); err != nil {
		return nil, err
	}
	isLeft := map[string]bool{}
	for _, t := range slices.Concat(st.Unrecovered, st.Withheld, st.Rewritten, st.ToReview, st.Replayed) {
		isLeft[t.Topic] = true
	}
	ret.Unreplayed = slices.DeleteFunc(slices.Concat(last.Unreplayed, last.Topics), func(t meta.ReturnTopic) bool {
		mayBeHidden := st.Unsearched != "" && t.Replay != nil
		isNeeded := isLeft[t.Name] || mayBeHidden
		return !isNeeded || isDeleted(t)
	})
	return ret, nil
}

// describeCarried lists an entry if it has records that an earlier return has left in the vault.
func describeCarried(ret *meta.Return, e vault.Entry) []savedTail {
	if e.At >= ret.StartedAt {
		return nil
	}
	for _, t := range ret.Unreplayed {
		found := describeDeleted(ret, &t, e)
		if len(found) == 0 {
			continue
		}
		found[0].Carried = cmp.Or(t.Replay, &meta.TailReplay{})
		if d := found[0].Divergence; d != nil {
			d.Stay = nil // it would need the times of that return
		}
		return found
	}
	return nil
}

// warnOfSkipped names the records that groups have skipped in the previous return, which the next one no longer offers.
func (svc *Service) warnOfSkipped(ctx context.Context, name string) []note.Note {
	st, err := svc.Status(ctx, name)
	problem, command := situation.Skipped(&st)
	if err != nil || problem == "" {
		return nil
	}
	text := "After this return, the previous one's skipped records can no longer be delivered. " + problem
	return []note.Note{note.Loss.Of("skipped").Says("%s To deliver them first, run `%s`.", text, command)}
}
