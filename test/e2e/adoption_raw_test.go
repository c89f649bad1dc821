package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// rawProducer sends a producer's requests one by one, to the cluster that it was last moved to.
type rawProducer struct {
	t *testing.T
	// id is empty for an idempotent producer; v2 selects transaction version 2.
	id string
	v2 bool

	at        *side
	client    *kgo.Client
	producer  int64
	epoch     int16
	sequences [2]int32
}

func startRawProducer(t *testing.T, at *side, id string, v2 bool) *rawProducer {
	t.Helper()
	p := &rawProducer{t: t, id: id, v2: v2, producer: -1, epoch: -1}
	p.moveTo(at)
	p.want("InitProducerId", p.init(), errcode.None)
	return p
}

func (p *rawProducer) moveTo(s *side, opts ...kgo.Opt) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.Produce), 12)
	versions.SetMaxKeyVersion(int16(kmsg.TxnOffsetCommit), 5)
	if !p.v2 {
		versions.SetMaxKeyVersion(int16(kmsg.Produce), 9)
		versions.SetMaxKeyVersion(int16(kmsg.EndTxn), 3)
		versions.SetMaxKeyVersion(int16(kmsg.TxnOffsetCommit), 3)
	}
	p.at, p.client = s, s.client(p.t, append([]kgo.Opt{kgo.MaxVersions(versions)}, opts...)...)
}

func (p *rawProducer) want(what string, got, want errcode.Code) {
	p.t.Helper()
	if got != want {
		p.t.Fatalf("%s of %q (producer %d, epoch %d): got %v, want %v", what, p.id, p.producer, p.epoch, got, want)
	}
}

// abortable is what this producer gets when it must abort.
func (p *rawProducer) abortable() errcode.Code {
	if p.v2 {
		return errcode.TransactionAbortable
	}
	return errcode.UnknownProducerID
}

// retried repeats a request while a client would.
func (p *rawProducer) retried(send func() (int16, error)) (code errcode.Code) {
	p.t.Helper()
	retriable := []errcode.Code{errcode.ConcurrentTransactions, errcode.CoordinatorLoadInProgress, errcode.CoordinatorNotAvailable,
		errcode.NotCoordinator, errcode.NotEnoughReplicas, errcode.NotLeaderOrFollower}
	harness.Eventually(p.t, "a final response", func() bool {
		got, err := send()
		code = errcode.Code(got)
		return err == nil && !slices.Contains(retriable, code)
	})
	return code
}

func (p *rawProducer) init() errcode.Code {
	in := kmsg.NewPtrInitProducerIDRequest()
	in.ProducerID, in.ProducerEpoch, in.TransactionTimeoutMillis = p.producer, p.epoch, 120_000
	if p.id != "" {
		in.TransactionalID = &p.id
	}
	return p.retried(func() (int16, error) {
		out, err := in.RequestWith(harness.Context(p.t), p.client)
		if err != nil {
			return 0, err
		}
		if out.ErrorCode == 0 {
			p.producer, p.epoch, p.sequences = out.ProducerID, out.ProducerEpoch, [2]int32{}
		}
		return out.ErrorCode, nil
	})
}

// send sends one record with a given sequence, once.
func (p *rawProducer) send(partition, sequence int32, value string) (int16, error) {
	b := batch.NewBuilder(batch.BuilderOptions{Transactional: p.id != "", LeaderEpoch: types.NoLeaderEpoch,
		Producer: &batch.Producer{ID: types.ProducerID(p.producer), Epoch: p.epoch, BaseSequence: sequence}})
	b.AppendRecord(&batch.Record{Timestamp: p.at.any().Now(), Value: []byte(value)})
	raw, err := b.Build()
	must.NoError(p.t, err)
	in := kmsg.NewPtrProduceRequest()
	if in.Acks, in.TimeoutMillis = -1, 30_000; p.id != "" {
		in.TransactionID = &p.id
	}
	in.Topics = []kmsg.ProduceRequestTopic{{Topic: backTopic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: raw}}}}
	out, err := in.RequestWith(harness.Context(p.t), p.client.Broker(int(p.at.record(partition).Leader)))
	if err != nil {
		return 0, err
	}
	return out.Topics[0].Partitions[0].ErrorCode, nil
}

// write adds the partition to the transaction if need be, and writes the next record.
func (p *rawProducer) write(partition int32, value string) errcode.Code {
	if p.id != "" && !p.v2 {
		in := kmsg.NewPtrAddPartitionsToTxnRequest()
		in.TransactionalID, in.ProducerID, in.ProducerEpoch = p.id, p.producer, p.epoch
		in.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: backTopic, Partitions: []int32{partition}}}
		if code := p.retried(func() (int16, error) {
			out, err := in.RequestWith(harness.Context(p.t), p.client)
			if err != nil {
				return 0, err
			}
			return out.Topics[0].Partitions[0].ErrorCode, nil
		}); code != errcode.None {
			return code
		}
	}
	code := p.retried(func() (int16, error) { return p.send(partition, p.sequences[partition], value) })
	if code == errcode.None {
		p.sequences[partition]++
	}
	return code
}

func (p *rawProducer) end(commit bool) errcode.Code {
	in := kmsg.NewPtrEndTxnRequest()
	in.TransactionalID, in.ProducerID, in.ProducerEpoch, in.Commit = p.id, p.producer, p.epoch, commit
	return p.retried(func() (int16, error) {
		out, err := in.RequestWith(harness.Context(p.t), p.client)
		if err != nil {
			return 0, err
		}
		if out.ErrorCode == 0 && p.v2 {
			p.producer, p.epoch, p.sequences = out.ProducerID, out.ProducerEpoch, [2]int32{}
		}
		return out.ErrorCode, nil
	})
}

