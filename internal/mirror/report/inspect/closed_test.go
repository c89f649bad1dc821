package inspect

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
)

// openKafka denies only the topics that have an ACL.
type openKafka struct {
	Client
	acls    []source.ACL
	missing []string
}

func (k openKafka) Config() *source.Config                     { return &source.Config{} }
func (k openKafka) ACLs(context.Context) ([]source.ACL, error) { return k.acls, nil }

func (k openKafka) MissingCapabilities(context.Context, ...source.Capability) ([]string, error) {
	return k.missing, nil
}

func (k openKafka) Metadata(_ context.Context, topics []string) (*source.Metadata, error) {
	md := &source.Metadata{Topics: make([]source.Topic, len(topics))}
	for i, name := range topics {
		md.Topics[i].Name = name
		for _, e := range k.acls {
			if strings.HasPrefix(name, e.Name) {
				md.Topics[i].Code = errcode.TopicAuthorizationFailed
			}
		}
	}
	return md, nil
}

func TestClosedTopicsGetExactGrants(t *testing.T) {
	var k openKafka
	closeTo := func(pattern int8, name string) {
		k.acls = append(k.acls, source.ACL{Resource: int8(acl.Topic), Pattern: pattern, Name: name, Principal: "User:app"})
	}
	closeTo(int8(acl.Prefixed), "pay.")
	closeTo(int8(acl.Literal), "excluded")
	for i := range source.NamesPerGrant + 1 {
		closeTo(int8(acl.Literal), fmt.Sprint("t", i))
	}
	found, err := Source(t.Context(), k, Scope{Includes: func(name string) bool { return name != "excluded" }}, config.Default())
	if err != nil {
		t.Fatal(err)
	}
	notes := found.Notes
	if len(notes) < 2 || notes[0].Kind != verdict.Hidden {
		t.Fatalf("%+v", notes)
	}
	command, comment, _ := strings.Cut(notes[0].Fix, "#")
	if strings.Count(command, "--topic t") != source.NamesPerGrant || !strings.Contains(comment, "1 more") {
		t.Error(notes[0].Fix)
	}
	if !strings.HasSuffix(notes[1].Fix, "--resource-pattern-type prefixed --topic pay.") {
		t.Error(notes[1].Fix)
	}
}
