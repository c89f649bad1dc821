package consumer

import "tidemark/internal/core/group/membership"

// Refusal is the error code and the message of a rejected request.
type Refusal = membership.Refusal

// noMember refuses who is no member of the group.
func (g *Group) noMember(id string) *Refusal { return membership.UnknownMember(g.id, id) }

var refuse = membership.Refuse
