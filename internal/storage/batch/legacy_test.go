package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// oldMessage encodes with kmsg, which shares no code with the converter.
func oldMessage(magic, attributes int8, offset, timestamp int64, key, value []byte) []byte {
	if magic == 0 {
		return sealOld((&kmsg.MessageV0{Offset: offset, Attributes: attributes, Key: key, Value: value}).AppendTo(nil))
	}
	return sealOld((&kmsg.MessageV1{Offset: offset, Magic: 1, Attributes: attributes, Timestamp: timestamp, Key: key, Value: value}).AppendTo(nil))
}

func sealOld(b []byte) []byte {
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
	binary.BigEndian.PutUint32(b[12:], crc32.ChecksumIEEE(b[16:]))
	return b
}

func oldWrapper(t testing.TB, magic, attributes int8, last int64, inner ...[]byte) []byte {
	codec := Codec(attributes & attrCodec)
	value, err := compress(nil, codec, slices.Concat(inner...))
	if err != nil {
		t.Fatal(err)
	}
	if magic == 0 && codec == LZ4 {
		value[6]++ // the header checksum
	}
	return oldMessage(magic, attributes, last, 999, nil, value)
}

// listConverted prints each record as offset@timestamp/epoch key=value.
func listConverted(t *testing.T, b []byte) (list []string) {
	show := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return string(b)
	}
	it := Iterate(b)
	for it.Next() {
		records := Records(it.Raw, nil)
		for records.Next() {
			r := records.Record
			list = append(list, fmt.Sprintf("%d@%d/%d %s=%s", r.Offset, r.Timestamp, it.Header.PartitionLeaderEpoch, show(r.Key), show(r.Value)))
		}
		if err := errors.Join(records.Err(), VerifyCRC(it.Raw)); err != nil {
			t.Fatal(err)
		}
	}
	if it.Err() != nil {
		t.Fatal(it.Err())
	}
	return list
}

func TestConvertLegacy(t *testing.T) {
	k, v := []byte("k"), []byte("v")
	builder := NewBuilder(BuilderOptions{BaseOffset: 20, LeaderEpoch: 3})
	builder.Append(8, k, v)
	v2, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	if out, ranges, err := ConvertLegacy(v2, 0); &out[0] != &v2[0] || ranges != nil || err != nil {
		t.Errorf("v2 input was not passed through: %v, %v", ranges, err)
	}
	for _, codec := range []int8{int8(Gzip), int8(Snappy), int8(LZ4)} {
		in := slices.Concat(
			oldMessage(0, 0, 4, 0, nil, []byte{}),
			oldWrapper(t, 0, codec, 7, oldMessage(0, 0, 5, 0, k, nil), oldMessage(0, 0, 7, 0, k, v)),
			oldWrapper(t, 1, codec, 14, oldMessage(1, 0, 1, 60, k, v), oldMessage(1, 0, 4, 50, k, v)), // compacted
			v2,
			oldWrapper(t, 1, codec|attrLogAppendTime, 21, oldMessage(1, 0, 0, 70, k, v)),
		)
		want := []string{"4@-1/0 null=", "5@-1/0 k=null", "7@-1/0 k=v", "11@60/0 k=v", "14@50/0 k=v", "20@8/3 k=v", "21@999/3 k=v"}
		out, ranges, err := ConvertLegacy(in, -1)
		if got := listConverted(t, out); err != nil || !slices.Equal(got, want) || !slices.Equal(ranges, []Range{{4, 15}, {21, 22}}) {
			t.Errorf("%s: %q in %v, %v", Codec(codec), got, ranges, err)
		}
		for n := posMagic + 1; n < len(in); n++ {
			if part, _, err := ConvertLegacy(in[:n], -1); err != nil || !bytes.HasPrefix(out, part) {
				t.Fatalf("%s: a fetch that ends after %d bytes converts differently: %v", Codec(codec), n, err)
			}
		}
	}
}

func TestConvertLegacyStopsAtDamage(t *testing.T) {
	at := func(offset int64) []byte { return oldMessage(1, 0, offset, 1, nil, []byte("value")) }
	for name, bad := range map[string][]byte{
		"checksum":        bytes.Replace(at(1), []byte("value"), []byte("VALUE"), 1),
		"short value":     sealOld(at(1)[:36]),
		"zeros":           make([]byte, 40),
		"empty wrapper":   oldWrapper(t, 1, 1, 5),
		"falling offsets": oldWrapper(t, 1, 1, 5, at(1), at(0)),
		"negative base":   oldWrapper(t, 1, 1, 5, at(0), at(9)),
		"nested wrapper":  oldWrapper(t, 1, 1, 5, oldWrapper(t, 1, 1, 0, at(0))),
	} {
		out, _, err := ConvertLegacy(slices.Concat(at(0), bad, at(9)), 2)
		if got := listConverted(t, out); err == nil || !slices.Equal(got, []string{"0@1/2 null=value"}) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

// FuzzConvertLegacy checks that whatever is accepted becomes a valid batch.
func FuzzConvertLegacy(f *testing.F) {
	for codec := range int8(4) {
		f.Add(oldWrapper(f, 0, codec, 3, oldMessage(0, 0, 3, 0, nil, []byte("v"))))
		f.Add(oldWrapper(f, 1, codec, 3, oldMessage(1, 0, 0, 0, nil, []byte("v"))))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) <= posMagic || b[posMagic] >= Magic {
			return
		}
		out, _, err := ConvertLegacy(sealOld(bytes.Clone(b)), 0)
		if got := listConverted(t, out); (err == nil) != (len(got) > 0) {
			t.Errorf("%q, %v", got, err)
		}
	})
}
