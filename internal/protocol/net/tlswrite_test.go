package net

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
)

func TestTLSRecordsShareAWriteThatCloseInterrupts(t *testing.T) {
	cert, pool := selfSigned(t)
	near, far := net.Pipe()
	server := newBatchingTLS(near, &tls.Config{Certificates: []tls.Certificate{cert}, SessionTicketsDisabled: true})
	failed := make(chan error)
	go func() {
		err := server.Handshake()
		for err == nil {
			_, err = server.Write(make([]byte, 100_000))
		}
		failed <- err
	}()
	if err := tls.Client(far, &tls.Config{RootCAs: pool, ServerName: "localhost"}).Handshake(); err != nil {
		t.Fatal(err)
	}
	if n, err := far.Read(make([]byte, 200_000)); n < 100_000 {
		t.Errorf("the first write has %d bytes: %v", n, err)
	}
	if _, err := far.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	server.Close()
	if err := <-failed; err != io.ErrClosedPipe {
		t.Errorf("the blocked write returned %v", err)
	}
}
