package judge

import (
	"slices"
	"strconv"
	"time"
)

// Choices are the ways in which an operator has told a standby to differ from its source.
type Choices struct {
	// Excluded settings are not copied.
	Excluded []string
	// RetentionMs is the standby's own retention, or empty if its log start follows the source's.
	RetentionMs string
	// Starts holds the offsets at which the mirror began.
	Starts Ends
}

// AtStandby returns what a standby with such choices must hold.
func (l Ledger) AtStandby(c Choices, now time.Time) Ledger {
	view := l.Clone()
	for name, t := range view {
		t.age(now)
		t.excluded = slices.Clone(c.Excluded)
		for n, p := range t.Partitions {
			p.expireBefore(c.Starts[name][int32(n)])
			if c.RetentionMs != "" {
				p.deleted = 0 // it keeps what the source deletes
			}
		}
		if ms, err := strconv.ParseInt(c.RetentionMs, 10, 64); err == nil {
			t.Announced["retention.ms"], t.ownMaxAge = c.RetentionMs, max(0, ms)
		}
	}
	return view
}

// LacksBefore records that a restored partition does not have the records below an offset, because the
// standby did not. Any that Kafka had until then must be in the vault.
func (p *Partition) LacksBefore(offset int64) {
	p.expireBefore(offset)
	p.lacking = offset
}
