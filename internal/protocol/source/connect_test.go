package source

import (
	"encoding/binary"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The connection's reader fails it while the caller is still setting it up, which the race detector checks too.
func TestAConnectionThatBreaksDuringItsSetupIsReplaced(t *testing.T) {
	var isRepaired atomic.Bool
	broker := newLiar(t, func(l *liar, key, version int16, correlation []byte) []byte {
		response := l.honest(key, version, correlation)
		if isRepaired.Load() || key != kmsg.Metadata.Int16() {
			return response
		}
		frame := append(binary.BigEndian.AppendUint32([]byte("RAW"), uint32(len(response))), response...)
		return append(frame, "HTTP/1.1 400 Bad Request\r\n\r\n"...)
	})
	address := broker.ln.Addr().String()
	c := openTo(t, []string{address}, nil, Options{})
	for range 100 {
		cn, err := c.connection(t.Context(), address, purposeRequests)
		if err != nil {
			t.Fatal(err)
		}
		<-cn.ctx.Done()
	}
	isRepaired.Store(true)
	if _, err := c.Metadata(t.Context(), nil); err != nil {
		t.Errorf("the repaired broker is not reached: %v", err)
	}
}
