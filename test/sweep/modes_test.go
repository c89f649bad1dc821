//go:build kafka

package sweep

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/must"
)

// mode is one kind of operation. Each starts from a mirrored topic "t" with the log " 1=b 2=c",
// in which c is a transaction, and a group "g" at offset 2.
type mode struct {
	name string
	// leastSteps is well below the usual number, and shows that the relay and the store still see the operation.
	leastSteps int
	// twoTopics adds a topic "u", so that a fault can fall between the two.
	twoTopics bool
	// prepare creates the situation, and returns the operation that deals with it.
	prepare func(*run) operation
	// changes is what the complete operation changes at Kafka.
	changes state
	// holdAt makes the mode a sweep over an abort just before that phase.
	holdAt meta.ReturnPhase
	// keepsCopy is set for returns, whose abort leaves the records that have been copied.
	keepsCopy bool
	// recreates is set if the topic gets a new id. Its settings are checked again after a restart of Kafka.
	recreates bool
	// alone is set if the operation reads or changes something that belongs to the whole cluster.
	alone bool
	// pipelines is set if several writes are in flight. The relay cannot reject one of those, and closes the connection instead.
	pipelines bool
	// limitsRetention makes the topic compacted, and has Kafka's policy reject unlimited retention during the abort.
	limitsRetention bool
	// renumbers adds --renumber to the operation.
	renumbers bool
}

const (
	copyPrefix       = "copy."
	originalSettings = "retention.ms=86400000 segment.jitter.ms=7"
	restoredSettings = "retention.ms=-1 segment.jitter.ms=7"
)

var (
	continued = state{"t": "log: 1=b 2=c 4=d", "g on t": "6"}
	rebuilt   = continued.with(state{"t settings": "retention.ms=86400000"})
	carried   = state{"acl ALLOW User:reader READ": "yes", "quota producer_byte_rate": "2048"}
	restored  = state{"t": "log: 1=b 2=c", "t settings": restoredSettings, "g on t": "2"}
)

// Modes that leave topics behind come last, because every topic slows down all mirrors.
var modes = []mode{
	{name: "continue", leastSteps: 14, prepare: prepareContinue(true), changes: continued, keepsCopy: true},
	{name: "merged", leastSteps: 25, prepare: prepareMerged, keepsCopy: true, pipelines: true,
		changes: continued.with(state{"t": "log: 1=b 2=c 4=d 6=d 8=d 10=d 12=d 14=d"})},
	{name: "append", leastSteps: 14, prepare: prepareAppend, changes: state{"t": "log: 1=b 2=c 4=tail 5=d",
		"g on t": "6"}, keepsCopy: true},
	{name: "abort-cutover", leastSteps: 4, prepare: prepareContinue(true), changes: continued, keepsCopy: true,
		holdAt: meta.ReturnRestoring},
	{name: "renumber", leastSteps: 8, renumbers: true, prepare: prepareAppend, keepsCopy: true,
		changes: state{"t": "log: 1=b 2=c 4=tail 5=d", "g on t": "6"}},
	{name: "prefix", leastSteps: 16, prepare: preparePrefix, changes: state{
		"copy.t": "log: 1=b 2=c", "copy.t settings": restoredSettings, "copy.g on copy.t": "2",
	}},
	{name: "group", leastSteps: 5, prepare: prepareGroup, changes: state{"g on t": "2"}},
	{name: "finish", leastSteps: 5, prepare: prepareFinish, changes: state{"t settings": originalSettings}},
	{name: "acls", leastSteps: 5, prepare: prepareACLs, changes: state{"acl ALLOW User:reader READ": "yes",
		"acl DENY User:writer WRITE": ""}, alone: true},
	{name: "carry", leastSteps: 15, prepare: prepareCarry, changes: continued.with(carried), keepsCopy: true, alone: true},
	{name: "abort-carry", leastSteps: 5, prepare: prepareCarry, changes: continued.with(carried), keepsCopy: true,
		alone: true, holdAt: meta.ReturnRestoring},
	{name: "broker-settings", leastSteps: 11, prepare: prepareContinue(false), changes: continued, keepsCopy: true, alone: true},
	{name: "create", leastSteps: 20, prepare: prepareCreate,
		changes: continued.with(state{"t settings": originalSettings}), keepsCopy: true, recreates: true},
	{name: "rebuild", leastSteps: 34, twoTopics: true, prepare: prepareRebuild, changes: rebuilt, keepsCopy: true,
		recreates: true},
	{name: "renumber-rebuild", leastSteps: 18, renumbers: true, prepare: prepareRebuild, keepsCopy: true, recreates: true,
		changes: rebuilt.with(state{"t": "log: 0=b 1=c 2=d", "g on t": "3", "other on t": "1"})},
	{name: "renumber-replace", leastSteps: 20, renumbers: true, prepare: prepareReplace(false), recreates: true,
		changes: restored.with(state{"t": "log: 0=b 1=c", "g on t": "1"})},
	{name: "undelete", leastSteps: 18, prepare: prepareUndelete, changes: restored, recreates: true},
	{name: "replace", leastSteps: 40, twoTopics: true, prepare: prepareReplace(true),
		changes: restored.with(state{"u settings": "retention.ms=-1"}), recreates: true},
	{name: "abort-replace", leastSteps: 20, prepare: prepareReplace(false), changes: restored, recreates: true,
		holdAt: meta.ReturnMirroring},
	{name: "abort-pad", leastSteps: 22, prepare: prepareReplace(false), recreates: true, holdAt: meta.ReturnMirroring,
		limitsRetention: true,
		changes:         restored.with(state{"t settings": "cleanup.policy=compact min.compaction.lag.ms=9223372036854775807 " + originalSettings})},
}

