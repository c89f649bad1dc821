package returnplan_test

import (
	"testing"

	. "tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/txnhistory"
)

func TestPendingOffsetsNameTheirTransactionAndItsTimeout(t *testing.T) {
	inOffsets := func(partition int32, id string) OpenTransaction {
		return OpenTransaction{IsAlive: true, HangingTransaction: returnapi.HangingTransaction{
			Topic: txnhistory.OffsetsTopic, Partition: partition, TransactionalID: id,
		}}
	}
	s := newSite(prefix)
	s.Known.Open.Set(OpenQuestion{}, Open{
		Pending: map[string]int32{"billing": 7},
		Items:   []OpenTransaction{inOffsets(7, "biller"), inOffsets(8, "bystander")},
		Ongoing: []Ongoing{{ID: "biller", LeftMs: 110_000}, {ID: "bystander", LeftMs: 900_000}},
	})
	preview := s.plan().Preview
	expectBlocker(t, "pending offsets", preview.Blockers, "Stop the producers biller. Kafka aborts their transactions within 2m0s.")
	if len(preview.Waits) != 1 || preview.Waits[0].ExpectedMs != 120_000 {
		t.Errorf("the waits are %+v, want one of two minutes", preview.Waits)
	}
}
