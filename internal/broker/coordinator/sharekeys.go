package coordinator

import (
	"encoding/binary"

	"tidemark/internal/broker/coordinator/statelog"
)

// privateKeyBase is added to the key types of a share group's membership. Releases before 0.6.0 did not add it.
//
// Kafka skips the resulting types. With its own types it fails to load the whole partition: it takes the
// group's start offsets for a classic group's, and expects further records before each tombstone.
const privateKeyBase int16 = 32000

// shareKeys says for each live membership record whether its key has the private type. A record keeps
// its type until its tombstone, or compaction would leave the value under the other key.
type shareKeys map[string]bool

// splitShareKey returns a membership record's key with Kafka's type, and whether it had the private one.
func splitShareKey(key []byte) (plain string, private, ok bool) {
	if len(key) < 2 {
		return "", false, false
	}
	kind := int16(binary.BigEndian.Uint16(key))
	private = kind > privateKeyBase
	if private {
		kind -= privateKeyBase
	}
	if kind != shareMemberKey && kind != shareEpochKey {
		return "", false, false
	}
	return string(binary.BigEndian.AppendUint16(nil, uint16(kind))) + string(key[2:]), private, true
}

// note takes any record of the log.
func (k shareKeys) note(key, value []byte) {
	plain, private, ok := splitShareKey(key)
	switch {
	case ok && value == nil:
		delete(k, plain)
	case ok:
		k[plain] = private
	}
}

// choose gives the membership records among those that are about to be written their key types.
func (k shareKeys) choose(records []statelog.Record) {
	for _, r := range records {
		plain, _, ok := splitShareKey(r.Key)
		if !ok {
			continue
		}
		if private, exists := k[plain]; private || !exists {
			binary.BigEndian.PutUint16(r.Key, binary.BigEndian.Uint16(r.Key)+uint16(privateKeyBase))
		}
		k.note(r.Key, r.Value)
	}
}
