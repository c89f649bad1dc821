// Package kerberos implements both sides of SASL/GSSAPI (RFC 4752) on top of gokrb5.
// As in Kafka, it only authenticates: no security layer is negotiated.
package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/auth/jaas"
)

// recoverAs turns a panic into an error: gokrb5 slices its input without checking lengths.
func recoverAs(err *error, message string) {
	if recover() != nil {
		*err = errors.New(message)
	}
}

// CredentialFile returns the keytab or ticket cache that a Krb5LoginModule entry uses, or "".
func CredentialFile(login jaas.Entry) (path string, isKeytab bool) {
	switch isKeytab = login.IsTrue("useKeyTab"); {
	case isKeytab:
		path = cmp.Or(login.Options["keyTab"], "/etc/krb5.keytab")
	case login.IsTrue("useTicketCache"):
		path = cmp.Or(login.Options["ticketCache"], os.Getenv("KRB5CCNAME"), fmt.Sprint("/tmp/krb5cc_", os.Getuid()))
	}
	return strings.TrimPrefix(strings.TrimPrefix(path, "FILE:"), "file:"), isKeytab
}

// loadKeytab returns the keys of a principal, given as NAME@REALM, or all keys for "*".
func loadKeytab(path, principal string) (keys *keytab.Keytab, err error) {
	defer recoverAs(&err, path+" is not a keytab")
	data, err := properties.ReadBytes(path)
	if err != nil {
		return nil, err
	}
	all, keys := keytab.New(), keytab.New()
	if all.Unmarshal(data) != nil { // the library's error quotes the keys
		return nil, errors.New(path + " is not a keytab")
	}
	for _, e := range all.Entries {
		if principal == "*" || e.Principal.String() == principal {
			keys.Entries = append(keys.Entries, e)
		}
	}
	if len(keys.Entries) == 0 {
		return nil, fmt.Errorf("keytab %s has no key for principal %q", path, principal)
	}
	return keys, nil
}

func qualify(principal string, conf *config.Config) string {
	if principal == "*" || strings.Contains(principal, "@") {
		return principal
	}
	return principal + "@" + conf.LibDefaults.DefaultRealm
}

func loadConfig() (conf *config.Config, err error) {
	path := cmp.Or(os.Getenv("KRB5_CONFIG"), "/etc/krb5.conf")
	defer recoverAs(&err, path+" is not a valid krb5.conf")
	sections := map[string]string{}
	if err := readSections(path, sections, 0); err != nil {
		return nil, fmt.Errorf("cannot read krb5.conf (set KRB5_CONFIG to its path): %w", err)
	}
	var text string
	for _, name := range []string{"[libdefaults]", "[realms]", "[domain_realm]"} {
		text += name + "\n\n" + sections[name]
	}
	if conf, err = config.NewFromString(text); conf == nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return conf, nil // any other error is about Kerberos 4 directives
}

var includedName = regexp.MustCompile(`^([\w-]+|[^.].*\.conf)$`)

// readSections merges a file and those it includes, which gokrb5 would skip.
func readSections(path string, sections map[string]string, depth int) error {
	if depth > 8 {
		return fmt.Errorf("%s: includes are nested too deeply", path)
	}
	text, err := properties.ReadText(path)
	section := ""
	for line := range strings.Lines(text) {
		switch words := strings.Fields(line); {
		case len(words) == 0 || err != nil:
		case strings.HasPrefix(words[0], "dns_canonicalize_hostname"): // unused, and gokrb5 rejects "fallback"
		case words[0][0] == '[':
			section = words[0]
		case words[0] == "include" && len(words) == 2:
			err = readSections(words[1], sections, depth+1)
		case words[0] == "includedir" && len(words) == 2:
			var entries []os.DirEntry
			entries, err = os.ReadDir(words[1])
			for _, e := range entries {
				if err == nil && !e.IsDir() && includedName.MatchString(e.Name()) {
					err = readSections(filepath.Join(words[1], e.Name()), sections, depth+1)
				}
			}
		default:
			sections[section] += strings.TrimSpace(line) + "\n"
		}
	}
	return err
}
