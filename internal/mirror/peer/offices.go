package peer

import (
	"slices"

	"tidemark/internal/broker/coordinator"
)

// WithCoordinators calls f with the group coordinators, and fails unless every group has one throughout.
func (router *Router) WithCoordinators(f func([]coordinator.Office) error) error {
	before, settled := officesOf(router.env.Node.Image())
	if err := f(before); err != nil {
		return err
	}
	if after, _ := officesOf(router.env.Node.Image()); !settled || !slices.Equal(before, after) {
		return errCoordinatorsMove
	}
	return nil
}
