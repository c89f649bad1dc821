package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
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
	// problems name the keys that the last fetch skipped, or say why there is no key.
	problems atomic.Pointer[[]string]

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
			if s.keys.Load() == nil {
				s.problems.Store(&[]string{"every OAuth token is rejected, because no signing keys could be loaded from " + JWKSURLKey + "; the node's log has the cause"})
			}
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
	var problems []string
	for _, raw := range set.Keys {
		// RFC 7517 says to ignore keys that are not understood.
		if key, err := parseKey(raw); err != nil && len(problems) < problemsMax {
			problems = append(problems, fmt.Sprintf("OAuth tokens signed with the key %.100q are rejected, because it cannot be read: %.200q", key.KeyID, err))
		} else if err == nil && key.Use != "enc" {
			keys = append(keys, key.Public())
		}
	}
	if len(keys) == 0 {
		problems = append(problems, "every OAuth token is rejected, because "+JWKSURLKey+" has no usable signing key")
	}
	if known := s.problems.Swap(&problems); known != nil && len(problems) > 0 && !slices.Equal(*known, problems) {
		s.log.Warn(strings.Join(problems, "; ")) // the listener logs those of the first fetch
	}
	s.keys.Store(&keys)
	if s.fetched = s.now(); len(keys) == 0 {
		return errors.New("the key set has no usable signing key")
	}
	return nil
}

// problemsMax bounds how many skipped keys are named.
const problemsMax = 5

var toBase64URL = strings.NewReplacer("=", "", "+", "-", "/", "_")

// parseKey reads a public key as leniently as Kafka does: padding and the standard base64 alphabet
// are accepted. Certificates and thumbprints, which play no part in verifying a token, are ignored.
func parseKey(raw json.RawMessage) (key jose.JSONWebKey, err error) {
	var fields map[string]any
	if json.Unmarshal(raw, &fields) != nil {
		return key, errors.New("not a JSON object")
	}
	if key.Use, _ = fields["use"].(string); key.Use == "enc" {
		return key, nil
	}
	for name, value := range fields {
		if text, ok := value.(string); ok && slices.Contains([]string{"n", "e", "x", "y"}, name) {
			fields[name] = toBase64URL.Replace(text)
		} else if strings.HasPrefix(name, "x5") {
			delete(fields, name)
		}
	}
	if raw, err = json.Marshal(fields); err == nil {
		err = key.UnmarshalJSON(raw)
	}
	if err == nil && !key.Valid() {
		err = errors.New("not a public key")
	}
	key.KeyID, _ = fields["kid"].(string)
	return key, err
}
