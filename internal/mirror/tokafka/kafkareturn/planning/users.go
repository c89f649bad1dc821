package planning

import (
	"slices"

	"tidemark/internal/core/meta"
)

// changedUsers returns the credentials that were set or removed here since the failover, as far as Kafka needs them.
// mayHave reports whether Kafka may have a credential, and takes whether it would use one. The nodes' own users are
// listed apart, if Kafka may have them too.
func (g *gatherer) changedUsers(mayHave, takes func(meta.ScramID) bool) (changed meta.Users, nodeUsers []string) {
	isUser := map[string]bool{}
	for e := range g.image.Scrams() {
		isUser[e.ID.User] = true
	}
	for _, id := range g.rec.CurrentStay().Users {
		switch e, exists := g.image.Scram(id); {
		case isNodesOwn(g.env.Config, id):
			if mayHave(id) {
				nodeUsers = append(nodeUsers, id.User)
			}
		case exists && len(e.Record.SaltedPassword) > 0 && takes(id):
			changed.Set = append(changed.Set, id)
		case !isUser[id.User]: // Kafka may have a mechanism that this cluster never had
			changed.Removed = append(changed.Removed, meta.ScramID{User: id.User, Mechanism: meta.ScramSHA256},
				meta.ScramID{User: id.User, Mechanism: meta.ScramSHA512})
		case !exists:
			changed.Removed = append(changed.Removed, id)
		}
	}
	changed.Removed = slices.DeleteFunc(changed.Removed, func(id meta.ScramID) bool { return !mayHave(id) })
	slices.SortFunc(changed.Set, meta.CompareScramIDs)
	slices.SortFunc(changed.Removed, meta.CompareScramIDs)
	changed.Removed = slices.Compact(changed.Removed)
	return changed, nodeUsers
}
