package oauth

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"tidemark/internal/protocol/auth/jaas"
	"tidemark/internal/testkit/authtest"
)

func TestValidator(t *testing.T) {
	issuer := authtest.NewIssuer(t, 24*time.Hour)
	v, err := NewValidator(t.Context(), map[string]string{JWKSURLKey: issuer.URL + "/jwks",
		"sasl.oauthbearer.expected.issuer": issuer.URL, "sasl.oauthbearer.expected.audience": "a, kafka"}, jaas.Entry{}, slog.New(slog.DiscardHandler))
	authtest.Check(t, err)
	now := time.Now()
	v.keys.now, v.keys.tried = func() time.Time { return now }, now
	expect := func(token, want string) {
		t.Helper()
		_, id, err := v.Step(t.Context(), []byte("n,a=app,\x01auth=Bearer "+token+"\x01x=y\x01\x01"))
		if want == "" && (err != nil || id.User != "app" || !id.Expires.After(now)) || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, %v; want %q", id, err, want)
		}
	}
	for want, claims := range map[string]map[string]any{
		"": {"exp": now.Unix() - 5}, "expired": {"exp": now.Unix() - 60}, "not valid yet": {"nbf": now.Unix() + 60}, "claims exp": {"exp": nil},
		"and sub": {"sub": ""}, "issuer": {"iss": "x"}, "audience": {"aud": "x"}, "authorization id": {"sub": "other"},
	} {
		expect(issuer.Token("app", claims), want)
	}
	expect(issuer.Token("app", map[string]any{"iat": now.Unix() + 60}), "")
	expect(issuer.Token("app", map[string]any{"iat": nil}), "claims exp, iat")
	old := issuer.Token("app", nil)
	expect("eyJhbGciOiJub25lIn0."+strings.Split(old, ".")[1]+".", "public-key signature") // alg: none
	expect("", "no bearer token")
	issuer.Rotate("first")
	expect(issuer.Token("app", nil), "signature is invalid")

	issuer.Rotate("second")
	rotated := issuer.Token("app", nil)
	expect(rotated, "key is unknown") // too soon for another fetch
	now = now.Add(keyFetchInterval)
	expect(rotated, "")
	expect(old, "key is unknown")
	issuer.Down.Store(true)
	now = now.Add(2 * time.Hour)
	expect(rotated, "")
	issuer.Down.Store(false)
	issuer.Rotate("third")
	now = now.Add(time.Hour)
	expect(rotated, "key is unknown") // the hourly refresh has dropped it
}

func TestKeysThatKafkaAccepts(t *testing.T) {
	issuer := authtest.NewIssuer(t, time.Hour)
	response, err := http.Get(issuer.URL + "/jwks")
	authtest.Check(t, err)
	defer response.Body.Close()
	var set struct {
		Keys []map[string]string `json:"keys"`
	}
	authtest.Check(t, json.NewDecoder(response.Body).Decode(&set))
	for _, name := range []string{"n", "x", "y"} {
		if raw, _ := base64.RawURLEncoding.DecodeString(set.Keys[0][name]); len(raw) > 0 {
			set.Keys[0][name] = base64.StdEncoding.EncodeToString(raw)
		}
	}
	set.Keys[0]["x5t"] = base64.URLEncoding.EncodeToString(make([]byte, 20))
	set.Keys = append(set.Keys, map[string]string{"kid": "odd", "kty": "EC", "crv": "secp256k1"}, map[string]string{"kid": "other", "use": "enc"})
	file, err := json.Marshal(set)
	authtest.Check(t, err)
	props := map[string]string{JWKSURLKey: "file:" + authtest.File(t, string(file)), "sasl.oauthbearer.allow.unverified.audience": "true"}
	v, err := NewValidator(t.Context(), props, jaas.Entry{}, slog.New(slog.DiscardHandler))
	authtest.Check(t, err)
	if _, err := v.validate(t.Context(), issuer.Token("app", nil)); err != nil {
		t.Errorf("a key with padding: %v", err)
	}
	if problems := v.Problems(); len(problems) != 1 || !strings.Contains(problems[0], `"odd"`) {
		t.Errorf("problems: %q", problems)
	}

	issuer.Down.Store(true)
	v, err = NewValidator(t.Context(), map[string]string{JWKSURLKey: issuer.URL + "/jwks"}, jaas.Entry{}, slog.New(slog.DiscardHandler))
	authtest.Check(t, err)
	if problems := fmt.Sprint(v.Problems()); !strings.Contains(problems, "no signing keys") {
		t.Errorf("problems while the issuer is down: %s", problems)
	}
}

func TestClientRefresh(t *testing.T) {
	issuer := authtest.NewIssuer(t, time.Hour)
	c, err := NewClient(map[string]string{TokenURLKey: issuer.URL + "/token"}, jaas.Entry{Options: map[string]string{"clientId": "app", "clientSecret": "app-secret"}})
	authtest.Check(t, err)
	for _, step := range []struct {
		minute, requests int32
		down, fails      bool
	}{{0, 1, false, false}, {30, 1, false, false}, {50, 2, true, false}, {50, 2, true, false}, {51, 3, false, false}, {70, 4, true, true}} {
		now := time.Now().Add(time.Duration(step.minute) * time.Minute)
		c.now = func() time.Time { return now }
		issuer.Down.Store(step.down)
		if _, err := c.token(t.Context()); (err != nil) != step.fails || issuer.Requests.Load() != step.requests || c.Subject() != "app" {
			t.Errorf("%+v: %v after %d requests", step, err, issuer.Requests.Load())
		}
	}
}
