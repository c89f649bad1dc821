package metasync

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

func TestUsersThatTheSourceHasDeletedAreNamed(t *testing.T) {
	n, key := mirrortest.NewNode(t, 0), make([]byte, 32)
	for _, user := range []string{"current", "former", "broker"} {
		rec := meta.ScramRecord{
			User: user, Mechanism: meta.ScramSHA256, Salt: key, StoredKey: key, ServerKey: key, Iterations: 4096,
		}
		n.Put(t, n.Image().Keys().Scram(rec.ID()), rec.Encode())
	}
	notes := userNotes(&source.Config{}, 1, nil, usersOnlyHere(n.Image(), []source.ScramUser{{User: "current"}},
		[]string{"User:broker"}))
	if len(notes) != 2 || notes[1].Level != verdict.Warn || !strings.HasSuffix(notes[1].Detail, "here: former") {
		t.Error(notes)
	}
}

func TestTheCheckFailsIfNothingShowsARevokedPassword(t *testing.T) {
	for mechanism, want := range map[string]bool{"PLAIN": true, "SCRAM-SHA-512": true, "GSSAPI": false} {
		notes := userNotes(&source.Config{SASL: &source.SASLConfig{Mechanism: mechanism}}, 0, nil, []string{"shop"})
		fails := slices.ContainsFunc(notes, func(n verdict.Note) bool {
			return n.Level == verdict.Fail && n.ID == "passwords-unchecked" && strings.Contains(n.Detail, "shop")
		})
		if fails != want {
			t.Errorf("with %s, the notes are %v", mechanism, notes)
		}
	}
}
