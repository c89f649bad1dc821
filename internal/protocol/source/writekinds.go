package source

import (
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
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

// ownInit is an InitProducerId for one of a copy's own transactional ids.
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

// reportsTimeout reports whether a response has REQUEST_TIMED_OUT at any level. Kafka may still complete that part.
func reportsTimeout(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Pointer:
		return reportsTimeout(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			if reportsTimeout(v.Index(i)) {
				return true
			}
		}
	case reflect.Struct:
		if code := v.FieldByName("ErrorCode"); code.IsValid() && Code(code.Int()) == errcode.RequestTimedOut {
			return true
		}
		for i := range v.NumField() {
			if reportsTimeout(v.Field(i)) {
				return true
			}
		}
	}
	return false
}
