package returnplan

import (
	"slices"

	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
)

// Planner plans a request on the same facts each time.
type Planner func(returnapi.ReturnRequest) (Result, error)

// WithDefaults returns a planner that carries the changes and delivers the tails which a request does not rule out.
// Each round adds options, so they end.
func WithDefaults(plan Planner) Planner {
	return func(r returnapi.ReturnRequest) (Result, error) {
		for {
			result, err := plan(r)
			if err != nil {
				return result, err
			}
			r = result.Request
			if !r.NoCarry {
				r.Carry = slices.Concat(r.Carry, result.toCarry)
			}
			if result.shouldDeliver && !r.NoDeliver && len(r.Deliver) == 0 {
				r.Deliver = []string{planrecord.AllTopics}
			}
			if CountOptions(r) == CountOptions(result.Request) {
				return result, nil
			}
		}
	}
}

// CountOptions counts the topics and kinds that a request names in its choices.
func CountOptions(r returnapi.ReturnRequest) int {
	r = Normalized(r)
	return len(r.Carry) + len(r.Rebuild) + len(r.Append) + len(r.Renumber) + len(r.Deliver)
}
