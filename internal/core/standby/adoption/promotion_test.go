package adoption

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
)

// recordsOf has the mirror m, whose consistent point covers partition 0, and a partition for each promotion.
// A promotion without a mirror stands for none.
func recordsOf(promotions ...meta.PromotionRecord) []meta.KV {
	keys, id := meta.KeysOf("c"), types.TopicID{1}
	mirror := meta.MirrorRecord{Name: "m", Want: meta.WantStopped, StartID: "now", SourceClusterID: "A", FailedBack: true,
		Cut: &meta.ConsistentCut{StartID: "now", Offsets: map[string][]types.Offset{id.String(): {0, types.NoOffset}}}}
	kvs := []meta.KV{
		{Key: keys.Mirror("m"), Value: mirror.Encode()},
		{Key: keys.Name("t"), Value: meta.NameRecord{ID: id}.Encode()},
		{Key: keys.Topic(id), Value: meta.TopicRecord{ID: id, Name: "t", Partitions: int32(len(promotions))}.Encode()},
	}
	for n := range promotions {
		rec := meta.PartitionRecord{Replicas: []types.BrokerID{1}, Leader: 1, MinISR: 1, Timelines: timeline.FreshRoot("root"), Writable: true, Promotions: promotions[n : n+1]}
		if promotions[n].Mirror == "" {
			rec.Promotions = nil
		}
		kvs = append(kvs, meta.KV{Key: keys.Partition(id, int32(n)), Value: rec.Encode()})
	}
	return kvs
}

func imageOf(t *testing.T, promotions ...meta.PromotionRecord) *meta.Image {
	image, _ := meta.Load("c", recordsOf(promotions...), 1)
	for fault := range image.Faults() {
		t.Fatal(fault)
	}
	return image
}

func TestPromotions(t *testing.T) {
	f := func(name string, other meta.PromotionRecord, promoted, earlier int, consistent bool) {
		t.Helper()
		p := Promotions(imageOf(t, meta.PromotionRecord{Mirror: "m", StartID: "now", SourceClusterID: "A", Consistent: true}, other), allButExcluded)[0]
		if p.Promoted != promoted || p.Earlier != earlier || p.Consistent != consistent {
			t.Errorf("%s: %+v", name, p)
		}
	}
	f("an earlier generation", meta.PromotionRecord{Mirror: "m", StartID: "before", SourceClusterID: "A"}, 1, 1, true)
	f("a deleted mirror", meta.PromotionRecord{Mirror: "gone", StartID: "x", SourceClusterID: "A"}, 1, 1, true)
	f("another source", meta.PromotionRecord{Mirror: "gone", StartID: "x", SourceClusterID: "B"}, 1, 0, true)
	f("a drill", meta.PromotionRecord{Mirror: "m", StartID: "drill/d/1", SourceClusterID: "A"}, 1, 0, true)
	f("an earlier consistent point", meta.PromotionRecord{Mirror: "m", StartID: "now", SourceClusterID: "A", Consistent: true}, 2, 0, false)
}

func allButExcluded(*meta.MirrorRecord) func(string) bool {
	return func(topic string) bool { return topic != "excluded" }
}

