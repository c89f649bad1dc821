package partition

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/testkit/mirrortest"
)

func TestOnlyAStoppedMirrorWithMirroredPartitionsIsFailingOver(t *testing.T) {
	for _, c := range []struct {
		mirror, want string
		failingOver  bool
	}{{"m", meta.WantStopped, true}, {"m", meta.WantRunning, false}, {"other", meta.WantStopped, false}} {
		n := mirrortest.NewNode(t, 1) // its partition follows mirror m
		n.Put(t, n.Image().Keys().Mirror(c.mirror), meta.MirrorRecord{Name: c.mirror, Want: c.want, StartID: "s", Bootstrap: []string{"h:1"}}.Encode())
		if got := isFailingOver(n.Image()); got != c.failingOver {
			t.Errorf("mirror %s is %s: got %t", c.mirror, c.want, got)
		}
	}
}
