package clientplan

import (
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/types"
)

// spareProducerIDs covers the producers that have got their ids later than any in the logs.
const spareProducerIDs = 10_000

// planProducerIDs says how many producer ids a new Kafka has to use up. It would otherwise give the id of a producer that has
// run since before the failover to another, and take the batches of one for the retries of the other.
func planProducerIDs(p *returnplan.Planning) {
	d, f := p.Draft, p.Facts
	if f.IsSource() || f.Running != nil || outcome.Accepted(p.Request.Accept).Has(outcome.OldProducerIDs, "") {
		return
	}
	var seen, earlier types.ProducerID
	var hasDeleted bool
	for _, t := range p.Topics {
		for _, s := range t.Surveys {
			seen, hasDeleted = max(seen, s.Backlog.KafkaProducers), hasDeleted || s.Start > 0
		}
	}
	if f.Mirror.Last != nil { // the backlog lacks what an aborted return has copied
		earlier = f.Mirror.Last.OldProducerIDs
	}
	block := func(why string) {
		d.Notes.Add(returnplan.Blocker(string(outcome.OldProducerIDs), "The new Kafka could issue the id of an idle producer again, "+
			"and then drop its records. The return cannot use up those ids, because %s. Restart every idempotent producer that "+
			"has run since before the failover, and add --accept %s.", why, outcome.OldProducerIDs))
	}
	switch {
	case f.IsUpgrading:
		block("that needs `tidemark cluster upgrade`")
	case seen == 0 && earlier == 0 && hasDeleted:
		block("the records that would show them may have been deleted")
	default:
		d.Return.OldProducerIDs = max(seen+spareProducerIDs, earlier)
	}
}
