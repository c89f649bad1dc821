//go:build kafka

package clickhouse

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/site"
)

const (
	waitLimit  = 90 * time.Second
	poll       = 200 * time.Millisecond
	partitions = 3
)

// stack is a site and one process of ClickHouse, which engine.py describes.
type stack struct {
	*site.Site
	t          *testing.T
	process    *exec.Cmd
	statements io.Writer
	replies    *bufio.Scanner
	// written counts the numbers in the topic, which begin at 0.
	written int
}

// startSite creates the topic and mirrors it. It does not start ClickHouse.
func startSite(t *testing.T, o site.Options) *stack {
	s := &stack{Site: site.Start(t, o), t: t}
	admin := kclient.Admin(t, s.Kafka.Direct())
	defer admin.Close()
	_, err := admin.CreateTopic(t.Context(), partitions, int16(len(s.Kafka.Client)), nil, "events")
	must.NoError(t, err)
	s.write(s.Kafka.Direct())
	s.Standby.Mirror("create", "--source", s.Kafka.Direct())
	s.Standby.Mirror("wait")
	return s
}

func (s *stack) startClickHouse() {
	python := os.Getenv("TIDEMARK_CLICKHOUSE_PYTHON")
	if python == "" {
		s.t.Fatal("TIDEMARK_CLICKHOUSE_PYTHON is not set: name a Python that has the packages of requirements.txt")
	}
	s.process = exec.CommandContext(s.t.Context(), python, "engine.py", s.t.TempDir(), s.Address)
	s.process.Stderr = s.t.Output()
	var err error
	s.statements, err = s.process.StdinPipe()
	must.NoError(s.t, err)
	stdout, err := s.process.StdoutPipe()
	must.NoError(s.t, err)
	s.replies = bufio.NewScanner(stdout)
	must.NoError(s.t, s.process.Start())
	s.t.Cleanup(func() { _ = s.process.Wait() }) // the test's context has killed it
}

func (s *stack) query(statement string) string {
	s.t.Helper()
	defer time.AfterFunc(waitLimit, func() { _ = s.process.Process.Kill() }).Stop()
	_, err := fmt.Fprintln(s.statements, statement)
	if err != nil || !s.replies.Scan() {
		s.t.Fatalf("ClickHouse failed or timed out at %q", statement)
	}
	return s.replies.Text()
}

// write gives each partition the next number.
func (s *stack) write(address string) {
	s.t.Helper()
	var records []*kgo.Record
	for p := range int32(partitions) {
		records = append(records, &kgo.Record{Topic: "events", Partition: p, Value: []byte(strconv.Itoa(s.written))})
		s.written++
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), waitLimit)
	defer cancel()
	must.NoError(s.t, kclient.Produce(ctx, address, records, kclient.Partitioned()))
}

// expectAt requires that ClickHouse reads new records of a cluster, and then writes one and reads that too.
func (s *stack) expectAt(primary site.Endpoints) {
	s.t.Helper()
	began := time.Now()
	s.write(primary.Direct())
	s.awaitCopied()
	s.t.Logf("ClickHouse has read at %s after %s", primary.Name, time.Since(began).Round(time.Second))
	s.query(fmt.Sprintf("insert into events values (%d)", s.written))
	s.written++
	s.awaitCopied()
}

// awaitCopied allows repeats, because the engine delivers at least once.
func (s *stack) awaitCopied() {
	s.t.Helper()
	await.NoErrorEvery(s.t, poll, waitLimit, "ClickHouse has every number", func() error {
		got := s.query("select uniqExact(n) from copied")
		if got == strconv.Itoa(s.written) {
			return nil
		}
		failures := s.query("select exceptions.text from system.kafka_consumers")
		return fmt.Errorf("it has %s of %d, and its consumer reports %s", got, s.written, failures)
	})
}

// returnToKafka also requires that the group has moved, because the standby could serve the same records.
func (s *stack) returnToKafka() {
	s.t.Helper()
	s.Standby.ReturnAsRecommended()
	s.expectAt(s.Kafka.Endpoints)
	admin := kclient.Admin(s.t, s.Kafka.Direct())
	defer admin.Close()
	await.NoErrorEvery(s.t, poll, waitLimit, "ClickHouse commits at Kafka", func() error {
		lags, err := admin.Lag(s.t.Context(), "clickhouse")
		if group := lags["clickhouse"]; err == nil && (len(group.Members) != 1 || group.Lag.Total() != 0) {
			err = fmt.Errorf("the group has %d members and a lag of %d", len(group.Members), group.Lag.Total())
		}
		return err
	})
}

// The control: Kafka restarts, and nothing moves.
func TestCrashOfKafkaAlone(t *testing.T) {
	s := startSite(t, site.Options{RouteBrokers: true})
	s.startClickHouse()
	s.expectAt(s.Kafka.Endpoints)
	s.Kafka.Kill(1)
	s.Kafka.Restart(1)
	s.expectAt(s.Kafka.Endpoints)
}

// With one broker, the return cannot raise Kafka's leader epochs.
func TestSwitchoverAndReturn(t *testing.T) {
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint("brokers=", brokers), func(t *testing.T) {
			s := startSite(t, site.Options{Kafka: kafkaOf(brokers), RouteBrokers: true})
			s.startClickHouse()
			s.expectAt(s.Kafka.Endpoints)
			s.Standby.Mirror("switchover", "--yes")
			s.expectAt(s.Standby.Endpoints)
			s.returnToKafka()
		})
	}
}

// ClickHouse has read a record in each partition that the failover loses, and new ones take their offsets.
func TestLostTailAndReturn(t *testing.T) {
	s := startSite(t, site.Options{RouteBrokers: true})
	s.startClickHouse()
	s.expectAt(s.Kafka.Endpoints)
	s.Standby.Mirror("pause")
	s.write(s.Kafka.Direct())
	s.awaitCopied()
	s.Kafka.Kill(1)
	s.Standby.Mirror("failover", "--yes")
	s.expectAt(s.Standby.Endpoints)
	s.Kafka.Restart(1)
	s.returnToKafka()
}

// The only address that the standby can name leads to any broker, of which one is the group's coordinator.
func TestReturnThroughOneAddress(t *testing.T) {
	s := startSite(t, site.Options{Kafka: kafkaOf(3), RouteBootstrap: true})
	s.Standby.Mirror("failover", "--yes")
	s.startClickHouse()
	s.expectAt(s.Standby.Endpoints)
	s.returnToKafka()
}

func kafkaOf(brokers int) site.KafkaOptions {
	return site.KafkaOptions{Options: cluster.Options{Brokers: brokers}}
}
