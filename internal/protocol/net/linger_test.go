package net

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"

	"tidemark/internal/protocol/wire"
	"tidemark/internal/testkit/await"
)

func TestEndingAConnectionDoesNotResetIt(t *testing.T) {
	for _, ending := range []string{"retire", "shutdown", "last response", "handler error"} {
		for _, secure := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, TLS %t", ending, secure), func(t *testing.T) { endBusyProducer(t, ending, secure) })
		}
	}
}

func endBusyProducer(t *testing.T, ending string, secure bool) {
	entered, proceed := make(chan *wire.Conn, 1), make(chan struct{})
	handler := handlerFunc(func(ctx context.Context, req *wire.Request) (*wire.Response, error) {
		resp, err := echo(ctx, req)
		switch {
		case req.CorrelationID == 1:
			entered <- req.Conn
			<-proceed
		case req.CorrelationID == 2 && ending == "handler error":
			return nil, errors.New("close")
		default:
			t.Errorf("request %d was handled", req.CorrelationID)
		}
		if ending == "last response" {
			resp.EndConnection()
		}
		return resp, err
	})
	cert, pool := selfSigned(t)
	var l Listener
	if secure {
		l.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
	}
	s, addr := start(t, Options{Handler: handler}, l)
	socket := dial(t, addr)
	var c net.Conn = socket
	if secure {
		c = tls.Client(c, &tls.Config{RootCAs: pool, ServerName: "localhost"})
	}
	write := func(correlation int32, size int) []byte {
		return frame(wire.KeyProduce, 3, correlation, make([]byte, size))
	}
	send(t, c, write(1, 10))
	conn := <-entered
	send(t, c, slices.Concat(write(2, 10), write(3, 40_000)))
	switch ending {
	case "retire":
		conn.Retire()
	case "shutdown":
		go func() { _ = s.Shutdown(t.Context()) }()
		await.True(t, "the shutdown to begin", s.draining.Load)
	}
	close(proceed)
	wantAnswer(t, c, 1)
	if _, err := io.Copy(io.Discard, socket); err != nil {
		t.Errorf("the connection ended with %v", err)
	}
	send(t, c, write(4, 10))
}
