//go:build kafka

package kafka_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/console"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// roundTrip is a Tidemark cluster with the mirror "standby", and the Kafka that it returns to.
type roundTrip struct {
	t     testing.TB
	ctx   context.Context
	kafka string // needs no authentication
	here  string
	nodes []*node
	api   *console.Client
	// progress reports the operation that watch follows.
	progress func(context.Context, string) (status.ReturnStatus, error)
}

// acceptsOthers is for cases that share one Kafka, of which each mirrors only its own part.
const acceptsOthers = "mirror.check.accept=topics,groups,acls"

func newRoundTrip(t testing.TB, kafka string, nodes int, settings ...string) *roundTrip {
	return newRoundTripOf(t, binary(t), kafka, nodes, append([]string{acceptsOthers}, settings...)...)
}

func newRoundTripOf(t testing.TB, bin, kafka string, nodes int, settings ...string) *roundTrip {
	r := &roundTrip{t: t, ctx: testContext(t, 30*time.Minute), kafka: kafka}
	var addresses []string
	for id := 1; id <= nodes; id++ {
		args := []string{"--node-id", fmt.Sprint(id)}
		for _, s := range append([]string{"group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
			"mirror.metadata.refresh.ms=1000", "mirror.retry.backoff.max.ms=500", "mirror.acl.sync.ms=500", "log.cleaner.backoff.ms=200"}, settings...) {
			args = append(args, "--set", s)
		}
		if id > 1 {
			args = append(args, "--join", r.nodes[0].http)
		}
		n := newNode(t, "serve", args...)
		n.Bin, r.nodes = bin, append(r.nodes, n)
		n.start()
		n.waitReady()
		addresses = append(addresses, r.nodes[id-1].kafka)
	}
	var err error
	r.here = strings.Join(addresses, ",")
	r.api, err = console.NewClient("http://"+r.nodes[0].http, console.Credentials{})
	must.NoError(r.t, err)
	r.progress = r.api.ReturnStatus
	return r
}

func (r *roundTrip) admin(bootstrap string) *kadm.Client {
	return kadm.NewClient(client(r.t, bootstrap))
}

// expect runs a command, checks its exit code and that it says a text, and returns its standard output.
func (r *roundTrip) expect(code int, text string, args ...string) string {
	r.t.Helper()
	got, out, said := r.nodes[0].tidemark(args...)
	if got != code || !strings.Contains(strings.Join(strings.Fields(out+said), " "), text) {
		r.t.Fatalf("%v: exit %d, want %d and %q:\n%s%s", args, got, code, text, out, said)
	}
	return out
}

func (r *roundTrip) mirror(operation string, args ...string) string {
	r.t.Helper()
	return r.expect(0, "", append([]string{"mirror", operation, "standby"}, args...)...)
}

// goBack runs `mirror return`. A return retries without end, so a watchdog fails the test instead.
func (r *roundTrip) goBack(code int, text string, args ...string) (st status.ReturnStatus) {
	r.t.Helper()
	defer time.AfterFunc(leastPatience, r.nodes[0].kill).Stop()
	out := r.expect(code, text, append([]string{"mirror", "return", "standby", "--yes", "-o", "json"}, args...)...)
	if code == 0 && !slices.Contains(args, "--dry-run") {
		must.NoError(r.t, json.Unmarshal([]byte(out), &st))
	}
	return st
}

func (r *roundTrip) awaitReturn(what string, ok func(status.ReturnStatus) bool) (st status.ReturnStatus) {
	r.t.Helper()
	eventually(r.t, time.Minute, what, func() (err error) {
		if st, err = r.api.ReturnStatus(r.ctx, "standby"); err == nil && !ok(st) {
			err = fmt.Errorf("%+v", st)
		}
		return err
	})
	return st
}

func (r *roundTrip) ends(bootstrap string, topics ...string) (ends kadm.ListedOffsets) {
	r.t.Helper()
	adm := r.admin(bootstrap)
	defer adm.Close()
	eventually(r.t, time.Minute, "end offsets", func() (err error) {
		ends, err = adm.ListEndOffsets(r.ctx, topics...)
		return cmp.Or(err, ends.Error())
	})
	return ends
}

// awaitStandby waits until the topics are mirrored up to the source's present ends.
func (r *roundTrip) awaitStandby(source string, topics ...string) {
	r.t.Helper()
	ends := r.ends(source, topics...)
	eventually(r.t, time.Minute, "the standby has caught up", func() error {
		st, err := r.api.Status(r.ctx, "standby")
		missing := 0
		ends.Each(func(kadm.ListedOffset) { missing++ })
		for _, p := range st.Partitions {
			if end, ok := ends.Lookup(p.Topic, p.Partition); ok && p.State == "MIRRORING" && int64(p.End) >= end.Offset {
				missing--
			} else if ok {
				return fmt.Errorf("%s-%d is %s at %d of %d: %s", p.Topic, p.Partition, p.State, p.End, end.Offset, p.Reason)
			}
		}
		if err == nil && missing > 0 {
			err = fmt.Errorf("%d partitions are not mirrored: %s", missing, st.Reason)
		}
		return err
	})
}

// awaitReadable waits until the standby's high watermarks, which follow its log ends, have reached Kafka's.
func (r *roundTrip) awaitReadable(topics ...string) {
	r.t.Helper()
	want := r.ends(r.kafka, topics...)
	eventually(r.t, time.Minute, "the standby's records are readable", func() (err error) {
		got := r.ends(r.here, topics...)
		want.Each(func(end kadm.ListedOffset) {
			if here, _ := got.Lookup(end.Topic, end.Partition); here.Offset < end.Offset {
				err = fmt.Errorf("%s-%d is readable up to %d of %d", end.Topic, end.Partition, here.Offset, end.Offset)
			}
		})
		return err
	})
}

