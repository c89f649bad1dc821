package kafkareturn

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/broker/mirror/aclfence"
	"tidemark/internal/broker/mirror/kafkaadmin"
	"tidemark/internal/broker/mirror/mirrorconfig"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/outcome"
	"tidemark/internal/source"
)

// planACLs compares the source's ACLs with those of the chosen time.
func (p *restorePlanner) planACLs(ctx context.Context) error {
	at, past, err := p.history.ACLsAt(ctx, p.rec.Name, p.query.At)
	if err != nil {
		return err
	}
	p.to.At = at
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
	before := snapshot{State: outcome.State{ACLs: maps.Clone(present)}}
	for _, b := range past {
		if !present[b] {
			p.to.AddACLs = append(p.to.AddACLs, b)
		}
		delete(present, b)
	}
	slices.SortFunc(p.to.AddACLs, acl.Compare)
	err = p.planACLRemovals(present)
	p.compared = p.difference(before, nil, outcome.Facts{})
	return err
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

// changeACLs adds denials first and removes them last, and confirms the result. New ACLs on the
// cluster go last of all, in one request: under allow.everyone.if.no.acl.found, the first of them
// takes the right to change ACLs from everyone whom it does not name.
func (d *driver) changeACLs(ctx context.Context, add, remove []acl.Binding) error {
	if len(add)+len(remove) == 0 {
		return nil
	}
	isAllow := func(b acl.Binding) bool { return b.Permission == acl.Allow }
	isDeny := func(b acl.Binding) bool { return b.Permission == acl.Deny }
	onCluster := func(b acl.Binding) bool { return b.Resource == acl.Cluster }
	others := slices.DeleteFunc(slices.Clone(add), onCluster)
	for _, step := range []struct {
		send    func(context.Context, []source.ACL) error
		list    []acl.Binding
		selects func(acl.Binding) bool
	}{{d.kafka.CreateACLs, others, isDeny}, {d.kafka.CreateACLs, others, isAllow}, {d.kafka.DeleteACLs, remove, isAllow}, {d.kafka.DeleteACLs, remove, isDeny}, {d.kafka.CreateACLs, add, onCluster}} {
		var list []source.ACL
		for _, b := range step.list {
			if step.selects(b) {
				list = append(list, aclfence.SourceACL(b))
			}
		}
		for chunk := range slices.Chunk(list, kafkaadmin.TopicsPerRequest) {
			if err := step.send(ctx, chunk); err != nil {
				return err
			}
		}
	}
	return propagated(ctx, func() error {
		present, err := sourceACLs(ctx, d.kafka)
		switch {
		case source.CodeOf(err) == errcode.ClusterAuthorizationFailed && len(others) < len(add):
			return nil // Kafka has acknowledged every change, and is enforcing the last
		case err != nil:
			return err
		case slices.ContainsFunc(add, func(b acl.Binding) bool { return !present[b] }), slices.ContainsFunc(remove, func(b acl.Binding) bool { return present[b] }):
			return errors.New("the source has not applied the change of its ACLs yet")
		}
		return nil
	})
}