func TestACommitNeedsPartitionsThatWereNotCopied(t *testing.T) {
	promoted := meta.PromotionRecord{Mirror: "m", StartID: "now", SourceClusterID: "A", Consistent: true}
	copied, p := types.TopicPartition{Topic: "t"}, Producer{TransactionalID: "id", ProducerID: 7, Epoch: 3, Ending: true, Bumps: true}
	f := func(name string, image *meta.Image, want transaction.Outcome, listed ...types.TopicPartition) {
		t.Helper()
		r := Report{Mirror: "m", Generation: "now", Examined: 1, Traces: []Trace{{TopicPartition: copied, Epoch: 4, Ending: CommitMarker}}}
		if len(listed) > 0 {
			r.Instance = &Instance{ProducerID: 7, Epoch: 4, MinEpoch: 3, Commit: &Commit{ProducerID: 7, Epoch: 3, Partitions: listed}}
		}
		_, e := Gather(p, Cluster{Image: image, Promotions: Promotions(image, allButExcluded), ProducerExpiration: 1000}, []Report{r})
		if got := Decide(p, e).Outcome; got != want {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
	whole, rejected := imageOf(t, promoted), imageOf(t, promoted, meta.PromotionRecord{})
	f("everything was promoted", whole, transaction.Committed, copied)
	f("a topic that had not been found may be part of it", whole, transaction.InDoubt)
	f("a topic is excluded", whole, transaction.Committed, copied, types.TopicPartition{Topic: "excluded"})
	f("a topic had not been found", whole, transaction.InDoubt, copied, types.TopicPartition{Topic: "new"})
	f("a partition had not been found", whole, transaction.InDoubt, copied, types.TopicPartition{Topic: "t", Partition: 1})
	f("a rejected partition may be part of it", rejected, transaction.InDoubt)
	f("a rejected partition is part of it", rejected, transaction.InDoubt, copied, types.TopicPartition{Topic: "t", Partition: 1})
	f("a rejected partition is not part of it", rejected, transaction.Committed, copied)
}

// A restore renumbers revisions, so they cannot show whether a failback rejected a partition.
func TestARejectedPartitionCountsAfterAMetadataRestore(t *testing.T) {
	keys := meta.KeysOf("c")
	kvs := append(recordsOf(meta.PromotionRecord{Mirror: "m", StartID: "now", SourceClusterID: "A", Consistent: true}, meta.PromotionRecord{}),
		meta.KV{Key: keys.Cluster(), Value: meta.ClusterRecord{ID: "c", Restore: &meta.Restore{ID: "r"}}.Encode()})
	for i := range kvs {
		kvs[i].CreateRevision, kvs[i].ModRevision = 1, 1
		if kvs[i].Key == keys.Topic(types.TopicID{1}) {
			kvs[i].CreateRevision, kvs[i].ModRevision = 2, 2
		}
	}
	restored, _ := meta.Load("c", kvs, 2)
	p := Producer{TransactionalID: "id", ProducerID: 7, Epoch: 3, Ending: true, Bumps: true}
	r := Report{Mirror: "m", Generation: "now", Examined: 1, Traces: []Trace{{TopicPartition: partition(0), Epoch: 4, Ending: CommitMarker}}}
	listed := &Instance{ProducerID: 7, Epoch: 4, MinEpoch: 3, Commit: &Commit{ProducerID: 7, Epoch: 3, Partitions: []types.TopicPartition{partition(0), partition(1)}}}
	for _, r.Instance = range []*Instance{nil, listed} {
		_, e := Gather(p, Cluster{Image: restored, Promotions: Promotions(restored, allButExcluded), ProducerExpiration: 1000}, []Report{r})
		if got := Decide(p, e).Outcome; got != transaction.InDoubt {
			t.Errorf("with the source's state %+v: %v", r.Instance, got)
		}
	}
}

func TestATopicThatARunningMirrorHasYetToFindCanBringACommit(t *testing.T) {
	image := imageOf(t, meta.PromotionRecord{Mirror: "m", StartID: "now", SourceClusterID: "A"})
	p := Producer{TransactionalID: "id", ProducerID: 7, Epoch: 3, Ending: true, Bumps: true}
	commit := &Commit{ProducerID: 7, Epoch: 3, Partitions: []types.TopicPartition{{Topic: "new"}}}
	r := Report{Mirror: "m", Generation: "now", Examined: 1, Instance: &Instance{ProducerID: 7, Epoch: 4, MinEpoch: 3, Commit: commit}}
	for want, outcome := range map[string]transaction.Outcome{meta.WantStopped: transaction.Aborted, meta.WantRunning: transaction.InDoubt} {
		promotions := Promotions(image, allButExcluded)
		mirror := *promotions[0].Mirror
		mirror.Want, promotions[0].Mirror = want, &mirror
		_, e := Gather(p, Cluster{Image: image, Promotions: promotions, ProducerExpiration: 1000}, []Report{r})
		if got := Decide(p, e).Outcome; got != outcome {
			t.Errorf("a %s mirror: %v, want %v", want, got, outcome)
		}
	}
}

func TestTheTimeForRetriedCommitsStartsAtThePromotion(t *testing.T) {
	const hour, promotedAt = 3_600_000, 720 * 3_600_000
	records := recordsOf(meta.PromotionRecord{Mirror: "m", StartID: "now", SourceClusterID: "A", SourceSeenAt: 1, At: promotedAt})
	image, _ := meta.Load("c", records, 1)
	for hours, want := range map[int]bool{12: false, 13: true} {
		c := Cluster{Image: image, Promotions: Promotions(image, allButExcluded), ProducerExpiration: 24 * hour}
		c.Now = promotedAt + types.Millis(hours)*hour
		if _, e := Gather(Producer{}, c, nil); e.Unreliable != want {
			t.Errorf("%d hours after the promotion: %+v", hours, e)
		}
	}
}
