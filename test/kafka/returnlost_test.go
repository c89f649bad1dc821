//go:build kafka

package kafka_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

// TestReturnedRecordsThatKafkaLoses crashes Kafka before the standby has mirrored two returned topics again.
// One of them loses the end of its log.
func TestReturnedRecordsThatKafkaLoses(t *testing.T) {
	tier.Long(t)
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		via := relay.Start(t)
		kafka := cluster.Start(t, cluster.Options{Version: v, Advertised: []int{via.Port()}})
		via.Point(fmt.Sprint("127.0.0.1:", kafka.Node(1).Port))
		r := truncation{roundTrip: newRoundTrip(t, kafka.AdminBootstrap(), 3), brokers: kafka}
		large := strings.Repeat("x", 600_000) // the return cannot merge it into the first batch
		topics := []string{"intact", "lost"}
		for _, topic := range topics {
			createTopic(r.ctx, t, client(t, r.kafka), topic, 1, 1)
		}
		r.mirror("create", "--source", via.Addr())
		r.awaitStandby(r.kafka, topics...)
		r.mirror("failover", "--yes")
		for _, topic := range topics {
			r.write(r.kafka, topic, 0, 1, "tail")
			r.write(r.here, topic, 0, 2, "first")
			r.write(r.here, topic, 0, 1, large, kgo.ProducerBatchCompression(kgo.NoCompression()))
		}
		via.Intercept(r.dropFetchesAfterReturn)
		tails := r.goBack(0, "", "--rebuild", strings.Join(topics, ","), "--no-deliver").Unrecovered
		r.expect(0, "", "vault", "replay", "--return", "standby", "--bootstrap", r.kafka, "--any-order", "--yes")

		kafka.Kill(1)
		segment := filepath.Join(kafka.Node(1).DataDir(), "lost-0", "00000000000000000000.log")
		must.NoError(t, os.Truncate(segment, 4096))
		kafka.Restart(1)
		r.write(r.kafka, "intact", 0, 3, "later")
		want := "first " + large
		if v == cluster.Latest { // 3.9 keeps the leader epoch here, so only a shorter log shows the loss
			r.write(r.kafka, "lost", 0, 3, "later")
			want = "first later later later " + large
		}
		via.Intercept(nil)

		var replay []string
		eventually(t, 2*time.Minute, "the status reports the loss", func() error {
			_, out, said := r.nodes[0].tidemark("mirror", "return", "standby", "--status")
			if !strings.Contains(out+said, "returned, and then lost at Kafka") {
				return fmt.Errorf("%s%s", out, said)
			}
			replay = printed(out+said, "vault replay")
			return nil
		})
		var expired kadm.Offsets // the replay must not bring this record back
		expired.AddOffset("lost", 0, 1, -1)
		deleted, err := r.admin(r.kafka).DeleteRecords(r.ctx, expired)
		must.NoError(t, err, deleted.Error())
		r.expect(0, "", append(replay, "--any-order", "--yes")...)
		r.expect(0, "", "vault", "replay", tails[1].Entry, "--bootstrap", r.kafka, "--again", "--any-order", "--yes")
		r.requireValues("lost", want+" tail")
		r.requireValues("intact", "first first "+large+" tail later later later")
		st, err := r.api.ReturnStatus(r.ctx, "standby")
		if err != nil || len(st.Displaced) > 0 {
			t.Errorf("after the replay, the status has %+v, %v", st.Displaced, err)
		}
	})
}

// dropFetchesAfterReturn is an interceptor that keeps the standby from mirroring what it has returned.
func (r *roundTrip) dropFetchesAfterReturn(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
	if key != kmsg.Fetch {
		return relay.Treatment{}
	}
	st, _ := r.api.ReturnStatus(r.ctx, "standby") // there is none during the preview
	return relay.Treatment{Drop: st.Phase == meta.ReturnMirroring || st.Phase == meta.ReturnDone}
}
