package metasync

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/control"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
)

// securitySource is a source that can be asked for ACLs and users.
type securitySource interface {
	ACLs(ctx context.Context) ([]source.ACL, error)
	ScramUsers(ctx context.Context) ([]source.ScramUser, error)
	ScramKeys(ctx context.Context) ([]wire.ScramCredential, error)
	SaltBroker(ctx context.Context, wanted []string) (source.SaltBroker, error)
}

var _ securitySource = (*source.Client)(nil)

// writesSecurity reports whether this node writes what a mirror copies for the whole
// cluster: the controller does, so that nodes don't undo each other's work. The
// others read and compare, so that their health is their own. A node also writes while it
// carries out an operator's request to accept removals.
func (syncer *Syncer) writesSecurity(image *meta.Image) bool {
	c, ok := image.Controller()
	return ok && c.Record.Broker == syncer.link.Node.NodeID() || syncer.accepting.Load() > 0
}

// errElsewhere: what differs is the controller's to write.
var errElsewhere = errors.New("the controller has not copied everything yet")

// syncACLs copies the source's ACLs. It removes only entries that the mirror has copied, and
// none that the source appears to have lost. An incomplete response changes nothing.
func (syncer *Syncer) syncACLs(ctx context.Context, src securitySource) (string, error) {
	s := syncer.link.Settings()
	f, err := mirrorconfig.NewACLFilter(s.ACLInclude, s.ACLExclude)
	if err != nil {
		return "", err
	}
	fences := syncer.fences()
	listed, err := src.ACLs(ctx)
	listed = aclfence.Without(listed, append(fences, syncer.fences()...)...)
	if err == nil {
		syncer.noACLs.Store(false)
	}
	if hasSourceCode(err, errcode.SecurityDisabled) { // entries copied earlier are kept
		syncer.noACLs.Store(true)
		const detail = "the source has no authorizer"
		syncer.link.Health.Note(host.SyncACLs, []verdict.Note{{Area: verdict.ACLs, Level: verdict.Pass, Detail: detail}})
		_, err := syncer.hold(ctx, aclRemovals, sourceloss.Listing{}) // there is no removal to hold
		return detail, err
	}
	if err != nil {
		syncer.noteUnlisted(host.SyncACLs, verdict.ACLs, "ACLs", err)
		return "", err
	}
	syncer.recordACLs(listed)
	if err := syncer.adoptACLs(ctx, f, listed); err != nil {
		return "", err
	}
	image := syncer.link.Node.Image()
	d := syncer.compareACLs(image, f, listed)
	keep, err := syncer.hold(ctx, aclRemovals, syncer.aclListing(image, listed))
	if err != nil {
		return d.text(), err
	}
	back := syncer.failbackIn(image)
	d.remove = slices.DeleteFunc(d.remove, func(b acl.Binding) bool { return keep[aclName(b)] || back.keeps(b) })
	d.unenforced = d.copied > 0 && !syncer.link.Config.Security.Authorizes()
	if len(d.add)+len(d.remove) > 0 {
		if !syncer.writesSecurity(image) {
			return d.text(), errElsewhere
		}
		if err := syncer.writeACLs(ctx, d); err != nil {
			return d.text(), err
		}
		syncer.link.Logger.Info("ACLs copied from the source", "mirror", syncer.link.Name, "added", len(d.add), "removed", len(d.remove))
		if d.unenforced {
			syncer.link.Logger.Warn("the source's ACLs are copied but not enforced here, even after a failover: set authorizer=acl", "mirror", syncer.link.Name, "node", syncer.link.Node.NodeID())
		}
	}
	syncer.link.Health.Note(host.SyncACLs, d.notes())
	if d.unknown > 0 {
		return d.text(), fmt.Errorf("%d source ACLs were not copied because this version does not support their type", d.unknown)
	}
	return d.text(), nil
}

// aclDifference is what the source's entries and the mirror's differ in.
type aclDifference struct {
	add, remove []acl.Binding
	// Of the source's entries: copied, here by somebody else's hand, left out by the filters, unknown.
	copied, foreign, leftOut, unknown int
	// leftOver are the grants from this cluster's time as the primary that its successor does not have.
	leftOver []string
	// unenforced: this node has no authorizer, so that the entries decide nothing.
	unenforced bool
}

