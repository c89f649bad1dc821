package console

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tidemark/internal/telemetry"
)

// tokensOf returns the tokens of two files with these contents.
func tokensOf(t *testing.T, admin, read string) *Tokens {
	t.Helper()
	if admin == "" {
		return nil
	}
	if read != "" {
		read = tokenFile(t, read)
	}
	tokens, err := LoadTokens(tokenFile(t, admin), read, telemetry.Discard())
	if err != nil {
		t.Fatal(err)
	}
	return tokens
}

func (f *fakeMirrors) RecordRequest(_, mirror, _, text string) {
	f.requests = append(f.requests, mirror+": "+text)
}

func TestNamedTokensAreAuditedAndReloaded(t *testing.T) {
	const onCall, deploy = "on-call-0123456789", "deploy-0123456789"
	var logged bytes.Buffer
	node, tokens := &fakeNode{registry: prometheus.NewRegistry()}, tokensOf(t,
		token+"\r\n\n# rotated yearly\non-call "+onCall, "")
	s := &Server{
		node: node, access: Access{Tokens: tokens},
		log: slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelError})),
	}
	allowed := func(secret, method, path, body string) bool {
		r, w := httptest.NewRequest(method, "/api/v1"+path, strings.NewReader(body)), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+secret)
		s.handler().ServeHTTP(w, r)
		return w.Code != http.StatusUnauthorized
	}
	allowed(onCall, "POST", "/mirrors/m/failover", `{"Topics":["a\nb"]}`)
	allowed(onCall, "POST", "/mirrors/m/failover", `{"Topics":["a\nb"]}`)
	allowed(onCall, "GET", "/mirrors", "")
	allowed(token, "GET", "/vault/v/export", "")
	allowed(token, "POST", "/mirrors", `{"name":"n","properties":"password=hidden"}`)
	want := `m: on-call at 192.0.2.1 requested POST /api/v1/mirrors/m/failover {"topics":["a\nb"]}
: admin at 192.0.2.1 requested GET /api/v1/vault/v/export
: admin at 192.0.2.1 requested POST /api/v1/mirrors {"name":"n"}`
	if got := strings.Join(node.Mirrors().(*fakeMirrors).requests, "\n"); got != want {
		t.Errorf("the events are:\n%s", got)
	}
	if text := logged.String(); strings.Count(text, "audit=true caller=on-call") != 2 || strings.Contains(text, "hidden") {
		t.Errorf("the log is:\n%s", text)
	}
	for _, content := range []string{
		token + "\ndeploy " + deploy, token + "\non-call " + onCall + "\nother " + onCall + "\ndeploy " + deploy,
	} {
		if err := os.WriteFile(tokens.admin.path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		tokens.loaded = time.Time{}
		if allowed(onCall, "GET", "/mirrors", "") || allowed("", "GET", "/mirrors", "") ||
			!allowed(deploy, "GET", "/mirrors", "") {
			t.Errorf("after the file became %q, the last valid one does not apply", content)
		}
	}
}
