package net

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func TestAServerThatTurnsClientsAwayLooksStopped(t *testing.T) {
	s := NewServer(Options{Handler: handlerFunc(echo)})
	// On an address of its own, no other test takes the port while it is free.
	bound, err := s.Listen(Listener{Address: "127.0.0.86:0"})
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		t.Skip("this system has only one loopback address")
	}
	if err != nil {
		t.Fatal(err)
	}
	defer s.Shutdown(t.Context())
	for range 2 {
		c := dial(t, bound.String())
		send(t, c, heartbeat(1))
		wantAnswer(t, c, 1)

		s.TurnAway()
		wantClosed(t, c)
		if _, err := net.Dial("tcp", bound.String()); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("a new connection gets %v", err)
		}
		other, err := net.Listen("tcp", bound.String())
		if err != nil {
			t.Fatal(err)
		}
		if s.Resume() == nil {
			t.Error("the server resumes without its port")
		}
		if err := errors.Join(other.Close(), s.Resume()); err != nil {
			t.Fatal(err)
		}
	}
}
