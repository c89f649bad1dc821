package source

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"tidemark/internal/protocol/wire"
)

func TestALongPeerOperationDelaysNoOtherRequest(t *testing.T) {
	var calls atomic.Int32
	begun, finish := make(chan struct{}), make(chan struct{})
	l := newLiar(t, func(l *liar, key, version int16, correlation []byte) []byte {
		if key != int16(wire.KeyMirrorVerb) {
			return l.honest(key, version, correlation)
		}
		if calls.Add(1) == 1 {
			close(begun)
			<-finish
		}
		return (&wire.MirrorVerbResponse{}).AppendTo(append(slices.Clone(correlation), 0))
	})
	c := openTo(t, []string{l.ln.Addr().String()}, nil, Options{})
	m, err := c.Metadata(t.Context(), []string{})
	if err != nil {
		t.Fatal(err)
	}
	send := func(verb string) error {
		_, err := c.PeerVerb(t.Context(), m.Brokers[0].ID, verb, nil, 20*time.Second)
		return err
	}
	long := make(chan error)
	go func() { long <- send("promote") }()
	select {
	case <-begun:
	case err := <-long:
		t.Fatal(err)
	}
	for range 2 * peerVerbConnections {
		if err := send("status"); err != nil {
			t.Errorf("another operation: %v", err)
		}
	}
	if _, err := c.Metadata(t.Context(), []string{}); err != nil {
		t.Errorf("another request: %v", err)
	}
	close(finish)
	if err := <-long; err != nil {
		t.Errorf("the long operation: %v", err)
	}
}

func TestPeerOperationsShareAConnectionIfNoOtherIsAccepted(t *testing.T) {
	var full atomic.Bool
	l := newLiar(t, func(l *liar, key, version int16, correlation []byte) []byte {
		switch {
		case key == int16(wire.KeyMirrorVerb):
			return (&wire.MirrorVerbResponse{}).AppendTo(append(slices.Clone(correlation), 0))
		case full.Load():
			return nil
		}
		return l.honest(key, version, correlation)
	})
	c := openTo(t, []string{l.ln.Addr().String()}, nil, Options{})
	m, err := c.Metadata(t.Context(), []string{})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := c.PeerVerb(t.Context(), m.Brokers[0].ID, "status", nil, 20*time.Second); err != nil {
			t.Fatalf("at the limit: %v: %v", full.Load(), err)
		}
		full.Store(true)
		c.peerVerbs.take(m.Brokers[0].ID) // the open connection now counts as busy
	}
}
