package returnplan

import (
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
)

// The SCRAM credentials that were set or removed since the failover. Nobody can read Kafka's keys, so no abort could
// restore them, and a return changes them only once Kafka is the primary.

var (
	noteSetsUsers = note.Outcome.Of("users").Says("It gives these users the passwords at Kafka that were set here")

	noteRemovesUsers = note.Outcome.Of(returnapi.Deletes + "users").
				Says("It REMOVES at Kafka the SCRAM credentials that were removed here of")
	blockOldPasswords = Blocker(string(outcome.OldPassword), "An old password may keep working at Kafka, because a return "+
		"changes neither PLAIN passwords nor those of privileged users. Make the change there yourself, and add "+
		"--accept %s for each of", outcome.OldPassword.On("USER"))
	blockMayBeBrokers = Blocker(string(outcome.BrokerUser), "Kafka hides as whom its brokers authenticate, and a change of that "+
		"user would disconnect them. List theirs in super.users here, and add --accept %s for each other one of",
		outcome.BrokerUser.On("USER"))
	blockRemovesOwn = Blocker("own-user", "The return, the mirror or Kafka's brokers may authenticate as users that were "+
		"removed here. Create them here again, or remove them at Kafka yourself")
)

// planChangedUsers plans the credentials to set and to remove.
func planChangedUsers(p *Planning) {
	d, changed := p.Draft, p.Facts.Changes.Users
	unconfirmed := slices.Clone(p.Facts.Changes.Unconfirmed)
	for _, id := range changed.Set {
		switch {
		case p.dependsOn(id.User):
			unconfirmed = append(unconfirmed, id.User)
		case !p.carries(meta.CarryChanges):
			p.leave("the password of user %s", id.User)
		default:
			d.Return.Users.Set = append(d.Return.Users.Set, id)
			d.Notes.AddFor(noteSetsUsers, id.User)
		}
	}
	for _, id := range changed.Removed {
		switch {
		case !p.carries(meta.CarryChanges):
			p.leave("the removal of user %s", id.User)
		case p.dependsOn(id.User):
			d.Notes.AddFor(blockRemovesOwn, id.User)
		default:
			d.Return.Users.Removed = append(d.Return.Users.Removed, id)
			d.Notes.AddFor(noteRemovesUsers, id.User)
		}
	}
	for _, id := range slices.Concat(d.Return.Users.Set, d.Return.Users.Removed) {
		isAccepted := outcome.Accepted(p.Request.Accept).Has(outcome.BrokerUser, id.User)
		if slices.Contains(p.Facts.Security.UnlikelyBrokers, id.User) && !isAccepted {
			d.Notes.AddFor(blockMayBeBrokers, id.User)
		}
	}
	checkOldPasswords(p, slices.Compact(planrecord.Sorted(unconfirmed)))
	if !d.Return.Users.IsEmpty() && d.Kafka.Denied.Has(acl.Alter) {
		d.Deny(acl.Alter, OnCluster, "the cluster, to change SCRAM credentials.")
	}
}

// checkOldPasswords blocks the plan until the operator has accepted each password that may keep working at Kafka.
func checkOldPasswords(p *Planning, users []string) {
	var blocking []string
	for _, user := range users {
		if p.Request.NoCarry || outcome.Accepted(p.Request.Accept).Has(outcome.OldPassword, user) {
			p.Draft.Notes.AddFor(findings.PasswordsStay, user)
		} else {
			blocking = append(blocking, user)
		}
	}
	p.Draft.Notes.AddFor(blockOldPasswords, blocking...)
}

// dependsOn reports whether the return, the mirror or Kafka's brokers may be using a user's credentials at Kafka.
func (p *Planning) dependsOn(user string) bool {
	f, principal := p.Facts, "User:"+user
	isBrokers := func(a ACL) bool {
		return a.Principal == principal && outcome.RemovesBrokerGrant([]acl.Binding{a.Binding})
	}
	return principal == f.Kafka.User.Principal || principal == f.Mirror.User.Principal ||
		slices.Contains(f.Security.SuperUsers, principal) || slices.Contains(f.Security.BrokerCandidates, user) ||
		slices.ContainsFunc(f.Security.KafkaACLs.Items, isBrokers)
}

// missingUsers returns the users that the operator has to create at Kafka.
func missingUsers(p *Planning) []returnapi.MissingUser {
	return slices.DeleteFunc(slices.Clone(p.Facts.Security.MissingUsers), func(u returnapi.MissingUser) bool {
		return len(u.Mechanisms) > 0 && !slices.ContainsFunc(u.Mechanisms, func(mechanism string) bool {
			return !slices.Contains(p.Draft.Return.Users.Set, meta.ScramID{User: u.Name, Mechanism: mechanism})
		})
	})
}

// differentUsers returns the users that only one cluster has after the return.
func differentUsers(p *Planning) []returnapi.Difference {
	carried := slices.Concat(p.Draft.Return.Users.Set, p.Draft.Return.Users.Removed)
	return slices.DeleteFunc(slices.Clone(p.Facts.Security.Users.Items), func(d returnapi.Difference) bool {
		return slices.ContainsFunc(carried, func(id meta.ScramID) bool { return id.User == d.Name })
	})
}
