package takeover

import (
	"math"

	"tidemark/internal/core/types"
)

// EpochSearch finds the partition epoch that AlterPartition needs, and that no admin request shows. The controller's error
// says whether a guess was too high or too low. The zero value knows nothing.
type EpochSearch struct {
	// lowest is the least possible epoch in the leader epoch leader. above, if it is higher, is known to be too high.
	lowest, above int32
	leader        types.LeaderEpoch
	step          int32
}

// Guess returns the epoch to try. Each new leader epoch has raised the partition epoch too.
func (s *EpochSearch) Guess(leader types.LeaderEpoch) int32 {
	if leader > s.leader {
		*s = EpochSearch{lowest: cappedSum(s.lowest, int32(leader-s.leader)), leader: leader}
	}
	if s.above > s.lowest {
		return s.lowest + (s.above-s.lowest)/2
	}
	return cappedSum(s.lowest, s.step)
}

func cappedSum(a, b int32) int32 { return a + min(b, math.MaxInt32-a) }

// TooLow takes a guess that was. The epoch only rises, so it may also have passed an earlier upper bound.
func (s *EpochSearch) TooLow(guess int32) {
	if guess >= s.above { // the step grows only while there is no upper bound
		s.step = cappedSum(s.step, cappedSum(s.step, 1))
	}
	s.lowest = cappedSum(guess, 1)
}

// TooHigh takes a guess that was.
func (s *EpochSearch) TooHigh(guess int32) {
	s.above, s.step = guess, 0
	if s.lowest >= guess { // one record can raise the leader epoch by more than the guess allowed for
		s.lowest = 0
	}
}

// Found takes the epoch after a successful change.
func (s *EpochSearch) Found(epoch int32) { *s = EpochSearch{lowest: epoch, leader: s.leader} }
