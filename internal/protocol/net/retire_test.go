package net

import (
	"context"
	"io"
	"testing"

	"tidemark/internal/protocol/wire"
)

func TestARetiredConnectionGetsItsResponseAndEnds(t *testing.T) {
	for _, key := range []wire.Key{wire.KeyHeartbeat, wire.KeyProduce} {
		_, addr := start(t, Options{Handler: handlerFunc(func(ctx context.Context, req *wire.Request) (*wire.Response, error) {
			req.Conn.Retire()
			return echo(ctx, req)
		})}, Listener{})
		c := dial(t, addr)
		if _, err := c.Write(frame(key, 3, 7, nil)); err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(c); err != nil || len(got) < 8 || got[7] != 7 {
			t.Errorf("%s: %v, %v", key, got, err)
		}
	}
}
