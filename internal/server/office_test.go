package server

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestDescribeLogs(t *testing.T) {
	got := describeLogs(map[types.BrokerID]meta.LogReport{2: {Offline: true}, 1: {LastEpoch: 3, LogEnd: 40, Restored: &meta.RestoredLog{}}})
	if want := "broker 1: last epoch 3, end offset 40; broker 2: offline"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
