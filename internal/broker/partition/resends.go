package partition

import (
	"slices"
	"sync"

	"tidemark/internal/core/types"
)

const (
	// A leader verifies what it sends to a follower the third time, and then at intervals.
	firstVerifiedSend = 3
	verifiedSendEvery = 16
	// maxFollowers bounds what former replicas leave behind.
	maxFollowers = 16
)

// resends notices a follower that keeps fetching the same records. That is all a leader sees of one that rejects a batch.
type resends struct {
	mu        sync.Mutex
	followers []resent
}

type resent struct {
	follower types.BrokerID
	from     types.Offset
	times    int
}

// note counts a response with records, and reports whether they should be verified.
func (r *resends) note(follower types.BrokerID, from types.Offset) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.IndexFunc(r.followers, func(s resent) bool { return s.follower == follower })
	if i < 0 {
		if len(r.followers) == maxFollowers {
			r.followers = r.followers[:0]
		}
		i = len(r.followers)
		r.followers = append(r.followers, resent{})
	}
	s := &r.followers[i]
	if s.follower != follower || s.from != from {
		*s = resent{follower: follower, from: from}
	}
	s.times++
	return s.times%verifiedSendEvery == firstVerifiedSend
}
