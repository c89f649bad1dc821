//go:build kafka

package kafka_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// realSource is a Kafka cluster with a super user's client. Its helpers use partition 0.
type realSource struct {
	*cluster.Cluster
	t   *testing.T
	ctx context.Context
	cl  *kgo.Client
}

func startRealSource(t *testing.T, o cluster.Options) *realSource {
	s := &realSource{Cluster: cluster.Start(t, o), t: t, ctx: testContext(t, 6*time.Minute)}
	s.connect(s.AdminBootstrap())
	return s
}

// connect replaces the client, which remembers API versions and topic ids.
func (s *realSource) connect(bootstrap string, opts ...kgo.Opt) {
	s.cl = client(s.t, bootstrap, append([]kgo.Opt{kgo.DisableIdempotentWrite(), partitioned(), kgo.ProducerBatchCompression(kgo.NoCompression())}, opts...)...)
}

func (s *realSource) create(topic string, configs ...string) {
	s.t.Helper()
	createTopic(s.ctx, s.t, s.cl, topic, 1, 1, configs...)
}

func (s *realSource) produce(records ...*kgo.Record) {
	s.t.Helper()
	must.NoError(s.t, s.cl.ProduceSync(s.ctx, records...).FirstErr())
}

// write produces n records with the value and distinct keys.
func (s *realSource) write(topic, value string, n int) {
	s.t.Helper()
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: []byte(value)}
	}
	s.produce(records...)
}

// mustMatch waits for the standby to end at to, and compares what a consumer reads from both sides.
func (s *realSource) mustMatch(n *node, topic string, from, to int64) {
	s.t.Helper()
	n.awaitPartition(topic, "", to)
	read := func(bootstrap string) (list []string) {
		cl := client(s.t, bootstrap, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(from)}}))
		defer cl.Close()
		for _, r := range kclient.Poll(s.ctx, s.t, cl, int(to-from)) {
			list = append(list, fmt.Sprintf("%d@%d %q=%q %t", r.Offset, max(r.Timestamp.UnixMilli(), -1), r.Key,
				r.Value, r.Value == nil))
		}
		return list
	}
	if want, got := read(s.cl.OptValue(kgo.SeedBrokers).([]string)[0]), read(n.kafka); !slices.Equal(got, want) {
		s.t.Fatalf("%s: standby has %.60q, source %.60q", topic, got, want)
	}
}

func (n *node) awaitDescription(what string, ok func(status.Description) bool) {
	n.t.Helper()
	eventually(n.t, time.Minute, what, func() error {
		var d status.Description
		_, out, errOut := n.tidemark("mirror", "describe", "standby", "-o", "json")
		if err := json.Unmarshal([]byte(out), &d); err != nil {
			return errors.New(errOut)
		}
		if !ok(d) {
			return fmt.Errorf("%+v\n%+v", d.Partitions, d.Syncs)
		}
		return nil
	})
}

// awaitPartition waits until partition 0 has the reason code (or none) and the log end.
func (n *node) awaitPartition(topic, reason string, end int64) (found status.PartitionStatus) {
	n.t.Helper()
	n.awaitDescription(fmt.Sprintf("%s ends at %d with reason %q", topic, end, reason), func(d status.Description) bool {
		return slices.ContainsFunc(d.Partitions, func(p status.PartitionStatus) bool {
			found = p
			code, _, _ := strings.Cut(p.Reason, ":")
			return p.Topic == topic && p.Partition == 0 && code == reason && p.End == types.Offset(end)
		})
	})
	return found
}

// awaitSyncNote waits for a note whose detail or fix contains the text.
func (n *node) awaitSyncNote(sync, text string) {
	n.t.Helper()
	n.awaitDescription(sync+" notes "+text, func(d status.Description) bool {
		return slices.ContainsFunc(d.Syncs, func(s status.SyncHealth) bool { return s.Name == sync && strings.Contains(fmt.Sprint(s.Notes), text) })
	})
}

// awaitHealthySyncs waits until the syncs have succeeded and show no error.
func (n *node) awaitHealthySyncs(names ...string) {
	n.t.Helper()
	n.awaitDescription(fmt.Sprint(names, " are healthy"), func(d status.Description) bool {
		return len(names) == len(slices.DeleteFunc(slices.Clone(d.Syncs), func(s status.SyncHealth) bool {
			return !slices.Contains(names, s.Name) || s.Error != "" || s.LastSuccess == 0
		}))
	})
}

// quickRetries keep a standby from backing off for long while its source restarts.
var quickRetries = []string{"--set", "mirror.retry.backoff.max.ms=500", "--set", "mirror.acl.sync.ms=500", "--set", "mirror.scram.sync.ms=500", "--set", "mirror.config.sync.ms=500"}
