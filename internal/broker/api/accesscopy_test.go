package api

import (
	"strings"
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/control"
)

func TestAShortenedCopyDoesNotEscapeTheDenialOfItsOriginal(t *testing.T) {
	short, long := "secret", strings.Repeat("s", 249)
	w := newWorld(t).guarded("allow READ TOPIC prefixed s", "deny READ TOPIC literal "+long)
	mayRead := func(principal, original string) bool {
		name := control.CopyName("old.", original)
		return w.server.Access.decide(w.image.ACLs(), question{principal: principal, op: acl.Read, resource: acl.Topic,
			name: name, original: strings.TrimPrefix(name, "old."), namespace: name})
	}
	if !mayRead("User:alice", short) || mayRead("User:alice", long) || !mayRead("User:root", long) {
		t.Error("only a super user may read the shortened copy, and alice the other one")
	}
}
