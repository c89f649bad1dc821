package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/mirrorconfig"
	reports "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func TestOneReplayCoversARestore(t *testing.T) {
	t.Parallel()
	old := harness.Values("old", 10)
	src, standby := harness.StartBroker(t), startStandby(t, quickHistory()...)
	for _, topic := range []string{"orders", "recreated"} {
		src.CreateTopic(t, topic, 1, nil)
		src.Produce(t, topic, 0, old...)
	}
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}, Groups: "mirrored"})
	admin, op := src.Admin(t), operate(t, standby)
	awaitEnd(t, standby, "orders", 0, 10)
	awaitEnd(t, standby, "recreated", 0, 10)
	restore := []string{"mirror", "restore", "m", "--to-source", "--yes", "--at", moment(t, op), "--replace", "orders"}

	src.Produce(t, "orders", 0, "good-1", "bad", "good-2")
	commit(t, admin, "behind", "orders", 7)
	commit(t, admin, "ahead", "orders", 13)
	src.Produce(t, "recreated", 0, "only-at-the-standby")
	awaitEnd(t, standby, "recreated", 0, 11)
	if _, err := admin.DeleteTopic(t.Context(), "recreated"); err != nil {
		t.Fatal(err)
	}
	src.CreateTopic(t, "recreated", 1, nil)
	src.Produce(t, "recreated", 0, "in-the-successor")
	awaitEnd(t, standby, "recreated", 0, 1) // the earlier copy has been set aside
	var first, second reports.SourceRestorePlan
	if op.json(&first, append(restore, "--replace", "recreated", "--dry-run")...); first.Topics[1].Newer != 2 {
		t.Errorf("the preview must count one record at the standby and one at the source: %+v", first.Topics[1])
	}
	op.run(append(restore, "--replace", "recreated")...)
	for group, want := range map[string]int64{"behind": 7, "ahead": 10} {
		if got := committed(t, admin, group, "orders", 0); got != want {
			t.Errorf("group %s, which is not mirrored, is at %d, want %d", group, got, want)
		}
	}
	op.run("mirror", "restore", "m", "--to-source", "--finish", "--yes")
	harness.Eventually(t, "the standby has the final retention", func() bool {
		topic, ok := standby.Image().TopicByName("orders")
		return ok && topic.Record.Configs["retention.ms"] != "-1"
	})
	isPending := func() bool {
		out, said := op.run("mirror", "status", "m", "-o", "json")
		return strings.Contains(out+said, "only in the vault")
	}
	if !isPending() {
		t.Error("the status does not mention the removed records")
	}

	replay := []string{"vault", "replay", "--restore", "m", "--yes"}
	if said := op.fails(replay...); !strings.Contains(said, "pass --bootstrap "+src.Addr) {
		t.Errorf("a replay to the standby is not rejected:\n%s", said)
	}
	op.args = append(op.args[:2], "--bootstrap", src.Addr)
	for want, args := range map[string][]string{
		"match no record":   {"--exclude-offsets", "orders:0:11", "--exclude-offsets", "order:0:12"},
		"is not a period":   {"--exclude-time", "yesterday"},
		"nothing to replay": {"--only", "other"},
		"chooses the":       {"--topic", "other"},
	} {
		if said := op.fails(append(replay, args...)...); !strings.Contains(said, want) {
			t.Errorf("%v: want %q in:\n%s", args, want, said)
		}
	}
	op.run(append(replay, "--dry-run")...)
	op.run(append(replay, "--exclude-offsets", "orders:0:11-12")...)
	op.run(replay...) // it must not bring the excluded records back
	op.run("vault", "purge", "--replayed", "--yes")
	op.run(append(replay, "--again", "--exclude-offsets", "orders:0:11")...)
	wantRestored(t, src, "orders", append(slices.Clone(old), "good-1", "good-2"))
	wantRestored(t, src, "recreated", append(slices.Clone(old), "only-at-the-standby", "in-the-successor"))
	if isPending() {
		t.Error("the status still asks for a replay")
	}

	if op.json(&second, append(restore, "--dry-run")...); second.Topics[0].Newer != 2 {
		t.Errorf("a second restore would move %d offsets to the vault, want the 2 replayed ones", second.Topics[0].Newer)
	}
}

func TestAReplayPlacesTheKeysOfATopicThatWasRecreatedWithOnePartition(t *testing.T) {
	t.Parallel()
	const partitions, keys = 5, 30
	src, standby := harness.StartBroker(t), startStandby(t, quickHistory()...)
	write := func(value string, firstKey int) {
		producer := src.Client(t, kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)))
		var records []*kgo.Record
		for n := firstKey; n < firstKey+keys; n++ {
			records = append(records, &kgo.Record{Topic: "orders", Key: fmt.Append(nil, n), Value: []byte(value)})
		}
		must.NoError(t, producer.ProduceSync(harness.Context(t), records...).FirstErr())
	}
	awaitCopy := func() {
		ends, err := src.Admin(t).ListEndOffsets(harness.Context(t), "orders")
		must.NoError(t, err)
		ends.Each(func(end kadm.ListedOffset) { awaitEnd(t, standby, "orders", end.Partition, end.Offset) })
	}
	src.CreateTopic(t, "orders", partitions, map[string]string{"cleanup.policy": "compact"})
	write("restored", 0)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	op := operate(t, standby)
	awaitCopy()
	at := moment(t, op)
	write("before the deletion", 0)
	awaitCopy()
	_, err := src.Admin(t).DeleteTopic(t.Context(), "orders")
	must.NoError(t, err)
	src.CreateTopic(t, "orders", 1, nil)
	write("recreated", keys/2)
	op.run("mirror", "restore", "m", "--to-source", "--yes", "--at", at, "--replace", "orders")
	op.args = append(op.args[:2], "--bootstrap", src.Addr)
	op.run("vault", "replay", "--restore", "m", "--yes")
	op.run("vault", "replay", "--restore", "m", "--yes", "--again")

	ends, err := src.Admin(t).ListEndOffsets(harness.Context(t), "orders")
	must.NoError(t, err)
	var total int64
	ends.Each(func(end kadm.ListedOffset) { total += end.Offset })
	if total != 3*keys {
		t.Fatalf("the topic has %d records, want %d", total, 3*keys)
	}
	reader, last := src.Client(t, kgo.ConsumeTopics("orders")), map[string]string{}
	for read := int64(0); read < total; {
		fetches := reader.PollFetches(harness.Context(t))
		must.NoError(t, fetches.Err())
		for r := range fetches.RecordsAll() {
			read++
			last[string(r.Key)] = string(r.Value)
			if want := kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(r, partitions); int(r.Partition) != want {
				t.Errorf("key %s has %q in partition %d, want %d", r.Key, r.Value, r.Partition, want)
			}
		}
	}
	for n := keys / 2; n < keys/2+keys; n++ {
		if got := last[fmt.Sprint(n)]; got != "recreated" {
			t.Errorf("key %d ends with %q", n, got)
		}
	}
}
