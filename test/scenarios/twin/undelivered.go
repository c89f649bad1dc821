package twin

// Undelivered counts, by topic, the acknowledged records that a return has neither brought back nor lost with Kafka's
// disks, because a deletion came after them. The status must name those. It takes what Kafka has after the return.
func (a *Allowed) Undelivered(kafka View) map[string]int {
	atKafka, counts := kafka.ids(), map[string]int{}
	count := func(r *tracked) {
		mayBeGone := r.lost || r.expired || r.compactable
		if !mayBeGone && !atKafka[r.ID] {
			counts[r.Topic]++
		}
	}
	for _, r := range a.records {
		if r.held && r.unmirrored {
			count(r)
		}
	}
	for _, r := range a.deletedTails {
		count(r)
	}
	return counts
}

// ids returns the ids of all records.
func (v View) ids() map[ID]bool {
	ids := map[ID]bool{}
	for _, topic := range v.Topics {
		for _, p := range topic.Partitions {
			for _, r := range p.Records {
				ids[r.ID] = true
			}
		}
	}
	return ids
}
