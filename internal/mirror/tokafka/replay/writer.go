package replay

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

const (
	// usualBatchBytes is below Kafka's default limit, and leastBatchBytes is the client's minimum.
	usualBatchBytes = 1_000_000
	leastBatchBytes = 512
	// largestBatchBytes is the most that the client can send.
	largestBatchBytes = 1 << 30
	// windowBytes is how much is sent before the writer waits for the responses.
	windowBytes = 8 << 20
)

func (s Settings) maxBytes() int {
	if s.MaxMessageBytes == 0 {
		return usualBatchBytes
	}
	return s.MaxMessageBytes
}

func (s Settings) batchBytes() int { return max(min(s.maxBytes(), usualBatchBytes), leastBatchBytes) }

// sizeAlone is at least the size of an uncompressed batch that has only this record.
func sizeAlone(r *kgo.Record) int {
	const perRecord, perHeader = 40, 10
	size := batch.HeaderSize + perRecord + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += perHeader + len(h.Key) + len(h.Value)
	}
	return size
}

// writer produces records in order, and none after one that has failed. It buffers a whole window before it sends
// any of it, because the client fails the buffered records behind a rejected batch but would send later ones.
type writer struct {
	*target
	request *Request
	out     *Result

	window   []*kgo.Record
	buffered int
	// large sends the records that need a batch of their own, and is nil until there is one.
	large *kgo.Client
}

func (w *writer) close() {
	w.client.Close()
	if w.large != nil {
		w.large.Close()
	}
}

func (w *writer) write(ctx context.Context, r *kgo.Record) error {
	size := sizeAlone(r)
	if size > w.request.Settings.batchBytes() {
		return w.writeLarge(ctx, r)
	}
	w.window = append(w.window, r)
	w.buffered += size
	if w.buffered < windowBytes {
		return nil
	}
	return w.flush(ctx)
}

func (w *writer) writeLarge(ctx context.Context, r *kgo.Record) error {
	if err := w.flush(ctx); err != nil {
		return err
	}
	if w.large == nil {
		usual, err := kgo.DefaultCompressor(clientCodecs[w.request.codec])
		if err != nil {
			return err
		}
		compressor := fitter{usual: usual, maxBytes: w.request.Settings.maxBytes()}
		w.large, err = w.request.newClient(kgo.WithCompressor(compressor), kgo.ManualFlushing(),
			kgo.ProducerBatchMaxBytes(largestBatchBytes), kgo.BrokerMaxWriteBytes(largestBatchBytes))
		if err != nil {
			return err
		}
	}
	return w.send(ctx, w.large, []*kgo.Record{r})
}

func (w *writer) flush(ctx context.Context) error {
	window := w.window
	w.window, w.buffered = nil, 0
	return w.send(ctx, w.client, window)
}

// send produces records and counts those that are acknowledged.
func (w *writer) send(ctx context.Context, client *kgo.Client, records []*kgo.Record) error {
	results := make(chan kgo.ProduceResult, len(records))
	for _, r := range records {
		client.Produce(ctx, r, func(r *kgo.Record, err error) { results <- kgo.ProduceResult{Record: r, Err: err} })
	}
	// The client retries forever, for example while a partition has too few in-sync replicas.
	limited, cancel := context.WithTimeout(ctx, responseTime)
	defer cancel()
	if client.Flush(limited) != nil {
		return cmp.Or(ctx.Err(), fmt.Errorf("%s-%d has not acknowledged a write within %s; check that it has a leader "+
			"and enough in-sync replicas", w.topic, w.partition, responseTime))
	}
	var failure error
	for range records {
		result := <-results
		if result.Err == nil {
			w.count(types.Offset(result.Record.Offset))
		} else if failure == nil {
			failure = w.explain(result.Err, records)
		}
	}
	return failure
}

func (w *writer) count(at types.Offset) {
	w.out.Replayed++
	if w.out.FirstOffset < 0 || at < w.out.FirstOffset {
		w.out.FirstOffset = at
	}
	w.out.LastOffset = max(w.out.LastOffset, at)
}

// explain adds the remedy to the error of a write, for which the client has only a code.
func (w *writer) explain(err error, records []*kgo.Record) error {
	relax := func(settings string) string {
		return fmt.Sprintf(" Note the topic's settings, run `tidemark topic alter %s %s` against the same cluster, "+
			"and put them back after the replay", w.topic, settings)
	}
	remedy := ""
	switch {
	case errors.Is(err, kerr.PolicyViolation):
		remedy = fmt.Sprintf(": a mirrored topic is read-only: name the primary cluster with --bootstrap, replay into another "+
			"topic (--topic NAME --create), or fail the mirror over first (`tidemark mirror failover NAME --topic %s`)", w.topic)
	case errors.Is(err, kerr.MessageTooLarge):
		largest := slices.MaxFunc(records, func(a, b *kgo.Record) int { return sizeAlone(a) - sizeAlone(b) })
		remedy = "." + relax(fmt.Sprint("--config max.message.bytes=", max(sizeAlone(largest), usualBatchBytes)))
	case errors.Is(err, kerr.InvalidTimestamp):
		remedy = relax(fmt.Sprintf("--config message.timestamp.before.max.ms=%d --config message.timestamp.after.max.ms=%[1]d",
			int64(math.MaxInt64)))
	}
	return fmt.Errorf("write to %s-%d: %w%s", w.topic, w.partition, err, remedy)
}

// fitter compresses a batch with the entry's codec. If that exceeds the topic's limit, it compresses harder. It then
// prefers gzip, which every consumer can read.
type fitter struct {
	// usual is nil if the entry is not compressed.
	usual    kgo.Compressor
	maxBytes int
}

func (f fitter) Compress(dst *bytes.Buffer, src []byte, flags ...kgo.CompressFlag) ([]byte, kgo.CompressionCodecType) {
	room := f.maxBytes - batch.HeaderSize
	if f.usual != nil {
		packed, codec := f.usual.Compress(dst, src, flags...)
		if packed != nil && len(packed) <= room {
			return packed, codec
		}
		dst.Reset()
	}
	if len(src) <= room {
		return src, kgo.CodecNone
	}
	gz, _ := gzip.NewWriterLevel(dst, gzip.BestCompression) // fails only for an unknown level
	_, _ = gz.Write(src)                                    // a buffer takes everything
	_ = gz.Close()
	if dst.Len() <= room || slices.Contains(flags, kgo.CompressDisableZstd) {
		return dst.Bytes(), kgo.CodecGzip
	}
	encoder, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithEncoderConcurrency(1))
	return encoder.EncodeAll(src, nil), kgo.CodecZstd
}
