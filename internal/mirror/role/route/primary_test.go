package route

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/testkit/mirrortest"
)

func TestAReturnOfTopicsThatWereNeverMirroredMakesKafkaThePrimary(t *testing.T) {
	n := mirrortest.NewNode(t, 1)
	n.Put(t, meta.KeysOf(mirrortest.ClusterID).Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
	for phase, want := range map[meta.ReturnPhase]string{meta.ReturnCopying: meta.RouteStandby, meta.ReturnMirroring: meta.RouteSource} {
		rec := &meta.MirrorRecord{
			Name: "without-topics", Want: meta.WantStopped, Return: &meta.Return{Phase: phase, Topics: []meta.ReturnTopic{{Name: "t"}}},
		}
		if got := primary(n.Image(), rec); got != want {
			t.Errorf("in the phase %s, the primary is the %s, want the %s", phase, got, want)
		}
	}
}
