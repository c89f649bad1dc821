package membership

import (
	"fmt"
	"strings"

	"tidemark/internal/core/errcode"
)

// The member epochs that have a special meaning in a heartbeat.
const (
	JoinEpoch        int32 = 0
	LeaveEpoch       int32 = -1
	StaticLeaveEpoch int32 = -2 // the member's assignment is kept for its instance id
)

// Refusal is the error code and the message of a rejected request.
type Refusal struct {
	Code    errcode.Code
	Message string
}

// Refuse returns a Refusal with a formatted message.
func Refuse(code errcode.Code, format string, args ...any) *Refusal {
	return &Refusal{Code: code, Message: fmt.Sprintf(format, args...)}
}

// UnknownMember rejects a sender that is not in the group.
func UnknownMember(group, member string) *Refusal {
	return Refuse(errcode.UnknownMemberID, "Member %s is not a member of group %s.", member, group)
}

// CheckFields validates the fields that the heartbeats of both protocols have.
func CheckFields(group string, instance, rack *string, epoch int32) *Refusal {
	isBlank := func(s *string) bool { return s != nil && strings.TrimSpace(*s) == "" }
	switch {
	case isBlank(&group):
		return Refuse(errcode.InvalidRequest, "GroupId can't be empty.")
	case isBlank(instance):
		return Refuse(errcode.InvalidRequest, "InstanceId can't be empty.")
	case isBlank(rack):
		return Refuse(errcode.InvalidRequest, "RackId can't be empty.")
	case epoch < StaticLeaveEpoch:
		return Refuse(errcode.InvalidRequest, "MemberEpoch is invalid.")
	case epoch == StaticLeaveEpoch && instance == nil:
		return Refuse(errcode.InvalidRequest, "InstanceId can't be null.")
	}
	return nil
}

// CheckEpoch fences a member whose heartbeat has the wrong epoch. It accepts the previous epoch from a member that
// owns nothing beyond its assignment, because that member has only missed a response.
func CheckEpoch(sent, current, previous int32, ownsOnlyAssigned func() bool) *Refusal {
	if sent == JoinEpoch || sent == current {
		return nil
	}
	if sent == previous && sent < current && ownsOnlyAssigned() {
		return nil
	}
	return Refuse(errcode.FencedMemberEpoch,
		"The member has epoch %d, but the coordinator has %d. It must abandon its assignment and rejoin.", sent, current)
}

// Instances maps the instance ids of static members to their member ids.
type Instances map[string]string

// Move records that a member's instance id has changed. An empty id stands for none.
func (s Instances) Move(member, from, to string) {
	if s[from] == member {
		delete(s, from)
	}
	if to != "" {
		s[to] = member
	}
}

// CheckHolder rejects a member that does not hold an instance id.
func (s Instances) CheckHolder(instance, member string) *Refusal {
	switch holder := s[instance]; holder {
	case "":
		return Refuse(errcode.UnknownMemberID, "Instance id %s is unknown.", instance)
	case member:
		return nil
	default:
		return Refuse(errcode.FencedInstanceID,
			"Static member %s with instance id %s was fenced by member %s.", member, instance, holder)
	}
}

// CheckTakeOver rejects a join with an instance id whose holder, which is in holderEpoch, has not left. Unlike Kafka,
// it lets a fenced holder rejoin under its own member id.
func (s Instances) CheckTakeOver(instance, member string, holderEpoch int32) *Refusal {
	if s[instance] == member || holderEpoch == StaticLeaveEpoch {
		return nil
	}
	return Refuse(errcode.UnreleasedInstanceID,
		"Static member %s with instance id %s cannot join the group because the instance id is owned by %s member.",
		member, instance, s[instance])
}
