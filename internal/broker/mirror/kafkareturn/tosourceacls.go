package kafkareturn

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/broker/mirror/aclfence"
	"tidemark/internal/broker/mirror/mirrorconfig"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/source"
)

// planACLs compares the source's ACLs with those of the chosen time.
func (p *restorePlanner) planACLs(ctx context.Context) error {
	at, past, err := p.history.ACLsAt(ctx, p.rec.Name, p.query.At)
	if p.to.At = at; err != nil {
		return err
	}
	if len(past) == 0 {
		return fmt.Errorf("%w: the history has no ACLs at %s; the source had none, or the mirror was not copying them", mirrorconfig.ErrSpec, timeText(at))
	}
	if p.cluster, err = p.kafka.ClusterAccess(ctx); err != nil {
		return err
	} else if !p.cluster.Allows(int8(acl.Alter)) {
		p.blockers.add(p.lacks(acl.Alter, "the cluster."))
		return nil
	}
	present, err := sourceACLs(ctx, p.kafka, p.rec.SourceFence)
	if err != nil {
		return p.blockIfRejected(err)
	}
	for _, b := range past {
		if !present[b] {
			p.to.AddACLs = append(p.to.AddACLs, b)
		}
		delete(present, b)
	}
	slices.SortFunc(p.to.AddACLs, acl.Compare)
	return p.planACLRemovals(present)
}

// planACLRemovals picks those ACLs that the history would have if they had existed. Grants to
// the restore's and the mirror's users stay, because both must keep working.
func (p *restorePlanner) planACLRemovals(added map[acl.Binding]bool) error {
	settings, _ := mirrorconfig.SettingsOf(p.env.Config.Mirror, p.rec.Settings) // falls back to the node's
	filter, err := mirrorconfig.NewACLFilter(settings.ACLInclude, settings.ACLExclude)
	if err != nil {
		return err
	}
	reader, err := source.NewConfig(p.rec.Bootstrap, p.rec.ClientConfig)
	if err != nil {
		return err
	}
	var uncopied, kept int
	for b := range added {
		local, here := p.image.ACLs().Entry(b)
		switch {
		case b.Validate() != nil || !filter.Copies(b) || here && local.Record != nil && local.Record.Mirror != p.rec.Name:
			uncopied++
		case p.query.KeepNewACLs || b.Permission == acl.Allow && (b.Principal == reader.Principal() || b.Principal == p.kafka.Config().Principal()):
			kept++
		default:
			p.to.RemoveACLs = append(p.to.RemoveACLs, b)
		}
	}
	slices.SortFunc(p.to.RemoveACLs, acl.Compare)
	if uncopied > 0 {
		p.notes.add(fmt.Sprintf("%d ACLs that the mirror does not copy stay as they are.", uncopied))
	}
	if kept > 0 {
		p.notes.add(fmt.Sprintf("%d ACLs that were added since stay, because of --keep-new-acls or because they allow the mirror's or this restore's user.", kept))
	}
	if len(p.to.RemoveACLs) > 0 {
		p.notes.add(fmt.Sprintf("%d ACLs that were added since are REMOVED. --keep-new-acls keeps them.", len(p.to.RemoveACLs)))
		if !reader.KnowsPrincipal() || !p.kafka.Config().KnowsPrincipal() {
			p.notes.add("The source derives the mirror's or this restore's principal from a certificate or token, so its grants cannot be recognized. Check that none of them is removed.")
		}
	}
	return nil
}

// sourceACLs lists the ACLs that are not part of a fence.
func sourceACLs(ctx context.Context, kafka source.Writer, fences ...*meta.SourceFence) (map[acl.Binding]bool, error) {
	listed, err := kafka.ACLs(ctx)
	present := map[acl.Binding]bool{}
	for _, a := range aclfence.Without(listed, fences...) {
		present[aclfence.BindingOf(a)] = true
	}
	return present, err
}

// restoreACLs adds denials first and removes them last, and confirms the result.
func (d *driver) restoreACLs(ctx context.Context) error {
	add, remove := d.ret.ToSource.AddACLs, d.ret.ToSource.RemoveACLs
	if len(add)+len(remove) == 0 {
		return nil
	}
	for _, step := range []struct {
		send       func(context.Context, []source.ACL) error
		list       []acl.Binding
		permission acl.Permission
	}{{d.kafka.CreateACLs, add, acl.Deny}, {d.kafka.CreateACLs, add, acl.Allow}, {d.kafka.DeleteACLs, remove, acl.Allow}, {d.kafka.DeleteACLs, remove, acl.Deny}} {
		var list []source.ACL
		for _, b := range step.list {
			if b.Permission == step.permission {
				list = append(list, aclfence.SourceACL(b))
			}
		}
		for chunk := range slices.Chunk(list, topicsPerRequest) {
			if err := step.send(ctx, chunk); err != nil {
				return err
			}
		}
	}
	return propagated(ctx, func() error {
		present, err := sourceACLs(ctx, d.kafka)
		if err == nil && (slices.ContainsFunc(add, func(b acl.Binding) bool { return !present[b] }) || slices.ContainsFunc(remove, func(b acl.Binding) bool { return present[b] })) {
			err = fmt.Errorf("the source has not applied the change of its ACLs yet")
		}
		return err
	})
}
