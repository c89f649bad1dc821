package metasync

import (
	"slices"
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

// TestCompareACLs: what is added, taken away, and left alone.
func TestCompareACLs(t *testing.T) {
	r := newTestSyncer(t, host.Options{Node: mirrortest.NewNode(t, 0)}, "m", nil)
	keys := meta.KeysOf("c")
	own, copied, old, others := mirrortest.ACL("own", "User:a", acl.Read, acl.Allow), mirrortest.ACL("copied", "User:a", acl.Read, acl.Allow), mirrortest.ACL("old", "User:a", acl.Read, acl.Deny), mirrortest.ACL("others", "User:a", acl.Read, acl.Allow)
	var kvs []meta.KV
	for b, mirror := range map[acl.Binding]string{own: "", copied: "m", old: "m", others: "another"} {
		kvs = append(kvs, meta.KV{Key: keys.ACL(b), Value: meta.NewACLRecord(b, mirror).Encode(), CreateRevision: 2, ModRevision: 2})
	}
	image, _ := meta.Load("c", kvs, 2)
	f, err := mirrorconfig.NewACLFilter([]string{"*"}, []string{"*;left-out"})
	if err != nil {
		t.Fatal(err)
	}
	listed := func(b acl.Binding) source.ACL {
		return source.ACL{Resource: int8(b.Resource), Pattern: int8(b.Pattern), Name: b.Name, Principal: b.Principal, Host: b.Host, Operation: int8(b.Operation), Permission: int8(b.Permission)}
	}
	fresh, leftOut := mirrortest.ACL("fresh", "User:a", acl.Write, acl.Allow), mirrortest.ACL("left-out", "User:a", acl.Write, acl.Allow)
	strange := listed(fresh)
	strange.Resource = 99
	d := r.compareACLs(image, f, []source.ACL{listed(own), listed(copied), listed(fresh), listed(fresh), listed(leftOut), strange})
	if !slices.Equal(d.add, []acl.Binding{fresh}) || !slices.Equal(d.remove, []acl.Binding{old}) || d.copied != 2 || d.foreign != 1 || d.leftOut != 1 || d.unknown != 1 {
		t.Errorf("%+v", d)
	}
	if text := d.text(); text != "2 copied, 1 not managed by this mirror, 1 left out by the filters" {
		t.Error(text)
	}
	d.unenforced = true
	if text := d.text(); text != "2 copied, 1 not managed by this mirror, 1 left out by the filters, not enforced by this node (authorizer=off)" {
		t.Error(text)
	}
}
