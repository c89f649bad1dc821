//go:build kafka && soak

package soak

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/process"
)

// crashEvery is the number of rounds between two crashes of Kafka.
const crashEvery = 12

// operate runs one round. An operation that fails is an error, but the run continues.
func (s *site) operate(ctx context.Context, round int, disrupt bool) {
	step := func(name string, err error) {
		if err != nil {
			s.t.Errorf("round %d, %s: %v", round, name, err)
		}
	}
	step("inspect", s.inspect(ctx))
	step("drill", s.drill(ctx, fmt.Sprint("d", round)))
	step("restore", s.restore(ctx, fmt.Sprint("old", round, ".")))
	if round%4 == 2 {
		step("restore at the source", s.replaceAtSource(ctx, churnedTopic(round-1, 0)))
	}
	step("churn", s.churn(ctx, round))
	if disrupt {
		step("pause", errors.Join(s.run("mirror", "pause", mirror), s.run("mirror", "resume", mirror)))
	}
	if disrupt && round%crashEvery == 1 {
		step("crash", s.crashKafka(ctx))
	}
}

func (s *site) run(args ...string) error {
	_, err := s.standby.Try(args...)
	return err
}

// eventually repeats a command whose condition depends on what the mirror has copied so far.
func (s *site) eventually(ctx context.Context, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		err := s.run(args...)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(2 * time.Second):
		}
	}
}

// inspect runs the commands of an operator's daily routine, and the console's requests.
func (s *site) inspect(ctx context.Context) error {
	errs := []error{
		s.eventually(ctx, "mirror", "drop-kept", mirror, "--yes"),
		s.eventually(ctx, "mirror", "verify", mirror),
		s.run("cluster", "backup", filepath.Join(filepath.Dir(s.standby.Dir), "backup"), "--force"),
	}
	for _, command := range []string{"status", "describe", "groups", "history", "clients"} {
		errs = append(errs, s.run("mirror", command, mirror))
	}
	// Exit code 3 is a verdict: the churn leaves topics and groups that are not ready yet.
	if code, _, stderr := s.standby.Command("mirror", "check", mirror); code != 0 && code != 3 {
		errs = append(errs, fmt.Errorf("mirror check: exit code %d: %s", code, stderr))
	}
	for _, path := range []string{"session", "cluster", "topics", "groups", "events", "vault", "mirrors/" + mirror + "/summary", "mirrors/" + mirror + "/trend"} {
		_, err := s.get(ctx, "/api/v1/"+path)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (s *site) drill(ctx context.Context, name string) error {
	if err := s.run("mirror", "drill", mirror, name); err != nil {
		return err
	}
	return errors.Join(s.useCopy(ctx, "drill."+name+"."+events), s.run("mirror", "drill", "delete", name, "--yes"))
}

func (s *site) restore(ctx context.Context, prefix string) error {
	// Soon after a crash of Kafka, that time lies in a gap of the history.
	err := s.eventually(ctx, "mirror", "restore", mirror, "--at", "10s", "--topic", events, "--topic", profiles, "--prefix", prefix)
	if err != nil {
		return err
	}
	return errors.Join(s.useCopy(ctx, prefix+profiles), s.run("mirror", "restore", mirror, "--prefix", prefix, "--discard", "--yes"))
}

// useCopy writes to a topic on the standby, and reads from it.
func (s *site) useCopy(ctx context.Context, topic string) error {
	cl, err := kclient.Open(s.standby.Addr, kgo.ConsumeTopics(topic), kgo.ClientID(topic))
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := cl.ProduceSync(ctx, records(topic, 10)...).FirstErr(); err != nil {
		return err
	}
	return cl.PollFetches(ctx).Err()
}

// replaceAtSource undoes a write to a topic at Kafka, which moves it to the vault. Such entries do
// not expire, so it first purges the old ones.
func (s *site) replaceAtSource(ctx context.Context, topic string) error {
	if err := s.run("vault", "purge", "--older-than", "4m", "--force", "--yes"); err != nil {
		return err
	}
	before := time.Now().Format(time.RFC3339Nano)
	if err := s.client.ProduceSync(ctx, records(topic, 200)...).FirstErr(); err != nil {
		return err
	}
	return s.run("mirror", "restore", mirror, "--at", before, "--topic", topic, "--to-source", "--replace", topic, "--yes")
}

// crashKafka kills the broker and removes records that the standby has copied, as a loss of power
// does with unflushed ones. The standby must move them to the vault.
func (s *site) crashKafka(ctx context.Context) error {
	write := func(n int) error { return s.client.ProduceSync(ctx, records(fragile, n)...).FirstErr() }
	if err := write(1); err != nil {
		return err
	}
	segment := filepath.Join(s.kafka.Node(1).DataDir(), fragile+"-0", "00000000000000000000.log")
	flushed, err := os.Stat(segment)
	if err != nil {
		return err
	}
	const lost = 100
	end, truncated := s.metric(ctx, "kafka_log_log_logendoffset", fragile), s.metric(ctx, "tidemark_log_cut_records_total", "DIVERGENCE")
	if err := write(lost); err != nil {
		return err
	}
	await.NoErrorEvery(s.t, time.Second, process.Timeout, "the standby copies the tail", func() error {
		return atLeast(s.metric(ctx, "kafka_log_log_logendoffset", fragile), end+lost)
	})
	s.kafka.Kill(1)
	if err := os.Truncate(segment, flushed.Size()); err != nil {
		return err
	}
	s.kafka.Restart(1)
	s.client.PurgeTopicsFromClient(fragile)
	if err := write(1); err != nil {
		return err
	}
	await.NoErrorEvery(s.t, time.Second, process.Timeout, "the standby truncates the tail", func() error {
		return atLeast(s.metric(ctx, "tidemark_log_cut_records_total", "DIVERGENCE"), truncated+lost)
	})
	return nil
}

func atLeast(got, want float64) error {
	if got < want {
		return fmt.Errorf("%g, want %g", got, want)
	}
	return nil
}
