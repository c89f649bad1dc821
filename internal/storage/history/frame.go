package history

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"

	"tidemark/internal/core/types"
)

const (
	journalMagic = "tidemark history 1\n"
	headerBytes  = 12 // length, CRC-32 of the length, CRC-32 of the payload
)

var errDamaged = errors.New("the history's journal is damaged")

// frameWriter encodes the frames of one file. A key is spelled out once, and numbered from then on.
type frameWriter struct{ numbers map[string]uint64 }

func (w *frameWriter) frame(at types.Millis, keys []string, values map[string]string) []byte {
	b := binary.AppendVarint(make([]byte, headerBytes), int64(at))
	for _, key := range keys {
		n := w.numbers[key]
		if b = binary.AppendUvarint(b, n); n == 0 {
			w.numbers[key] = uint64(len(w.numbers)) + 1
			b = appendText(b, key)
		}
		b = appendText(b, values[key])
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-headerBytes))
	binary.BigEndian.PutUint32(b[4:], crc32.ChecksumIEEE(b[:4]))
	binary.BigEndian.PutUint32(b[8:], crc32.ChecksumIEEE(b[headerBytes:]))
	return b
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// decoder reads varints and texts. After the first fault it returns zeros.
type decoder struct {
	rest []byte
	bad  bool
}

func (d *decoder) more() bool { return len(d.rest) > 0 }

func (d *decoder) skip(n int) {
	if n <= 0 {
		d.rest, d.bad = nil, true
		return
	}
	d.rest = d.rest[n:]
}

func (d *decoder) int() int64 {
	v, n := binary.Varint(d.rest)
	d.skip(n)
	return v
}

func (d *decoder) uint() uint64 {
	v, n := binary.Uvarint(d.rest)
	d.skip(n)
	return v
}

func (d *decoder) text() string {
	n := d.uint()
	if n > uint64(len(d.rest)) {
		d.skip(0)
		return ""
	}
	text := string(d.rest[:n])
	d.rest = d.rest[n:]
	return text
}

// replay applies a file's frames up to a time, and returns the time of the last one applied, or 0.
// It ignores a last frame that a crash left incomplete. With errDamaged it returns what precedes the damage.
func replay(file []byte, until types.Millis) (state map[string]string, last types.Millis, err error) {
	state = map[string]string{}
	last, err = eachEntry(file, until, func(_ types.Millis, key, value string) {
		if value == "" {
			delete(state, key)
		} else {
			state[key] = value
		}
	})
	return state, last, err
}

// eachEntry calls f for the entries that replay applies. An empty value is a deletion.
func eachEntry(file []byte, until types.Millis, f func(at types.Millis, key, value string)) (last types.Millis, err error) {
	rest, ok := bytes.CutPrefix(file, []byte(journalMagic))
	if !ok && len(file) > len(journalMagic) {
		return 0, errDamaged
	}
	var keys []string
	for ok && len(rest) >= headerBytes {
		size := int(binary.BigEndian.Uint32(rest))
		switch {
		case len(bytes.TrimLeft(rest, "\x00")) == 0:
			return last, nil
		case crc32.ChecksumIEEE(rest[:4]) != binary.BigEndian.Uint32(rest[4:]):
			return last, errDamaged
		case size > len(rest)-headerBytes:
			return last, nil
		}
		d := decoder{rest: rest[headerBytes:][:size]}
		if crc32.ChecksumIEEE(d.rest) != binary.BigEndian.Uint32(rest[8:]) {
			return last, errDamaged
		}
		at := types.Millis(d.int())
		if at > until {
			break
		}
		keys = readFrame(&d, keys, func(key, value string) { f(at, key, value) })
		if d.bad {
			return last, errDamaged
		}
		last, rest = at, rest[headerBytes+size:]
	}
	return last, nil
}

func readFrame(d *decoder, keys []string, f func(key, value string)) []string {
	for d.more() {
		n := d.uint()
		if n == 0 {
			keys = append(keys, d.text())
			n = uint64(len(keys))
		}
		value := d.text()
		switch {
		case d.bad || n > uint64(len(keys)):
			d.skip(0)
		default:
			f(keys[n-1], value)
		}
	}
	return keys
}
