package inspect

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
)

const (
	allowEveryone = "allow.everyone.if.no.acl.found"
	anonymous     = "User:ANONYMOUS"
)

// Access is how the source authorizes its clients. It is zero if the source's ACLs cannot be listed.
type Access struct {
	bindings bindings
	// mayBeOpen is set unless the source is known to deny a resource that has no ACL. Kafka shows that
	// the setting is set, but not its value. That the mirror can see such a resource is the other half of the evidence.
	mayBeOpen bool
	// isOpen is set if that is certain.
	isOpen     bool
	isKnown    bool
	mirrorUser string
}

func accessOf(cfg *source.Config, entries []source.ACL, listErr error, broker brokerConfig) Access {
	a := Access{mirrorUser: cfg.Principal()}
	if listErr != nil {
		e, ok := errors.AsType[*source.Error](listErr)
		a.isOpen = ok && e.Code == errcode.SecurityDisabled
		a.mayBeOpen, a.isKnown = a.isOpen, a.isOpen
		return a
	}
	a.isKnown = true
	value, isSet := broker.set[allowEveryone]
	a.isOpen = strings.EqualFold(value, "true")
	a.mayBeOpen = isSet && !strings.EqualFold(value, "false") || isDenied(broker.err)
	for _, e := range entries {
		a.bindings = append(a.bindings, acl.Binding{
			Resource: acl.ResourceType(e.Resource), Pattern: acl.PatternType(e.Pattern), Name: e.Name,
			Principal: e.Principal, Host: e.Host, Operation: acl.Operation(e.Operation),
			Permission: acl.Permission(e.Permission),
		})
	}
	slices.SortFunc(a.bindings, acl.Compare)
	return a
}

// IsKnown reports whether the source has listed its ACLs, or has no authorizer.
func (a Access) IsKnown() bool { return a.isKnown }

// Uncopied returns the principals of the source's ACLs that this cluster neither has nor is going to copy.
// ClusterAction is for the source's own brokers, so it does not count.
func (a Access) Uncopied(image *meta.Image, copies func(acl.Binding) bool) (principals []string) {
	for _, b := range a.bindings {
		if b.Operation != acl.ClusterAction && !copies(b) && !image.ACLs().Has(b) {
			principals = append(principals, b.Principal)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(principals)))
}

// bindings is a sorted acl.Index.
type bindings []acl.Binding

// Has reports whether exactly this binding is there.
func (s bindings) Has(b acl.Binding) bool {
	_, found := slices.BinarySearchFunc(s, b, acl.Compare)
	return found
}

// From implements acl.Index.
func (s bindings) From(b acl.Binding) iter.Seq[acl.Binding] {
	i, _ := slices.BinarySearchFunc(s, b, acl.Compare)
	return slices.Values(s[i:])
}

// Standby is a node that enforces ACLs.
type Standby struct {
	Mirror string
	Config *config.Broker
	Image  *meta.Image
	// Names holds the mirrored topics and groups, sorted.
	Names map[acl.ResourceType][]string
	// Copies reports whether the mirror copies an ACL, which then only has to arrive.
	Copies func(acl.Binding) bool
}

func (s Standby) rules() *acl.Rules {
	rules := &acl.Rules{SuperUsers: map[string]bool{}, AllowIfNone: s.Config.Security.AllowIfNoACL}
	for _, principal := range config.Principals(s.Config.Security.SuperUsersText) {
		rules.SuperUsers[principal] = true
	}
	return rules
}

func (a Access) isMirrorUser(principal string) bool {
	return principal == a.mirrorUser && principal != anonymous
}

// neededOperations returns what a producer or consumer does under a grant. Each begins with Describe.
func neededOperations(grant acl.Binding) []acl.Operation {
	switch grant.Operation {
	case acl.Read, acl.Write:
		return []acl.Operation{acl.Describe, grant.Operation}
	case acl.All:
		return []acl.Operation{acl.Describe, acl.Read, acl.Write}
	}
	return nil
}

