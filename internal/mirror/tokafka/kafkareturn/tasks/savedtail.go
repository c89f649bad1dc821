package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

// A tail can be saved several times, while it grows at its end and Kafka's retention deletes its start. Each save continues
// the entry of the last one and then replaces it, so the vault has each record once.

// saveTailOf saves a range of Kafka's log, with the first records of the transactions that commit in it, which the
// failover has aborted here. It notes which of Kafka's topics holds them.
func (v *Visit) saveTailOf(promotedAt types.Millis, from, to types.Offset) error {
	if v.Bounds == nil || max(from, v.Bounds.Start) >= to {
		return nil
	}
	from = max(from, v.Bounds.Start)
	at := vault.AtKafka{TopicID: v.View.Topics[v.Topic].ID, PromotedAt: promotedAt}
	if rec, _ := v.Env.Node.Image().Partition(v.ID, v.Partition); rec.LastPromotion() != nil {
		at.WritableFrom = new(rec.LastPromotion().LogEnd)
	}
	earlier, err := v.savedEarlier(at)
	if err != nil {
		return err
	}
	for _, e := range earlier {
		if v.isEarly && e.IsReplayed() { // only the rest can wait
			from = max(from, e.To)
		}
	}
	if from >= to {
		return nil
	}
	last := continued(earlier, from, v.Bounds.Start)
	if last != nil && last.IsReplayed() && v.isEarly {
		last = nil
	}
	straddling, err := logcopy.FindStraddling(v.KafkaLog(v.Bounds.Start, to), from)
	if err != nil {
		return err
	}
	if err := v.leaveCommittedHere(straddling); err != nil {
		return err
	}
	tail := v.KafkaLog(straddling.Start(), to)
	fill := func(w io.Writer) error { return logcopy.ExportTail(w, tail, straddling) }
	if last != nil && v.hasStartOf(last, straddling) {
		tail = v.KafkaLog(last.From, max(to, last.To))
		fill = func(w io.Writer) error { return v.exportAfter(w, last, to) }
	}
	if v.isEarly {
		fill = v.early(fill)
	}
	id, err := v.Keep(vault.CauseSourceTail, tail, fill)
	if id == "" || err != nil {
		return err
	}
	if err := v.Env.VaultWriter.NoteAtKafka(id, at); err != nil {
		return err
	}
	return v.Env.VaultWriter.Supersede(id, earlier)
}

// savedEarlier returns the entries that were saved from the same log since the same failover. It marks and leaves out those
// that Kafka has lost since, because it can give their offsets to other records.
func (v *Visit) savedEarlier(at vault.AtKafka) (earlier []vault.Entry, err error) {
	for _, e := range v.Env.VaultWriter.EntriesOf(v.TopicPartition) {
		isOfTail := e.Cause == vault.CauseSourceTail && e.TopicID == v.ID && e.Truncated == nil && e.AtKafka != nil &&
			e.AtKafka.TopicID == at.TopicID && e.AtKafka.PromotedAt == at.PromotedAt
		if !isOfTail || e.AtKafka.Overwritten {
			continue
		}
		var last batch.Header
		unreadable := v.Env.VaultWriter.Batches(e.ID, func(h *batch.Header, raw []byte) error {
			last = *h
			return batch.VerifyCRC(raw)
		})
		if unreadable != nil { // Kafka's records are saved again
			continue
		}
		isLost, err := v.hasLost(&last)
		if err != nil {
			return nil, err
		}
		if !isLost {
			earlier = append(earlier, e)
			continue
		}
		lost := *e.AtKafka
		lost.Lost, lost.Overwritten = true, true
		if err := v.Env.VaultWriter.NoteAtKafka(e.ID, lost); err != nil {
			return nil, err
		}
	}
	return earlier, nil
}

