package e2e

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

const anHour = "3600000"

// waitedFor starts a mirror of src and returns a function that runs `mirror wait`, which has succeeded once.
func waitedFor(t *testing.T, src, standby *harness.Broker, settings map[string]string) (wait func()) {
	t.Helper()
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}, Settings: settings})
	op := operate(t, standby)
	wait = func() { op.run("mirror", "wait", "m", "--timeout", harness.Patience.String()) }
	wait()
	return wait
}

func TestWaitCoversAccessAndSettings(t *testing.T) {
	t.Parallel()
	src, standby := guardedBroker(t, fewOffsets), startStandby(t, fewOffsets)
	src.CreateTopic(t, "in", 1, nil)
	wait := waitedFor(t, src, standby, map[string]string{
		"mirror.acl.sync.ms": anHour, "mirror.scram.sync.ms": anHour, "mirror.config.sync.ms": anHour,
	})
	for _, name := range []string{"first", "second"} { // the first may be in time for each sync's first round
		binding := allowed(name, acl.Read, acl.Topic, "in")
		grant(t, src, binding)
		setClientQuota(t, src, name, "producer_byte_rate", 1000)
		alterGroupConfig(t, src, name, "share.record.lock.duration.ms", "20000")
		wait()
		image := standby.Image()
		if _, copied := image.ACLs().Entry(binding); !copied {
			t.Errorf("the %s ACL is missing", name)
		}
		if len(image.ConfigsOf(meta.Entity{Group: name})) == 0 {
			t.Errorf("the %s group's setting is missing", name)
		}
		quotas, err := standby.Admin(t).DescribeClientQuotas(harness.Context(t), false,
			[]kadm.DescribeClientQuotaComponent{{Type: "client-id", MatchName: &name}})
		if err != nil || len(quotas) != 1 {
			t.Errorf("the %s quota: %v, %v", name, quotas, err)
		}
	}
}

func TestWaitCoversDeletedGroups(t *testing.T) {
	t.Parallel()
	src, standby := harness.StartBroker(t, fewOffsets), startStandby(t, fewOffsets)
	src.CreateTopic(t, "in", 1, nil)
	src.Produce(t, "in", 0, "a")
	commit(t, src.Admin(t), "stays", "in", 1)
	commit(t, src.Admin(t), "goes", "in", 1)
	wait := waitedFor(t, src, standby, map[string]string{"mirror.group.sync.ms": "2000"})
	awaitGroupAt(t, standby, "goes", "in", 1)
	deleted, err := src.Admin(t).DeleteGroups(harness.Context(t), "goes")
	must.NoError(t, err, deleted.Error())
	wait()
	if offsets, _ := standby.Admin(t).FetchOffsets(harness.Context(t), "goes"); len(offsets) > 0 { // the group may be unknown
		t.Errorf("the deleted group has %v", offsets)
	}
}

func TestWaitCoversOffsetsCommittedInTransactions(t *testing.T) {
	t.Parallel()
	src, standby := harness.StartBroker(t, fewOffsets), startStandby(t, fewOffsets)
	src.CreateTopic(t, "in", 1, nil)
	src.CreateTopic(t, "out", 1, nil)
	commit(t, src.Admin(t), "bystander", "in", 0)
	wait := waitedFor(t, src, standby, map[string]string{"mirror.transaction.sample.ms": "20000"})
	awaitSyncNote(t, standby, "transactions", "covers consumer offsets")
	src.Produce(t, "in", 0, harness.Values("a", 20)...)
	stop := testCopier.Start(t, []string{src.Addr})
	awaitGroupAt(t, src, "copier", "in", 20)
	stop()
	wait()
	src.Stop(t)
	_, err := standby.Mirrors().FailoverConsistent(harness.Context(t), "m", nil, "")
	must.NoError(t, err)
	standby.Produce(t, "out", 0, "end")
	output := len(stable(t, []string{standby.Addr}, "out", kgo.ReadCommitted())) - 1
	if at := committed(t, standby.Admin(t), "copier", "in", 0); at != 20 || output != 20 {
		t.Errorf("the group is at %d with %d output records, want 20 of each", at, output)
	}
}

func TestWaitCoversANewPartition(t *testing.T) {
	t.Parallel()
	src, standby := harness.StartBroker(t, fewOffsets), startStandby(t, fewOffsets)
	src.CreateTopic(t, "in", 1, nil)
	src.CreateTopic(t, "out", 1, nil)
	src.Produce(t, "in", 0, harness.Values("a", 5)...)
	stop := testCopier.Start(t, []string{src.Addr})
	awaitGroupAt(t, src, "copier", "in", 5)
	stop()
	wait := waitedFor(t, src, standby, map[string]string{"mirror.fetch.max.wait.ms": "2000"})
	awaitPlannedCuts(t, standby, 5, 6)
	added, err := src.Admin(t).CreatePartitions(harness.Context(t), 1, "out")
	must.NoError(t, err, added.Error())
	wait()
	src.Stop(t)
	st, err := standby.Mirrors().FailoverConsistent(harness.Context(t), "m", nil, "")
	must.NoError(t, err)
	if at := committed(t, standby.Admin(t), "copier", "in", 0); at != 5 || len(st.Partitions) != 3 {
		t.Errorf("the group is at %d, and %d partitions have failed over", at, len(st.Partitions))
	}
}

func alterGroupConfig(t *testing.T, b *harness.Broker, group, key, value string) {
	t.Helper()
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}}}
	resp, err := req.RequestWith(harness.Context(t), b.Client(t))
	must.NoError(t, err)
	must.NoError(t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
}
