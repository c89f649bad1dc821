package truncation

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// Store validates the tails of an upload, and makes them durable in this node's vault.
func (svc *Service) Store(name string, upload io.Reader) error {
	return svc.eachAdmitted(name, upload, svc.store)
}

func checkHeader(image *meta.Image, mirror *meta.MirrorRecord, p partition, h status.TailHeader) error {
	switch {
	case h.ClusterID != mirror.SourceClusterID:
		return fmt.Errorf("the tail is from cluster %q, and not from the mirror's source", h.ClusterID)
	case !host.IsSourceTopic(image, meta.PartitionID{Topic: p.topic.ID, Number: h.Partition}, h.TopicID):
		return fmt.Errorf("the tail is from topic id %s, which was not mirrored", h.TopicID)
	case h.From < 0 || h.Point < h.From || h.To <= h.Point || h.Bytes <= 0:
		return fmt.Errorf("the offsets %d, %d and %d, with %d bytes, describe no tail", h.From, h.Point, h.To, h.Bytes)
	case h.Point > p.promotion.LogEnd:
		return fmt.Errorf("the tail begins at offset %d, after the failover point %d", h.Point, p.promotion.LogEnd)
	}
	return nil
}

func (svc *Service) store(h status.TailHeader, p partition, batches io.Reader) error {
	tp := types.TopicPartition{Topic: h.Topic, Partition: h.Partition}
	removal := log.Removal{
		TopicPartition: tp, TopicID: p.topic.ID, Cause: vault.CauseSourceTail, Note: "Kafka cluster " + h.ClusterID,
		From: h.From, To: h.To, HighWatermark: h.To, LeaderHighWatermark: types.NoOffset, At: svc.env.Node.Now(),
	}
	if h.LastEpoch < p.promotion.LastMirroredEpoch { // a later leader at Kafka has replaced these records
		removal.Cause = log.CauseDivergence
	}
	saving := &svc.saving[crc32.ChecksumIEEE([]byte(tp.String()))%uint32(len(svc.saving))]
	release := func() {}
	defer func() { release() }()
	id, err := svc.env.VaultWriter.Import(removal, func(w io.Writer) error {
		if err := copyValid(w, batches, h); err != nil {
			return err
		}
		// Taken any earlier, the lock would let two uploads wait for each other at two nodes.
		saving.Lock()
		release = saving.Unlock
		return nil
	})
	if err != nil {
		return err
	}
	return svc.annotate(id, h, p, removal.Cause)
}

// annotate describes the whole entry, which may be another replica's longer tail.
func (svc *Service) annotate(id string, h status.TailHeader, p partition, cause log.Cause) error {
	entries := svc.env.VaultWriter
	writers, err := tasks.WritersOf(func(visit func(*batch.Header, []byte) error) error { return entries.Batches(id, visit) })
	if err != nil {
		return err
	}
	if cause == vault.CauseSourceTail {
		if err := entries.NoteAtKafka(id, vault.AtKafka{TopicID: h.TopicID}); err != nil {
			return err
		}
	}
	return entries.NoteTruncated(id, vault.Truncated{
		FailedOverAt: p.promotion.At, Point: h.Point, Digests: []string{h.Digest},
		Producers: writers.Producers, Plain: writers.Plain, FirstCommitAt: writers.FirstCommitAt,
	})
}

// copyValid copies batches, and fails unless they are intact and are what their header says.
func copyValid(w io.Writer, batches io.Reader, h status.TailHeader) error {
	digest, check := sha256.New(), sequence{header: h, next: h.From, epoch: types.NoLeaderEpoch}
	var raw bytes.Buffer
	for read := int64(0); read < h.Bytes; read += int64(raw.Len()) {
		b, err := readBatch(&raw, batches)
		if err == nil {
			err = check.add(&b, raw.Bytes())
		}
		if err != nil {
			return fmt.Errorf("%w: the batch at byte %d: %w", mirrorconfig.ErrSpec, read, err)
		}
		digest.Write(raw.Bytes())
		if _, err := w.Write(raw.Bytes()); err != nil {
			return err
		}
	}
	if check.next != h.To || check.epoch != h.LastEpoch || hex.EncodeToString(digest.Sum(nil)) != h.Digest {
		return fmt.Errorf("%w: the batches do not have the end offset, epoch and digest of their header", mirrorconfig.ErrSpec)
	}
	return nil
}

// readBatch replaces the content of raw, which grows only as bytes arrive.
func readBatch(raw *bytes.Buffer, from io.Reader) (batch.Header, error) {
	raw.Reset()
	if _, err := io.CopyN(raw, from, batch.HeaderSize); err != nil {
		return batch.Header{}, err
	}
	h, err := batch.ParseHeader(raw.Bytes())
	if err != nil {
		return h, err
	}
	if _, err := io.CopyN(raw, from, int64(h.Size()-batch.HeaderSize)); err != nil {
		return h, err
	}
	return h, batch.VerifyCRC(raw.Bytes())
}

// sequence checks that batches form a tail, and that a replay can decode them.
type sequence struct {
	header  status.TailHeader
	next    types.Offset
	epoch   types.LeaderEpoch
	scratch batch.Scratch
}

func (s *sequence) add(h *batch.Header, raw []byte) error {
	beginsTransaction := h.NextOffset() <= s.header.Point && h.IsTransactional() && !h.IsControl()
	switch {
	case h.BaseOffset < s.next, !beginsTransaction && h.BaseOffset != max(s.next, s.header.Point):
		return fmt.Errorf("offset %d does not continue the tail", h.BaseOffset)
	case h.PartitionLeaderEpoch < s.epoch:
		return errors.New("its leader epoch is lower than the previous batch's")
	}
	s.next, s.epoch = h.NextOffset(), h.PartitionLeaderEpoch
	if h.IsControl() {
		_, err := batch.ParseMarker(raw)
		return err
	}
	records := batch.Records(raw, &s.scratch)
	for records.Next() {
	}
	return records.Err()
}
