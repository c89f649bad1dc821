package source

import (
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// writeKind says what a late request could do at Kafka.
type writeKind int8

const (
	noWrite writeKind = iota
	// recordWrite is a part of a copy. Kafka's sequence numbers and epochs keep it from disturbing a later attempt.
	recordWrite
	// adminWrite is any other change. Nothing keeps it from undoing a later one.
	adminWrite
)

// ownInit is an InitProducerId for one of a copy's own transactional ids, or for none.
type ownInit struct{ kmsg.Request }

// kindOf takes each of a Writer's requests for an adminWrite, unless it knows better.
func kindOf(req kmsg.Request) writeKind {
	key := kmsg.Key(req.Key())
	if _, isWriters := writerVersions[key]; !isWriters {
		return noWrite
	}
	switch r := req.(type) {
	case queuedRequest:
		return kindOf(r.Request)
	case *kmsg.FetchRequest, *kmsg.MetadataRequest, *kmsg.FindCoordinatorRequest, *kmsg.HeartbeatRequest:
		return noWrite
	case *kmsg.ProduceRequest, *kmsg.WriteTxnMarkersRequest, *kmsg.AddPartitionsToTxnRequest, *kmsg.EndTxnRequest,
		*kmsg.DeleteRecordsRequest, ownInit:
		return recordWrite
	}
	validateOnly := reflect.ValueOf(req).Elem().FieldByName("ValidateOnly")
	if name := key.Name(); strings.Contains(name, "Describe") || strings.HasPrefix(name, "List") ||
		validateOnly.IsValid() && validateOnly.Bool() {
		return noWrite
	}
	return adminWrite
}

// hasCode reports whether a response has one of the codes at any level.
func hasCode(v reflect.Value, codes ...Code) bool {
	switch v.Kind() {
	case reflect.Pointer:
		return hasCode(v.Elem(), codes...)
	case reflect.Slice:
		for i := range v.Len() {
			if hasCode(v.Index(i), codes...) {
				return true
			}
		}
	case reflect.Struct:
		if code := v.FieldByName("ErrorCode"); code.IsValid() && slices.Contains(codes, Code(code.Int())) {
			return true
		}
		for i := range v.NumField() {
			if hasCode(v.Field(i), codes...) {
				return true
			}
		}
	}
	return false
}
