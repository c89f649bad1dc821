//go:build kafka

package sweep

import (
	"cmp"
	"reflect"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// refusals lists the requests that change Kafka, with the error that a missing permission gives.
var refusals = map[kmsg.Key]*kerr.Error{
	kmsg.Produce: kerr.TopicAuthorizationFailed, kmsg.CreateTopics: kerr.TopicAuthorizationFailed, kmsg.DeleteTopics: kerr.TopicAuthorizationFailed,
	kmsg.DeleteRecords: kerr.TopicAuthorizationFailed, kmsg.CreatePartitions: kerr.TopicAuthorizationFailed, kmsg.IncrementalAlterConfigs: kerr.TopicAuthorizationFailed,
	kmsg.CreateACLs: kerr.ClusterAuthorizationFailed, kmsg.DeleteACLs: kerr.ClusterAuthorizationFailed, kmsg.WriteTxnMarkers: kerr.ClusterAuthorizationFailed,
	kmsg.AlterClientQuotas: kerr.ClusterAuthorizationFailed,
	kmsg.OffsetCommit:      kerr.GroupAuthorizationFailed, kmsg.OffsetDelete: kerr.GroupAuthorizationFailed,
	kmsg.InitProducerID: kerr.TransactionalIDAuthorizationFailed, kmsg.AddPartitionsToTxn: kerr.TransactionalIDAuthorizationFailed, kmsg.EndTxn: kerr.TransactionalIDAuthorizationFailed,
}

func validatesOnly(request kmsg.Request) bool {
	flag := reflect.ValueOf(request).Elem().FieldByName("ValidateOnly")
	return flag.IsValid() && flag.Bool()
}

// refuse builds the response that rejects every part of a request.
func refuse(request kmsg.Request) kmsg.Response {
	key := kmsg.Key(request.Key())
	return refuseWith(request, cmp.Or(refusals[key], guestRefusals[key]))
}

func refuseWith(request kmsg.Request, why *kerr.Error) kmsg.Response {
	response := request.ResponseKind()
	echo(reflect.ValueOf(response).Elem(), reflect.ValueOf(request).Elem(), why.Code)
	return response
}

// echo gives a part of a response the names and the shape of the request's part, and an error code.
func echo(response, request reflect.Value, code int16) {
	for i := range response.NumField() {
		name, field := response.Type().Field(i).Name, response.Field(i)
		asked := counterpart(request, name)
		switch {
		case name == "ErrorCode":
			field.SetInt(int64(code))
		case !asked.IsValid():
		case asked.Type() == field.Type():
			field.Set(asked)
		case asked.Kind() == reflect.Slice && field.Kind() == reflect.Slice:
			field.Set(reflect.MakeSlice(field.Type(), asked.Len(), asked.Len()))
			for n := range asked.Len() {
				echo(field.Index(n), asked.Index(n), code)
			}
		}
	}
}

func counterpart(request reflect.Value, name string) reflect.Value {
	if request.Kind() != reflect.Struct { // a partition's number
		return map[string]reflect.Value{"Partition": request}[name]
	}
	if name != "Results" {
		return request.FieldByName(name)
	}
	if creations := request.FieldByName("Creations"); creations.IsValid() {
		return creations
	}
	return request.FieldByName("Filters")
}