// failOver promotes the standby, where a transaction is then written and read.
func (r *run) failOver() {
	_, err := r.node.Mirrors().Failover(r.ctx, mirror, nil)
	must.NoError(r.t, err)
	r.transact(r.node.Addr, "d")
	r.commit(r.node.Admin(r.t), "g", 6)
}

func prepareContinue(keepBrokerSettings bool) func(*run) operation {
	return func(r *run) operation {
		r.failOver()
		return r.returning(status.ReturnRequest{KeepBrokerSettings: keepBrokerSettings, Accept: []string{"unverified-transactions"}})
	}
}

// prepareMerged commits enough transactions of one producer for the return to merge them.
func prepareMerged(r *run) operation {
	op := prepareContinue(true)(r)
	for range 5 {
		r.transact(r.node.Addr, "d")
	}
	return op
}

// prepareCarry leaves the standby with an ACL that Kafka no longer has, and a quota that has changed there.
func prepareCarry(r *run) operation {
	setQuota := func(admin *kadm.Client, value float64) {
		results, err := admin.AlterClientQuotas(r.ctx, []kadm.AlterClientQuotaEntry{{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &r.name}},
			Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: value}}}})
		must.NoError(r.t, err)
		must.NoError(r.t, results[0].Err)
	}
	reader := r.acls().Allow("User:reader").AllowHosts("*").Operations(kadm.OpRead)
	_, err := r.admin.CreateACLs(r.ctx, reader)
	must.NoError(r.t, err)
	setQuota(r.admin, 1024)
	r.awaitACL("acl ALLOW User:reader READ")
	r.failOver()
	setQuota(r.node.Admin(r.t), 2048)
	_, err = r.admin.DeleteACLs(r.ctx, reader)
	must.NoError(r.t, err)
	r.await("Kafka has lost the ACL", func() error {
		if got := r.read(); got["acl ALLOW User:reader READ"] != "" {
			return fmt.Errorf("%q", got)
		}
		return nil
	})
	return r.returning(status.ReturnRequest{Carry: []string{meta.CarryACLs, meta.CarryQuotas}, KeepBrokerSettings: true})
}

func prepareAppend(r *run) operation {
	r.failOver()
	r.write("tail")
	return r.returning(status.ReturnRequest{Append: []string{r.topic}, KeepBrokerSettings: true, NoDeliver: true})
}

func prepareRebuild(r *run) operation {
	r.failOver()
	r.write("tail")
	r.commit(r.admin, "other", 2)
	results, err := r.node.Admin(r.t).AlterTopicConfigs(r.ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "segment.jitter.ms"}}, r.topic)
	must.NoError(r.t, err)
	must.NoError(r.t, results[0].Err)
	r.saved = "tail"
	return r.returning(status.ReturnRequest{Rebuild: r.seeded, KeepBrokerSettings: true, NoDeliver: true})
}

func prepareCreate(r *run) operation {
	r.failOver()
	r.deleteTopic()
	return r.returning(status.ReturnRequest{KeepBrokerSettings: true})
}

// spoil chooses the time to restore, and then writes a record that the group reads.
func (r *run) spoil() string {
	if len(r.seeded) > 1 {
		r.awaitPoint()
	}
	at := r.moment()
	r.write("bad")
	r.commit(r.admin, "g", 5)
	r.awaitStandby(5, 5)
	return at
}

func preparePrefix(r *run) operation {
	return r.restoring(status.SourceRestoreRequest{At: r.spoil(), Topics: []string{r.topic}, Prefix: copyPrefix, KeepBrokerSettings: true})
}

func prepareReplace(fence bool) func(*run) operation {
	return func(r *run) operation {
		r.saved = "bad"
		return r.restoring(status.SourceRestoreRequest{
			At: r.spoil(), Replace: r.seeded, FenceACL: fence, KeepBrokerSettings: true,
		})
	}
}

func prepareUndelete(r *run) operation {
	at := r.moment()
	r.deleteTopic()
	return r.restoring(status.SourceRestoreRequest{At: at, Replace: []string{r.topic}, KeepBrokerSettings: true})
}

func prepareGroup(r *run) operation {
	return r.restoring(status.SourceRestoreRequest{At: r.spoil(), Groups: []string{r.name + "g"}})
}

func prepareFinish(r *run) operation {
	r.complete(prepareReplace(false)(r))
	return r.restoring(status.SourceRestoreRequest{Finish: true})
}

func prepareACLs(r *run) operation {
	reader := r.acls().Allow("User:reader").AllowHosts("*").Operations(kadm.OpRead)
	_, err := r.admin.CreateACLs(r.ctx, reader)
	must.NoError(r.t, err)
	r.awaitACL("acl ALLOW User:reader READ")
	at := r.moment()
	_, err = r.admin.DeleteACLs(r.ctx, reader)
	must.NoError(r.t, err)
	_, err = r.admin.CreateACLs(r.ctx, r.acls().Deny("User:writer").DenyHosts("*").Operations(kadm.OpWrite))
	must.NoError(r.t, err)
	r.awaitACL("acl DENY User:writer WRITE")
	return r.restoring(status.SourceRestoreRequest{At: at, ACLs: true})
}
