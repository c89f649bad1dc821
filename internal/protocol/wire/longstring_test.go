package wire

import (
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAStringThatNoRecordCouldHoldIsMalformed(t *testing.T) {
	for length, want := range map[int]error{math.MaxInt16: nil, math.MaxInt16 + 1: ErrMalformed} {
		name := strings.Repeat("x", length)
		for _, msg := range []kmsg.Request{
			&kmsg.OffsetCommitRequest{Version: 9, Group: name},
			&kmsg.JoinGroupRequest{Version: 9, InstanceID: &name},
			&kmsg.ConsumerGroupHeartbeatRequest{MemberID: name},
			&kmsg.StreamsGroupHeartbeatRequest{MemberID: name},
			&kmsg.InitProducerIDRequest{Version: 4, TransactionalID: &name},
		} {
			req := Request{Body: msg.AppendTo(nil)}
			req.Key, req.Version = Key(msg.Key()), msg.GetVersion()
			if _, err := req.Entries(); !errors.Is(err, want) {
				t.Errorf("%s with a string of %d bytes: %v", req.Key, length, err)
			}
		}
	}
}
