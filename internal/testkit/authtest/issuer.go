package authtest

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// Issuer serves /jwks, and at /token gives client NAME with secret NAME-secret a token for the audience "kafka".
type Issuer struct {
	*httptest.Server
	// Requests counts requests to either path.
	Requests atomic.Int32
	// Down makes every request fail.
	Down atomic.Bool

	t        testing.TB
	lifetime time.Duration
	key      atomic.Pointer[jose.JSONWebKey]
}

// NewIssuer starts an issuer whose tokens have the given lifetime.
func NewIssuer(t testing.TB, lifetime time.Duration) *Issuer {
	i := &Issuer{t: t, lifetime: lifetime}
	i.Rotate("first")
	i.Server = httptest.NewServer(http.HandlerFunc(i.serve))
	t.Cleanup(i.Close)
	return i
}

// Rotate replaces the signing key.
func (i *Issuer) Rotate(keyID string) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	Check(i.t, err)
	i.key.Store(&jose.JSONWebKey{Key: key, KeyID: keyID, Use: "sig", Algorithm: "RS256"})
}

// Token signs a token for a subject, with some claims replaced.
func (i *Issuer) Token(subject string, changes map[string]any) string {
	claims := map[string]any{"sub": subject, "iss": i.URL, "aud": "kafka", "iat": time.Now().Add(-2 * time.Hour).Unix(), "exp": time.Now().Add(i.lifetime).Unix()}
	maps.Copy(claims, changes)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: i.key.Load()}, nil)
	Check(i.t, err)
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	Check(i.t, err)
	return token
}

func (i *Issuer) serve(w http.ResponseWriter, r *http.Request) {
	i.Requests.Add(1)
	var body any
	switch id, secret, _ := r.BasicAuth(); {
	case i.Down.Load():
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.URL.Path == "/jwks":
		body = jose.JSONWebKeySet{Keys: []jose.JSONWebKey{i.key.Load().Public()}}
	case secret == id+"-secret" && r.PostFormValue("grant_type") == "client_credentials":
		body = map[string]string{"access_token": i.Token(id, map[string]any{"iat": time.Now().Unix()})}
	default:
		w.WriteHeader(http.StatusUnauthorized)
		body = map[string]string{"error": "invalid_client"}
	}
	_ = json.NewEncoder(w).Encode(body)
}
