package verdict

import "tidemark/internal/core/types"

// Reading dates one kind of state that a failover uses, on one node. What is disabled, denied or unsupported has none.
type Reading struct {
	Area Area `json:"area"`
	// What names the state, as in "the source's ACLs".
	What string `json:"what"`
	// At is a time before which every change at the source has been taken into account. It is not positive if none is known.
	At types.Millis `json:"at"`
}

// readings returns the time of the oldest reading. One without a time leaves the verdict unknown, and never fails the check.
func (e Evidence) readings() (notes []Note, asOf types.Millis) {
	asOf = e.At
	for _, r := range e.Readings {
		if r.At > 0 {
			asOf = min(asOf, r.At)
			continue
		}
		asOf = types.NoTimestamp
		n := Note{Area: r.Area, Level: Warn, Kind: Unproven, Detail: "waiting to read " + r.What, Pending: true}
		if r.Area == Data { // routine for each new partition
			n.Level = Pass
		}
		notes = append(notes, n)
	}
	return notes, asOf
}
