package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// EncodeShareFetch frames a ShareFetch response (versions 1 and 2) whose records stay in their
// files. records has an element for each partition of msg, in order, and replaces its Records.
// release is called once the response is written or dropped.
func EncodeShareFetch(req *Request, msg *kmsg.ShareFetchResponse, records [][]Piece, release func()) *Response {
	e := newEncoder(req, true)
	e.int16(msg.ErrorCode)
	e.nullableString(msg.ErrorMessage)
	e.int32(msg.AcquisitionLockTimeoutMillis)
	e.arrayLen(len(msg.Topics))
	for _, t := range msg.Topics {
		e.buf = append(e.buf, t.TopicID[:]...)
		e.arrayLen(len(t.Partitions))
		for i := range t.Partitions {
			e.sharePartition(&t.Partitions[i], records[i])
		}
		records = records[len(t.Partitions):]
		e.noTags()
	}
	e.arrayLen(len(msg.NodeEndpoints))
	for _, n := range msg.NodeEndpoints {
		e.int32(n.NodeID)
		e.string(n.Host)
		e.int32(n.Port)
		e.nullableString(n.Rack)
		e.noTags()
	}
	e.OnDone(release)
	return e.Response(nil)
}

func (e *FetchEncoder) sharePartition(p *kmsg.ShareFetchResponseTopicPartition, records []Piece) {
	e.int32(p.Partition)
	e.int16(p.ErrorCode)
	e.nullableString(p.ErrorMessage)
	e.int16(p.AcknowledgeErrorCode)
	e.nullableString(p.AcknowledgeErrorMessage)
	e.int32(p.CurrentLeader.LeaderID)
	e.int32(p.CurrentLeader.LeaderEpoch)
	e.noTags()
	e.records(records)
	e.arrayLen(len(p.AcquiredRecords))
	for _, a := range p.AcquiredRecords {
		e.int64(a.FirstOffset)
		e.int64(a.LastOffset)
		e.int16(a.DeliveryCount)
		e.noTags()
	}
	e.noTags()
}

func (e *FetchEncoder) nullableString(s *string) {
	if s == nil {
		e.buf = append(e.buf, 0)
	} else {
		e.string(*s)
	}
}