// Compare reports the applications that the source authorizes and the standby would deny.
func (a Access) Compare(here Standby) (notes []verdict.Note) {
	rules := here.rules()
	fail := func(id string, subjects []string, detail, fix string) {
		if len(subjects) > 0 {
			notes = append(notes, verdict.Note{
				Area: verdict.ACLs, Level: verdict.Fail, ID: id, Detail: detail + phrase.Names(subjects), Fix: fix,
			})
		}
	}
	detail := "these need no ACL at the source, and only super users could use them here: "
	fix := "grant the applications ACLs, or set " + allowEveryone + "=true on every node"
	if !a.isOpen {
		detail = "the source does not show whether " + allowEveryone + " is true, " +
			"and only super users could use these here, which have no ACL: "
		fix = "look it up in the brokers' configuration; if it is false or unset, accept this finding; otherwise " + fix
	}
	fail("open-at-source", a.closedHere(here, rules), detail, fix)
	denied := a.deniedHere(here, rules)
	fail(verdict.IDAbout("denied-here", denied...), denied, "allowed at the source and denied here: ",
		"remove the DENY entries that were added here, or let mirror.acl.include, "+
			"mirror.acl.exclude and mirror.acl.sync.ms copy the grants")
	var foreign []string
	for _, b := range a.bindings {
		if _, used := here.firstMatch(b); used && b.Permission == acl.Allow && !strings.HasPrefix(b.Principal, "User:") {
			foreign = append(foreign, b.Principal)
		}
	}
	fail(verdict.IDAbout("principal-types", foreign...), foreign,
		"the source's ACLs name principals that nobody can authenticate as here: ",
		"grant their members ACLs as User:NAME here, and then accept this finding")
	return notes
}

// closedHere lists the resources that are open to everyone at the source, and for which nobody has an ACL here.
func (a Access) closedHere(here Standby, rules *acl.Rules) (closed []string) {
	everyoneIsSuper := a.mirrorUser == anonymous && rules.SuperUsers[anonymous]
	if !a.mayBeOpen || rules.AllowIfNone || everyoneIsSuper {
		return nil
	}
	// Only the absence of ACLs makes the two rules decide differently.
	open, strict, stranger := &acl.Rules{AllowIfNone: true}, &acl.Rules{}, acl.Who{Principal: "User:"}
	hasNoACL := func(index acl.Index, kind acl.ResourceType, name string) bool {
		return open.May(index, stranger, acl.Read, kind, name) && !strict.May(index, stranger, acl.Read, kind, name)
	}
	for kind, names := range here.Names {
		for _, name := range names {
			if hasNoACL(a.bindings, kind, name) && hasNoACL(here.Image.ACLs(), kind, name) {
				closed = append(closed, resourceText(kind, name))
			}
		}
	}
	return closed
}

// deniedHere tries the source's grants on both sides: each on one of its resources, and on one of each DENY added here.
func (a Access) deniedHere(here Standby, rules *acl.Rules) (denied []string) {
	local, ownDenials := here.comparableACLs()
	atSource := &acl.Rules{}
	try := func(grant acl.Binding, name, host string) {
		if grant.Permission != acl.Allow || a.isMirrorUser(grant.Principal) {
			return
		}
		who := acl.Who{Principal: grant.Principal, Hosts: []string{host}}
		for _, op := range neededOperations(grant) {
			if atSource.May(a.bindings, who, op, grant.Resource, name) &&
				!rules.May(local, who, op, grant.Resource, name) {
				denied = append(denied, grant.Principal+" on "+resourceText(grant.Resource, name))
			}
		}
	}
	for _, grant := range a.bindings {
		name, used := here.firstMatch(grant)
		if !used || here.Copies(grant) && !local.Has(grant) {
			continue
		}
		try(grant, name, grant.Host)
		for _, denial := range ownDenials {
			if name, used := here.firstMatch(denial); used && denial.Resource == grant.Resource {
				try(grant, name, narrower(grant.Host, denial.Host))
			}
		}
	}
	return denied
}

// narrower returns the denial's host if it is a part of the grant's, and otherwise the grant's.
func narrower(granted, denied string) string {
	if acl.Covers(granted, denied) {
		return denied
	}
	return granted
}

// comparableACLs leaves out the DENY entries that the mirror keeps in step, because they may be newer than the inspection.
func (s Standby) comparableACLs() (all, denials bindings) {
	for e := range s.Image.ACLs().All() {
		switch b := e.Record.Binding(); {
		case b.Permission != acl.Deny:
			all = append(all, b)
		case e.Record.Mirror != s.Mirror || !s.Copies(b):
			all, denials = append(all, b), append(denials, b)
		}
	}
	slices.SortFunc(all, acl.Compare)
	return all, denials
}

// firstMatch returns a mirrored resource to which an ACL applies. Every transactional id counts as one.
func (s Standby) firstMatch(b acl.Binding) (name string, found bool) {
	names := s.Names[b.Resource]
	i, exact := slices.BinarySearch(names, b.Name)
	switch {
	case exact || b.Resource == acl.TransactionalID:
		return b.Name, true
	case b.Pattern == acl.Literal && b.Name == acl.Wildcard && len(names) > 0:
		return names[0], true
	case b.Pattern == acl.Prefixed && i < len(names):
		return names[i], strings.HasPrefix(names[i], b.Name)
	}
	return "", false
}

func resourceText(kind acl.ResourceType, name string) string {
	return fmt.Sprint(strings.ToLower(kind.String()), " ", name)
}
