package wire

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DecodeResponse reads a response into memory, and releases it.
func DecodeResponse(req *Request, resp *Response) (kmsg.Response, error) {
	defer resp.Done()
	frame, at := make([]byte, resp.Size()), int64(0)
	for _, p := range resp.Pieces() {
		if p.File == nil {
			copy(frame[at:], p.Mem)
		} else if n, err := p.File.ReadAt(frame[at:at+p.Len], p.Off); int64(n) < p.Len {
			return nil, fmt.Errorf("read the records of a %s response: %w", req.Key, err)
		}
		at += p.Size()
	}
	msg, header := kmsg.ResponseForKey(int16(req.Key)), 8 // size and correlation id
	if msg.SetVersion(req.Version); msg.IsFlexible() {
		header++ // no tagged fields
	}
	return msg, msg.ReadFrom(frame[header:])
}
