package console

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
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
	log *slog.Logger

	mu          sync.Mutex // guards the following
	admin, read tokenSource
	loaded      time.Time
}

// tokenSource is one token file.
type tokenSource struct {
	key, path string
	readOnly  bool
	tokens    []tidenet.NamedToken
	err       error // of the last load
}

// LoadTokens reads the files of http.token.file and http.read.token.file. The second may be empty.
func LoadTokens(adminFile, readFile string, log *slog.Logger) (*Tokens, error) {
	t := &Tokens{
		log:   log,
		admin: tokenSource{key: "http.token.file", path: adminFile},
		read:  tokenSource{key: "http.read.token.file", path: readFile, readOnly: true},
	}
	t.load()
	return t, errors.Join(t.admin.err, t.read.err)
}

func (t *Tokens) load() {
	t.loaded = time.Now()
	t.admin.load("admin")
	if t.read.path != "" {
		t.read.load("read")
	}
	for _, token := range t.read.tokens {
		if _, isAdmin := t.admin.find(token.Secret); isAdmin {
			t.read.err = errors.New("http.read.token.file and http.token.file hold the same token, " +
				"which would give readers full access; " +
				"generate another with `openssl rand -hex 32`")
		}
	}
}

// load reads the file. An invalid one adds no token, but still revokes those that it no longer contains.
func (s *tokenSource) load(firstName string) {
	tokens, err := tidenet.ReadTokens(s.path, firstName)
	if err == nil {
		s.tokens, s.err = tokens, nil
		return
	}
	s.err = fmt.Errorf("%s: %w", s.key, err)
	text, err := os.ReadFile(s.path)
	if err != nil {
		return
	}
	var words []string
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(strings.TrimSpace(line), "#") {
			words = append(words, strings.Fields(line)...)
		}
	}
	s.tokens = slices.DeleteFunc(s.tokens, func(t tidenet.NamedToken) bool { return !slices.Contains(words, t.Secret) })
	if s.readOnly && len(words) == 0 {
		s.err = nil // no readers
	}
}

func (s *tokenSource) find(given string) (caller, bool) {
	for _, token := range s.tokens {
		if isSecret(given, token.Secret) {
			return caller{name: token.Name, readOnly: s.readOnly}, true
		}
	}
	return caller{}, false
}

// refresh reloads the files if that is due, and logs those that have become invalid. The caller holds mu.
func (t *Tokens) refresh() {
	if time.Since(t.loaded) < tokenReload {
		return
	}
	before := []error{t.admin.err, t.read.err}
	t.load()
	for i, err := range []error{t.admin.err, t.read.err} {
		if err != nil && before[i] == nil {
			t.log.Error("cannot reload a file of API tokens; its previous tokens stay valid unless they were removed from it",
				"audit", true, "err", err)
		}
	}
}

// Validity reports whether each token file can be loaded, by its configuration key.
func (t *Tokens) Validity() map[string]bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refresh()
	valid := map[string]bool{t.admin.key: t.admin.err == nil}
	if t.read.path != "" {
		valid[t.read.key] = t.read.err == nil
	}
	return valid
}

// callerOf returns who has sent a request. Without Tokens, everybody is allowed.
func (t *Tokens) callerOf(r *http.Request) (_ caller, known bool) {
	if t == nil {
		return caller{name: "anonymous"}, true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refresh()
	given, bearer := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if !bearer {
		return caller{}, false
	}
	if c, isReader := t.read.find(given); isReader { // first: a token in both files must not give readers full access
		return c, true
	}
	return t.admin.find(given)
}
