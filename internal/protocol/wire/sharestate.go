package wire

import (
	"encoding/binary"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

// ShareStateRequest (key 32011) is how a partition leader claims and stores a share group's
// delivery state at the group's coordinator. See docs/internals/format/share-state.md.
type ShareStateRequest struct {
	SingleVersion
	Group  string
	States []ShareState
}

// ShareStateResponse has a state for each of the request's, unless ErrorCode is set.
type ShareStateResponse struct {
	SingleVersion
	ErrorCode ErrCode
	States    []ShareState
}

// ShareState is one partition of a ShareStateRequest or its response.
type ShareState struct {
	TopicID         types.TopicID
	Partition       int32
	ErrorCode       ErrCode
	Claim           bool
	Owner, Sequence uint64
	LeaderEpoch     types.LeaderEpoch
	Start           types.Offset
	Ranges          string
}

// The least size of an encoded ShareState, and the largest of its ranges.
const (
	shareStateBytes     = 53
	shareRangesBytesMax = 1 << 20
)

var (
	_ kmsg.Request  = (*ShareStateRequest)(nil)
	_ kmsg.Response = (*ShareStateResponse)(nil)
)

func appendShareStates(b []byte, states []ShareState) []byte {
	b = appendCount(b, len(states))
	for _, s := range states {
		b = binary.BigEndian.AppendUint32(append(b, s.TopicID[:]...), uint32(s.Partition))
		b = append(binary.BigEndian.AppendUint16(b, uint16(s.ErrorCode)), bit(s.Claim))
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, s.Owner), s.Sequence)
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(b, uint32(s.LeaderEpoch)), uint64(s.Start))
		b = append(appendString(b, s.Ranges), noTags)
	}
	return append(b, noTags)
}

func (r *reader) shareStates() []ShareState {
	states := make([]ShareState, r.count(shareStateBytes, math.MaxInt32/shareStateBytes))
	for i := range states {
		states[i] = ShareState{
			TopicID: r.uuid(), Partition: r.int32(), ErrorCode: ErrCode(r.int16()), Claim: r.bool(), Owner: uint64(r.int64()), Sequence: uint64(r.int64()),
			LeaderEpoch: types.LeaderEpoch(r.int32()), Start: types.Offset(r.int64()), Ranges: r.string(shareRangesBytesMax),
		}
		r.tags()
	}
	r.tags()
	return states
}

// Key implements kmsg.Request.
func (r *ShareStateRequest) Key() int16 { return int16(KeyShareState) }

// ResponseKind implements kmsg.Request.
func (r *ShareStateRequest) ResponseKind() kmsg.Response {
	return &ShareStateResponse{SingleVersion: r.SingleVersion}
}

// AppendTo implements kmsg.Request.
func (r *ShareStateRequest) AppendTo(b []byte) []byte {
	return appendShareStates(appendString(b, r.Group), r.States)
}

// ReadFrom implements kmsg.Request.
func (r *ShareStateRequest) ReadFrom(b []byte) error {
	in := reader{rest: b}
	r.Group, r.States = in.string(math.MaxInt16), in.shareStates()
	return in.done()
}

// Key implements kmsg.Response.
func (r *ShareStateResponse) Key() int16 { return int16(KeyShareState) }

// RequestKind implements kmsg.Response.
func (r *ShareStateResponse) RequestKind() kmsg.Request {
	return &ShareStateRequest{SingleVersion: r.SingleVersion}
}

// AppendTo implements kmsg.Response.
func (r *ShareStateResponse) AppendTo(b []byte) []byte {
	return appendShareStates(binary.BigEndian.AppendUint16(b, uint16(r.ErrorCode)), r.States)
}

// ReadFrom implements kmsg.Response.
func (r *ShareStateResponse) ReadFrom(b []byte) error {
	in := reader{rest: b}
	r.ErrorCode, r.States = ErrCode(in.int16()), in.shareStates()
	return in.done()
}
