//go:build linux

package seaweed

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
)

// Identity is an access key.
type Identity string

// The identities. Node, Reader and Pruner have the policies in deploy/archive, for every bucket. Those that begin
// with No have the node's without one permission, and the store does not know Stranger.
const (
	Admin    Identity = "admin"
	Node     Identity = "node"
	Reader   Identity = "reader"
	Pruner   Identity = "pruner"
	NoList   Identity = "no-list"
	NoPut    Identity = "no-put"
	NoGet    Identity = "no-get"
	Stranger Identity = "stranger"
)

const secret = "secret"

// Become sets the credentials of the processes that start, and the clients that make their first request, from now on.
func (s *Store) Become(identity Identity) {
	s.t.Setenv("AWS_ACCESS_KEY_ID", string(identity))
	s.t.Setenv("AWS_SECRET_ACCESS_KEY", secret)
}

// config returns the server's identities and policies, and a key service inside the server that creates keys on demand.
func (s *Store) config() []byte {
	type object = map[string]any
	identity := func(name Identity, key string, values ...string) object {
		return object{"name": name, "credentials": []object{{"accessKey": name, "secretKey": secret}}, key: values}
	}
	node := s.shippedPolicy("node-policy.json")
	without := func(action string) string { return strings.ReplaceAll(node, `"s3:`+action, `"s3:Not`+action) }
	identities, policies := []object{identity(Admin, "actions", "Admin")}, []object{}
	for name, policy := range map[Identity]string{
		Node: node, Pruner: s.shippedPolicy("prune-policy.json"), NoList: without("List"), NoPut: without("Put"), NoGet: without("Get"),
		Reader: s.shippedPolicy("read-policy.json"),
	} {
		identities, policies = append(identities, identity(name, "policyNames", string(name))), append(policies, object{"name": name, "content": policy})
	}
	text, err := json.Marshal(object{
		"identities": identities, "policies": policies,
		"kms": object{"default_provider": "local", "providers": object{"local": object{"type": "local", "enableOnDemandCreate": true}}},
	})
	s.check(err)
	return text
}

// shippedPolicy works from a package directly below test.
func (s *Store) shippedPolicy(file string) string {
	text, err := os.ReadFile(filepath.Join("..", "..", "deploy", "archive", file))
	s.check(err)
	return strings.NewReplacer("BUCKET", "*", "PREFIX", Prefix).Replace(string(text))
}
