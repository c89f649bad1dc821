package meta

import (
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/types"
)

// Following is what a return needs to amend its plan when this cluster changes during the copy.
type Following struct {
	// Topics to ReplicationFactor are the options of the request, which also apply to the amendments.
	Topics            []string `json:"topics,omitempty"`
	Append            []string `json:"append,omitempty"`
	Rebuild           []string `json:"rebuild,omitempty"`
	Renumber          []string `json:"renumber,omitempty"`
	AllowExpiry       []string `json:"allowExpiry,omitempty"`
	NoCarry           bool     `json:"noCarry,omitempty"`
	ReplicationFactor int16    `json:"replicationFactor,omitempty"`
	// Brokers counts those of Kafka that were running when the plan was confirmed. It is 0 once the operator has resumed
	// a return that a change had halted.
	Brokers int `json:"brokers,omitempty"`
	// Basis is a digest of the stay's changes that the plan covers. Each topic has its own.
	Basis string `json:"basis,omitempty"`
	// HeldUntil, while it is ahead, makes changes wait so that the plan can catch up with them before the cutover.
	HeldUntil types.Millis `json:"heldUntil,omitempty"`
	// SharedACLs are the mirrored ACLs that a follower's Kafka already had, sorted. It loses them when the source does.
	SharedACLs []acl.Binding `json:"sharedAcls,omitempty" level:"14"`
	// Amendment is the newest one, until Kafka has been prepared for it.
	Amendment Amendment `json:"amendment,omitzero"`
}

// Amendment says which parts of a return's plan have yet to go through its first two phases. All lists are sorted.
type Amendment struct {
	// Phase is ReturnSaving or ReturnPreparing.
	Phase ReturnPhase `json:"phase,omitempty"`
	// Added topics are new in the plan, Changed ones have other settings or more partitions, and Deleted ones are new
	// among its deletions.
	Added   []string `json:"added,omitempty"`
	Changed []string `json:"changed,omitempty"`
	Deleted []string `json:"deleted,omitempty"`
	// Revoked are the ACLs that the return has given Kafka, and that are no longer in its plan.
	Revoked []acl.Binding `json:"revoked,omitempty"`
}

// Users are the SCRAM credentials that a return sets or removes at Kafka once that is the primary. Both are sorted.
type Users struct {
	Set     []ScramID `json:"set,omitempty"`
	Removed []ScramID `json:"removed,omitempty"`
}

// IsEmpty reports whether no credential changes.
func (u Users) IsEmpty() bool { return len(u.Set)+len(u.Removed) == 0 }

// HasPrepared reports whether Kafka has the topic that the return writes a planned one to.
func (r *Return) HasPrepared(topic string) bool {
	if r.Following == nil || !r.Prepared {
		return r.Prepared
	}
	_, isPending := slices.BinarySearch(r.Following.Amendment.Added, topic)
	return !isPending
}
