package delivery

import "tidemark/internal/core/types"

// Run is a range of offsets with the same stored state. Last is inclusive.
type Run struct {
	First    types.Offset `json:"first"`
	Last     types.Offset `json:"last"`
	Finished bool         `json:"finished,omitempty"`
	// Deliveries counts the failed deliveries of records that are not finished.
	Deliveries int16 `json:"deliveries,omitempty"`
}

// Runs decodes a stored form.
func Runs(start types.Offset, stored string) (runs []Run) {
	for s := range decode(start, stored) {
		runs = append(runs, Run{First: s.first, Last: s.last, Finished: s.state == finished, Deliveries: s.count})
	}
	return runs
}
