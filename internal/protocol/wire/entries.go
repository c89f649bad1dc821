package wire

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
)

// EntriesMax bounds the array elements and tagged fields of one request, at all depths together.
// An entry can take one byte on the wire and hundreds once it is decoded and has a response.
const EntriesMax = 500_000

// tagBytesPerEntry charges for the content of a tagged field, which may hold further tags.
const tagBytesPerEntry = 32

// ErrTooManyEntries is a request above EntriesMax.
var ErrTooManyEntries = fmt.Errorf("%w: more than %d entries", ErrMalformed, EntriesMax)

// Entries counts what Decode would allocate, without allocating. It covers every API in Kafka's
// table. This package's own messages bound their arrays as they decode.
func (r *Request) Entries() (int, error) {
	w := walker{rest: r.Body}
	switch {
	case r.Key == KeyMirrorVerb: // carries JSON
		w.count(bytes.Count(r.Body, []byte("{")) + bytes.Count(r.Body, []byte(","))/16)
	case uint(r.Key) < uint(len(layouts)) && uint(r.Version) < uint(len(layouts[r.Key])):
		w.flexible = apiByKey[r.Key].IsFlexible(r.Version)
		w.walk(layouts[r.Key][r.Version]())
	}
	return w.entries, w.err
}

// walker skips over a request's body. The first error stays.
type walker struct {
	rest     []byte
	flexible bool
	entries  int
	err      error
}

func (w *walker) walk(l *layout) {
	switch l.kind {
	case layoutFixed:
		w.take(l.size)
	case layoutBytes:
		value := w.take(w.length(l.size))
		isString := l.size == 2
		if isString && len(value) > math.MaxInt16 { // as in Kafka: coordinators store strings with a 16-bit length
			w.fail(ErrMalformed)
		}
	case layoutNullable:
		if b := w.take(1); b != nil && int8(b[0]) != -1 {
			w.walk(&l.parts[0])
		}
	case layoutArray:
		for n := w.count(w.length(l.size)); n > 0 && w.err == nil; n-- {
			w.walk(&l.parts[0])
		}
	case layoutStruct:
		for i := range l.parts {
			w.walk(&l.parts[i])
		}
		if !w.flexible {
			return
		}
		for n := w.count(w.uvarint()); n > 0 && w.err == nil; n-- {
			w.uvarint()
			w.count(len(w.take(w.uvarint())) / tagBytesPerEntry)
		}
	}
}

func (w *walker) fail(err error) {
	if w.rest = nil; w.err == nil {
		w.err = err
	}
}

func (w *walker) count(n int) int {
	if w.entries += n; w.entries > EntriesMax {
		w.fail(ErrTooManyEntries)
	}
	return n
}

func (w *walker) take(n int) (b []byte) {
	if n > len(w.rest) {
		w.fail(ErrMalformed)
		return nil
	}
	b, w.rest = w.rest[:n], w.rest[n:]
	return b
}

func (w *walker) uvarint() int {
	v, n := binary.Uvarint(w.rest)
	if n <= 0 || v > math.MaxInt32 {
		w.fail(ErrMalformed)
		return 0
	}
	w.rest = w.rest[n:]
	return int(v)
}

// length reads a length prefix; null counts as empty.
func (w *walker) length(size int) int {
	if w.flexible {
		return max(w.uvarint()-1, 0)
	}
	switch b := w.take(size); len(b) {
	case 2:
		return max(int(int16(binary.BigEndian.Uint16(b))), 0)
	case 4:
		return max(int(int32(binary.BigEndian.Uint32(b))), 0)
	}
	return 0
}
