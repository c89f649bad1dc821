//go:build kafka

package kafka_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/fixture/cluster"
)

// TestReturnCompatibility previews the return of applications that only the standby accepts.
func TestReturnCompatibility(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		kafka := cluster.Start(t, cluster.Options{Version: v, Props: map[string]string{
			"group.coordinator.rebalance.protocols": "classic", "transaction.max.timeout.ms": "120000",
			"group.max.session.timeout.ms": "300000",
		}})
		trip := newRoundTrip(t, kafka.Bootstrap(), 1, "transaction.max.timeout.ms=900000", "group.max.session.timeout.ms=1800000")
		r := returnCase{trip, "fit", kafka.Bootstrap()}
		topic := r.seed(r.kafka, ".orders")
		r.mirrorOpenly(topic)
		r.mirror("failover", "--yes")
		r.commit(r.here, "patient", topic, 1)
		r.commit(r.here, "modern", topic, 1)
		here := r
		here.roundTrip = new(*trip)
		here.roundTrip.kafka = r.here
		here.abandonMemberships(topic, "patient", "modern")
		eventually(t, time.Minute, "a producer starts", func() error {
			init := &kmsg.InitProducerIDRequest{TransactionalID: new("slow"), TransactionTimeoutMillis: 600_000,
				ProducerID: -1, ProducerEpoch: -1}
			resp, err := init.RequestWith(r.ctx, client(t, r.here))
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.ErrorCode)
		})

		preview := []string{"mirror", "return", "standby", "--dry-run"}
		out := r.expect(1, "--accept rejected-clients", preview...)
		t.Log(out)
		for _, want := range []string{
			"group.protocol=consumer", "transaction.max.timeout.ms=120000", "group.max.session.timeout.ms=300000",
		} {
			if !strings.Contains(out, want) {
				t.Errorf("the preview does not name %s", want)
			}
		}
		t.Log(r.expect(0, "REJECTS", append(preview, "--accept", "rejected-clients")...))
	})
}
