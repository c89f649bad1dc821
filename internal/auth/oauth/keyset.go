package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// keyFetchInterval is both the timeout of a fetch and the shortest pause between two,
// because unauthenticated clients can trigger one by naming an unknown key.
const keyFetchInterval = 5 * time.Second

// keySet caches an issuer's signing keys, and keeps them while the issuer is unreachable.
type keySet struct {
	endpoint endpoint
	maxAge   time.Duration
	log      *slog.Logger
	now      func() time.Time
	keys     atomic.Pointer[[]jose.JSONWebKey]

	mu             sync.Mutex // held during a fetch; guards the following
	tried, fetched time.Time
}

func (s *keySet) cached(id string) (found []jose.JSONWebKey) {
	if keys := s.keys.Load(); keys != nil {
		for _, key := range *keys {
			if id == "" || key.KeyID == id {
				found = append(found, key)
			}
		}
	}
	return found
}

// find returns the keys with an id, or all keys for "".
func (s *keySet) find(ctx context.Context, id string) []jose.JSONWebKey {
	found := s.cached(id)
	if len(found) == 0 {
		s.mu.Lock()
	} else if !s.mu.TryLock() {
		return found
	}
	defer s.mu.Unlock()
	if now := s.now(); now.Sub(s.tried) >= keyFetchInterval && (len(found) == 0 || now.Sub(s.fetched) >= s.maxAge) {
		if err := s.fetch(ctx); err != nil {
			s.log.Warn("cannot load OAuth signing keys from "+JWKSURLKey, "error", err, "cachedKeys", len(s.cached("")))
		}
		s.tried = s.now()
	}
	return s.cached(id)
}

func (s *keySet) fetch(ctx context.Context) error {
	// Other clients wait for this fetch, so it outlives the connection that started it.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), keyFetchInterval)
	defer cancel()
	status, body, err := s.endpoint.fetch(ctx, http.MethodGet, http.Header{}, nil)
	if err != nil {
		return err
	}
	if status != http.StatusOK {
		return fmt.Errorf("the issuer responded with HTTP %d", status)
	}
	var set struct{ Keys []json.RawMessage }
	if json.Unmarshal(body, &set) != nil || set.Keys == nil {
		return errors.New("not a JSON Web Key Set")
	}
	var keys []jose.JSONWebKey
	for _, raw := range set.Keys {
		// RFC 7517 says to ignore keys that are not understood.
		var key jose.JSONWebKey
		if key.UnmarshalJSON(raw) == nil && key.Use != "enc" && key.Valid() {
			keys = append(keys, key.Public())
		}
	}
	s.keys.Store(&keys)
	if s.fetched = s.now(); len(keys) == 0 {
		return errors.New("the key set has no usable signing key")
	}
	return nil
}
