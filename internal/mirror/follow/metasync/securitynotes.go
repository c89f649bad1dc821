package metasync

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
)

// hasSourceCode reports whether the source rejected a request with the code.
func hasSourceCode(err error, code source.Code) bool {
	var se *source.Error
	return errors.As(err, &se) && se.Code == code
}

// noteUnlisted explains why the source's ACLs or users (what) could not be listed,
// if it denied the request. After any other error the last notes still stand.
func (syncer *Syncer) noteUnlisted(sync string, area verdict.Area, what string, err error) {
	if !hasSourceCode(err, source.CodeClusterAuthFailed) {
		return
	}
	cfg := syncer.link.Client.Config()
	fix := cfg.GrantCommand("Describe", source.ClusterResource)
	syncer.link.Health.Note(sync, []verdict.Note{
		{Area: verdict.Permissions, Level: verdict.Fail, Fix: fix,
			Detail: fmt.Sprintf("%s lacks DESCRIBE on the cluster, which is needed to list %s", cfg.Principal(), what)},
		{Area: area, Level: verdict.Warn, Detail: "the source's " + what + " are unknown"},
	})
}

func (d aclDifference) notes() []verdict.Note {
	note := verdict.Note{Area: verdict.ACLs, Level: verdict.Pass, Detail: d.text()}
	switch {
	case d.unenforced:
		note.Level, note.ID, note.Fix = verdict.Fail, "acls-not-enforced", "restart each node with --set authorizer=acl"
		note.Detail = phrase.Count(d.copied, "ACL") + " copied from the source but not enforced here"
	case d.unknown > 0:
		note.Level, note.Fix = verdict.Warn, "compare the output of kafka-acls.sh --list on both clusters"
		note.Detail = phrase.Count(d.unknown, "ACL") + " of an unknown kind not copied"
	}
	if len(d.leftOver) > 0 {
		return []verdict.Note{note, {Area: verdict.ACLs, Level: verdict.Fail, ID: verdict.IDAbout("extra-acls", d.leftOver...),
			Detail: "revoked at the source before the failback, or never there, but in force here: " + phrase.Names(d.leftOver),
			Fix:    "tidemark acl remove"}}
	}
	return []verdict.Note{note}
}

// usersOnlyHere lists the users that were added or imported here and that the source does not have.
// It leaves out the super users, among which is the nodes' own, and those that a mirror revokes by itself.
func usersOnlyHere(image *meta.Image, atSource []source.ScramUser, superUsers []string) (names []string) {
	seen := map[string]bool{}
	for _, u := range atSource {
		seen[u.User] = true
	}
	for e := range image.Scrams() {
		isLocal := e.Record.Mirror == "" && e.Record.Origin == nil
		if !seen[e.ID.User] && isLocal && !slices.Contains(superUsers, "User:"+e.ID.User) {
			seen[e.ID.User], names = true, append(names, e.ID.User)
		}
	}
	return names
}

// userNotes reports the source's SCRAM users that could not authenticate here, and those that
// only this cluster has. cfg is the mirror's own.
func userNotes(cfg *source.Config, credentials int, missing, onlyHere []string) []verdict.Note {
	note := verdict.Note{Area: verdict.Users, Level: verdict.Pass, Detail: "every SCRAM user of the source has a credential here"}
	switch {
	case len(missing) > 0:
		note.Level, note.Detail = verdict.Fail, "no credential here for "+phrase.Names(missing)
		note.Fix = "run `tidemark user add USER` with the password it now has at the source, or `tidemark user import`"
		note.ID = verdict.IDAbout("missing-users", missing...)
	case credentials == 0 && usesScram(cfg):
		note.Level, note.ID, note.Fix = verdict.Warn, "users-unknown",
			"add each application's user with `tidemark user add`, and then accept this finding"
		note.Detail = "the source uses SCRAM but lists no users, so missing ones cannot be found"
	case credentials == 0:
		note.Detail = "the source has no SCRAM users"
	}
	if len(onlyHere) > 0 && credentials > 0 {
		return []verdict.Note{note, {Area: verdict.Users, Level: verdict.Warn, ID: verdict.IDAbout("extra-users", onlyHere...),
			Detail: "deleted at the source, or never there, but able to authenticate here: " + phrase.Names(onlyHere),
			Fix:    "tidemark user remove USER"}}
	}
	if len(onlyHere) > 0 && !usesPassword(cfg) {
		note.Detail += "; not SCRAM users at the source, but able to authenticate here: " + phrase.Names(onlyHere)
	}
	return append([]verdict.Note{note}, unlistedUserNotes(cfg, onlyHere)...)
}

// unlistedUserNotes reports the users here of a source that accepts passwords but lists no users, as with PLAIN or a
// provider's own store. Nothing shows when it revokes one.
func unlistedUserNotes(cfg *source.Config, users []string) []verdict.Note {
	if len(users) == 0 || !usesPassword(cfg) {
		return nil
	}
	return []verdict.Note{{Area: verdict.Users, Level: verdict.Fail, ID: "passwords-unchecked",
		Detail: "cannot tell whether the source has removed " + phrase.Names(users) + " or changed the password, because it lists no users",
		Fix:    "run `tidemark user passwd` or `tidemark user remove` here after each change there, and accept this finding"}}
}

func usesPassword(cfg *source.Config) bool {
	return usesScram(cfg) || cfg.SASL != nil && cfg.SASL.Mechanism == "PLAIN"
}

// noUserListing describes a source before Kafka 2.7. That is a warning only where SCRAM is known to be in use.
func noUserListing(cfg *source.Config) verdict.Note {
	note := verdict.Note{Area: verdict.Users, Level: verdict.Pass, Detail: "the source does not support listing SCRAM users"}
	if usesScram(cfg) {
		note.Level = verdict.Warn
		note.Fix = "run `tidemark user add USER` for each application user, or `tidemark user import`"
	}
	return note
}

func usesScram(cfg *source.Config) bool {
	return cfg.SASL != nil && strings.HasPrefix(cfg.SASL.Mechanism, "SCRAM")
}
