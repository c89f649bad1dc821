//go:build kafka

package kafka_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/must"
)

// copyExactlyOnce runs an application that copies each record to the same partition of another topic.
func (r *restoreCase) copyExactlyOnce(group, input, output string) (stop func()) {
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(r.kafka), kgo.TransactionalID(group), kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(input), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond),
		partitioned())
	must.NoError(r.t, err)
	ctx, cancel := context.WithCancel(r.ctx)
	var running sync.WaitGroup
	running.Go(func() {
		defer session.Close()
		for records := session.PollFetches(ctx).Records(); ctx.Err() == nil; records = session.PollFetches(ctx).Records() {
			err := session.Begin()
			for _, rec := range records {
				session.Produce(r.ctx, &kgo.Record{Topic: output, Partition: rec.Partition, Value: rec.Value}, nil)
			}
			if err == nil {
				_, err = session.End(r.ctx, kgo.TryCommit)
			}
			if err != nil {
				r.t.Errorf("the copier fails: %v", err)
				return
			}
		}
	})
	stop = func() { cancel(); running.Wait() }
	r.t.Cleanup(stop)
	return stop
}

var paymentValue = regexp.MustCompile(`(good|bad)-\d+\.`)

// awaitPayments waits until the two partitions of a topic have exactly these committed values.
func (r *restoreCase) awaitPayments(topic string, want [2][]string) {
	r.t.Helper()
	eventually(r.t, time.Minute, "the records of "+topic, func() error {
		all := r.read(r.kafka, topic)
		for n := range want {
			got := paymentValue.FindAllString(fmt.Sprint(all[fmt.Sprintf("%s-%d committed", topic, n)]), -1)
			if !slices.Equal(got, want[n]) {
				return fmt.Errorf("partition %d has %v, want %v", n, got, want[n])
			}
		}
		return nil
	})
}

// runPrinted runs the command that follows a text in an output, and returns all that it prints.
func (r *restoreCase) runPrinted(output, after string, more ...string) string {
	r.t.Helper()
	m := regexp.MustCompile(after + "\\s+`?tidemark ([^`\n]+)").FindStringSubmatch(output)
	if m == nil {
		r.t.Fatalf("no command follows %q in:\n%s", after, output)
	}
	code, out, said := r.nodes[0].tidemark(append(strings.Fields(m[1]), more...)...)
	r.t.Logf("tidemark %s %s\n%.1000s%s", m[1], strings.Join(more, " "), out, said)
	if code != 0 {
		r.t.Fatalf("it exits with %d", code)
	}
	return out + said
}

// badWrites follows the manual's cure for bad records in the input of an exactly-once application.
func (r *restoreCase) badWrites() {
	input, output, group := r.name+".payments", r.name+".settled", r.name+".settler"
	producer := client(r.t, r.kafka, partitioned())
	createTopic(r.ctx, r.t, producer, input, 2, 1)
	createTopic(r.ctx, r.t, producer, output, 2, 1)
	var written [2][]string
	pay := func(kind string, n int) {
		value := fmt.Sprintf("%s-%d.", kind, n)
		must.NoError(r.t, producer.ProduceSync(r.ctx,
			&kgo.Record{Topic: input, Partition: int32(n % 2), Value: []byte(value)}).FirstErr())
		written[n%2] = append(written[n%2], value)
	}
	stop := r.copyExactlyOnce(group, input, output)
	for n := range 20 {
		pay("good", n)
	}
	r.awaitPayments(output, written)
	r.awaitOffset(r.here, group, input, 10)
	r.chooseMoment(input, output) // the history has a consistent point from now on
	eventually(r.t, time.Minute, "the history has a state in which the application is at work", func() error {
		for range 100 {
			pay("good", 1000+len(written[0])+len(written[1]))
		}
		past, err := r.api.Restore(r.ctx, "standby", status.RestoreRequest{
			At: "0s", Topics: []string{output}, Prefix: "old.", DryRun: true,
		})
		r.at = status.TimeText(past.At)
		if err == nil && past.Topics[0].Partitions[0].End < 30 {
			err = fmt.Errorf("it has %+v", past.Topics)
		}
		return err
	})
	for n := range 36 {
		pay([]string{"good", "bad", "good"}[n%3], 20+n)
	}
	r.awaitPayments(output, written)
	stop()

	var blocked string
	for _, half := range [][]string{{"--group", group}, {"--replace", output}, {"--replace", input}} {
		code, said, _ := r.nodes[0].tidemark(append([]string{"mirror", "restore", "standby", "--to-source", "--at", r.at,
			"--yes", r.as("admin")}, half...)...)
		if code != 1 || !strings.Contains(said, "split-application:") ||
			!strings.Contains(said, "--replace "+input+" --replace "+output) {
			r.t.Fatalf("%v exits with %d, and should propose both topics:\n%s", half, code, said)
		}
		blocked = said
	}
	r.t.Log(blocked)
	requireOneScreen(r.t, blocked)
	restored := r.runPrinted(r.runPrinted(blocked, "applications whole."), "Start it.*", "--yes")
	if !strings.Contains(restored, "leaves out the exactly-once output in "+output) {
		r.t.Error("the result does not warn of the output's entries")
	}
	bad := regexp.MustCompile(`.*"bad-.*\n`).FindAllString(r.runPrinted(restored, "List those records."), -1)
	file := filepath.Join(r.t.TempDir(), "bad.jsonl")
	must.NoError(r.t, os.WriteFile(file, []byte(strings.Join(bad, "")), 0o600))
	if said := r.runPrinted(restored, "--exclude-file.", "--exclude-file", file, "--yes"); !strings.Contains(said,
		"Left out 12 records that you") {
		r.t.Error("the replay does not count the bad records")
	}

	stop = r.copyExactlyOnce(group, input, output)
	producer = client(r.t, r.kafka, partitioned())
	for n := range written {
		written[n] = slices.DeleteFunc(written[n], func(value string) bool { return strings.HasPrefix(value, "bad") })
		pay("good", 100+n) // any repeated output comes before this
	}
	r.awaitPayments(input, written)
	r.awaitPayments(output, written)
	stop()
}