func (syncer *Syncer) compareACLs(image *meta.Image, f mirrorconfig.ACLFilter, listed []source.ACL) aclDifference {
	var d aclDifference
	want := make(map[acl.Binding]bool, len(listed))
	for _, a := range listed {
		switch b := aclfence.BindingOf(a); {
		case b.Validate() != nil:
			d.unknown++
		case !f.Copies(b):
			d.leftOut++
		default:
			want[b] = true
		}
	}
	unreturned := image.UnreturnedChanges(syncer.link.Name).ACLs
	for b := range want {
		e, ok := image.ACLs().Entry(b)
		switch {
		case !ok && slices.Contains(unreturned, b): // the next return removes it at the source
		case !ok || e.Record == nil:
			d.add = append(d.add, b)
			d.copied++
		case e.Record.Mirror == syncer.link.Name:
			d.copied++
		default:
			d.foreign++
		}
	}
	for e := range image.ACLs().All() {
		if b := e.Record.Binding(); e.Record.Mirror == syncer.link.Name && !want[b] {
			d.remove = append(d.remove, b)
		}
	}
	slices.SortFunc(d.add, acl.Compare)
	d.leftOver = syncer.leftOverGrants(image, f, want)
	return d
}

// leftOverGrants lists the grants that a former primary has kept because it still serves topics of its own, or
// because it has been switched over. The source has either revoked them or never copied them.
func (syncer *Syncer) leftOverGrants(image *meta.Image, f mirrorconfig.ACLFilter, atSource map[acl.Binding]bool) (names []string) {
	rec := syncer.link.Record()
	if rec.Stay == nil || !rec.FailedBack || rec.Return != nil {
		return nil
	}
	for _, b := range rec.Stay.ACLs {
		e, exists := image.ACLs().Entry(b)
		isOwn := exists && e.Record != nil && e.Record.Mirror == ""
		if isOwn && b.Permission == acl.Allow && f.Copies(b) && !atSource[b] {
			names = append(names, aclName(b))
		}
	}
	return names
}

// fences returns the ACL fences at the source, which are not copied.
func (syncer *Syncer) fences() []*meta.SourceFence {
	fences := []*meta.SourceFence{syncer.link.Record().SourceFence}
	if e, ok := syncer.link.Node.Image().Mirror(syncer.link.Name); ok {
		fences = append(fences, e.Record.RestoreFence())
	}
	return fences
}

// recordACLs gives the history all of the source's ACLs, also those that are not copied.
func (syncer *Syncer) recordACLs(listed []source.ACL) {
	var bindings []acl.Binding
	for _, a := range listed {
		if b := aclfence.BindingOf(a); b.Validate() == nil {
			bindings = append(bindings, b)
		}
	}
	syncer.link.Past.SeeACLs(syncer.link.Name, bindings)
}

// aclName avoids double quotes, which a list of names would escape.
func aclName(b acl.Binding) string { return strings.ReplaceAll(b.String(), `"`, "'") }

// aclListing compares the copied ACLs with the source's. An entry that only the mirror's
// filter now leaves out is not missing.
func (syncer *Syncer) aclListing(image *meta.Image, listed []source.ACL) sourceloss.Listing {
	atSource := make(map[acl.Binding]bool, len(listed))
	for _, a := range listed {
		atSource[aclfence.BindingOf(a)] = true
	}
	l := sourceloss.Listing{AreRights: true}
	isPartial := syncer.isStillInUse(aclRemovals, syncer.failbackIn(image))
	for e := range image.ACLs().All() {
		if b := e.Record.Binding(); e.Record.Mirror == syncer.link.Name && (!isPartial || !namesOneTopic(b)) {
			l.Add(aclName(b), "", atSource[b], b.Principal == syncer.link.Client.Config().Principal())
		}
	}
	return l
}

func (d aclDifference) text() string {
	parts := []string{fmt.Sprintf("%d copied", d.copied)}
	if d.foreign > 0 {
		parts = append(parts, fmt.Sprintf("%d not managed by this mirror", d.foreign))
	}
	if d.leftOut > 0 {
		parts = append(parts, fmt.Sprintf("%d left out by the filters", d.leftOut))
	}
	if d.unenforced {
		parts = append(parts, "not enforced by this node (authorizer=off)")
	}
	return strings.Join(parts, ", ")
}

// writeACLs adds denials first and removes them last, so that no step grants extra access.
func (syncer *Syncer) writeACLs(ctx context.Context, d aclDifference) error {
	of := func(list []acl.Binding, p acl.Permission) []acl.Binding {
		return slices.DeleteFunc(slices.Clone(list), func(b acl.Binding) bool { return b.Permission != p })
	}
	for _, c := range []control.ACLChange{
		{Mirror: syncer.link.Name, Add: of(d.add, acl.Deny), Remove: of(d.remove, acl.Allow)},
		{Mirror: syncer.link.Name, Add: of(d.add, acl.Allow)},
		{Mirror: syncer.link.Name, Remove: of(d.remove, acl.Deny)},
	} {
		err := syncer.link.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
			return control.ChangeACLs(image, c, syncer.link.Node.Me(), syncer.link.Node.Limits())
		})
		if err != nil {
			return err
		}
		for _, b := range c.Remove {
			syncer.removed(aclRemovals, "", aclName(b))
		}
	}
	return nil
}