// contents is what an ordinary consumer reads, by partition and isolation level.
type contents map[string][]string

func (r *roundTrip) read(bootstrap string, topics ...string) contents {
	r.t.Helper()
	all := contents{}
	for name, scope := range map[string]kclient.Scope{"committed": kclient.Committed, "uncommitted": kclient.Written} {
		var records []*kgo.Record
		eventually(r.t, time.Minute, "the "+name+" records are read", func() (err error) {
			ctx, cancel := context.WithTimeout(r.ctx, leastPatience)
			defer cancel()
			records, err = kclient.Read(ctx, bootstrap, scope, topics)
			return err
		})
		for _, rec := range records {
			key := fmt.Sprintf("%s-%d %s", rec.Topic, rec.Partition, name)
			all[key] = append(all[key], recordText(rec))
		}
	}
	return all
}

func recordText(rec *kgo.Record) string {
	return fmt.Sprintf("%d %d %q=%q %t %q", rec.Offset, rec.Timestamp.UnixMilli(), rec.Key, rec.Value, rec.Value == nil, rec.Headers)
}

func (r *roundTrip) requireEqual(want, got contents) {
	r.t.Helper()
	if len(want) == 0 || len(got) != len(want) {
		r.t.Fatalf("%d partitions and levels have records, want %d", len(got), len(want))
	}
	for key, records := range want {
		for i := range min(len(records), len(got[key])) {
			if got[key][i] != records[i] {
				r.t.Fatalf("%s: got %.200s, want %.200s", key, got[key][i], records[i])
			}
		}
		if len(got[key]) != len(records) {
			r.t.Fatalf("%s: %d records, want %d", key, len(got[key]), len(records))
		}
	}
}

// write produces n records with the keys 0 to n-1 to a partition.
func (r *roundTrip) write(bootstrap, topic string, partition int32, n int, value string, opts ...kgo.Opt) {
	r.t.Helper()
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Partition: partition, Key: fmt.Append(nil, i), Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "n", Value: fmt.Append(nil, i)}}}
	}
	must.NoError(r.t, kclient.Produce(r.ctx, bootstrap, records, opts...))
}

// transact runs overlapping transactions of three producers across two partitions, and aborts every fourth.
func (r *roundTrip) transact(bootstrap, topic string, n int) {
	r.t.Helper()
	var producers [3]*kgo.Client
	for i := range producers {
		producers[i] = client(r.t, bootstrap, partitioned(), kgo.TransactionalID(fmt.Sprint(topic, i)), kgo.ProducerLinger(0))
		defer producers[i].Close()
	}
	for i := range n + len(producers) {
		p := producers[i%len(producers)]
		if i >= len(producers) {
			must.NoError(r.t, p.EndTransaction(r.ctx, i%4 != 0))
		}
		if value := fmt.Append(nil, "txn", i); i < n {
			must.NoError(r.t, p.BeginTransaction(),
				p.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Value: value},
					&kgo.Record{Topic: topic, Partition: 1, Value: value}).FirstErr())
		}
	}
	r.awaitStable(bootstrap, topic)
}

// awaitStable waits until no transaction is open.
func (r *roundTrip) awaitStable(bootstrap string, topics ...string) {
	r.t.Helper()
	adm := r.admin(bootstrap)
	defer adm.Close()
	eventually(r.t, time.Minute, "transactions have ended", func() error {
		stable, err := adm.ListCommittedOffsets(r.ctx, topics...)
		ends, failed := adm.ListEndOffsets(r.ctx, topics...)
		ends.Each(func(end kadm.ListedOffset) {
			if at, _ := stable.Lookup(end.Topic, end.Partition); at.Offset != end.Offset {
				err = fmt.Errorf("%+v is stable up to %d", end, at.Offset)
			}
		})
		return cmp.Or(err, failed, ends.Error())
	})
}

func (r *roundTrip) commit(bootstrap, group, topic string, offset int64) {
	r.t.Helper()
	adm := r.admin(bootstrap)
	eventually(r.t, time.Minute, "commit", func() error {
		return adm.CommitAllOffsets(r.ctx, group, kadm.Offsets{topic: {0: {Topic: topic, At: offset, LeaderEpoch: 65537}}})
	})
}

func (r *roundTrip) awaitCommitted(bootstrap, group, topic string, want int64) {
	r.t.Helper()
	adm := r.admin(bootstrap)
	eventually(r.t, time.Minute, "offset of "+group, func() error {
		offsets, err := adm.FetchOffsets(r.ctx, group)
		if o, _ := offsets.Lookup(topic, 0); err == nil && (o.At != want || o.LeaderEpoch != -1) {
			err = fmt.Errorf("offset %d with epoch %d, want %d without", o.At, o.LeaderEpoch, want)
		}
		return err
	})
}

// requireSettings checks a topic's own configs at Kafka, and that no broker config is left changed.
func (r *roundTrip) requireSettings(topic string, want ...string) {
	r.t.Helper()
	adm := r.admin(r.kafka)
	own, err := adm.DescribeTopicConfigs(r.ctx, topic)
	brokers, failed := adm.DescribeBrokerConfigs(r.ctx)
	must.NoError(r.t, err, failed)
	var got []string
	for _, resource := range append(own, brokers...) {
		for _, c := range resource.Configs {
			if c.Source.String() == "DYNAMIC_TOPIC_CONFIG" || strings.HasPrefix(c.Key, "transaction.") {
				got = append(got, c.Key+"="+c.MaybeValue())
			}
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		r.t.Errorf("%s has the settings %v at Kafka, want %v", topic, got, want)
	}
}
