package mirror

import (
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/testkit/mirrortest"
)

// TestAMirrorTakesNothingOfAnEarlierOne: made again under the name of one that was deleted,
// with another source, a mirror took away what the first had copied: it guards what was failed over.
func TestAMirrorTakesNothingOfAnEarlierOne(t *testing.T) {
	n := mirrortest.NewNode(t, 0)
	keys := meta.KeysOf(mirrortest.ClusterID)
	guard := mirrortest.ACL("orders", "User:a", acl.Write, acl.Deny)
	n.Put(t, keys.ACL(guard), meta.NewACLRecord(guard, "m").Encode())
	m := newTestMirrors(t, host.Options{Node: n, Config: config.Default()})
	if err := m.Create(t.Context(), mirrorconfig.Spec{Name: "m", Bootstrap: []string{"h:1"}}); err != nil {
		t.Fatal(err)
	}
	e, kept := n.Image().ACLs().Entry(guard)
	if _, ok := n.Image().Mirror("m"); !ok || !kept || e.Record.Mirror == "m" {
		t.Errorf("made %t, the earlier ACL is %+v", ok, e)
	}
}
