package guestplan

import (
	"slices"

	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan"
)

var (
	noteRehearsal = returnplan.Warning("guest-rehearsal", "Only the return itself tries whether every broker reaches the guest, "+
		"and whether Kafka accepts its registration and its steps. It rehearses them on a temporary topic before any other goes offline.")
	noteUnrehearsed = returnplan.Warning("guest-unrehearsed",
		"Without a rehearsal, a broker that cannot reach the guest shows only once the topics are offline.")
)

// checkRehearsal blocks a new return whose guest could not rehearse.
func checkRehearsal(p *returnplan.Planning) {
	d := p.Draft
	if p.Facts.Running != nil || len(p.Topics) == 0 {
		return
	}
	first := slices.IndexFunc(p.Topics, func(t *returnplan.TopicDraft) bool {
		return !outcome.Accepted(d.Return.Accepted).Has(outcome.Unrehearsed, t.Name)
	})
	if first < 0 {
		d.Notes.Add(noteUnrehearsed)
		return
	}
	d.Notes.Add(noteRehearsal)
	verdict := returnplan.Ask(d, d.Known.Takeovers, returnplan.TakeoverQuestion{Topic: p.Topics[first].Name})
	for _, operation := range verdict.Denied {
		d.Deny(operation, returnplan.OnTopicPrefix(verdict.Prefix), "the temporary topic of the guest's rehearsal, whose name begins with")
	}
	if verdict.Rejection != nil {
		d.Notes.Add(returnplan.Blocker("rehearsal", "Kafka would not create and delete the temporary topic on which the guest rehearses: "+
			"%s. Change its policy, or add --accept %s", verdict.Rejection.Text, outcome.Unrehearsed))
	}
}
