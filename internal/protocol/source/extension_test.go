package source

import (
	"errors"
	"slices"
	"testing"
	"time"

	"tidemark/internal/protocol/wire"
)

func TestARequestWaitsForAsLongAsItIsExtended(t *testing.T) {
	respond := make(chan struct{}, 1)
	l := newLiar(t, func(l *liar, key, version int16, correlation []byte) []byte {
		if key != int16(wire.KeyMirrorVerb) {
			return l.honest(key, version, correlation)
		}
		<-respond
		return (&wire.MirrorVerbResponse{}).AppendTo(append(slices.Clone(correlation), 0))
	})
	defer close(respond)
	c := openTo(t, []string{l.ln.Addr().String()}, nil, Options{})
	m, err := c.Metadata(t.Context(), []string{})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []error{nil, ErrTimeout} {
		extensions := 0
		ctx := WithExtension(t.Context(), func() bool {
			extensions++
			if extensions == 2 && want == nil {
				respond <- struct{}{}
			}
			return extensions < 2 || want == nil
		})
		_, err := c.PeerVerb(ctx, m.Brokers[0].ID, "slow", nil, 500*time.Millisecond)
		if !errors.Is(err, want) || extensions < 2 {
			t.Errorf("%v after %d extensions, want %v", err, extensions, want)
		}
	}
}
