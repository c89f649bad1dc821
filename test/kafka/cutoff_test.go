//go:build kafka

package kafka_test

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/test/fixture/cluster"
)

// TestABrokerThatHasLostItsController cuts off the broker that the mirror asks for metadata. That broker keeps
// responding as the leader of its partitions, while the others take them over.
func TestABrokerThatHasLostItsController(t *testing.T) {
	kafka := cluster.Start(t, cluster.Options{Brokers: 3})
	ids := []int{1, 2, 3}
	slices.SortFunc(ids, func(a, b int) int {
		return cmp.Compare(fmt.Sprint(kafka.Node(a).Port), fmt.Sprint(kafka.Node(b).Port))
	})
	asked, healthy := ids[0], fmt.Sprint("127.0.0.1:", kafka.Node(ids[1]).Port)
	link := kafka.LinkToController(asked)
	r := newRoundTrip(t, kafka.Bootstrap(), 1)
	createTopic(r.ctx, t, client(t, r.kafka), "orders", 3, 3)
	r.mirror("create", "--source", r.kafka)
	r.mirror("wait")

	link.Close()
	link.SetMuted(true) // until the open connections time out
	brokers := kadm.NewClient(client(t, healthy))
	eventually(t, time.Minute, "the controller has fenced the broker", func() error {
		listed, err := brokers.ListBrokers(r.ctx)
		if err == nil && len(listed) != 2 {
			err = fmt.Errorf("%d brokers are listed", len(listed))
		}
		return err
	})
	createTopic(r.ctx, t, client(t, healthy), "later", 1, 2)
	for partition := range int32(3) {
		r.write(healthy, "orders", partition, 10, "after")
	}
	r.write(healthy, "later", 0, 10, "after")
	eventually(t, 2*time.Minute, "the check passes", func() error {
		if code, out, said := r.nodes[0].tidemark("mirror", "check", "standby"); code != 0 {
			return fmt.Errorf("it exits %d: %s%s", code, out, said)
		}
		return nil
	})
	r.awaitStandby(healthy, "orders", "later")
	r.requireEqual(r.read(healthy, "orders", "later"), r.read(r.here, "orders", "later"))
}
