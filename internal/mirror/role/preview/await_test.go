package preview

import (
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/testkit/mirrortest"
)

// TestAPartComesBeforeItsMirror: a broker that is asked for its part of a verb may see
// the mirror a moment later than who asks.
func TestAPartComesBeforeItsMirror(t *testing.T) {
	n := mirrortest.NewNode(t, 1)
	m := mirrortest.NewEnv(t, host.Options{Node: n})
	time.AfterFunc(20*time.Millisecond, func() {
		n.Put(t, meta.KeysOf(mirrortest.ClusterID).Mirror("m"), meta.MirrorRecord{Name: "m", Want: meta.WantCreated, Bootstrap: []string{"h:1"}}.Encode())
	})
	image, e := awaitMirror(t.Context(), m, "m")
	if e == nil || e.Record.Name != "m" {
		t.Fatalf("%+v of revision %d", e, image.Revision())
	}
}
