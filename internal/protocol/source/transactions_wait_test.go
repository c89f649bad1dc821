package source

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/protocol/wire"
)

func TestAWaitingMarkerDelaysNoOtherRequest(t *testing.T) {
	begun, finish := make(chan struct{}), make(chan struct{})
	l := newLiar(t, func(l *liar, key, version int16, correlation []byte) []byte {
		header := append(slices.Clone(correlation), 0)
		switch wire.Key(key) {
		case wire.KeyWriteTxnMarkers:
			close(begun)
			<-finish
			return (&kmsg.WriteTxnMarkersResponse{Version: version}).AppendTo(header)
		case wire.KeyAddPartitionsToTxn:
			return (&kmsg.AddPartitionsToTxnResponse{Version: version, ErrorCode: 1}).AppendTo(header)
		}
		return l.honest(key, version, correlation)
	})
	c := openTo(t, []string{l.ln.Addr().String()}, nil, Options{})
	m, err := c.Metadata(t.Context(), []string{})
	if err != nil {
		t.Fatal(err)
	}
	written := make(chan error)
	go func() {
		_, err := c.WriteTxnMarkers(t.Context(), m.Brokers[0].ID, nil)
		written <- err
	}()
	select {
	case <-begun:
	case err := <-written:
		t.Fatal(err)
	}
	if _, err := c.AddPartitionsToTxn(t.Context(), m.Brokers[0].ID, TxnMember{ID: "id"}); err != nil {
		t.Errorf("another transaction: %v", err)
	}
	if _, err := c.Metadata(t.Context(), []string{}); err != nil {
		t.Errorf("another request: %v", err)
	}
	close(finish)
	if err := <-written; err != nil {
		t.Errorf("the marker: %v", err)
	}
}
