//go:build kafka && soak

package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/copier"
	"tidemark/test/fixture/kclient"
)

// The permanent topics.
const (
	events   = "events"   // expires by time, and is the copier's input
	copies   = "copies"   // the copier's output, which expires by size
	profiles = "profiles" // compacted, with tombstones
	payments = "payments" // committed and aborted transactions of short-lived producers
	quiet    = "quiet"    // no records
	fragile  = "fragile"  // loses its tail when Kafka crashes
)

var shortRetention = map[string]string{"retention.ms": "60000", "segment.ms": "20000"}

func (s *site) createTopic(ctx context.Context, name string, partitions int32, settings map[string]string) error {
	configs := map[string]*string{}
	for key, value := range settings {
		configs[key] = &value
	}
	_, err := s.admin.CreateTopic(ctx, partitions, s.replicas, configs, name)
	return err
}

// startTraffic creates the permanent topics, and writes to them until stop is called.
func (s *site) startTraffic(writeEvery time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	if err := errors.Join(
		s.createTopic(ctx, events, 6, shortRetention),
		s.createTopic(ctx, copies, 3, map[string]string{"retention.bytes": "200000", "segment.ms": "20000"}),
		s.createTopic(ctx, profiles, 3, map[string]string{"cleanup.policy": "compact", "segment.ms": "20000", "delete.retention.ms": "30000", "min.cleanable.dirty.ratio": "0.1"}),
		s.createTopic(ctx, payments, 3, shortRetention),
		s.createTopic(ctx, quiet, 50, nil),
		s.createTopic(ctx, fragile, 1, nil),
	); err != nil {
		s.t.Fatal(err)
	}
	stopCopier := copier.Copier{Group: "copier", Input: events, Output: copies, PerTransaction: 500, ValueBytes: 100}.Start(s.t, []string{s.kafka.AdminBootstrap()})
	var wg sync.WaitGroup
	wg.Go(func() { s.repeat(ctx, writeEvery, s.writeRecords) })
	wg.Go(func() { s.repeat(ctx, 2*time.Second, s.transactOnce) })
	stop = func() { cancel(); wg.Wait(); stopCopier() }
	s.t.Cleanup(stop)
	return stop
}

// stepLimit ends a step that waits for a topic which Kafka has failed to create.
const stepLimit = 30 * time.Second

// repeat runs a step at an interval. Some steps fail while Kafka restarts, but most must succeed.
func (s *site) repeat(ctx context.Context, interval time.Duration, step func(ctx context.Context, n int) error) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	var failed int
	var last error
	for n := 0; ; n++ {
		select {
		case <-ctx.Done():
			if failed > 20+n/10 {
				s.t.Errorf("%d of %d writes failed, the last with: %v", failed, n, last)
			} else if failed > 0 {
				s.t.Logf("%d of %d writes failed, the last with: %v", failed, n, last)
			}
			return
		case <-tick.C:
		}
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, stepLimit)
		err := step(limited, n)
		cancel()
		if err != nil && ctx.Err() == nil {
			failed, last = failed+1, err
		}
		if took := time.Since(began); took > 4*stepLimit {
			s.t.Errorf("a part of the workload stood still for %s: %v", took, err)
		}
	}
}

// records returns n records with random keys out of 500.
func records(topic string, n int) []*kgo.Record {
	list := make([]*kgo.Record, n)
	for i := range list {
		list[i] = &kgo.Record{Topic: topic, Key: fmt.Append(nil, rand.IntN(500)), Value: fmt.Appendf(nil, "%0200d", rand.Uint64())}
	}
	return list
}

func (s *site) writeRecords(ctx context.Context, _ int) error {
	updates := records(profiles, 20)
	updates[0].Value = nil
	return s.client.ProduceSync(ctx, append(updates, records(events, 50)...)...).FirstErr()
}

// transactOnce writes one transaction under a new transactional id, and aborts every fourth.
func (s *site) transactOnce(ctx context.Context, n int) error {
	cl, err := kclient.Open(s.kafka.AdminBootstrap(), kgo.TransactionalID(fmt.Sprint("job-", n)),
		kgo.TransactionTimeout(20*time.Second))
	if err != nil {
		return err
	}
	defer cl.Close()
	// The end of the traffic leaves no transaction open.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	if err := cl.ProduceSync(ctx, records(payments, 10)...).FirstErr(); err != nil {
		return err
	}
	return cl.EndTransaction(ctx, kgo.TransactionEndTry(n%4 != 0))
}

// Each round creates topics, groups and ACLs under new names, and deletes those of an earlier round.
const (
	topicsPerRound, groupsPerTopic = 3, 5
	roundsAlive                    = 2
)

func churnedTopic(round, i int) string { return fmt.Sprintf("churn-%d-%d", round, i) }

func churnedGroups(topic string) (groups []string) {
	for i := range groupsPerTopic {
		groups = append(groups, fmt.Sprint(topic, "-reader-", i))
	}
	return groups
}

func churnedACL(topic string) *kadm.ACLBuilder {
	return kadm.NewACLs().Topics(topic).Allow("User:" + topic).AllowHosts("*").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
}

func (s *site) churn(ctx context.Context, round int) error {
	var errs []error
	for i := range topicsPerRound {
		errs = append(errs, s.addApplication(ctx, churnedTopic(round, i)))
		if round >= roundsAlive {
			errs = append(errs, s.removeApplication(ctx, churnedTopic(round-roundsAlive, i)))
		}
	}
	return errors.Join(errs...)
}

func (s *site) addApplication(ctx context.Context, topic string) error {
	const partitions = 8
	if err := s.createTopic(ctx, topic, partitions, map[string]string{"retention.ms": "3600000"}); err != nil {
		return err
	}
	written := s.client.ProduceSync(ctx, records(topic, 200)...)
	if err := written.FirstErr(); err != nil {
		return err
	}
	var offsets kadm.Offsets
	for _, w := range written {
		offsets.AddOffset(topic, w.Record.Partition, w.Record.Offset, -1)
	}
	for _, group := range churnedGroups(topic) {
		if err := s.admin.CommitAllOffsets(ctx, group, offsets); err != nil {
			return err
		}
	}
	_, err := s.admin.CreateACLs(ctx, churnedACL(topic))
	return err
}

func (s *site) removeApplication(ctx context.Context, topic string) error {
	s.client.PurgeTopicsFromClient(topic)
	_, groupErr := s.admin.DeleteGroups(ctx, churnedGroups(topic)...)
	_, aclErr := s.admin.DeleteACLs(ctx, churnedACL(topic))
	_, topicErr := s.admin.DeleteTopic(ctx, topic)
	return errors.Join(groupErr, aclErr, topicErr)
}
