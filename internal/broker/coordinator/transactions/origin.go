package transactions

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
)

// originTag is the tagged field of a state record that holds an adopted producer's origin:
// producer id (8 bytes), epoch (2), outcome (1) and the mirror generation. It is far above Kafka's tags.
const originTag = 32000

const originFixedBytes = 11

func encodeOrigin(o transaction.Origin, tags *kmsg.Tags) {
	if o.Generation == "" {
		return
	}
	b := binary.BigEndian.AppendUint64(nil, uint64(o.ProducerID))
	b = binary.BigEndian.AppendUint16(b, uint16(o.Epoch))
	tags.Set(originTag, append(append(b, byte(o.Outcome)), o.Generation...))
}

func decodeOrigin(tags *kmsg.Tags) (o transaction.Origin, err error) {
	tags.Each(func(tag uint32, b []byte) {
		switch {
		case tag != originTag:
		case len(b) <= originFixedBytes:
			err = fmt.Errorf("origin of %d bytes", len(b))
		default:
			o = transaction.Origin{
				ProducerID: types.ProducerID(binary.BigEndian.Uint64(b)), Epoch: int16(binary.BigEndian.Uint16(b[8:])),
				Outcome: transaction.Outcome(b[10]), Generation: string(b[originFixedBytes:]),
			}
		}
	})
	return o, err
}

// failedCommitTag is the tagged field that holds a FailedCommit: the producer id (8 bytes) and the markers' epoch (2).
const failedCommitTag = 32001

const failedCommitBytes = 10

func encodeFailedCommit(c transaction.FailedCommit, tags *kmsg.Tags) {
	if c.IsSet {
		b := binary.BigEndian.AppendUint64(nil, uint64(c.ProducerID))
		tags.Set(failedCommitTag, binary.BigEndian.AppendUint16(b, uint16(c.MarkerEpoch)))
	}
}

func decodeFailedCommit(tags *kmsg.Tags) (c transaction.FailedCommit, err error) {
	tags.Each(func(tag uint32, b []byte) {
		switch {
		case tag != failedCommitTag:
		case len(b) < failedCommitBytes:
			err = fmt.Errorf("failed commit of %d bytes", len(b))
		default:
			c = transaction.FailedCommit{
				IsSet: true, ProducerID: types.ProducerID(binary.BigEndian.Uint64(b)), MarkerEpoch: int16(binary.BigEndian.Uint16(b[8:])),
			}
		}
	})
	return c, err
}
