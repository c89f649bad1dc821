package readiness

import (
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
)

// LeftBehind lists the source's topics, groups and rights that a failover or a switchover does not take along.
// It sends no request. Where this node has not reached the source since its start, it goes by the mirror's settings.
func (c *Collector) LeftBehind(image *meta.Image) []verdict.Note {
	e, exists := image.Mirror(c.link.Name)
	if !exists {
		return nil
	}
	notes := slices.Concat(c.topicsLeft(image, e.Record), c.groupsLeft(e.Record), c.aclsLeft(image), c.usersLeft())
	verdict.Accept(notes, c.link.Settings().CheckAccept)
	return notes
}

func chosen(area verdict.Area, format string, args ...any) []verdict.Note {
	return []verdict.Note{{Area: area, Level: verdict.Warn, Kind: verdict.Chosen, Detail: fmt.Sprintf(format, args...)}}
}

func (c *Collector) topicsLeft(image *meta.Image, rec *meta.MirrorRecord) (notes []verdict.Note) {
	if names := image.OnlyAtSource(rec); len(names) > 0 {
		notes = chosen(verdict.Topics, "the mirror's topic filter leaves out: %s", phrase.Names(names))
	}
	if names := c.metadata.Uncopied(image); len(names) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Topics, Level: verdict.Fail, Kind: verdict.Missing,
			Detail: "the mirror has not copied all partitions of: " + phrase.Names(names)})
	}
	return notes
}

func (c *Collector) groupsLeft(rec *meta.MirrorRecord) []verdict.Note {
	notes := c.notesOf(host.SyncGroups, verdict.Groups)
	if selectsAll := rec.Groups == "" || rec.Groups == ".*"; len(notes) == 0 && !selectsAll {
		return chosen(verdict.Groups, "the mirror's group filter leaves out any group that does not match %q", rec.Groups)
	}
	return slices.DeleteFunc(notes, func(n verdict.Note) bool { return n.Level != verdict.Fail && n.Kind != verdict.Chosen })
}

func (c *Collector) aclsLeft(image *meta.Image) []verdict.Note {
	s, found := c.link.Settings(), c.metadata.Inspection()
	unread := slices.DeleteFunc(c.notesOf(host.SyncACLs, verdict.ACLs), func(n verdict.Note) bool {
		return n.Level != verdict.Warn
	})
	if found != nil && found.Access.IsKnown() {
		filter, _ := mirrorconfig.NewACLFilter(s.ACLInclude, s.ACLExclude) // the settings have been validated
		principals := found.Access.Uncopied(image, func(b acl.Binding) bool { return s.ACLSyncMs >= 0 && filter.Copies(b) })
		if len(principals) > 0 {
			return chosen(verdict.ACLs, "the mirror's settings leave out ACLs of: %s", phrase.Names(principals))
		}
		return unread
	}
	switch {
	case s.ACLSyncMs < 0:
		return chosen(verdict.ACLs, "the mirror copies no ACL, because mirror.acl.sync.ms is -1")
	case len(unread) == 0 && narrowsACLs(s.ACLInclude, s.ACLExclude):
		return chosen(verdict.ACLs, "mirror.acl.include and mirror.acl.exclude can leave out ACLs")
	}
	return unread
}

// narrowsACLs reports whether the rules can leave out more than the ACLs of the source's brokers.
func narrowsACLs(include, exclude []string) bool {
	isForClients := func(rule string) bool { return !strings.EqualFold(rule, "CLUSTER;*;CLUSTER_ACTION") }
	return !slices.Contains(include, acl.Wildcard) || slices.ContainsFunc(exclude, isForClients)
}

func (c *Collector) usersLeft() []verdict.Note {
	return slices.DeleteFunc(c.notesOf(host.SyncScram, verdict.Users), func(n verdict.Note) bool {
		return !strings.HasPrefix(n.ID, "missing-users-")
	})
}

// notesOf returns what a sync last reported about an area.
func (c *Collector) notesOf(sync string, area verdict.Area) (notes []verdict.Note) {
	for _, h := range c.link.Health.List() {
		for _, n := range h.Notes {
			if h.Name == sync && n.Area == area {
				notes = append(notes, n)
			}
		}
	}
	return notes
}
