package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// roomyBuffer lets the zstd decoder use its assembly path, and lz4 decode without a copy: each
// does so only if its largest block fits.
const roomyBuffer = 256 << 10

// decompressUpTo writes at most limit bytes into the scratch's buffer.
func (s *Scratch) decompressUpTo(c Codec, src []byte, limit int) ([]byte, error) {
	if s.borrowed && cap(s.decoded) < roomyBuffer {
		s.decoded = make([]byte, 0, roomyBuffer)
	}
	var err error
	switch c {
	case Gzip:
		s.decoded, err = gunzip(s.decoded[:0], src, limit)
	case Snappy:
		s.decoded, err = unsnappy(s.decoded[:0], src, limit)
	case LZ4:
		s.decoded, err = unlz4(s.decoded[:0], src, limit)
	case Zstd:
		s.decoded, err = unzstd(s.decoded[:0], src, limit)
	default:
		return nil, fmt.Errorf("%w: %s", ErrInvalidRecord, c)
	}
	if err != nil {
		if !errors.Is(err, ErrTooLarge) {
			err = fmt.Errorf("%w: %s: %w", ErrCorrupt, c, err)
		}
		return nil, err
	}
	return s.decoded, nil
}

func errDecodedTooLarge(limit int) error {
	return fmt.Errorf("%w: more than %d bytes decompressed", ErrTooLarge, limit)
}

// readBounded appends all of r to dst, at most limit bytes.
func readBounded(dst []byte, r io.Reader, limit int) ([]byte, error) {
	for {
		if len(dst) == cap(dst) {
			if len(dst) >= limit {
				return dst, probeEnd(r, limit)
			}
			dst = grow(dst, min(limit, max(4096, 2*cap(dst))))
		}
		n, err := r.Read(dst[len(dst):min(cap(dst), limit)])
		dst = dst[:len(dst)+n]
		if errors.Is(err, io.EOF) {
			return dst, nil
		}
		if err != nil {
			return dst, err
		}
		if len(dst) >= limit {
			return dst, probeEnd(r, limit)
		}
	}
}

// probeEnd tells whether r ends exactly at the limit.
func probeEnd(r io.Reader, limit int) error {
	var one [1]byte
	n, err := io.ReadFull(r, one[:])
	switch {
	case n > 0:
		return errDecodedTooLarge(limit)
	case errors.Is(err, io.EOF):
		return nil
	}
	return err
}

func grow(dst []byte, size int) []byte {
	b := make([]byte, len(dst), size)
	copy(b, dst)
	return b
}

var gzipReaders = sync.Pool{New: func() any { return new(gzip.Reader) }}

func gunzip(dst, src []byte, limit int) ([]byte, error) {
	r := gzipReaders.Get().(*gzip.Reader)
	defer gzipReaders.Put(r)
	if err := r.Reset(bytes.NewReader(src)); err != nil {
		return dst, err
	}
	return readBounded(dst, r, limit)
}

var lz4Readers = sync.Pool{New: func() any { return lz4.NewReader(nil) }}

func unlz4(dst, src []byte, limit int) ([]byte, error) {
	r := lz4Readers.Get().(*lz4.Reader)
	defer lz4Readers.Put(r)
	r.Reset(bytes.NewReader(src))
	return readBounded(dst, r, limit)
}

// xerialMagic begins the framing of snappy-java, which Kafka's own clients write;
// others write one raw snappy block. After the magic: version and lowest
// compatible version (4 bytes each), then blocks of length (4 bytes) and data.
var xerialMagic = []byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0}

const (
	xerialHeader    = 16
	xerialBlock     = 32 << 10 // snappy-java's default block
	snappyRatioMost = 64       // a snappy copy element yields at most 64 bytes from 2 or more
)

