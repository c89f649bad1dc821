package auth

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"strings"
	"testing"
	"time"
)

func TestRepeatedNonce(t *testing.T) {
	for _, tc := range []struct {
		password, suffix string
		want             bool
	}{{"secret", "", true}, {"wrong", "", false}, {"secret", "x", false}} {
		l := newTestVerifier(t, Options{}).NewLogin(false)
		_ = l.Begin(ScramSHA256)
		first, _ := l.Step(t.Context(), []byte("n,,n=alice,r=own"))
		nonce, _, _ := strings.Cut(string(first[2:]), ",")
		final := "c=biws,r=own" + nonce + tc.suffix
		salted, _ := pbkdf2.Key(sha256.New, tc.password, []byte("salt of alice"), 4096, sha256.Size)
		proof := keyed(sha256.New, salted, "Client Key")
		stored := sha256.Sum256(proof)
		subtle.XORBytes(proof, proof, keyed(sha256.New, stored[:], "n=alice,r=own,"+string(first)+","+final))
		_, err := l.Step(t.Context(), []byte(final+",p="+base64.StdEncoding.EncodeToString(proof)))
		if _, ok := l.Principal(); ok != tc.want {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}

func TestPlainUsersReplaceStoredOnes(t *testing.T) {
	v := newTestVerifier(t, Options{PlainUsers: map[string]string{"app": "é"}})
	for login, want := range map[[2]string]bool{{"app", "é"}: true, {"app", "Ã©"}: true, {"app", "e"}: false, {"alice", "secret"}: false, {"nobody", ""}: false} {
		if v.plainPassword(t.Context(), login[0], login[1], new(usedCredential)) != want {
			t.Errorf("%q: want %v", login, want)
		}
	}
}

func TestSessionEndsWithItsCredential(t *testing.T) {
	for limit, want := range map[time.Duration]time.Duration{0: 2 * time.Hour, time.Hour: time.Hour, 3 * time.Hour: 2 * time.Hour} {
		v := NewVerifier(Options{Lifetimes: map[string]time.Duration{OAuthBearer: limit}})
		if got := v.sessionLifetime(OAuthBearer, Identity{Expires: time.Now().Add(2 * time.Hour)}); got.Round(time.Hour) != want {
			t.Errorf("limit %v: %v", limit, got)
		}
	}
}
