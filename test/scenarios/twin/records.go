package twin

import (
	"maps"
	"slices"
)

// records compares a partition's records, and reports whether both clusters have those that they must have.
func (c *comparison) records(at Place, got, twin []Record) bool {
	before := len(c.found)
	c.report(MissingRecords, at, c.unexplained(without(twin, got), c.whyAbsent))
	c.report(ExtraRecords, at, c.unexplained(without(got, twin), c.whyPresent))
	if len(c.found) == before && c.WasCompacted(at.Topic) {
		c.lastValues(at, got, twin)
	}
	same := len(c.found) == before
	got = c.withoutFirstAttempts(got)
	doubled := c.doubled(got)
	c.report(DoubledRecords, at, doubled)
	if len(doubled) > 0 {
		return same
	}
	outOfOrder := c.misplaced(got)
	c.report(RecordOrder, at, outOfOrder)
	if same && len(outOfOrder) == 0 {
		c.report(RecordOffsets, at, c.moved(got))
	}
	return same
}

func (c *comparison) report(kind Kind, at Place, wrong []Record) {
	if len(wrong) > 0 {
		c.add(kind, at.String(), "%s", some(wrong))
	}
}

// unexplained returns the records to which no exemption applies.
func (c *comparison) unexplained(records []Record, why func(Record) Exemption) []Record {
	return slices.DeleteFunc(records, func(r Record) bool {
		exemption := why(r)
		return c.Exempts(exemption, exemption != "")
	})
}

// lastValues compares what a consumer has for each key once it has read everything.
func (c *comparison) lastValues(at Place, got, twin []Record) {
	here, there := c.valuesOf(at, got), c.valuesOf(at, twin)
	var wrong []Record
	for _, key := range keysOf(here, there) {
		if here[key].ID == there[key].ID {
			continue
		}
		switch last := c.of(Record{ID: c.last[placedKey{at, key}]}); {
		case c.Exempts(LostWithDisks, last.lost), c.Exempts(NotMirrored, last.unmirrored), c.Exempts(Expired, last.expired):
		case c.Exempts(HeldForReview, last.held):
		case c.Exempts(c.of(here[key]).outlives, c.of(here[key]).outlives != ""):
		default:
			wrong = append(wrong, Record{ID: here[key].ID, Offset: here[key].Offset, Key: key})
		}
	}
	c.report(KeyValue, at, wrong)
}

// valuesOf leaves out the keys that are deleted.
func (c *comparison) valuesOf(at Place, records []Record) map[string]Record {
	values := map[string]Record{}
	for _, r := range records {
		// Without compaction, a recovered record may follow a newer one of its key.
		if c.compacted[at.Topic] || r.ID > values[r.Key].ID {
			values[r.Key] = r
		}
	}
	maps.DeleteFunc(values, func(key string, r Record) bool { return key == "" || r.Tombstone })
	return values
}

// withoutFirstAttempts leaves out the first copy of each record that an append may have kept together with its retry.
func (c *comparison) withoutFirstAttempts(got []Record) (rest []Record) {
	seen := map[ID]bool{}
	for i, r := range got {
		isCopy := func(other Record) bool { return other.ID == r.ID }
		isFirstAttempt := c.of(r).keptTwice && !seen[r.ID] && slices.ContainsFunc(got[i+1:], isCopy)
		seen[r.ID] = true
		if !c.Exempts(RetriedTwice, isFirstAttempt) {
			rest = append(rest, r)
		}
	}
	return rest
}

// doubled returns the copies of records beyond those that are allowed.
func (c *comparison) doubled(got []Record) (wrong []Record) {
	copies := map[ID]int{}
	for _, r := range got {
		copies[r.ID]++
		isAllowed := copies[r.ID] == 1 || c.Exempts(DeliveredTwice, copies[r.ID] == 2 && c.of(r).deliveredAgain)
		if !isAllowed {
			wrong = append(wrong, r)
		}
	}
	return wrong
}

// misplaced returns the records that follow a newer one. A recovered record may, but not another recovered one,
// unless it begins the second delivery of a tail, or the replay of the records whose keys have changed.
func (c *comparison) misplaced(got []Record) (wrong []Record) {
	var newest, newestRecovered ID
	hasRestarted, isInReplay := false, false
	for _, r := range got {
		known := c.of(r)
		if !known.recovered {
			if r.ID < max(newest, newestRecovered) {
				wrong = append(wrong, r)
			}
			newest = max(newest, r.ID)
			continue
		}
		c.Exempts(RecoveredLate, r.ID < newest)
		switch {
		case r.ID > newestRecovered:
		case known.deliveredAgain && !hasRestarted:
			hasRestarted = true
		case !isInReplay && c.Exempts(ChangedKeyLate, c.hasKeyChanged(known)):
			isInReplay = true
		default:
			wrong = append(wrong, r)
		}
		newestRecovered = r.ID
	}
	return wrong
}

// hasKeyChanged reports whether the newest record of a recovered record's key was written after the failover.
func (c *comparison) hasKeyChanged(r *tracked) bool {
	newest := c.Allowed.records[c.last[placedKey{r.Place, r.Key}]]
	return r.Key != "" && newest != nil && !newest.recovered
}

// moved returns the records that are not at the offset at which they were acknowledged.
func (c *comparison) moved(got []Record) []Record {
	return slices.DeleteFunc(slices.Clone(got), func(r Record) bool {
		known := c.of(r)
		return r.Offset == known.Offset || c.Exempts(RecoveredOffset, known.recovered || known.replayed) ||
			c.Exempts(PlannedShift, known.shifted)
	})
}
