//go:build kafka

package kafka_test

import (
	"crypto/rand"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// Small batches use up a fetch quota for minutes. The offsets topic, and another node's large
// batches, must get through meanwhile.
func TestFetchersShareAQuota(t *testing.T) {
	tier.Long(t)
	ctx := testContext(t, 3*time.Minute)
	kafka := cluster.Start(t, cluster.Options{Props: map[string]string{"quota.window.num": "3"}})
	cl := client(t, kafka.Bootstrap(), kgo.ProducerBatchMaxBytes(8<<10))
	createTopic(ctx, t, cl, "backlog", 1, 1)
	records := make([]*kgo.Record, 3000)
	for i := range records {
		records[i] = &kgo.Record{Topic: "backlog", Value: make([]byte, 7000)}
		rand.Read(records[i].Value)
	}
	must.NoError(t, cl.ProduceSync(ctx, records...).FirstErr())
	for at := range int64(150) {
		var offsets kadm.Offsets
		offsets.Add(kadm.Offset{Topic: "backlog", At: at, LeaderEpoch: -1, Metadata: strings.Repeat("m", 4000)})
		must.NoError(t, kadm.NewClient(cl).CommitAllOffsets(ctx, "app", offsets))
	}
	createTopic(ctx, t, cl, "large", 1, 1)
	large := client(t, kafka.Bootstrap(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 6 {
		must.NoError(t, large.ProduceSync(ctx, &kgo.Record{Topic: "large", Value: make([]byte, 120_000)}).FirstErr())
	}
	kafka.SetFetchQuota("client-id", "tidemark-standby", 200_000)
	n := startNode(t, "standby", "--source", kafka.Bootstrap(), "--topics", "backlog")
	eventually(t, time.Minute, "the offsets topic is read", func() error {
		if _, out, said := n.tidemark("mirror", "check", "standby"); !strings.Contains(out, "failover covers consumer offsets") {
			return errors.New(out + said)
		}
		return nil
	})
	other := startNode(t, "standby", "--source", kafka.Bootstrap(), "--topics", "large", "--set", "mirror.transaction.sample.ms=-1")
	eventually(t, time.Minute, "the large batches are copied", func() error {
		if st, err := other.status(); err != nil || len(st.Partitions) == 0 || st.Partitions[0].End < 6 {
			return errors.Join(err, errors.New("not yet"))
		}
		return nil
	})
	if copied := totalEnd(ctx, t, n.kafka, "backlog"); copied == int64(len(records)) {
		t.Error("the others had to wait for the whole backlog")
	}
}
