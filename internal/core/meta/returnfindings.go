package meta

import (
	"maps"
	"slices"
	"strings"
)

// Below feature level 12, Return.AfterSwitchover, Return.InOrder and ReturnTopic.Waits are stored as findings with these codes.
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

// moveToFindings stores those fields in a form that older releases can read.
func (r *Return) moveToFindings() {
	if r.AfterSwitchover {
		r.AfterSwitchover = false
		r.Findings = append(r.Findings, ReturnFinding{Code: afterSwitchoverCode})
	}
	if r.InOrder {
		r.InOrder = false
		r.Findings = append(r.Findings, ReturnFinding{Code: inOrderCode})
	}
	byReason := map[string][]string{}
	for i, t := range r.Topics {
		if t.Waits != "" {
			byReason[t.Waits] = append(byReason[t.Waits], t.Name)
			r.Topics[i].Waits = ""
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		r.Findings = append(r.Findings, ReturnFinding{Code: waitsCodePrefix + reason, Subjects: byReason[reason]})
	}
}
