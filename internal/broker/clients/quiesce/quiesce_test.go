package quiesce

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/protocol/wire"
)

// slowServer takes a second for each request.
type slowServer struct{ handled []wire.Key }

func (s *slowServer) Handle(_ context.Context, req *wire.Request) (*wire.Response, error) {
	<-time.After(time.Second)
	s.handled = append(s.handled, req.Key)
	return nil, nil
}

func (*slowServer) Drain() {}

func TestAClosedGateFinishesAppendsAndLetsFollowersFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &slowServer{}
		gate, results := Wrap(server), make(chan error)
		send := func(key wire.Key) {
			req := new(wire.Request)
			req.Key = key
			go func() {
				_, err := gate.Handle(t.Context(), req)
				results <- err
			}()
			synctest.Wait()
		}
		send(wire.KeyProduce)
		if err := gate.Close(t.Context(), func() {}); err != nil || len(server.handled) != 1 || <-results != nil {
			t.Fatalf("closed with %v after %v", err, server.handled)
		}
		send(wire.KeyProduce)
		send(wire.KeyCreateTopics)
		send(wire.KeyFetch)
		if err := <-results; err != nil {
			t.Fatal(err)
		}
		gate.Drain()
		for range 2 {
			if err := <-results; !errors.Is(err, errStopping) {
				t.Errorf("a held request ended with %v", err)
			}
		}
		if len(server.handled) != 2 || server.handled[1] != wire.KeyFetch {
			t.Errorf("handled %v", server.handled)
		}
	})
}