// commitOffset adds a group's offset on partition 0 to the transaction.
func (p *rawProducer) commitOffset(group string, offset int64) errcode.Code {
	if !p.v2 {
		in := kmsg.NewPtrAddOffsetsToTxnRequest()
		in.TransactionalID, in.ProducerID, in.ProducerEpoch, in.Group = p.id, p.producer, p.epoch, group
		p.want("AddOffsetsToTxn", p.retried(func() (int16, error) {
			out, err := in.RequestWith(harness.Context(p.t), p.client)
			if err != nil {
				return 0, err
			}
			return out.ErrorCode, nil
		}), errcode.None)
	}
	in := kmsg.NewPtrTxnOffsetCommitRequest()
	in.TransactionalID, in.ProducerID, in.ProducerEpoch, in.Group, in.Generation = p.id, p.producer, p.epoch, group, -1
	in.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: backTopic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
	return p.retried(func() (int16, error) {
		out, err := in.RequestWith(harness.Context(p.t), p.client)
		if err != nil {
			return 0, err
		}
		return out.Topics[0].Partitions[0].ErrorCode, nil
	})
}

// writeBoth writes a value to both partitions.
func (p *rawProducer) writeBoth(value string) {
	p.t.Helper()
	for partition := range int32(2) {
		p.want("Produce", p.write(partition, value), errcode.None)
	}
}

// transact commits a value in both partitions.
func (p *rawProducer) transact(value string) {
	p.t.Helper()
	p.writeBoth(value)
	p.want("commit", p.end(true), errcode.None)
}

// commitUnheard commits, and loses the response.
func (p *rawProducer) commitUnheard() {
	p.t.Helper()
	unheard := *p
	p.want("commit", unheard.end(true), errcode.None)
}

// recover does what clients do after an abortable error.
func (p *rawProducer) recover() {
	p.t.Helper()
	if p.want("abort", p.end(false), errcode.None); !p.v2 {
		p.want("InitProducerId", p.init(), errcode.None)
	}
}

// adoptionPair returns a source with two partitions and its standby of n nodes.
func adoptionPair(t *testing.T, n int) (source, standby *side, cluster *harness.Cluster) {
	t.Helper()
	small := []harness.Option{harness.WithSetting("transaction.state.log.num.partitions", "2"), harness.WithSetting("mirror.transaction.sample.ms", "10"), fewOffsets}
	source, _ = startSideWith(t, "A", 1, small...)
	standby, cluster = startSideWith(t, "B", n, small...)
	source.createTopic(t, 2)
	source.write(t, 2, "first", 1)
	mirrorOf(t, standby.any(), mirrorconfig.Spec{Bootstrap: source.addresses()})
	awaitEqual(t, source, standby, 2)
	return source, standby, cluster
}

// awaitMarkers waits until the source has no open transaction and the standby has all of its records.
func awaitMarkers(t *testing.T, source, standby *side) {
	t.Helper()
	for partition := range int32(2) {
		harness.Eventually(t, "the markers are written", func() bool {
			topic, _ := source.any().Image().TopicByName(backTopic)
			p, _ := source.any().Partition(topic.ID, partition)
			return len(p.Log().OpenTransactions()) == 0
		})
	}
	awaitEqual(t, source, standby, 2)
}

// awaitStateRead waits until every standby node has read all that the source's coordinators have
// written. The ids that it starts for that are in both partitions of the state topic.
func awaitStateRead(t *testing.T, source, standby *side, known int) {
	t.Helper()
	for _, id := range []string{"mark-0", "mark-1"} {
		startRawProducer(t, source, id, false)
	}
	for _, node := range standby.live() {
		awaitSyncNote(t, node, "producers", fmt.Sprintf("; %d transactional ids", known+2))
	}
}

func pauseMirror(t *testing.T, standby *side) {
	t.Helper()
	must.NoError(t, standby.any().Mirrors().Pause(harness.Context(t), "m"))
}

func failOver(t *testing.T, standby *side, consistent bool) {
	t.Helper()
	order := mirrorstatus.FailoverOrder{Consistent: consistent, NoConsistent: !consistent}
	if _, err := standby.any().Mirrors().FailoverOf(harness.Context(t), "m", order); err != nil {
		t.Fatal(err)
	}
}

func switchOver(t *testing.T, standby *side, name string) {
	t.Helper()
	if _, err := standby.any().Mirrors().Switchover(harness.Context(t), name, mirrorstatus.SwitchoverRequest{Reverse: true}); err != nil {
		t.Fatal(err)
	}
}

// wantCommitted requires that both partitions have exactly these transactions committed.
func wantCommitted(t *testing.T, s *side, values ...string) {
	t.Helper()
	s.write(t, 2, "last", 1)
	awaitStable(t, s.addresses(), backTopic, slices.Concat(values, values, []string{"first-0-0", "first-1-0", "last-0-0", "last-1-0"})...)
}

func eventsOfKind(s *side, kind string) (events []mirrorstatus.Event) {
	for _, node := range s.live() {
		events = append(events, slices.DeleteFunc(node.Mirrors().Events(), func(e mirrorstatus.Event) bool { return e.Kind != kind })...)
	}
	return events
}

func transactionVersions(t *testing.T, f func(t *testing.T, v2 bool)) {
	t.Run("v1", func(t *testing.T) { t.Parallel(); f(t, false) })
	t.Run("v2", func(t *testing.T) { t.Parallel(); f(t, true) })
}
