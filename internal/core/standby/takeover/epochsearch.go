package takeover

import "tidemark/internal/core/types"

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
		*s = EpochSearch{lowest: s.lowest + int32(leader-s.leader), leader: leader}
	}
	if s.above > s.lowest {
		return s.lowest + (s.above-s.lowest)/2
	}
	return s.lowest + s.step
}

// TooLow takes a guess that was. The epoch only rises, so it may also have passed an earlier upper bound.
func (s *EpochSearch) TooLow(guess int32) { s.lowest, s.step = guess+1, min(2*s.step+1, 1<<20) }

// TooHigh takes a guess that was.
func (s *EpochSearch) TooHigh(guess int32) {
	s.above, s.step = guess, 0
	if s.lowest >= guess { // one record can raise the leader epoch by more than the guess allowed for
		s.lowest = 0
	}
}

// Found takes the epoch after a successful change.
func (s *EpochSearch) Found(epoch int32) { *s = EpochSearch{lowest: epoch, leader: s.leader} }
