//go:build kafka

package sweep

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore/mem"
	"tidemark/internal/metastore/storetest"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/server"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

const (
	mirror   = "m"
	patience = 2 * time.Minute
)

// site is the Kafka that all runs share.
type site struct {
	bootstrap  string
	brokerFile string
	kafka      *kgo.Client
	admin      *kadm.Client
}

// run is one trial, with a standby and a topic of its own.
type run struct {
	site
	t           *testing.T
	ctx         context.Context
	name, topic string
	// seeded are topic and, in some modes, a second one.
	seeded []string
	// renumbered are the topics that every operation renumbers.
	renumbered []string
	// saved is a record that the operation removes from Kafka.
	saved string
	// hasGuest is set if the next return is to have one. endGuest is nil unless one is running.
	ways     ways
	hasGuest bool
	endGuest func()

	in    *injector
	store *mem.Store
	dir   string
	node  *harness.Broker
	// alive ends when the node crashes.
	alive context.Context
}

// newRun seeds a topic and mirrors it through a relay.
func newRun(t *testing.T, s site, via *relay.Relay, name string, in *injector) *run {
	r := &run{site: s, t: t, ctx: t.Context(), name: name, topic: name + "t", in: in, store: mem.New(), dir: t.TempDir()}
	t.Cleanup(func() { _ = r.store.Close() })
	via.Intercept(in.intercept)
	r.seed()
	r.startNode()
	must.NoError(r.t, r.node.Mirrors().Create(r.ctx,
		mirrorconfig.Spec{Name: mirror, Bootstrap: []string{via.Addr()}, Topics: ".*" + name + ".*",
			Groups: ".*" + name + "g",
			ClientConfig: map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
				"sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="admin-pw";`}}))
	must.NoError(r.t, r.node.Mirrors().Start(r.ctx, mirror))
	r.awaitStandby(4, 2)
	return r
}

func (r *run) await(what string, check func() error) {
	r.t.Helper()
	await.NoErrorEvery(r.t, 100*time.Millisecond, patience, what, check)
}

// awaitBriefly is await for what Kafka does by itself. It ends before Kafka would time a transaction out.
func (r *run) awaitBriefly(what string, check func() error) {
	r.t.Helper()
	await.NoErrorEvery(r.t, 500*time.Millisecond, 20*time.Second, what, check)
}

func (r *run) startNode() {
	store := &storetest.Severed{Store: r.store}
	alive, end := context.WithCancel(r.ctx)
	r.alive = alive
	r.in.locked(func() { r.in.dead, r.in.kill = false, func() { store.Cut(true); end() } })
	options := []harness.Option{harness.WithDir(r.dir), harness.WithOptions(server.Options{Store: faultyStore{store, r.in}})}
	for key, value := range map[string]string{
		"mirror.history.interval.ms": "200", "mirror.metadata.refresh.ms": "1000", "mirror.group.sync.ms": "500", "mirror.config.sync.ms": "1000", "mirror.acl.sync.ms": "500",
		"mirror.retry.backoff.max.ms": "300", "offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
	} {
		options = append(options, harness.WithSetting(key, value))
	}
	r.node = harness.StartBroker(r.t, options...)
}

// restart replaces a crashed node, which can reach neither Kafka nor the metadata while it stops.
func (r *run) restart() {
	if r.endGuest != nil { // the next node has another address
		r.stopGuest()
		defer r.startGuest()
	}
	r.node.Stop(r.t)
	r.store.Advance(time.Hour) // ends its lease
	r.startNode()
}

// storedStart returns when the newest stored operation began.
func (r *run) storedStart() (at types.Millis) {
	r.in.locked(func() {
		for _, plan := range r.in.stored {
			if plan != nil {
				at = max(at, plan.StartedAt)
			}
		}
	})
	return at
}

func (r *run) seed() {
	r.seeded = []string{r.topic}
	_, err := r.admin.CreateTopic(r.ctx, 1, 1, map[string]*string{"retention.ms": new("86400000"), "segment.jitter.ms": new("7")}, r.topic)
	must.NoError(r.t, err)
	r.write("a")
	r.write("b")
	r.transact(r.bootstrap, "c")
	deleted, err := r.admin.DeleteRecords(r.ctx, kadm.Offsets{r.topic: {0: {Topic: r.topic, At: 1}}})
	must.NoError(r.t, err, deleted.Error())
	r.commit(r.admin, "g", 2)
	if r.in.limitsRetention {
		r.makeCompacted()
	}
}

// seedSecond adds the mirrored topic "u" with one record, which the group has read.
func (r *run) seedSecond() {
	second := *r
	second.topic = r.name + "u"
	r.seeded = append(r.seeded, second.topic)
	_, err := r.admin.CreateTopic(r.ctx, 1, 1, nil, second.topic)
	must.NoError(r.t, err)
	second.write("x")
	second.commit(r.admin, "g", 1)
	second.awaitStandby(1, 1)
}

func (r *run) makeCompacted() {
	results, err := r.admin.AlterTopicConfigs(r.ctx, []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, r.topic)
	must.NoError(r.t, err)
	must.NoError(r.t, results[0].Err)
	r.await("the topic is compacted", func() error {
		if got := r.read()["t settings"]; got != "cleanup.policy=compact "+originalSettings {
			return errors.New(got)
		}
		return nil
	})
}

func (r *run) producer(address string, options ...kgo.Opt) *kgo.Client {
	return kclient.New(r.t, address, append(options, kgo.DefaultProduceTopic(r.topic), kgo.ProducerLinger(0))...)
}

func (r *run) write(value string) {
	cl := r.producer(r.bootstrap)
	defer cl.Close()
	must.NoError(r.t, cl.ProduceSync(r.ctx, kgo.KeyStringRecord(value, value)).FirstErr())
}

func (r *run) transact(address, value string) {
	cl := r.producer(address, kgo.TransactionalID(r.name+value))
	defer cl.Close()
	record := kgo.KeyStringRecord(value, value)
	must.NoError(r.t, errors.Join(cl.BeginTransaction(), cl.ProduceSync(r.ctx, record).FirstErr(),
		cl.EndTransaction(r.ctx, kgo.TryCommit)))
	r.await("the transaction has its marker", func() error {
		stable, err := kadm.NewClient(cl).ListCommittedOffsets(r.ctx, r.topic)
		if at := stable[r.topic][0].Offset; at <= record.Offset {
			return fmt.Errorf("stable up to %d: %v", at, err)
		}
		return nil
	})
}

func (r *run) commit(admin *kadm.Client, group string, offset int64) {
	r.await("the offset is committed", func() error {
		return admin.CommitAllOffsets(r.ctx, r.name+group, kadm.Offsets{r.topic: {0: {Topic: r.topic, At: offset, LeaderEpoch: -1}}})
	})
}

func (r *run) deleteTopic() {
	_, err := r.admin.DeleteTopic(r.ctx, r.topic)
	must.NoError(r.t, err)
	r.awaitState("the topic and its offsets are gone", state{})
}

// awaitStandby waits until the standby has a log end and an offset of the group.
func (r *run) awaitStandby(end types.Offset, committed int64) {
	admin := r.node.Admin(r.t)
	defer admin.Close()
	r.await("the standby has caught up", func() error {
		st, err := r.node.Mirrors().Status(r.ctx, mirror)
		for len(st.Partitions) > 0 && st.Partitions[0].Topic != r.topic {
			st.Partitions = st.Partitions[1:]
		}
		if err != nil || len(st.Partitions) == 0 || st.Partitions[0].State != meta.MirrorMirroring || st.Partitions[0].End != end {
			return fmt.Errorf("%+v: %v", st.Partitions, err)
		}
		offsets, err := admin.FetchOffsets(r.ctx, r.name+"g")
		if at := offsets[r.topic][0].At; at != committed {
			return fmt.Errorf("the group is at %d: %v", at, err)
		}
		return nil
	})
}

// moment returns a time at which the history has what the standby has now.
func (r *run) moment() (at string) {
	since := types.Millis(time.Now().UnixMilli())
	r.await("the history's precision has passed", func() error {
		h, err := r.node.Mirrors().Restores().History(r.ctx, mirror)
		if err != nil || h.To-h.PrecisionMs <= since {
			return fmt.Errorf("%+v: %v", h, err)
		}
		at = time.UnixMilli(int64(h.To)).Format(time.RFC3339Nano)
		return nil
	})
	return at
}

// awaitPoint waits for a consistent point after the history has recorded the present offsets. A restore of several
// topics takes the offsets of that point's time.
func (r *run) awaitPoint() {
	r.moment()
	since := r.node.Now()
	r.await("a consistent point has been found", func() error {
		p := r.node.Mirrors().Restores().Points().Await(r.ctx, mirror, since)
		if min(p.Copied, p.Complete) < since {
			return fmt.Errorf("%+v", p.Times)
		}
		return nil
	})
}

// awaitACL waits until Kafka has an ACL, named as in a state, and the history has recorded it.
func (r *run) awaitACL(key string) {
	principal := strings.Fields(key)[2]
	r.await("the history has the ACL", func() error {
		_, acls, err := r.node.Mirrors().Restores().ACLsAt(r.ctx, mirror, r.moment(), "")
		if r.read()[key] == "" || !strings.Contains(fmt.Sprint(acls), principal) {
			return fmt.Errorf("%v: %v", acls, err)
		}
		return nil
	})
}

// clean removes what the run has at Kafka, except for its topic if that is to be kept.
func (r *run) clean(keepTopic bool) {
	ctx := context.WithoutCancel(r.ctx)
	_, err := r.admin.DeleteACLs(ctx, r.acls().Allow().AllowHosts().Deny().DenyHosts().Operations())
	_, groupsErr := r.admin.DeleteGroups(ctx, r.groups()...)
	topics := append([]string{copyPrefix + r.topic}, r.seeded[1:]...)
	if !keepTopic {
		topics = append(topics, r.topic)
	}
	_, topicsErr := r.admin.DeleteTopics(ctx, topics...)
	must.NoError(r.t, err, groupsErr, topicsErr)
}
