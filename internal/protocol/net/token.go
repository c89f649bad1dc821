package net

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// Bounds of a token, in bytes: shorter ones can be guessed, longer ones don't fit a header.
const (
	tokenBytesMin = 16
	tokenBytesMax = 4096
)

// NamedToken is a secret of the HTTP admin API, with the name that the audit log gives its holder.
type NamedToken struct{ Name, Secret string }

var tokenName = regexp.MustCompile(`^[\w.@-]{1,64}$`)

// ReadToken returns the first token of a file, which is the one that a client sends.
func ReadToken(file string) (string, error) {
	tokens, err := ReadTokens(file, "first")
	if err != nil {
		return "", err
	}
	return tokens[0].Secret, nil
}

// ReadTokens reads a file that only its owner and group may read. Its first line is a token, which gets firstName
// unless it has a name.
// Each further line has a name and a token, is empty, or begins with "#".
func ReadTokens(file, firstName string) ([]NamedToken, error) {
	fi, err := os.Stat(file)
	if err != nil {
		return nil, fmt.Errorf("token file: %w", err)
	}
	if fi.Mode().Perm()&0o007 != 0 {
		return nil, fmt.Errorf("token file %s is accessible to every user of this machine (mode %o): chmod 600 it, "+
			"and generate a new token", file, fi.Mode().Perm())
	}
	raw, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("token file: %w", err)
	}
	lines := strings.FieldsFunc(strings.TrimSpace(string(raw)), func(c rune) bool { return c == '\n' || c == '\r' })
	tokens := []NamedToken{{Name: firstName}}
	for i, line := range lines {
		switch words := strings.Fields(line); {
		case i == 0 && len(words) == 2 && tokenName.MatchString(words[0]):
			tokens[0] = NamedToken{Name: words[0], Secret: words[1]}
		case i == 0:
			tokens[0].Secret = strings.TrimSpace(line)
		case len(words) == 0 || strings.HasPrefix(words[0], "#"):
		case len(words) != 2 || !tokenName.MatchString(words[0]):
			return nil, fmt.Errorf("token file %s: token %d needs one line NAME TOKEN, with a name of letters, "+
				"digits and ._@-", file, len(tokens)+1)
		case slices.ContainsFunc(tokens, func(t NamedToken) bool { return t.Secret == words[1] }):
			return nil, fmt.Errorf("token file %s: token %d repeats an earlier one", file, len(tokens)+1)
		default:
			tokens = append(tokens, NamedToken{Name: words[0], Secret: words[1]})
		}
	}
	for _, t := range tokens {
		if len(t.Secret) < tokenBytesMin || len(t.Secret) > tokenBytesMax {
			return nil, fmt.Errorf("token file %s: %d characters; a token has %d to %d: `openssl rand -hex 32` makes one",
				file, len(t.Secret), tokenBytesMin, tokenBytesMax)
		}
		if strings.ContainsFunc(t.Secret, func(c rune) bool { return c <= ' ' || c > '~' }) {
			return nil, fmt.Errorf("token file %s: a token is one line of printable ASCII without spaces: "+
				"`openssl rand -hex 32` makes one", file)
		}
	}
	return tokens, nil
}

// ClientTLS trusts the authorities in a PEM file; empty: the system's.
func ClientTLS(truststore string) (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if truststore == "" {
		return cfg, nil
	}
	pem, err := os.ReadFile(truststore)
	if err != nil {
		return nil, fmt.Errorf("CA file for the HTTP API: %w", err)
	}
	cfg.RootCAs = x509.NewCertPool()
	if !cfg.RootCAs.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("CA file for the HTTP API: %s holds no PEM certificate", truststore)
	}
	return cfg, nil
}
