package meta

import (
	"slices"
	"strings"
)

// Releases before 0.9.0 stored Return.AfterSwitchover, Return.InOrder and ReturnTopic.Waits as findings with these codes.
const (
	afterSwitchoverCode = "after-switchover"
	inOrderCode         = "in-order"
	waitsCodePrefix     = "waits-"
)

// FollowsSwitchover reports whether a switchover had made this cluster the primary, so that Kafka had no tail.
func (r *Return) FollowsSwitchover() bool {
	return r.AfterSwitchover || r.hasFinding(afterSwitchoverCode)
}

// DeliversInOrder reports whether the delivery must put no record after a newer one with the same key.
func (r *Return) DeliversInOrder() bool { return r.InOrder || r.hasFinding(inOrderCode) }

func (r *Return) hasFinding(code string) bool {
	return slices.ContainsFunc(r.Findings, func(f ReturnFinding) bool { return f.Code == code })
}

// WhyWaits returns the stored reason for which a topic's tail waits, or "".
func (r *Return) WhyWaits(topic string) string {
	if t := r.Topic(topic); t != nil && t.Waits != "" {
		return t.Waits
	}
	for _, f := range slices.Backward(r.Findings) {
		reason, isReason := strings.CutPrefix(f.Code, waitsCodePrefix)
		if _, isNamed := slices.BinarySearch(f.Subjects, topic); isReason && isNamed {
			return reason
		}
	}
	return ""
}