// hasLost reports whether Kafka has lost a batch in another way than by retention or compaction.
func (v *Visit) hasLost(saved *batch.Header) (isLost bool, err error) {
	b := v.Bounds
	if saved.NextOffset() > b.High { // the batch may be from a save that has overtaken this one since it read the bounds
		b = cmp.Or(v.View.Bounds(v.Ctx, v.Client, []types.TopicPartition{v.TopicPartition})[v.TopicPartition], b)
	}
	switch {
	case b.Err != nil:
		return false, b.Err
	case saved.NextOffset() <= b.Start:
		return false, nil
	case saved.NextOffset() > b.End:
		return true, nil
	case saved.NextOffset() > b.High:
		return false, fmt.Errorf("offset %d is not yet replicated at Kafka", saved.LastOffset())
	}
	isGap := true
	err = logcopy.EachBatch(v.KafkaLog(b.Start, b.High), saved.LastOffset(), func(h *batch.Header, _ []byte) error {
		isInPlace := h.BaseOffset == saved.BaseOffset && h.PartitionLeaderEpoch == saved.PartitionLeaderEpoch
		isCleaned := h.LastOffset() == saved.LastOffset() && (h.IsCompacted() || h.HasDeleteHorizon())
		isGap, isLost = h.BaseOffset > saved.LastOffset(), !isInPlace || h.CRC != saved.CRC && !isCleaned
		return errEnough
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	if err != nil || !isGap {
		return isLost, err
	}
	topic, exists := v.Env.Node.Image().Topic(v.ID)
	if !exists || !v.Env.Config.Topic(topic.Record.Configs).Compact {
		return true, nil
	}
	end, err := v.epochEnd(saved.PartitionLeaderEpoch) // the cleaner drops a batch that it has emptied
	return end.Epoch != saved.PartitionLeaderEpoch || end.End < saved.NextOffset(), err
}

// continued returns the longest entry that a tail from an offset on continues, or nil. start is Kafka's log start.
func continued(earlier []vault.Entry, from, start types.Offset) *vault.Entry {
	if len(earlier) == 0 {
		return nil
	}
	last := slices.MaxFunc(earlier, func(a, b vault.Entry) int { return cmp.Or(cmp.Compare(a.To, b.To), cmp.Compare(b.From, a.From)) })
	if from < last.To || from == last.To && from == start {
		return &last
	}
	return nil
}

// hasStartOf reports whether an entry has all that a tail needs below the entry's end.
func (v *Visit) hasStartOf(e *vault.Entry, straddling logcopy.Straddling) bool {
	missing := maps.Clone(straddling.FirstOffsets())
	if e.From > straddling.Start() || len(missing) == 0 {
		return e.From <= straddling.Start()
	}
	err := v.Env.VaultWriter.Batches(e.ID, func(h *batch.Header, _ []byte) error {
		if first, isWanted := missing[h.ProducerID]; isWanted && first == h.BaseOffset {
			delete(missing, h.ProducerID)
		}
		return nil
	})
	return err == nil && len(missing) == 0
}

// exportAfter writes an entry's batches, and then Kafka's up to an offset.
func (v *Visit) exportAfter(w io.Writer, e *vault.Entry, to types.Offset) error {
	err := v.Env.VaultWriter.Batches(e.ID, func(_ *batch.Header, raw []byte) error {
		_, err := w.Write(raw)
		return err
	})
	if err != nil || e.To >= to {
		return err
	}
	return logcopy.Export(w, v.KafkaLog(e.To, to))
}

// LastReturn identifies a mirror's newest return and says whether it is in progress. Its ID is empty if there is none.
type LastReturn struct {
	Mirror   string
	ID       string `json:",omitempty"`
	IsActive bool   `json:",omitempty"`
}

// LastReturnOf describes the newest return in a mirror's record.
func LastReturnOf(mirror *meta.MirrorRecord) LastReturn {
	if mirror.Return == nil {
		return LastReturn{Mirror: mirror.Name}
	}
	return LastReturn{Mirror: mirror.Name, ID: mirror.Return.ID, IsActive: mirror.Return.Active()}
}

// isOutdated reports whether a return has begun or ended since. The zero value never is.
func (r LastReturn) isOutdated(image *meta.Image) bool {
	mirror, exists := image.Mirror(r.Mirror)
	return exists && LastReturnOf(mirror.Record) != r
}

// early guards a save that is no part of a return. It fails if the disk has no room, or if a return has run since the save
// was planned, which may have put its own records into the tail.
func (v *Visit) early(fill func(io.Writer) error) func(io.Writer) error {
	return func(w io.Writer) error {
		spool := &limitedWriter{Writer: w, room: v.room}
		defer func() { v.room.spooled.Add(-spool.written) }()
		if s := v.Result.Survey; s != nil { // a tail that cannot fit is not downloaded
			if err := v.room.require(s.TailBytes); err != nil {
				return err
			}
		}
		if err := fill(spool); err != nil {
			return err
		}
		image := v.Env.Node.Image()
		rec, _ := image.Partition(v.ID, v.Partition)
		isReturning := rec == nil || !rec.Writable
		for mirror := range image.Mirrors() {
			isReturning = isReturning || mirror.Record.Return.Active() && mirror.Record.Return.Topic(v.Topic) != nil
		}
		if isReturning {
			return errors.New("it is being returned, or is no longer writable here")
		}
		if v.LastReturn.isOutdated(image) {
			return halts.Outdatedf("a return has begun or ended during the save; save it again")
		}
		return nil
	}
}

// vaultRoom limits all early saves of a node together. Clients write to the same disk, so these saves never let the vault
// grow beyond the space that stays free.
type vaultRoom struct {
	vault interface {
		Usage() vault.Usage
		FreeBytes() (int64, error)
	}
	// spooled counts the bytes of the saves in progress.
	spooled atomic.Int64
}

var errNoRoom = errors.New("with its unmirrored records, the vault would be larger than the free space on its disk; " +
	"free some space, or return to Kafka before its retention deletes them")

// require fails unless there is room for more bytes.
func (r *vaultRoom) require(bytes int64) error {
	free, err := r.vault.FreeBytes()
	if err == nil && r.vault.Usage().Bytes+r.spooled.Load()+bytes > free-bytes {
		return errNoRoom
	}
	return err
}

// roomStep is how much a save writes between two checks of the disk.
const roomStep = 4 << 20

type limitedWriter struct {
	io.Writer
	room             *vaultRoom
	written, checkAt int64
}

func (w *limitedWriter) Write(b []byte) (int, error) {
	if w.written+int64(len(b)) > w.checkAt {
		if err := w.room.require(int64(len(b))); err != nil {
			return 0, err
		}
		w.checkAt = w.written + roomStep
	}
	w.written += int64(len(b))
	w.room.spooled.Add(int64(len(b)))
	return w.Writer.Write(b)
}

// countExpired counts the offsets after the failover point that Kafka has deleted before they were saved.
func (v *Visit) countExpired() int64 {
	image := v.Env.Node.Image()
	rec, _ := image.Partition(v.ID, v.Partition)
	saved := rec.TailSoFar()
	// An aborted return has put its own records there, and Kafka Streams purges only what it has processed.
	if v.Bounds == nil || v.promotionFromKafka() == nil || v.Earlier != nil || txnhistory.IsRepartition(v.Topic) {
		return saved.Expired
	}
	entries := slices.DeleteFunc(v.Env.VaultWriter.EntriesOf(v.TopicPartition), func(e vault.Entry) bool {
		return e.TopicID != v.ID || !isOfLastFailover(image, &e)
	})
	slices.SortFunc(entries, func(a, b vault.Entry) int { return cmp.Compare(a.From, b.From) })
	expired, next := saved.Expired, max(saved.To, rec.LastPromotion().LogEnd)
	for _, e := range entries {
		expired += int64(max(min(e.From, v.Bounds.Start)-next, 0))
		next = max(next, e.To)
	}
	return expired + int64(max(v.Bounds.Start-next, 0))
}

// savings lets one task at a time save a partition's tail on this node.
type savings struct {
	mu sync.Mutex
	// ends has a channel for each partition that is being saved, which is closed afterwards. It is guarded by mu.
	ends map[types.TopicPartition]chan struct{}
}

// alone calls save once no other call for the partition is running.
func (s *savings) alone(ctx context.Context, tp types.TopicPartition, save func() error) error {
	own := make(chan struct{})
	for other := s.claim(tp, own); other != nil; other = s.claim(tp, own) {
		select {
		case <-other:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.ends, tp)
		close(own)
	}()
	return save()
}

// claim returns the channel of the running save, or nil if own has become that.
func (s *savings) claim(tp types.TopicPartition, own chan struct{}) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if other := s.ends[tp]; other != nil {
		return other
	}
	if s.ends == nil {
		s.ends = map[types.TopicPartition]chan struct{}{}
	}
	s.ends[tp] = own
	return nil
}
