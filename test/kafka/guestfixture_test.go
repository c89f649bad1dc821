//go:build kafka

package kafka_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"tidemark/internal/core/types"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

// guestTrip is a roundTrip whose way back is a guest.
type guestTrip struct {
	*roundTrip
	cluster *cluster.Cluster
	// flags are those that make the command the guest.
	flags []string
}

func newGuestTrip(t testing.TB, c *cluster.Cluster, nodes int, settings ...string) *guestTrip {
	r := newRoundTrip(t, fmt.Sprint("127.0.0.1:", c.Node(1).Internal), nodes, settings...)
	return &guestTrip{roundTrip: r, cluster: c, flags: []string{"--broker-config", c.Node(1).PropsFile()}}
}

// startGuest runs `mirror return` in the background, until it ends or the test does.
func (g *guestTrip) startGuest(args ...string) *process.Process {
	g.t.Helper()
	var addresses []string
	for _, n := range g.nodes {
		addresses = append(addresses, "http://"+n.http)
	}
	p := &process.Process{
		Bin: g.nodes[0].Bin, LogFile: filepath.Join(g.t.TempDir(), "guest.log"),
		Args: slices.Concat([]string{"mirror", "return", "standby", "--yes", "--api", strings.Join(addresses, ",")}, g.flags, args),
	}
	must.NoError(g.t, p.Start())
	g.t.Cleanup(func() {
		p.End(syscall.SIGKILL)
		if g.t.Failed() || testing.Verbose() {
			g.t.Log(p.LogEnd(8000))
		}
	})
	return p
}

// awaitExit waits until a guest has ended, and checks its exit code and that it has said a text.
func (g *guestTrip) awaitExit(p *process.Process, code int, text string) {
	g.t.Helper()
	eventually(g.t, 2*time.Minute, "the guest has ended", func() error {
		if p.Running() {
			return fmt.Errorf("its last line is: %s", p.LastLine())
		}
		return nil
	})
	if p.ExitCode() != code || !strings.Contains(strings.Join(strings.Fields(p.Output()), " "), text) {
		g.t.Fatalf("the guest's exit code is %d, want %d and %q", p.ExitCode(), code, text)
	}
}

// follow runs a whole return.
func (g *guestTrip) follow(args ...string) {
	g.t.Helper()
	g.awaitExit(g.startGuest(args...), 0, "")
}

// segments returns the bytes of a replica's segment files, one after the other.
func segments(dataDir, topic string, partition int32) (all []byte, err error) {
	files, err := filepath.Glob(filepath.Join(dataDir, fmt.Sprint(topic, "-", partition), "*.log"))
	for _, name := range files {
		content, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		all = append(all, content...)
	}
	return all, err
}

// requireEqualFiles checks that every replica at Kafka has the bytes of the standby's leader, and that the guest has left
// nothing behind. The topics must have the same log start on both clusters.
func (g *guestTrip) requireEqualFiles(topics ...string) {
	g.t.Helper()
	kafka, here := g.admin(g.kafka), g.admin(g.here)
	defer kafka.Close()
	defer here.Close()
	eventually(g.t, time.Minute, "all replicas have the standby's files", func() error {
		atKafka, err := kafka.Metadata(g.ctx)
		local, failed := here.Metadata(g.ctx, topics...)
		if err != nil || failed != nil {
			return fmt.Errorf("%v, %v", err, failed)
		}
		if slices.Contains(atKafka.Brokers.NodeIDs(), int32(types.GuestBroker)) {
			return fmt.Errorf("the brokers are %v", atKafka.Brokers.NodeIDs())
		}
		for _, topic := range atKafka.Topics {
			for _, p := range topic.Partitions {
				isTemporary := func(id int32) bool { return types.BrokerID(id) >= types.SpareBroker }
				if slices.ContainsFunc(p.Replicas, isTemporary) {
					return fmt.Errorf("%s-%d has the replicas %v", p.Topic, p.Partition, p.Replicas)
				}
			}
		}
		for _, topic := range topics {
			if n := len(atKafka.Topics[topic].Partitions); n == 0 || n != len(local.Topics[topic].Partitions) {
				return fmt.Errorf("%s has %d partitions at Kafka", topic, n)
			}
			for n, p := range atKafka.Topics[topic].Partitions {
				if err := g.compareFiles(topic, n, local.Topics[topic].Partitions[n].Leader, p.Replicas); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (g *guestTrip) compareFiles(topic string, partition, leaderHere int32, replicas []int32) error {
	if leaderHere < 1 {
		return fmt.Errorf("%s-%d has no leader here", topic, partition)
	}
	want, err := segments(g.nodes[leaderHere-1].Dir, topic, partition)
	if err != nil {
		return err
	}
	for _, id := range replicas {
		got, err := segments(g.cluster.Node(int(id)).DataDir(), topic, partition)
		if err != nil || !bytes.Equal(got, want) {
			return fmt.Errorf("%s-%d has %d bytes on broker %d, and %d others here: %v", topic, partition, len(got), id, len(want), err)
		}
	}
	return nil
}
