package wire

import (
	"bytes"
	"slices"
	"testing"
)

// FuzzOwnMessages checks that every request and response with a decoder in this package
// encodes to something stable.
func FuzzOwnMessages(f *testing.F) {
	type message interface {
		AppendTo([]byte) []byte
		ReadFrom([]byte) error
	}
	apis := slices.Concat(ownAPIs[:], draftAPIs[:])
	empty := func(i uint8) message {
		req := NewRequest(apis[int(i/2)%len(apis)].Key)
		if i%2 == 0 {
			return req
		}
		return req.ResponseKind()
	}
	for i := range uint8(2 * len(apis)) {
		f.Add(i, empty(i).AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, i uint8, body []byte) {
		first, second := empty(i), empty(i)
		if first.ReadFrom(body) != nil {
			return
		}
		encoded := first.AppendTo(nil)
		if err := second.ReadFrom(encoded); err != nil || !bytes.Equal(second.AppendTo(nil), encoded) {
			t.Errorf("%T %+v became %+v: %v", first, first, second, err)
		}
	})
}
