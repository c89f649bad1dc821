package kerberos

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"tidemark/internal/protocol/auth/jaas"
	"tidemark/internal/testkit/authtest"
)

// TestServer issues its own tickets. The tests with a real KDC are in test/kafka.
func TestServer(t *testing.T) {
	const aes = etypeID.AES256_CTS_HMAC_SHA1_96
	t.Setenv("KRB5_CONFIG", authtest.File(t, "include "+authtest.File(t, "[libdefaults]\ndefault_realm = HOME")+
		"\n[libdefaults]\ndns_lookup_kdc = false\ndns_canonicalize_hostname = fallback\n"))
	keys, now := keytab.New(), time.Now().UTC()
	for _, service := range []string{"kafka/localhost", "HTTP/localhost"} {
		authtest.Check(t, keys.AddEntry(service, "HOME", "secret", now, 1, aes))
	}
	data, err := keys.Marshal()
	authtest.Check(t, err)
	login := jaas.Entry{Options: map[string]string{"useKeyTab": "true", "keyTab": authtest.File(t, string(data)), "principal": "kafka/localhost"}}
	server, err := NewServer(nil, login, new(ReplayCache), slog.New(slog.DiscardHandler))
	authtest.Check(t, err)

	var first []byte
	version := 1
	authenticate := func(realm, service string, validity time.Duration, damage byte) string {
		owner := credentials.New("app", "HOME") // whatever the ticket's realm is
		end := now.Add(validity)
		issued, key, err := messages.NewTicket(owner.CName(), realm, types.NewPrincipalName(1, service+"/localhost"), "HOME", types.NewKrbFlags(), keys, aes, version, now, now, end, end)
		authtest.Check(t, err)
		c := &Client{turn: make(chan struct{}, 1), tickets: map[string]ticket{"localhost": {issued, key, owner, now, now.Add(time.Hour)}}}
		session, message, err := c.Authenticate(t.Context(), "localhost:0")
		authtest.Check(t, err)
		first = message
		e := server.NewExchange()
		if message, _, err = e.Step(t.Context(), message); err != nil {
			return err.Error()
		}
		_, message, err = session.Challenge(message)
		authtest.Check(t, err)
		message[len(message)-1] ^= damage
		_, id, err := e.Step(t.Context(), message)
		if err != nil {
			return err.Error()
		}
		return "user " + id.User
	}
	expect := func(got any, want string) {
		t.Helper()
		if !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("got %v, want %q", got, want)
		}
	}
	expect(authenticate("HOME", "kafka", -time.Hour, 0), "expired")
	expect(authenticate("OTHER", "kafka", time.Hour, 0), "no rule")
	expect(authenticate("HOME", "HTTP", time.Hour, 0), "no key")
	expect(authenticate("HOME", "kafka", time.Hour, 1), "wrong checksum")
	expect(authenticate("HOME", "kafka", time.Hour, 0), "user app")
	_, _, err = server.NewExchange().Step(t.Context(), first)
	expect(err, "replayed")
	for n := range first {
		_, _, err = server.NewExchange().Step(t.Context(), first[:n])
		expect(err, "malformed")
	}

	// The KDC has key versions that the node's keytab lacks: one of the same password, one of another.
	authtest.Check(t, keys.AddEntry("kafka/localhost", "HOME", "secret", now, 7, aes))
	authtest.Check(t, keys.AddEntry("kafka/localhost", "HOME", "changed", now, 8, aes))
	version = 7
	expect(authenticate("HOME", "kafka", time.Hour, 0), "user app")
	version = 8
	expect(authenticate("HOME", "kafka", time.Hour, 0), "key version 8")

	expect(len(server.Problems()), "0")
	weak := keytab.New()
	authtest.Check(t, weak.AddEntry("kafka/localhost", "HOME", "secret", now, 1, etypeID.RC4_HMAC))
	data, err = weak.Marshal()
	authtest.Check(t, err)
	server.keytab = authtest.File(t, string(data))
	expect(server.Problems(), "no AES key")
}
