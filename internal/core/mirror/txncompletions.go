package mirror

import (
	"cmp"
	"slices"

	"tidemark/internal/core/types"
)

// The source acknowledges a commit once its coordinator has stored the decision, and writes the markers afterwards.
// A dead replica can delay a marker for as long as the outage lasts. The promotion then writes that marker (R23).

// Completion is a commit marker that a promotion writes, because the source has decided to commit but has not written it.
type Completion struct {
	types.TopicPartition
	Producer types.ProducerID `json:"pid"`
	// Epoch is the marker's producer epoch.
	Epoch int16 `json:"epoch"`
}

// Completions returns the markers that a partition lacks, without regard to the transactions' other partitions.
func Completions(f *TxnFacts, lookup CommitLookup) (list []Completion) {
	if len(f.Open) == 0 || lookup == nil {
		return nil
	}
	producers := make([]types.ProducerID, len(f.Open))
	for i, o := range f.Open {
		producers[i] = o.Producer
	}
	commits := lookup(producers)
	for i, o := range f.Open {
		if p := commits.ByProducer[o.Producer]; p.isCommitted(f, &f.Open[i]) {
			list = append(list, Completion{f.TopicPartition, o.Producer, p.Newest.markerEpoch()})
		}
	}
	return list
}

// ProducersOf lists each producer once. The completions are in order of producer.
func ProducersOf(list []Completion) (producers []types.ProducerID) {
	for _, c := range list {
		producers = append(producers, c.Producer)
	}
	return slices.Compact(producers)
}

func (t *Commit) markerEpoch() int16 {
	if t.Bumps {
		return t.Epoch + 1
	}
	return t.Epoch
}

// isCommitted reports whether an open part provably holds all that the producer's newest commit wrote to a partition,
// and nothing else.
func (p ProducerCommits) isCommitted(f *TxnFacts, o *TxnOpen) bool {
	t := p.Newest
	if t == nil || p.Since > t.Known || !t.mayEnd(f.recordsOf(o)) {
		return false
	}
	// The markers of all earlier transactions precede the decision, so a partition that was complete after it has them.
	isOfNoEarlier := t.Known < f.CompleteAt
	// The coordinator stores the beginning of the next transaction before its first record.
	isOfNoLater := o.FirstKnown < p.Until
	return isOfNoEarlier && isOfNoLater
}

func (f *TxnFacts) recordsOf(o *TxnOpen) marker {
	return marker{
		TopicPartition: f.TopicPartition, minEpoch: o.Epoch, maxEpoch: o.Epoch, known: Never, dataAbsent: max(o.FirstAbsent, o.LastAbsent),
	}
}

// lacksRecords reports whether a producer's newest commit may lack records, and in which part. An open part of that
// commit is at the given place.
func (d *dependencies) lacksRecords(producer types.ProducerID, at int) (cause, bool) {
	p := d.of(producer)
	if p == nil {
		return cause{part: at}, true
	}
	for _, t := range p.incomplete {
		if t.Commit == p.Newest {
			return cause{part: t.part}, true
		}
	}
	return cause{}, false
}

// sortOpenParts gives up the open parts, except those that the promotion can commit.
func (c *cutter) sortOpenParts() {
	var incomplete []part
	for i := range c.parts {
		f := &c.parts[i]
		for j := range f.Open {
			o := &f.Open[j]
			p := part{
				at: i, producer: o.Producer, epoch: o.Epoch, absent: max(o.FirstAbsent, o.LastAbsent), unmarked: f.CompleteAt,
				open: o, cause: cause{part: i},
			}
			if !c.dependencies.commits.ByProducer[o.Producer].isCommitted(f, o) {
				incomplete = append(incomplete, p)
				continue
			}
			why, lacksRecords := c.dependencies.lacksRecords(o.Producer, i)
			if lacksRecords && !c.rules.CompletesPartial {
				p.cause = why
				incomplete = append(incomplete, p)
				continue
			}
			c.completing[o.Producer] = append(c.completing[o.Producer], p)
		}
	}
	for _, p := range incomplete {
		c.giveUp(p)
	}
}

// abandon gives up the open parts of a producer that the promotion would have committed.
func (c *cutter) abandon(producer types.ProducerID, why cause) {
	for _, p := range c.completing[producer] {
		p.cause = why
		c.work = append(c.work, p)
	}
	delete(c.completing, producer)
}

func (c *cutter) completions() (list []Completion) {
	for producer, parts := range c.completing {
		epoch := c.dependencies.commits.ByProducer[producer].Newest.markerEpoch()
		for _, p := range parts {
			list = append(list, Completion{c.parts[p.at].TopicPartition, producer, epoch})
		}
	}
	slices.SortFunc(list, func(a, b Completion) int {
		return cmp.Or(cmp.Compare(a.Producer, b.Producer), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return slices.Compact(list) // a partition of OffsetsTopic has a part for each group
}
