package kerberos

import (
	"crypto/sha256"
	"errors"
	"sync"
	"time"
)

// maxAuthenticators bounds one generation. Only clients with a valid ticket add to it.
const maxAuthenticators = 1 << 20

// ReplayCache remembers authenticators for as long as their timestamps are acceptable.
// gokrb5's own cache is unbounded and starts a goroutine that cannot be stopped.
// The zero value is ready for use.
type ReplayCache struct {
	mu                sync.Mutex // guards the following
	current, previous map[[sha256.Size]byte]bool
	started           time.Time
}

func (c *ReplayCache) add(authenticator []byte, keep time.Duration) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.started) > keep {
		c.current, c.previous, c.started = map[[sha256.Size]byte]bool{}, c.current, time.Now()
	}
	sum := sha256.Sum256(authenticator)
	switch {
	case c.current[sum] || c.previous[sum]:
		return errors.New("the Kerberos token was replayed")
	case len(c.current) >= maxAuthenticators:
		return errors.New("too many Kerberos authentications; try again later")
	}
	c.current[sum] = true
	return nil
}
