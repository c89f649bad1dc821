package net

import (
	"encoding/binary"
	"net"
	"time"
)

const (
	recordHeaderBytes = 5
	// gatherFrom is the size of the smallest request whose records are left to collect.
	gatherFrom = 4 << 10
	// One wait is for this many bytes, well below the size of a receive buffer.
	gatherMinBytes, gatherMaxBytes = 256, 16 << 10
	// gatherTimeout ends a wait for bytes that the client holds back.
	gatherTimeout = 2 * time.Millisecond
	// A timeout adds timeoutPenalty and any other wait subtracts one, so the penalty rises if more than
	// a quarter time out. At maxPenalty, the next pauseRequests requests are read without waiting.
	timeoutPenalty, maxPenalty, pauseRequests = 3, 48, 4096
)

// byteWaiter waits until a socket has that many bytes to read. It may return early. After the
// timeout, one byte is enough.
type byteWaiter func(bytes int, timeout time.Duration) (timedOut bool)

// gatheringSocket reads below TLS, and lets small records collect in the kernel until much of
// the request has arrived. librdkafka writes an uncompressed batch as two records for each
// message, and waking up for every one costs more than the rest of the request.
//
// A wait never asks for more than the request still lacks, so it does not delay a client that
// keeps sending. But Nagle's algorithm or a small congestion window can hold bytes back until a
// read acknowledges the earlier ones. Such waits time out, and pause if that happens often.
// Only the connection's reader may call Read.
type gatheringSocket struct {
	net.Conn
	wait byteWaiter // nil where the system has no way to

	gathering bool // the current request's records are left to collect
	missing   int  // its plaintext bytes that TLS has not returned yet
	penalty   int
	skip      int // requests until the next wait

	header  [recordHeaderBytes]byte // of the latest record
	partial int                     // bytes read of an incomplete record
	drained bool                    // the last read emptied the socket
}

func newGatheringSocket(nc net.Conn) *gatheringSocket {
	return &gatheringSocket{Conn: nc, wait: newByteWaiter(nc)}
}

// beginRequest announces a request of the size. expect must follow before each read, and with 0 at its end.
func (s *gatheringSocket) beginRequest(size int) {
	s.gathering = s.wait != nil && size >= gatherFrom
	if s.gathering && s.skip > 0 {
		s.gathering, s.skip = false, s.skip-1
	}
}

// expect sets the number of plaintext bytes that the request still lacks.
func (s *gatheringSocket) expect(missing int) { s.missing = missing }

func (s *gatheringSocket) Read(b []byte) (int, error) {
	// TLS reads only when it has no whole record, and a record is never shorter than its
	// plaintext. So the client has at least this much left to send.
	due := s.missing - s.partial
	if s.gathering && s.drained && due >= gatherMinBytes && s.recordBytes() < smallRecordBytes {
		s.gather(min(due, gatherMaxBytes))
	}
	n, err := s.Conn.Read(b)
	s.drained = n < len(b)
	s.track(b[:n])
	return n, err
}

func (s *gatheringSocket) gather(bytes int) {
	if !s.wait(bytes, gatherTimeout) {
		s.penalty = max(s.penalty-1, 0)
		return
	}
	s.gathering = false
	if s.penalty += timeoutPenalty; s.penalty >= maxPenalty {
		s.penalty, s.skip = 0, pauseRequests
	}
}

func (s *gatheringSocket) recordBytes() int {
	return recordHeaderBytes + int(binary.BigEndian.Uint16(s.header[3:]))
}

// track follows the record boundaries through the next bytes of the stream.
func (s *gatheringSocket) track(b []byte) {
	for len(b) > 0 {
		var n int
		if s.partial < recordHeaderBytes {
			n = copy(s.header[s.partial:], b)
		} else {
			n = min(len(b), s.recordBytes()-s.partial)
		}
		if b, s.partial = b[n:], s.partial+n; s.partial == s.recordBytes() {
			s.partial = 0
		}
	}
}
