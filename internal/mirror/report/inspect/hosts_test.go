package inspect

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
)

func readFrom(permission acl.Permission, host string) acl.Binding {
	return acl.Binding{Resource: acl.Topic, Pattern: acl.Literal, Name: "t", Principal: "User:app", Host: host,
		Operation: acl.Read, Permission: permission}
}

func standbyWith(list ...acl.Binding) Standby {
	var stored []meta.KV
	for _, b := range list {
		stored = append(stored, meta.KV{
			Key: meta.KeysOf("c").ACL(b), Value: meta.NewACLRecord(b, "").Encode(), CreateRevision: 1, ModRevision: 1,
		})
	}
	image, _ := meta.Load("c", stored, 1)
	return Standby{Mirror: "m", Config: config.Default(), Image: image,
		Names: map[acl.ResourceType][]string{acl.Topic: {"t"}}, Copies: func(acl.Binding) bool { return true }}
}

// findingsOf returns the ids of notes without their hashes.
func findingsOf(notes []verdict.Note) string {
	var ids []string
	for _, n := range notes {
		ids = append(ids, n.ID[:strings.LastIndexByte(n.ID, '-')])
	}
	return strings.Join(ids, " ")
}

func TestADenialThatOverlapsAGrantIsAFinding(t *testing.T) {
	grant := readFrom(acl.Allow, "10.1.0.0/16")
	for denied, want := range map[string]string{
		"10.0.0.0/8": "denied-here", "10.1.2.0/24": "denied-here", "10.1.2.3": "denied-here", "10.2.0.0/16": "",
	} {
		here := standbyWith(grant, readFrom(acl.Deny, denied))
		if got := findingsOf(Access{bindings: bindings{grant}}.Compare(here)); got != want {
			t.Errorf("a DENY for %s: %q, want %q", denied, got, want)
		}
	}
}

func TestRangesAroundTheBalancer(t *testing.T) {
	for hosts, want := range map[string]string{
		"10.0.0.5/32":             "balancer-only",
		"10.0.0.0/24":             "some-hosts",
		"10.9.0.0/16":             "some-hosts",
		"10.0.0.0/24 10.9.0.0/16": "",
	} {
		var grants bindings
		for host := range strings.FieldsSeq(hosts) {
			grants = append(grants, readFrom(acl.Allow, host))
		}
		here := standbyWith(grants...)
		here.Config.Route.Hook = "hook"
		here.Config.Route.Addresses = []string{"10.0.0.5:9092"}
		if got := findingsOf(Access{bindings: grants}.CompareHosts(t.Context(), here)); got != want {
			t.Errorf("grants for %s: %q, want %q", hosts, got, want)
		}
	}
}

func TestRangesThatTheSourceIgnoresAreAFinding(t *testing.T) {
	old := openKafka{missing: []string{string(source.EnforcesACLRanges)}}
	for _, c := range []struct {
		kafka openKafka
		host  string
		want  bool
	}{{old, "10.0.0.0/8", true}, {old, "10.0.0.1", false}, {openKafka{}, "10.0.0.0/8", false}} {
		c.kafka.acls = []source.ACL{{Resource: int8(acl.Group), Pattern: int8(acl.Literal), Name: "g", Host: c.host}}
		found, err := Source(t.Context(), c.kafka, Scope{Includes: func(string) bool { return true }}, config.Default())
		if err != nil {
			t.Fatal(err)
		}
		isFinding := func(n verdict.Note) bool { return strings.HasPrefix(n.ID, "address-ranges-") }
		if slices.ContainsFunc(found.Notes, isFinding) != c.want {
			t.Errorf("%s, at a source that lacks %q: %+v", c.host, c.kafka.missing, found.Notes)
		}
	}
}
