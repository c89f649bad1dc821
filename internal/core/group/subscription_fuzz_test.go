package group

import (
	"bytes"
	"encoding/binary"
	"testing"
)

func FuzzSubscribedTopics(f *testing.F) {
	f.Add([]byte("\x00\x01\x00\x00\x00\x02\x00\x01a\x00\x02bc"))
	f.Fuzz(func(t *testing.T, metadata []byte) {
		topics, err := subscribedTopics(metadata)
		if err != nil {
			return
		}
		again := binary.BigEndian.AppendUint32(nil, uint32(len(topics)))
		for _, topic := range topics {
			again = append(binary.BigEndian.AppendUint16(again, uint16(len(topic))), topic...)
		}
		if !bytes.HasPrefix(metadata[2:], again) {
			t.Errorf("read %q", topics)
		}
	})
}
