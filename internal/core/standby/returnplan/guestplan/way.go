// Package guestplan plans a return in which Kafka's replicas fetch the records from a temporary broker, the guest: where
// each log is truncated, and what the guest needs of Kafka. See docs/internals/adr/0046-kafka-follows-a-guest.md.
package guestplan

import (
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
)

// way implements returnplan.Way.
type way struct {
	// rewritten has the reason for each topic that is copied from its start.
	rewritten map[string]string
}

// Plan plans a return in this way, which rewrites the topics that the operator asks to rebuild. Only a plan shows which others
// must be rewritten, and those need another survey, so it plans again until it finds no more.
func Plan(f *returnplan.Facts, r returnapi.ReturnRequest) returnplan.Result {
	w, asked := &way{rewritten: map[string]string{}}, planrecord.Sorted(r.Rebuild)
	for _, name := range asked {
		w.rewritten[name] = "--rebuild asks for that"
	}
	r.Guest, r.Append, r.Rebuild, r.Renumber = true, nil, nil, nil
	for _, t := range f.Topics {
		if t.IsRecreated && f.Copying(t.Name) == nil {
			r.Rebuild = append(r.Rebuild, t.Name)
		}
	}
	for {
		known := len(w.rewritten)
		result := returnplan.Plan(f, r, w)
		if len(w.rewritten) == known {
			result.Request.Rebuild = asked
			return result
		}
	}
}

// Question implements returnplan.Way.
func (w *way) Question(p *returnplan.Planning, topic string) returnplan.TargetQuestion {
	return returnplan.TargetQuestion{Topic: topic, Rebuild: planrecord.Has(p.Request.Rebuild, topic), Whole: w.rewritten[topic] != ""}
}
