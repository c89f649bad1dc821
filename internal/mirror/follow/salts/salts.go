// Package salts reads the salts of a source's SCRAM credentials, a few at a time. Each takes a connection.
package salts

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/revocation"
	"tidemark/internal/protocol/source"
)

const (
	// PerRound bounds the salts that one call of Read asks for.
	PerRound = 50
	// atOnce keeps a round with a distant source within two seconds.
	atOnce = 16
	// A rejection is a failed authentication at the source. Its credential is left alone for rejectionPause.
	// After rejectionsMax of them without a success in between, so are all others.
	rejectionPause = time.Hour
	rejectionsMax  = 3
	// failuresMax is how many attempts or rounds in a row may fail before an earlier reading no longer counts as current.
	failuresMax = 3
)

// Reader keeps the newest reading of each salt. The zero value is ready, and safe for concurrent use.
type Reader struct {
	mu sync.Mutex // held for a whole round; guards the following
	// states has the credentials that were wanted last.
	states     map[meta.ScramID]*state
	round      int
	readRound  int // the last one in which a salt was read
	rejections int
	rejectedAt time.Time
}

type state struct {
	id      meta.ScramID
	reading revocation.Reading
	// round is that of the last attempt, or 0. err is its result.
	round      int
	err        error
	failures   int // in a row
	rejectedAt time.Time
}

// Result is what a Reader knows after a round.
type Result struct {
	Readings map[meta.ScramID]revocation.Reading
	// Failed has the reason for each credential without a current reading.
	Failed map[meta.ScramID]error
}

var (
	errPaused  = errors.New("the source has rejected several requests for salts")
	errPending = errors.New("their salts have not been read yet")
)

// Read asks for the salts that are most overdue. wanted has the revision that each reading should not precede,
// and revision is the present one.
func (r *Reader) Read(
	ctx context.Context, broker source.SaltBroker, wanted map[meta.ScramID]meta.Revision, revision meta.Revision,
) Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.round++
	r.readAll(ctx, broker, r.due(wanted, clock.Now(ctx)), revision)
	result := Result{Readings: map[meta.ScramID]revocation.Reading{}, Failed: map[meta.ScramID]error{}}
	for id, s := range r.states {
		result.Readings[id] = s.reading
		isLasting := s.failures >= failuresMax || r.round-r.readRound >= failuresMax
		switch {
		case s.reading.Salt == nil:
			result.Failed[id] = cmp.Or(s.err, errPending)
		case s.err != nil && isLasting, errors.Is(s.err, source.ErrAuth), errors.Is(s.err, errPaused):
			result.Failed[id] = s.err
		}
	}
	return result
}

// due puts the credentials first that were set since their last attempt, and then those that have waited longest.
func (r *Reader) due(wanted map[meta.ScramID]meta.Revision, now time.Time) (list []*state) {
	states := make(map[meta.ScramID]*state, len(wanted))
	for id, revision := range wanted {
		s := cmp.Or(r.states[id], &state{id: id})
		if s.err == nil && s.reading.Revision < revision {
			s.round = 0
		}
		states[id] = s
	}
	r.states = states
	isPaused := r.rejections >= rejectionsMax && now.Sub(r.rejectedAt) < rejectionPause
	for _, s := range states {
		switch {
		case now.Sub(s.rejectedAt) < rejectionPause:
		case isPaused:
			s.err = errPaused
		default:
			list = append(list, s)
		}
	}
	slices.SortFunc(list, func(a, b *state) int { return cmp.Compare(a.round, b.round) })
	return list[:min(len(list), PerRound)]
}

// readAll ends the round when a whole batch has failed. The first is a single request, in case the source rejects all.
func (r *Reader) readAll(ctx context.Context, broker source.SaltBroker, due []*state, revision meta.Revision) {
	for size := 1; len(due) > 0; size = atOnce {
		batch := due[:min(size, len(due))]
		due = due[len(batch):]
		var reading sync.WaitGroup
		for _, s := range batch {
			clock.Go(ctx, &reading, func() {
				salt, err := broker.Salt(ctx, s.id.User, s.id.Mechanism)
				s.round, s.err, s.failures = r.round, err, s.failures+1
				if err == nil {
					s.reading, s.failures = revocation.Reading{Salt: salt, Revision: revision}, 0
				}
			})
		}
		clock.Join(ctx, &reading)
		r.countRejections(batch, clock.Now(ctx))
		if !slices.ContainsFunc(batch, func(s *state) bool { return s.err == nil }) {
			return
		}
	}
}

func (r *Reader) countRejections(batch []*state, now time.Time) {
	for _, s := range batch {
		switch {
		case s.err == nil:
			r.rejections, r.readRound = 0, r.round
		case errors.Is(s.err, source.ErrAuth):
			s.rejectedAt, r.rejectedAt = now, now
			r.rejections++
		}
	}
}
