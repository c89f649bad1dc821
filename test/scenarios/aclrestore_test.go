//go:build kafka

package scenarios

import (
	"bytes"
	"slices"
	"strings"
	"time"
)

// aclAttempts bounds how often other scenarios may disturb an ACL restore.
const aclAttempts = 10

// mistakeInACLs adds or removes ACLs, and restores them.
func (g *generator) mistakeInACLs() {
	rules := g.rules()
	g.add(func(r *run) {
		for range aclAttempts {
			restored := (&restoring{run: r}).restoreACLs(rules)
			if restored {
				r.cover("restore: ACLs")
				return
			}
		}
		r.t.Fatalf("none of %d restores of ACLs was limited to the scenario's own", aclAttempts)
	}, "add or remove these ACLs, and restore them: %v", rules)
}

// restoreACLs requires the application's ACLs of the chosen moment, and the decisions that follow from them.
// A restore would also bring back ACLs that other scenarios have removed since. If there are any, it
// undoes the mistake itself and reports false.
func (m *restoring) restoreACLs(mistake []rule) bool {
	m.chooseMoment()
	before := slices.Clone(m.access.rules)
	for _, acl := range mistake {
		m.toggleRule(acl)
	}
	restored := m.restoreOwnACLs()
	if !restored {
		for _, acl := range mistake {
			m.toggleRule(acl)
		}
		return false
	}
	for _, acl := range slices.Concat(before, mistake) {
		want := 0
		if slices.Contains(before, acl) {
			want = 1
		}
		m.awaitACLs(m.source, m.aclOf(acl), want)
	}
	m.access.rules = before
	m.verify(m.source, "after the restore of ACLs", func() error { return m.compareAccess(m.source) })
	return true
}

func (m *restoring) restoreOwnACLs() bool {
	var plan struct {
		Plan                string
		At                  int64
		AddACLs, RemoveACLs []string
	}
	foreign := func(acl string) bool { return !strings.Contains(acl, "User:"+m.name(appUser)) }
	m.restore(&plan, "--acls", "--to-source", "--dry-run")
	if slices.ContainsFunc(plan.RemoveACLs, foreign) {
		m.t.Fatalf("the restore would remove ACLs that the mirror does not copy: %q", plan.RemoveACLs)
	}
	if slices.ContainsFunc(plan.AddACLs, foreign) {
		return false
	}
	m.moment = time.UnixMilli(plan.At)
	out := m.tryRestore(nil, "--acls", "--to-source", "--plan", plan.Plan)
	if bytes.Contains(out.stderr, []byte("PLAN_STALE")) {
		return false
	}
	m.must(out.err())
	return true
}
