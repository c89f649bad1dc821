package metasync

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/revocation"
	"tidemark/internal/core/standby/verdict"
)

// revocationNotes reports the passwords that may work here although the source has revoked them.
// unread has the reason for each user whose salt is unknown.
func revocationNotes(node *config.Broker, findings []revocation.Finding, unread map[string]string) (notes []verdict.Note) {
	unchecked, own := map[string]string{}, map[string]bool{}
	for _, f := range findings {
		switch user := f.Entry.ID.User; {
		case f.State != revocation.Valid && isNodesOwn(node, f.Entry):
			own[user] = true
		case f.State != revocation.Valid:
		case unread[user] != "":
			unchecked[user] = unread[user]
		case f.SharesSalt:
			unchecked[user] = "they share one salt there, as Strimzi's users do"
		}
	}
	if users := slices.Sorted(maps.Keys(own)); len(users) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Users, Level: verdict.Fail, ID: verdict.IDAbout("revoked-node-user", users...),
			Detail: "the source has revoked its password of " + phrase.Names(users) + ", but the nodes here still use theirs",
			Fix:    "change the brokers' password here, or accept this finding if the two were never the same"})
	}
	if users := slices.Sorted(maps.Keys(unchecked)); len(users) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Users, Level: verdict.Fail, ID: "passwords-unchecked",
			Detail: fmt.Sprintf("cannot tell whether the source has changed the password of %s: %s",
				phrase.Names(users), unchecked[users[0]]),
			Fix: "if that cause lasts, run `tidemark user passwd` here after each change there, and accept this finding"})
	}
	return notes
}
