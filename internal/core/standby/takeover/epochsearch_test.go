package takeover

import (
	"math"
	"math/rand/v2"
	"testing"

	"tidemark/internal/core/types"
)

// attemptsAllowed is how often the guest repeats AlterPartition in one step.
const attemptsAllowed = 64

// controlled is a partition at Kafka's controller.
type controlled struct {
	leader types.LeaderEpoch
	epoch  int32
}

// try answers one guess, and reports whether it was right.
func (p *controlled) try(t *testing.T, s *EpochSearch) bool {
	t.Helper()
	guess := s.Guess(p.leader)
	switch {
	case guess < 0:
		t.Fatalf("%+v: the guess is %d", *p, guess)
	case guess < p.epoch:
		s.TooLow(guess)
	case guess > p.epoch:
		s.TooHigh(guess)
	}
	return guess == p.epoch
}

func (p *controlled) find(t *testing.T, s *EpochSearch, allowed int) {
	t.Helper()
	from := *s
	for range allowed {
		if p.try(t, s) {
			return
		}
	}
	t.Fatalf("%+v is not found in %d attempts from %+v", *p, allowed, from)
}

// anyEpoch makes each order of magnitude equally likely, and leaves room to rise.
func anyEpoch(r *rand.Rand) int32 { return r.Int32N(math.MaxInt32-1<<20) >> r.IntN(31) }

func TestEpochSearchFindsAnyEpoch(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 20000 {
		epoch := anyEpoch(r)
		p := controlled{types.LeaderEpoch(r.Int32N(epoch+1) >> r.IntN(31)), epoch}
		p.find(t, new(EpochSearch), attemptsAllowed)
	}
	for _, p := range []controlled{{0, 0}, {0, math.MaxInt32}, {math.MaxInt32, math.MaxInt32}, {math.MaxInt32, 0}, {70000, 3}} {
		p.find(t, new(EpochSearch), attemptsAllowed)
	}
}

func TestEpochSearchFollowsARisingEpoch(t *testing.T) {
	r := rand.New(rand.NewPCG(2, 2))
	for range 20000 {
		p, s := controlled{epoch: anyEpoch(r)}, new(EpochSearch)
		for range 1 + r.IntN(4) {
			for range r.IntN(attemptsAllowed) {
				p.try(t, s)
			}
			rise := 1 + r.Int32N(1000)>>r.IntN(10)
			p.epoch += rise
			p.leader += types.LeaderEpoch(r.Int32N(2) * r.Int32N(2*rise+1)) // may rise further than the partition epoch
		}
		p.find(t, s, attemptsAllowed)
	}
}

func TestEpochSearchIsShortAfterAChange(t *testing.T) {
	p, s := controlled{leader: 7, epoch: 1 << 20}, new(EpochSearch)
	p.find(t, s, attemptsAllowed)
	p.epoch++
	s.Found(p.epoch)
	p.find(t, s, 1)
	p.leader, p.epoch = p.leader+3, p.epoch+3
	p.find(t, s, 1)
	p.epoch += 2
	p.find(t, s, 3)
}
