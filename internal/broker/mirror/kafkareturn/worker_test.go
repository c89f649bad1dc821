package kafkareturn

import (
	"encoding/json"
	"testing"

	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/broker/mirror/peer"
	"tidemark/internal/core/meta"
	"tidemark/internal/testkit/mirrortest"
)

func TestAWorkerStartsNoOutdatedTask(t *testing.T) {
	node := mirrortest.NewNode(t, 1)
	w := newWorker(mirrortest.NewEnv(t, host.Options{Node: node}))
	for _, c := range []struct {
		id       string
		revision meta.Revision
		starts   bool
	}{{"first", 5, true}, {"same driver", 5, true}, {"earlier driver", 4, false}, {"later driver", 6, true}} {
		body, err := json.Marshal(poll{ID: c.id, Start: &task{Kind: taskQuiesce, Revision: c.revision}})
		if err != nil {
			t.Fatal(err)
		}
		_, err = w.serve(t.Context(), peer.Request{Broker: controllerOf(node.Image()), Mirror: "m", Return: body})
		if started := err == nil; started != c.starts {
			t.Errorf("%s: started is %v: %v", c.id, started, err)
		}
	}
}
