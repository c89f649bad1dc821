package tasks

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/testkit/mirrortest"
)

func TestAWorkerStartsNoOutdatedTask(t *testing.T) {
	node := mirrortest.NewNode(t, 1)
	w := NewWorker(mirrortest.NewEnv(t, host.Options{Node: node}), func(*host.Env) Copier { return nil })
	for _, c := range []struct {
		id       string
		revision meta.Revision
		driver   string
		sequence int
		starts   bool
	}{
		{"first", 5, "a", 1, true},
		{"same driver", 5, "a", 3, true},
		{"its overtaken task", 5, "a", 2, false},
		{"another driver of that revision", 5, "b", 1, true},
		{"earlier driver", 4, "c", 9, false},
		{"later driver", 6, "d", 1, true},
	} {
		q := poll{ID: c.id, Start: &Task{Kind: Quiesce, Revision: c.revision, Driver: c.driver, Sequence: c.sequence}}
		_, err := w.serve(t.Context(), peer.Header{Sender: localstate.ControllerOf(node.Image()), Mirror: "m"}, q)
		if started := err == nil; started != c.starts {
			t.Errorf("%s: started is %v: %v", c.id, started, err)
		}
	}
}
