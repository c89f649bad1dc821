package planning

import (
	"context"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/protocol/source"
)

// logins is what is known of the passwords that Kafka accepts.
type logins struct {
	// listed has Kafka's SCRAM credentials. It is nil if they are unknown.
	listed map[meta.ScramID]bool
	// enabled has the SASL mechanisms that some listener accepts. It is nil if they are unknown.
	enabled map[string]bool
	// betweenBrokers is the SASL mechanism with which the brokers authenticate to each other, if they set one.
	betweenBrokers string
}

// readMechanisms returns all but the credentials.
func readMechanisms(ctx context.Context, kafka source.Writer) (l logins, err error) {
	md, err := kafka.Metadata(ctx, []string{})
	if err != nil {
		return l, err
	}
	settings, err := kafka.BrokerSettings(ctx, md.Controller)
	if err != nil {
		return l, err
	}
	l.enabled, l.betweenBrokers = map[string]bool{}, settings["sasl.mechanism.inter.broker.protocol"]
	for key, value := range settings {
		if !strings.HasSuffix(key, "sasl.enabled.mechanisms") {
			continue
		}
		for mechanism := range strings.SplitSeq(value, ",") {
			l.enabled[strings.TrimSpace(mechanism)] = true
		}
	}
	return l, nil
}

func (l logins) enablesScram() bool {
	return l.enabled[meta.ScramSHA256] || l.enabled[meta.ScramSHA512]
}

func (l logins) mayHave(id meta.ScramID) bool { return l.listed == nil || l.listed[id] }

// takes reports whether Kafka would use a credential.
func (l logins) takes(id meta.ScramID) bool {
	return l.mayHave(id) || l.enabled[id.Mechanism] || !l.enablesScram() && len(l.listed) > 0
}

// mayHidePasswords reports whether Kafka may accept passwords that it does not list. Those are PLAIN passwords, which a user can
// have beside a SCRAM credential, and those in a provider's own store.
func (l logins) mayHidePasswords() bool {
	hasOwnStore := l.enablesScram() && len(l.listed) == 0
	return l.enabled == nil || l.enabled["PLAIN"] || hasOwnStore
}

func bothMechanisms(user string) []meta.ScramID {
	return []meta.ScramID{{User: user, Mechanism: meta.ScramSHA256}, {User: user, Mechanism: meta.ScramSHA512}}
}

// brokerCandidates returns the changed users as whom Kafka's brokers could authenticate. Kafka hides that name. An application's
// user needs an ACL, whereas the brokers' is a super user or has ClusterAction, which the planner checks. Those with an ACL are
// therefore unlikely, and are listed apart.
func (l logins) brokerCandidates(changed []meta.ScramID, acls []returnplan.ACL) (users, unlikely []string) {
	for _, id := range changed {
		hasACL := slices.ContainsFunc(acls, func(a returnplan.ACL) bool {
			return a.Principal == "User:"+id.User
		})
		mayBeTheirs := l.listed[meta.ScramID{User: id.User, Mechanism: l.betweenBrokers}]
		if l.enabled == nil { // their mechanism is unknown
			mayBeTheirs = slices.ContainsFunc(bothMechanisms(id.User), l.mayHave)
		}
		switch {
		case mayBeTheirs && hasACL:
			unlikely = append(unlikely, id.User)
		case mayBeTheirs:
			users = append(users, id.User)
		}
	}
	return users, unlikely
}

// changedUsers returns the credentials that were set or removed here since the failover, as far as Kafka needs them. It
// lists apart the users who may keep an old password at Kafka nevertheless.
func (g *gatherer) changedUsers(kafka logins) (changed meta.Users, unconfirmed []string) {
	isUser := map[string]bool{}
	for e := range g.image.Scrams() {
		isUser[e.ID.User] = true
	}
	for _, id := range g.rec.CurrentStay().Users {
		e, exists := g.image.Scram(id)
		keepsOld := kafka.mayHidePasswords()
		switch {
		case isNodesOwn(g.env.Config, id):
			keepsOld = keepsOld || kafka.mayHave(id)
		case exists && len(e.Record.SaltedPassword) > 0 && kafka.takes(id):
			changed.Set = append(changed.Set, id)
		case !isUser[id.User]: // Kafka may have a mechanism that this cluster never had
			changed.Removed = append(changed.Removed, bothMechanisms(id.User)...)
		case !exists:
			changed.Removed = append(changed.Removed, id)
		default: // Kafka does not take its mechanism, or the salted password is gone
			keepsOld = keepsOld || slices.ContainsFunc(bothMechanisms(id.User), kafka.mayHave)
		}
		if keepsOld {
			unconfirmed = append(unconfirmed, id.User)
		}
	}
	changed.Removed = slices.DeleteFunc(changed.Removed, func(id meta.ScramID) bool { return !kafka.mayHave(id) })
	slices.SortFunc(changed.Set, meta.CompareScramIDs)
	slices.SortFunc(changed.Removed, meta.CompareScramIDs)
	changed.Removed = slices.Compact(changed.Removed)
	return changed, unconfirmed
}
