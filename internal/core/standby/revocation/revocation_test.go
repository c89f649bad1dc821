package revocation

import (
	"fmt"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
)

// parse reads USER/BITS=SALT.
func parse(text string) (meta.ScramID, []byte) {
	name, salt, _ := strings.Cut(text, "=")
	user, bits, _ := strings.Cut(name, "/")
	return meta.ScramID{User: user, Mechanism: "SCRAM-SHA-" + bits}, []byte(salt)
}

// sourceWith offers only SCRAM-SHA-512, whose salts were read at revision 5. SALT>ORIGIN adds what one stands for.
func sourceWith(credentials string) *Source {
	s := &Source{Mirror: "m", ClusterID: "kafka", Listed: map[meta.ScramID]bool{}, Offered: []string{meta.ScramSHA512},
		Readings: map[meta.ScramID]Reading{}, StandsFor: map[meta.ScramID][]byte{}}
	for text := range strings.FieldsSeq(credentials) {
		text, origin, _ := strings.Cut(text, ">")
		id, salt := parse(text)
		s.Listed[id], s.StandsFor[id] = true, []byte(origin)
		if id.Mechanism == meta.ScramSHA512 {
			s.Readings[id] = Reading{Salt: salt, Revision: 5}
		}
	}
	return s
}

func local(name string, origins ...string) *meta.Scram {
	id, _ := parse(name)
	e := &meta.Scram{ID: id, ModRevision: 5, Record: &meta.ScramRecord{User: id.User, Mechanism: id.Mechanism}}
	if len(origins) > 0 {
		e.Record.Origin = &meta.ScramOrigin{ClusterID: "kafka", Salts: map[string][]byte{}}
	}
	for _, text := range origins {
		id, salt := parse(text)
		e.Record.Origin.Salts[id.Mechanism] = salt
	}
	return e
}

func TestCompare(t *testing.T) {
	f := func(name, atSource, want string, here ...*meta.Scram) {
		t.Helper()
		var got []string
		for _, finding := range sourceWith(atSource).Compare(here) {
			text := [...]string{Valid: "valid", Deleted: "deleted", Changed: "changed"}[finding.State]
			if finding.Origin != nil {
				text += strings.ReplaceAll(fmt.Sprintf(" %s", finding.Origin.Salts), "SCRAM-SHA-", "")
			}
			if finding.SharesSalt {
				text += " shared"
			}
			got = append(got, text)
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	f("never at the source", "b/512=y", "", local("a/512"))
	f("first seen", "a/512=x", "valid map[512:x]", local("a/512"))
	f("unchanged", "a/512=x", "valid", local("a/512", "a/512=x"))
	f("new password", "a/512=y", "changed", local("a/512", "a/512=x"))
	f("deleted", "", "deleted", local("a/512", "a/512=x"))
	f("a mechanism that only the standby has", "a/512=x", "valid map[512:x]", local("a/256"))
	f("goes with the other", "a/512=y", "changed", local("a/256", "a/512=x"))
	f("a hidden salt", "a/256 a/512=x", "valid map[256: 512:x]", local("a/256"))
	f("is deleted on its own", "a/512=x", "deleted", local("a/256", "a/256=", "a/512=x"))
	f("an import with a hidden salt", "a/256 a/512=y", "changed, changed", local("a/256", "a/256=w"), local("a/512", "a/512=x"))
	f("the source was given this password", "a/512=y>x", "valid map[512:y]", local("a/512", "a/512=x"))
	f("or an earlier one", "a/512=y>w", "changed", local("a/512", "a/512=x"))
	f("a salt that can now be read", "a/512=x", "valid map[512:x]", local("a/512", "a/512="))

	newer, elsewhere := local("a/512"), local("a/512", "a/512=x")
	newer.ModRevision, elsewhere.Record.Origin.ClusterID = 6, "former"
	f("set after the reading", "a/512=x", "valid map[512:]", newer)
	f("after a move to another cluster", "a/512=y", "valid map[512:y]", elsewhere)

	a, b := local("a/512", "a/512=x"), local("b/512", "b/512=x")
	f("a shared salt is being replaced", "a/512=y b/512=x", "valid map[512:y], valid shared", a, b)
	f("for the last user", "a/512=y b/512=y", "valid shared, valid map[512:y] shared", local("a/512", "a/512=y"), b)
	f("a deletion still counts", "b/512=x", "deleted, valid shared", a, b)
}
