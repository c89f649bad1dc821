package mirrorconfig

import (
	"errors"
	"slices"
	"testing"

	"tidemark/internal/core/acl"
)

func TestACLFilter(t *testing.T) {
	cluster := acl.Binding{Resource: acl.Cluster, Pattern: acl.Literal, Name: acl.ClusterName, Principal: "User:broker", Host: "*", Operation: acl.ClusterAction, Permission: acl.Allow}
	orders := acl.Binding{Resource: acl.Topic, Pattern: acl.Literal, Name: "orders", Principal: "User:alice", Host: "*", Operation: acl.Read, Permission: acl.Allow}
	denied := acl.Binding{Resource: acl.Topic, Pattern: acl.Literal, Name: "bills", Principal: "User:CN=bob,O=Acme", Host: "*", Operation: acl.Write, Permission: acl.Deny}
	f := func(name string, include, exclude []string, want ...acl.Binding) {
		t.Helper()
		filter, err := NewACLFilter(include, exclude)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var got []acl.Binding
		for _, b := range []acl.Binding{cluster, orders, denied} {
			if filter.Copies(b) {
				got = append(got, b)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
	f("nothing", nil, nil)
	f("everything", []string{"*"}, nil, cluster, orders, denied)
	f("by default the source's brokers aren't brokers here", []string{"*"}, []string{"CLUSTER;*;CLUSTER_ACTION"}, orders, denied)
	f("resource", []string{"topic"}, nil, orders, denied)
	f("name", []string{"TOPIC;ord.*"}, nil, orders)
	f("a name is whole", []string{"TOPIC;ord"}, nil)
	f("permission", []string{"*;*;*;DENY"}, nil, denied)
	f("principal", []string{`*;*;*;*;User:CN=.*\x2cO=Acme`}, nil, denied)
	f("two rules, exclude wins", []string{"TOPIC;orders", "TOPIC;bills"}, []string{"*;bills"}, orders)
	for _, rule := range []string{"QUEUE", "TOPIC;(", "TOPIC;*;EAT", "TOPIC;*;*;MAYBE", "a;b;c;d;e;f"} {
		if _, err := NewACLFilter([]string{rule}, nil); !errors.Is(err, ErrSpec) {
			t.Errorf("%q: %v, want ErrSpec", rule, err)
		}
	}
}
