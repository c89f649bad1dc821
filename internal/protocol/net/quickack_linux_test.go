package net

import (
	"crypto/tls"
	"net"
	"syscall"
	"testing"

	"tidemark/internal/protocol/wire"
)

func TestRequestInSmallTLSRecordsIsAcknowledgedAtOnce(t *testing.T) {
	cert, pool := selfSigned(t)
	s, _ := start(t, Options{Handler: handlerFunc(echo)}, Listener{})
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client := tls.Client(dial(t, listener.Addr().String()), &tls.Config{RootCAs: pool, ServerName: "localhost"})
	socket, err := listener.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	c := newConn(s, socket, Listener{TLS: &tls.Config{Certificates: []tls.Certificate{cert}}}, make(chan struct{}, 1))
	defer c.abort()
	go client.Handshake()
	raw, err := socket.SyscallConn()
	if err != nil || !c.handshake() {
		t.Fatal("no TLS connection: ", err)
	}
	// Linux enters this state after a response.
	raw.Control(func(fd uintptr) { syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 0) })
	request := frame(wire.KeyProduce, 3, 1, make([]byte, 500))
	send(t, client, request[:100])
	send(t, client, request[100:])
	if _, err := c.receive(); err != nil {
		t.Fatal(err)
	}
	raw.Control(func(fd uintptr) {
		if on, err := syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK); on != 1 {
			t.Error("acknowledgements are still delayed: ", err)
		}
	})
}
