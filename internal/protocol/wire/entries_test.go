package wire

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func randomize(r *rand.Rand, v reflect.Value) {
	switch {
	case v.Type() == reflect.TypeFor[kmsg.Tags]():
		if r.IntN(4) == 0 {
			v.Addr().Interface().(*kmsg.Tags).Set(99, []byte("tag"))
		}
	case v.CanInt():
		v.SetInt(r.Int64())
	case v.Kind() == reflect.String:
		v.SetString(strings.Repeat("s", r.IntN(20)))
	case v.Kind() == reflect.Pointer && r.IntN(3) > 0:
		v.Set(reflect.New(v.Type().Elem()))
		randomize(r, v.Elem())
	case v.Kind() == reflect.Slice:
		for i := range r.IntN(4) {
			v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
			randomize(r, v.Index(i))
		}
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			randomize(r, v.Field(i))
		}
	}
}

// elements counts the array elements of a decoded message.
func elements(v reflect.Value) (n int) {
	switch v = reflect.Indirect(v); {
	case v.Kind() == reflect.Slice && v.Type() != reflect.TypeFor[[]byte]():
		for i := range v.Len() {
			n += 1 + elements(v.Index(i))
		}
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			n += elements(v.Field(i))
		}
	}
	return n
}

func randomRequests(each int, visit func(*Request)) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, api := range APIs() {
		for version := api.Min; version <= api.Max; version++ {
			for range each {
				msg := NewRequest(api.Key)
				randomize(r, reflect.ValueOf(msg).Elem())
				msg.SetVersion(version)
				visit(&Request{Key: api.Key, Version: version, Body: msg.AppendTo(nil)})
			}
		}
	}
}

func TestEntriesFollowsEveryVersionOfEveryAPI(t *testing.T) {
	randomRequests(20, func(req *Request) {
		n, err := req.Entries()
		msg, decodeErr := req.Decode()
		if err != nil || decodeErr != nil {
			t.Fatalf("%s v%d: %v, %v", req.Key, req.Version, err, decodeErr)
		}
		if want := elements(reflect.ValueOf(msg)); n < want || n > want && !msg.IsFlexible() {
			t.Fatalf("%s v%d: %d entries for %d elements", req.Key, req.Version, n, want)
		}
		if len(req.Body) > 0 {
			req.Body = req.Body[:len(req.Body)-1]
			if _, err := req.Entries(); err == nil {
				t.Fatalf("%s v%d: the layout ends before the body", req.Key, req.Version)
			}
		}
	})
}

func TestEntriesAreBoundedAcrossArrays(t *testing.T) {
	for partitions, want := range map[int]error{EntriesMax/2 - 1: nil, EntriesMax / 2: ErrTooManyEntries} {
		topic := kmsg.OffsetFetchRequestTopic{Partitions: make([]int32, partitions)}
		msg := kmsg.OffsetFetchRequest{Version: 6, Topics: []kmsg.OffsetFetchRequestTopic{topic, topic}}
		if _, err := (&Request{Key: KeyOffsetFetch, Version: 6, Body: msg.AppendTo(nil)}).Entries(); !errors.Is(err, want) {
			t.Errorf("twice %d partitions: %v, want %v", partitions, err, want)
		}
	}
}

// FuzzEntries checks that the decoder never finds more than was counted.
func FuzzEntries(f *testing.F) {
	randomRequests(1, func(req *Request) { f.Add(uint8(req.Key), req.Version, req.Body) })
	f.Fuzz(func(t *testing.T, key uint8, version int16, body []byte) {
		req := &Request{Key: Key(key), Version: version, Body: body}
		n, err := req.Entries()
		if err != nil || int(key) >= len(apiByKey) || apiByKey[key].Name == "" || !apiByKey[key].HasVersion(version) {
			return
		}
		if msg, err := req.Decode(); err == nil && elements(reflect.ValueOf(msg)) > n {
			t.Fatalf("counted %d entries in %+v", n, msg)
		}
	})
}

func BenchmarkEntriesOfProduce(b *testing.B) {
	msg := kmsg.ProduceRequest{Version: 12, Topics: []kmsg.ProduceRequestTopic{{Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, 16<<10)}}}}}
	req := &Request{Key: KeyProduce, Version: 12, Body: msg.AppendTo(nil)}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := req.Entries(); err != nil {
			b.Fatal(err)
		}
	}
}
