package redirect

import (
	"context"
	"testing"

	"tidemark/internal/broker/clients"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/testkit/mirrortest"
)

type silentServer struct{}

func (silentServer) Drain() {}

func (silentServer) Handle(context.Context, *wire.Request) (*wire.Response, error) { return nil, nil }

func TestElectionsOfDifferentPartitionsCloseNoConnection(t *testing.T) {
	var now types.Millis
	clock := func() types.Millis { return now }
	image := mirrortest.NewNode(t, 1).Image
	s := New(Deps{Config: config.Route{Hook: "hook"}, Image: image, Now: clock})
	isClosed := false
	req := &wire.Request{Key: wire.KeyHeartbeat, Conn: &wire.Conn{Retire: func() { isClosed = true }}}
	if _, err := clients.New(image, clock).Wrap(silentServer{}).Handle(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	for i, partition := range []int32{0, 1, 2, 1} {
		now += misdirectedFor
		s.Misdirected(t.Context(), req, meta.PartitionID{Topic: mirrortest.TopicID, Number: partition})
		if isClosed != (i == 3) {
			t.Errorf("after error %d, closed: %t", i, isClosed)
		}
	}
}
