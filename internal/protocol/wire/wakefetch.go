package wire

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// WakeFetchRequest asks for the answer of a Fetch that waits (key 32010): a
// follower has more to ask in that session. It holds the session's id and the epoch
// that the waiting request carries. Both messages end with tagged fields.
type WakeFetchRequest struct {
	SingleVersion
	SessionID    int32
	SessionEpoch int32
}

// WakeFetchResponse answers a WakeFetchRequest; a session that isn't known is no error.
type WakeFetchResponse struct {
	SingleVersion
	ErrorCode ErrCode
}

var (
	_ kmsg.Request  = (*WakeFetchRequest)(nil)
	_ kmsg.Response = (*WakeFetchResponse)(nil)
)

// Key implements kmsg.Request.
func (r *WakeFetchRequest) Key() int16 { return int16(KeyWakeFetch) }

// ResponseKind implements kmsg.Request.
func (r *WakeFetchRequest) ResponseKind() kmsg.Response {
	return &WakeFetchResponse{SingleVersion: r.SingleVersion}
}

// AppendTo implements kmsg.Request.
func (r *WakeFetchRequest) AppendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(r.SessionID))
	return append(binary.BigEndian.AppendUint32(b, uint32(r.SessionEpoch)), noTags)
}

// ReadFrom implements kmsg.Request.
func (r *WakeFetchRequest) ReadFrom(b []byte) error {
	in := reader{rest: b}
	r.SessionID, r.SessionEpoch = in.int32(), in.int32()
	in.tags()
	return in.done()
}

// Key implements kmsg.Response.
func (r *WakeFetchResponse) Key() int16 { return int16(KeyWakeFetch) }

// RequestKind implements kmsg.Response.
func (r *WakeFetchResponse) RequestKind() kmsg.Request {
	return &WakeFetchRequest{SingleVersion: r.SingleVersion}
}

// AppendTo implements kmsg.Response.
func (r *WakeFetchResponse) AppendTo(b []byte) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(r.ErrorCode)), noTags)
}

// ReadFrom implements kmsg.Response.
func (r *WakeFetchResponse) ReadFrom(b []byte) error {
	in := reader{rest: b}
	r.ErrorCode = ErrCode(in.int16())
	in.tags()
	return in.done()
}
