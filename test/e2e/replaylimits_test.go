package e2e

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// rolledBack is a source whose topic t lacks records that a rollback has moved to its standby's vault.
type rolledBack struct {
	source *harness.Broker
	op     *operator
	// replay is the command that writes them to the source.
	replay []string
}

func rollBack(t *testing.T, settings map[string]string, written []*kgo.Record, opts ...kgo.Opt) rolledBack {
	source, standby := harness.StartBroker(t), startStandby(t)
	source.CreateTopic(t, "t", 1, settings)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	source.Produce(t, "t", 0, "mirrored")
	awaitEnd(t, standby, "t", 0, 1)
	failover(t, standby)
	producer := standby.Client(t, append([]kgo.Opt{
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(10 << 20),
	}, opts...)...)
	for _, r := range written {
		r.Topic = "t"
		must.NoError(t, producer.ProduceSync(harness.Context(t), r).FirstErr())
	}
	op := operate(t, standby)
	op.run("mirror", "failback", "m", "--rollback", "--yes")
	awaitEnd(t, standby, "t", 0, 1)
	entries, err := standby.Vault().List()
	if err != nil || len(entries) != 1 {
		t.Fatal(entries, err)
	}
	op.args = append(op.args[:2], "--bootstrap", source.Addr)
	return rolledBack{source, op, []string{"vault", "replay", entries[0].ID, "--yes"}}
}

func (r rolledBack) set(t *testing.T, key, value string) {
	_, err := r.source.Admin(t).AlterTopicConfigs(harness.Context(t), []kadm.AlterConfig{{Name: key, Value: &value}}, "t")
	must.NoError(t, err)
}

// wantReplayed checks that the source has exactly these records after the mirrored one, and returns them.
func (r rolledBack) wantReplayed(t *testing.T, want []*kgo.Record) []*kgo.Record {
	t.Helper()
	ends, err := r.source.Admin(t).ListEndOffsets(harness.Context(t), "t")
	must.NoError(t, err)
	if end := ends["t"][0].Offset; end != int64(1+len(want)) {
		t.Fatalf("the topic has %d replayed records, want %d", end-1, len(want))
	}
	got := records(t, r.source, "t", 1+len(want))[1:]
	if !slices.EqualFunc(got, want, func(a, b *kgo.Record) bool { return bytes.Equal(a.Value, b.Value) }) {
		t.Fatal("the replayed records have other values, or another order")
	}
	return got
}

func incompressible(size int) *kgo.Record {
	r := &kgo.Record{Value: make([]byte, size)}
	_, _ = rand.Read(r.Value) // never fails
	return r
}

// wideZstd finds distant repetitions, as Java's producer does.
type wideZstd struct{}

func (wideZstd) Compress(_ *bytes.Buffer, src []byte, _ ...kgo.CompressFlag) ([]byte, kgo.CompressionCodecType) {
	encoder, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	return encoder.EncodeAll(src, nil), kgo.CodecZstd
}

func amidSmallRecords(r *kgo.Record) []*kgo.Record {
	return []*kgo.Record{incompressible(10), r, incompressible(10)}
}

func TestAReplayWritesWhatTheTopicAccepts(t *testing.T) {
	t.Parallel()
	plain := kgo.ProducerBatchCompression(kgo.NoCompression())
	var small []*kgo.Record
	for range 300 {
		small = append(small, incompressible(1000))
	}
	for name, c := range map[string]struct {
		limit   string
		written []*kgo.Record
		codec   kgo.Opt
	}{
		"a large record": {"5000000", amidSmallRecords(incompressible(1_100_000)), plain},
		"a small limit":  {"100000", small, plain},
		"a record that fits with gzip": {"1000000", amidSmallRecords(&kgo.Record{Value: make([]byte, 3<<20)}),
			kgo.ProducerBatchCompression(kgo.GzipCompression())},
		"a record that fits with zstd": {
			"1000000", amidSmallRecords(&kgo.Record{Value: bytes.Repeat(incompressible(300_000).Value, 10)}),
			kgo.WithCompressor(wideZstd{}),
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := rollBack(t, map[string]string{"max.message.bytes": c.limit}, c.written, c.codec)
			r.op.run(r.replay...)
			r.wantReplayed(t, c.written)
		})
	}
}

func TestAReplayStopsAtARejectedRecordAndNamesTheSetting(t *testing.T) {
	t.Parallel()
	for key, c := range map[string]struct {
		strict, loose string
		rejected      *kgo.Record
	}{
		"max.message.bytes": {"100000", "5000000", incompressible(200_000)},
		// The large value keeps the record in a batch of its own.
		"message.timestamp.before.max.ms": {
			"3600000", "9223372036854775807", &kgo.Record{Value: make([]byte, 2<<20), Timestamp: time.Now().Add(-2 * time.Hour)},
		},
	} {
		t.Run(key, func(t *testing.T) {
			written := amidSmallRecords(c.rejected)
			r := rollBack(t, map[string]string{"max.message.bytes": "5000000"}, written)
			r.set(t, key, c.strict)
			if said := r.op.fails(r.replay...); !strings.Contains(said, "--config "+key+"=") {
				t.Errorf("the error does not lead on: %s", said)
			}
			r.wantReplayed(t, written[:1])
			r.set(t, key, c.loose)
			r.op.run(r.replay...)
			r.wantReplayed(t, written)
		})
	}
}

func TestAReplayKeepsTheLogAppendTimeInAHeader(t *testing.T) {
	t.Parallel()
	written := []*kgo.Record{incompressible(10)}
	r := rollBack(t, map[string]string{"message.timestamp.type": "LogAppendTime"}, written)
	if _, said := r.op.run(r.replay...); !strings.Contains(said, replay.HeaderTimestamp) {
		t.Errorf("the replay does not report the new timestamps: %s", said)
	}
	r.op.run(append(r.replay, "--again")...)
	kept := header(r.wantReplayed(t, written)[0], replay.HeaderTimestamp)
	exported, _ := r.op.run("vault", "export", r.replay[2])
	if kept == "" || !strings.Contains(exported, fmt.Sprintf(`"timestamp":%s,`, kept)) {
		t.Errorf("the header has %q, and the vault %s", kept, exported)
	}
}
