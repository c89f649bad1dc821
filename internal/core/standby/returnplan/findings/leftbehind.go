package findings

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/returnapi"
)

// The topics, groups and rights that a return does not give Kafka. Each is followed by names.
var (
	TopicsStay = note.Loss.Of("topics-stay").Says("Kafka does NOT get these topics, " +
		"because they are outside the mirror's filter or are not fully writable")
	GroupsStay = note.Loss.Of("groups-stay").Says("Kafka does NOT get the offsets of these groups, " +
		"because they are outside the mirror's filter")
	ACLsStay = note.Loss.Of("acls-left").Says("Kafka does NOT get these ACLs, " +
		"because they belong to another mirror or are outside this mirror's ACL filter")
	UsersStay = note.Loss.Of("users-left").Says("These users cannot authenticate at Kafka until you create their " +
		"SCRAM credentials there")
	PasswordsStay = note.Loss.Of("own-password").Says("Kafka does NOT get the changes to the passwords of these users. " +
		"Any old ones still work there until you change them")
	OldACLsStay = note.Loss.Of("old-acls").Says("Kafka KEEPS these ACLs, which were removed here and are outside the " +
		"mirror's ACL filter")
	ChangesStay = note.Loss.Of(returnapi.ChangesLeft).Says("With --no-carry, Kafka does NOT get these changes that were made here")
	FenceACLs   = note.After.Of("fence-acls").Asks("These ACLs are not carried, " +
		"because they are removed with the switchover's fence. Add them at Kafka afterwards")
)

// The codes of the topics and the groups that a restore leaves out.
const (
	TopicLeftOut  = "left-out"
	GroupsLeftOut = "local-groups"
)

// RecordLeftBehind stores what a plan leaves behind. A return's topics and groups are left to its cutover, because they
// can change during the copy.
func RecordLeftBehind(r *meta.Return, planned []note.Note) {
	codes := []string{
		ACLsStay.Code, OldACLsStay.Code, UsersStay.Code, PasswordsStay.Code, ChangesStay.Code, FenceACLs.Code,
		TopicLeftOut, GroupsLeftOut,
	}
	for _, n := range planned {
		if slices.Contains(codes, n.Code) {
			Record(r, LeftBehind, n.Details...)
		}
	}
}

// HasLeftBehind reports whether the result of a return or a restore names a topic, a group or a right that it lacks.
func HasLeftBehind(result []note.Note) bool {
	return slices.ContainsFunc(result, func(n note.Note) bool {
		return n.Severity == note.Loss && slices.Contains([]string{LeftBehind.Code, Expired.Code, TopicLeftOut, GroupsLeftOut}, n.Code)
	})
}
