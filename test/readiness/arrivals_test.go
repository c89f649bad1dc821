package readiness

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/storage/vault"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func TestAReplayIsNoMissingProducer(t *testing.T) {
	t.Parallel()
	standby := harness.StartBroker(t)
	standby.CreateTopic(t, "saved", 1, nil)
	source := mirrorInto(t, standby)
	standby.Produce(t, "saved", 0, "lost")
	batches := standby.LogBytes(t, "saved", 0)
	result, err := replay.Run(t.Context(), replay.Request{
		Entry: vault.Entry{ID: "e", Topic: "orders", To: 1, Records: 1, Batches: 1}, Bootstrap: []string{source.Addr}, Deliver: true,
		Open: func(context.Context) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(batches)), nil },
	})
	if err != nil || result.Replayed != 1 {
		t.Fatalf("%+v: %v", result, err)
	}
	standby.AwaitEnd(t, "orders", 2)
	source.Stop(t)
	_, err = standby.Mirrors().Failover(t.Context(), "m", nil)
	must.NoError(t, err)
	report, err := standby.Mirrors().Arrivals().Report(t.Context(), "m", time.Hour)
	if err != nil || len(report.Producers) != 1 || report.Producers[0].State != status.ArrivalMissing {
		t.Errorf("want only the application to be missing: %+v: %v", report.Producers, err)
	}
}
