// Package userimport extracts SCRAM credentials from the files of a Kafka cluster: a JAAS
// configuration, a KRaft metadata log, or a dump of ZooKeeper's user configs.
package userimport

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/auth"
)

// ID names a credential.
type ID struct{ User, Mechanism string }

// Result is what an input contains.
type Result struct {
	Credentials map[ID]auth.Credential
	// FromPasswords is set if the input has passwords, so that the credentials have salts of their own.
	FromPasswords bool
	// Passwords has those by user.
	Passwords map[string]string
	// Warnings describe parts of the input that were skipped.
	Warnings []string
}

// IDs returns the credentials' names in order.
func (r *Result) IDs() []ID {
	return slices.SortedFunc(maps.Keys(r.Credentials), func(a, b ID) int {
		return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Mechanism, b.Mechanism))
	})
}

// Read recognizes and reads an input. One without credentials is an error.
func Read(path string) (*Result, error) {
	r := &Result{Credentials: map[ID]auth.Credential{}, Passwords: map[string]string{}}
	info, err := os.Stat(path)
	switch {
	case err != nil:
	case info.IsDir():
		err = r.readMetadataLog(path)
	case logFile.MatchString(filepath.Base(path)):
		err = fmt.Errorf("%s: give the whole %s directory, because later files may change or delete users", path, metadataDir)
	default:
		err = r.readText(path)
	}
	if err == nil && len(r.Credentials) == 0 {
		err = fmt.Errorf("%s: found no PLAIN or SCRAM credentials", path)
	}
	return r, err
}

func (r *Result) readText(path string) error {
	text, err := properties.ReadText(path)
	switch {
	case err != nil:
		return err
	case strings.Contains(text, "stored_key="):
		return r.readZooKeeper(path, text)
	case strings.Contains(text, "=iterations="):
		return fmt.Errorf("%s: has no keys, which brokers do not disclose; run kafka-configs.sh with --zookeeper, or import the KRaft metadata log", path)
	}
	r.FromPasswords = true
	return r.readJAAS(path, text)
}
