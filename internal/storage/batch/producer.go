package batch

import "encoding/binary"

// SetProducer gives a whole batch another producer and recomputes its checksum.
func SetProducer(raw []byte, p Producer) {
	binary.BigEndian.PutUint64(raw[posProducerID:], uint64(p.ID))
	binary.BigEndian.PutUint16(raw[posProducerEpoch:], uint16(p.Epoch))
	binary.BigEndian.PutUint32(raw[posBaseSequence:], uint32(p.BaseSequence))
	SetChecksum(raw)
}

// SetPlainProducer is SetProducer, and also takes the batch out of its transaction.
func SetPlainProducer(raw []byte, p Producer) {
	binary.BigEndian.PutUint16(raw[posAttributes:], binary.BigEndian.Uint16(raw[posAttributes:])&^attrTransactional)
	SetProducer(raw, p)
}