func unsnappy(dst, src []byte, limit int) ([]byte, error) {
	if len(src) < xerialHeader || !bytes.HasPrefix(src, xerialMagic) {
		return unsnappyBlock(dst, src, limit)
	}
	src = src[xerialHeader:]
	for len(src) > 0 {
		if len(src) < 4 {
			return dst, errors.New("incomplete block length")
		}
		n := binary.BigEndian.Uint32(src)
		src = src[4:]
		if uint64(n) > uint64(len(src)) {
			return dst, fmt.Errorf("block of %d bytes, %d left", n, len(src))
		}
		var err error
		if dst, err = unsnappyBlock(dst, src[:n], limit); err != nil {
			return dst, err
		}
		src = src[n:]
	}
	return dst, nil
}

// unsnappyBlock appends one decoded block. The stated length is checked before memory is spent on it.
func unsnappyBlock(dst, src []byte, limit int) ([]byte, error) {
	n, err := s2.DecodedLen(src)
	if err != nil {
		return dst, err
	}
	if n > limit-len(dst) {
		return dst, errDecodedTooLarge(limit)
	}
	if n > snappyRatioMost*len(src) {
		return dst, fmt.Errorf("%d bytes cannot be decompressed from %d", n, len(src))
	}
	if need := len(dst) + n; need > cap(dst) {
		dst = grow(dst, min(limit, max(need, 2*cap(dst))))
	}
	if _, err := s2.Decode(dst[len(dst):len(dst)+n], src); err != nil {
		return dst, err
	}
	return dst[:len(dst)+n], nil
}

// zstdWindowMax is the window of zstd's highest level, and the largest that libzstd decodes by default.
const zstdWindowMax = 128 << 20

const zstdBlockMax = 128 << 10

// zstdDecoders holds one decoder per limit, which callers share. Decoding whole inputs needs no
// memory for the window.
var zstdDecoders sync.Map // limit in bytes → *zstd.Decoder

// zstdDecoder returns a decoder that rejects output and windows above the limit.
func zstdDecoder(limit int) *zstd.Decoder {
	if d, ok := zstdDecoders.Load(limit); ok {
		return d.(*zstd.Decoder)
	}
	shared, _ := zstdDecoders.LoadOrStore(limit, newZstdDecoder(zstd.WithDecoderMaxMemory(uint64(limit))))
	return shared.(*zstd.Decoder)
}

// wideZstdDecoder accepts every usual window, and rejects output that exceeds the capacity of its buffer.
var wideZstdDecoder = sync.OnceValue(func() *zstd.Decoder {
	return newZstdDecoder(zstd.WithDecoderMaxWindow(zstdWindowMax), zstd.WithDecodeAllCapLimit(true))
})

func newZstdDecoder(options ...zstd.DOption) *zstd.Decoder {
	d, err := zstd.NewReader(nil, append(options, zstd.WithDecoderLowmem(true))...)
	if err != nil {
		panic(err) // the options are constants, the limit is above 0
	}
	return d
}

// unzstdWide decodes frames whose window exceeds the limit. A streaming compressor declares the
// window of its level, however little it then writes.
func unzstdWide(dst, src []byte, limit int) ([]byte, error) {
	for {
		out, err := wideZstdDecoder().DecodeAll(src, dst)
		// A block that overflows the buffer has no error of its own.
		overflowed := err != nil && len(out)+zstdBlockMax > cap(dst)
		if !overflowed && !errors.Is(err, zstd.ErrDecoderSizeExceeded) {
			return out, err
		}
		if cap(dst) >= limit+zstdBlockMax {
			return dst, zstd.ErrDecoderSizeExceeded
		}
		dst = grow(dst, min(limit+zstdBlockMax, max(roomyBuffer, 4*cap(dst))))
	}
}

func unzstd(dst, src []byte, limit int) ([]byte, error) {
	out, err := zstdDecoder(limit).DecodeAll(src, dst)
	if errors.Is(err, zstd.ErrWindowSizeExceeded) {
		out, err = unzstdWide(dst, src, limit)
	}
	if len(out) > limit || errors.Is(err, zstd.ErrDecoderSizeExceeded) || errors.Is(err, zstd.ErrWindowSizeExceeded) {
		return dst, errDecodedTooLarge(limit)
	}
	if err != nil {
		return dst, err
	}
	return out, nil
}
