package transactions

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/transaction"
)

func TestOriginIsStored(t *testing.T) {
	want := transaction.Origin{Generation: "g", ProducerID: 1 << 40, Epoch: 300, Outcome: transaction.Committed}
	r, err := decodeRecord(encodeRecord(transaction.Record{ID: "id", Value: &transaction.Metadata{Origin: want}}))
	if err != nil || r.Value.Origin != want {
		t.Errorf("%+v, %v", r.Value, err)
	}
	var short kmsg.Tags
	short.Set(originTag, make([]byte, originFixedBytes))
	if _, err := decodeOrigin(&short); err == nil {
		t.Error("an origin without a generation is accepted")
	}
}
