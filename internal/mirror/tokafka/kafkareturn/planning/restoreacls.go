package planning

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
)

// planACLs compares the source's ACLs with those of the chosen time.
func (p *restorePlanner) planACLs(ctx context.Context) error {
	at, past, err := p.history.ACLsAt(ctx, p.rec.Name, p.query.At, p.query.Archive)
	if err != nil {
		return err
	}
	p.to.At = at
	if len(past) == 0 {
		return fmt.Errorf("%w: the history has no ACLs at %s; the source had none, or the mirror was not copying them", mirrorconfig.ErrSpec, status.TimeText(at))
	}
	if err := p.readClusterAccess(ctx); err != nil {
		return err
	} else if p.facts.Kafka.Denied.Has(acl.Alter) {
		p.draft.Deny(acl.Alter, returnplan.OnCluster, "the cluster.")
		return nil
	}
	present, err := kafkaaccess.ACLs(ctx, p.kafka, p.rec.SourceFence)
	if err != nil {
		return p.blockIfRejected(err)
	}
	before := kafkastate.Snapshot{State: outcome.State{ACLs: maps.Clone(present)}}
	for _, b := range past {
		if !present[b] {
			p.to.AddACLs = append(p.to.AddACLs, b)
		}
		delete(present, b)
	}
	slices.SortFunc(p.to.AddACLs, acl.Compare)
	p.planACLRemovals(present)
	p.compared = p.draft.Difference(before.State, nil, outcome.Facts{})
	return nil
}

// planACLRemovals picks those ACLs that the history would have if they had existed. Grants to
// the restore's and the mirror's users stay, because both must keep working.
func (p *restorePlanner) planACLRemovals(added map[acl.Binding]bool) {
	reader, writer := p.facts.Mirror.User, p.facts.Kafka.User
	var uncopied, kept int
	for b := range added {
		local, here := p.image.ACLs().Entry(b)
		isForeign := here && local.Record != nil && local.Record.Mirror != p.rec.Name
		isNeeded := b.Permission == acl.Allow && (b.Principal == reader.Principal || b.Principal == writer.Principal)
		switch {
		case b.Validate() != nil || !p.aclFilter.Copies(b) || isForeign:
			uncopied++
		case p.query.KeepNewACLs || isNeeded:
			kept++
		default:
			p.to.RemoveACLs = append(p.to.RemoveACLs, b)
		}
	}
	slices.SortFunc(p.to.RemoveACLs, acl.Compare)
	if uncopied > 0 {
		p.draft.Notes.Add(note.Detail.Of("acls-uncopied").Says("%d ACLs that the mirror does not copy stay as they are.", uncopied))
	}
	if kept > 0 {
		p.draft.Notes.Add(note.Outcome.Of("acls-kept").Says("%d ACLs that were added since stay, "+
			"because of --keep-new-acls or because they allow the mirror's or this restore's user.", kept))
	}
	if len(p.to.RemoveACLs) > 0 {
		p.draft.Notes.Add(note.Loss.Of("acls-removed").Says("%d ACLs that were added since are REMOVED. --keep-new-acls keeps them.",
			len(p.to.RemoveACLs)))
		if reader.IsGuessed || writer.IsGuessed {
			p.draft.Notes.Add(note.Warning.Of("principal-unknown").Says("The source derives the mirror's or this restore's principal " +
				"from a certificate or token, so its grants cannot be recognized. Check that none of them is removed."))
		}
	}
}
