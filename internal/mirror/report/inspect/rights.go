package inspect

import (
	"maps"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
)

const superUsersFix = "copy the source's super.users to every node here, or grant ACLs"

// Rights reports the users who could authenticate at this node and then do nothing. They are
// usually the source's super users, which Kafka does not disclose. mirrorUser is left out.
func Rights(node *config.Broker, image *meta.Image, mirrorUser string) []verdict.Note {
	if !node.Security.Authorizes() || node.Security.AllowIfNoACL {
		return nil
	}
	without := map[string]bool{}
	for e := range image.Scrams() {
		without["User:"+e.ID.User] = true
	}
	for _, l := range node.Listeners {
		login, _ := node.Login(l.Name, "PLAIN")
		for name := range login.Prefixed("user_") {
			without["User:"+name] = true
		}
	}
	for _, principal := range append(config.Principals(node.Security.SuperUsersText), mirrorUser) {
		delete(without, principal)
	}
	for e := range image.ACLs().All() {
		if b := e.Record.Binding(); b.Permission == acl.Allow {
			if b.Principal == acl.Everyone && b.Resource == acl.Topic && b.Name == acl.Wildcard {
				return nil
			}
			delete(without, b.Principal)
		}
	}
	if len(without) == 0 {
		return nil
	}
	names := slices.Collect(maps.Keys(without))
	return []verdict.Note{{Area: verdict.Users, Level: verdict.Warn, Fix: superUsersFix,
		ID:     verdict.IDAbout("no-rights", names...),
		Detail: "no ACL allows these users anything, and they are not super users here: " + phrase.Names(names)}}
}

// superUsers reports a source that has super users when this node has none. That also covers
// principals from certificates, Kerberos and OAuth, which cannot be listed.
func superUsers(settings map[string]string, node *config.Broker) []verdict.Note {
	if _, has := settings["super.users"]; !has || !node.Security.Authorizes() || node.Security.SuperUsersText != "" {
		return nil
	}
	return []verdict.Note{{Area: verdict.Users, Level: verdict.Warn, ID: "super-users",
		Detail: "the source has super users, and a node here has none", Fix: superUsersFix}}
}
