//go:build kafka

package kafka_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/process"
)

// node adds this package's assertions about the mirror "standby" to a process.Node.
type node struct {
	*process.Node
	t                testing.TB
	dir, kafka, http string // Dir, Addr and HTTP
}

func binary(t testing.TB) string {
	t.Helper()
	return process.Binary(t, "kafka")
}

// startNode runs `tidemark ARGS...` with a data folder and free ports, and waits until it is ready.
func startNode(t testing.TB, command string, args ...string) *node {
	t.Helper()
	n := newNode(t, command, args...)
	n.start()
	n.waitReady()
	return n
}

func newNode(t testing.TB, command string, args ...string) *node {
	t.Helper()
	n := process.NewNode(t, binary(t)).SetCommand(command, args...)
	n.CLI = n.Bin // also if the test replaces Bin with a release
	return &node{n, t, n.Dir, n.Addr, n.HTTP}
}

// startStandby runs a standby of the source with quick refreshes.
func startStandby(t testing.TB, source string, args ...string) *node {
	t.Helper()
	return startNode(t, "standby", append([]string{"--source", source, "--set", "mirror.metadata.refresh.ms=1000",
		"--set", "group.initial.rebalance.delay.ms=0"}, args...)...)
}

func (n *node) start()     { n.MustStart() }
func (n *node) kill()      { n.Kill() }
func (n *node) stop()      { n.End(syscall.SIGTERM) }
func (n *node) waitReady() { n.AwaitReady() }

// leastPatience is how long anything may take on a busy machine.
const leastPatience = 2 * time.Minute

// eventually calls f until it gives nil, and fails the test with its last error when the limit has passed, or leastPatience if that is longer.
func eventually(t testing.TB, limit time.Duration, what string, f func() error) {
	t.Helper()
	await.NoError(t, max(limit, leastPatience), what, f)
}

// tidemark runs a command of the binary against this node and gives its exit code and what it printed.
func (n *node) tidemark(args ...string) (code int, stdout, stderr string) {
	return n.Command(args...)
}

// partitionStatus is one partition of `mirror status -o json`; the names are relied on.
type partitionStatus struct {
	Topic      string `json:"topic"`
	Partition  int32  `json:"partition"`
	State      string `json:"state"`
	SrcEpoch   int32  `json:"srcEpoch"`
	Epoch      int32  `json:"epoch"`
	SrcStart   int64  `json:"srcStart"`
	SrcEnd     int64  `json:"srcEnd"`
	Start      int64  `json:"start"`
	End        int64  `json:"end"`
	LagRecords int64  `json:"lagRecords"`
	LagBytes   int64  `json:"lagBytes"`
	LagMs      int64  `json:"lagMs"`
	VerifiedTo int64  `json:"verifiedTo"`
	Reason     string `json:"reason"`
	Promotion  *struct {
		LastMirroredEpoch  int32 `json:"lastMirroredEpoch"`
		LastMirroredOffset int64 `json:"lastMirroredOffset"`
		SrcEndLastSeen     int64 `json:"srcEndLastSeen"`
		SrcEndSeenAt       int64 `json:"srcEndSeenAt"`
		PromotedEpoch      int32 `json:"promotedEpoch"`
	} `json:"promotion"`
}

type mirrorStatus struct {
	Mirror          string            `json:"mirror"`
	SourceClusterID string            `json:"sourceClusterId"`
	State           string            `json:"state"`
	Partitions      []partitionStatus `json:"partitions"`
}

func (n *node) status() (mirrorStatus, error) {
	code, out, errOut := n.tidemark("mirror", "status", "standby", "-o", "json")
	var st mirrorStatus
	if code != 0 {
		return st, fmt.Errorf("mirror status: exit %d: %s", code, errOut)
	}
	return st, json.Unmarshal([]byte(out), &st)
}

// waitCaughtUp waits until the mirror has every partition of the ends given, up to those ends.
func (n *node) waitCaughtUp(limit time.Duration, ends map[types.TopicPartition]int64) {
	n.t.Helper()
	eventually(n.t, limit, "the standby has caught up", func() error {
		st, err := n.status()
		if err != nil {
			return err
		}
		have := map[types.TopicPartition]partitionStatus{}
		for _, p := range st.Partitions {
			have[types.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = p
		}
		for tp, end := range ends {
			p, ok := have[tp]
			if !ok {
				return fmt.Errorf("%s isn't mirrored", tp)
			}
			if p.End < end || p.State != "MIRRORING" {
				return fmt.Errorf("%s is %s (%s) at %d of %d", tp, p.State, p.Reason, p.End, end)
			}
		}
		return nil
	})
}

// failover runs the one command and gives what it said.
func (n *node) failover() mirrorStatus {
	n.t.Helper()
	code, out, errOut := n.tidemark("mirror", "failover", "standby", "--yes", "-o", "json")
	if code != 0 {
		n.t.Fatalf("failover: exit %d\n%s\n%s", code, out, errOut)
	}
	var st mirrorStatus
	if err := json.Unmarshal([]byte(out), &st); err != nil {
		n.t.Fatalf("failover said %q: %v", out, err)
	}
	return st
}

func hasState(st mirrorStatus, topic, state string) (partitionStatus, bool) {
	for _, p := range st.Partitions {
		if p.Topic == topic && p.State == state {
			return p, true
		}
	}
	return partitionStatus{}, false
}

// reasonOf waits for a partition of the topic to be in the state and gives its reason.
func (n *node) reasonOf(limit time.Duration, topic, state string) partitionStatus {
	n.t.Helper()
	var found partitionStatus
	eventually(n.t, limit, topic+" is "+state, func() error {
		st, err := n.status()
		if err != nil {
			return err
		}
		p, ok := hasState(st, topic, state)
		if !ok {
			var all []string
			for _, p := range st.Partitions {
				all = append(all, fmt.Sprintf("%s-%d %s %s", p.Topic, p.Partition, p.State, p.Reason))
			}
			return fmt.Errorf("mirror %s: %s", st.State, strings.Join(all, "; "))
		}
		found = p
		return nil
	})
	return found
}
