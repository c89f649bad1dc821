package console

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	tidenet "tidemark/internal/protocol/net"
)

// tokenReload is how long a change of a token file can take to apply.
const tokenReload = time.Second

// caller is whoever holds a token.
type caller struct {
	name     string
	readOnly bool
}

// Tokens are those of a node's two token files, which it reads again while requests arrive.
type Tokens struct {
	adminFile, readFile string
	log                 *slog.Logger

	mu      sync.Mutex // guards the following
	callers map[string]caller
	loaded  time.Time
	failing bool
}

// LoadTokens reads the files of http.token.file and http.read.token.file. The second may be empty.
func LoadTokens(adminFile, readFile string, log *slog.Logger) (*Tokens, error) {
	t := &Tokens{adminFile: adminFile, readFile: readFile, log: log}
	return t, t.load()
}

func (t *Tokens) load() error {
	t.loaded = time.Now()
	admins, err := tidenet.ReadTokens(t.adminFile, "admin")
	if err != nil {
		return fmt.Errorf("http.token.file: %w", err)
	}
	var readers []tidenet.NamedToken
	if t.readFile != "" {
		readers, err = tidenet.ReadTokens(t.readFile, "read")
	}
	if err != nil {
		return fmt.Errorf("http.read.token.file: %w", err)
	}
	callers := map[string]caller{}
	for _, token := range admins {
		callers[token.Secret] = caller{name: token.Name}
	}
	for _, token := range readers {
		if _, isAdmin := callers[token.Secret]; isAdmin {
			return errors.New("http.read.token.file and http.token.file hold the same token, " +
				"which would give readers full access; " +
				"generate another with `openssl rand -hex 32`")
		}
		callers[token.Secret] = caller{name: token.Name, readOnly: true}
	}
	t.callers = callers
	return nil
}

// callerOf returns who has sent a request. Without Tokens, everybody is allowed.
func (t *Tokens) callerOf(r *http.Request) (_ caller, known bool) {
	if t == nil {
		return caller{name: "anonymous"}, true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.loaded) >= tokenReload {
		err := t.load()
		if err != nil && !t.failing {
			t.log.Error("cannot reload the API tokens; the previous ones stay valid", "audit", true, "err", err)
		}
		t.failing = err != nil
	}
	given, bearer := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	for secret, c := range t.callers {
		if bearer && isSecret(given, secret) {
			return c, true
		}
	}
	return caller{}, false
}
