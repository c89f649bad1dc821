// Package dropped saves the committed records that a repair is about to remove from a mirrored log, unless compaction
// explains their absence at the source. A power loss there can leave a gap that looks like the cleaner's.
package dropped

import (
	"crypto/md5"
	"errors"
	"io"
	"maps"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
	"tidemark/internal/storage/vault"
)

// Vault takes the records.
type Vault interface {
	Import(r log.Removal, fill func(io.Writer) error) (id string, err error)
}

// Repair is a log and the copy that will replace it.
type Repair struct {
	Own, Copy *log.Log
	TopicID   types.TopicID
	// Range has the offsets that the copy has from the source.
	batch.Range
	// Config is the log's.
	Config log.Config
	Now    types.Millis
}

// Save puts the records in the vault, and returns the ids of the entries. Those that a tombstone may have deleted, which the
// mirror has missed, get an entry of their own, because they must not be offered for a replay.
func (r Repair) Save(v Vault) (ids []string, err error) {
	missing, err := r.findMissing()
	if err != nil {
		return nil, err
	}
	lost, doubtful := map[types.Offset]bool{}, map[types.Offset]bool{}
	for _, rec := range missing {
		if rec.isLost {
			lost[rec.batch] = true
		} else {
			doubtful[rec.batch] = true
		}
	}
	maps.DeleteFunc(doubtful, func(base types.Offset, _ bool) bool { return lost[base] })
	for _, entry := range []struct {
		cause   log.Cause
		batches map[types.Offset]bool
	}{{log.CauseDivergence, lost}, {vault.CauseRepair, doubtful}} {
		if len(entry.batches) == 0 {
			continue
		}
		id, err := r.keep(v, entry.cause, entry.batches)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// subject is what a later record supersedes: a key in a compacted topic, and otherwise nothing but the record itself.
type subject struct {
	key    [md5.Size]byte
	offset types.Offset
}

type record struct {
	subject
	at, batch types.Offset
	isInCopy  bool
	// isLost is set if no cleaner can have removed a tombstone that is as new as the record.
	isLost, isTombstone bool
}

// findMissing returns the last committed record of each subject, if the copy has neither that nor a later one.
func (r Repair) findMissing() (map[subject]record, error) {
	missing := map[subject]record{}
	inCopy := offsets{cursor: logread.Scan(r.Copy, max(r.From, r.Copy.View().LogStart), r.Copy.View().LogEnd)}
	err := r.eachCommitted(r.Own, inCopy.has, func(rec record) {
		delete(missing, rec.subject)
		if !rec.isInCopy && rec.at < r.To && (rec.isLost || !rec.isTombstone) {
			missing[rec.subject] = rec
		}
	})
	if err := errors.Join(err, inCopy.err, inCopy.cursor.Err()); err != nil || len(missing) == 0 {
		return nil, err
	}
	return missing, r.eachCommitted(r.Copy, func(types.Offset) bool { return true }, func(rec record) {
		if missing[rec.subject].at < rec.at {
			delete(missing, rec.subject)
		}
	})
}

// eachCommitted visits a log's committed records from r.From on. Those of a transaction come at its marker, unless a later
// record has superseded them. It passes over damage, which a repair replaces too.
func (r Repair) eachCommitted(l *log.Log, isInCopy func(types.Offset) bool, visit func(record)) error {
	open := map[types.ProducerID]map[subject]record{}
	var scratch batch.Scratch
	c := logread.Scan(l, max(r.From, l.View().LogStart), l.View().LogEnd)
	for c.NextIntact() {
		h := &c.Header
		if h.IsControl() {
			if m, err := batch.ParseMarker(c.Raw); err == nil && m.Kind == batch.Commit {
				for _, rec := range open[h.ProducerID] {
					visit(rec)
				}
			}
			delete(open, h.ProducerID)
			continue
		}
		if h.IsTransactional() && open[h.ProducerID] == nil {
			open[h.ProducerID] = map[subject]record{}
		}
		records := batch.Records(c.Raw, &scratch)
		for records.Next() {
			rec := r.describe(h, &records.Record)
			rec.isInCopy = rec.at < r.From || isInCopy(rec.at)
			if h.IsTransactional() {
				open[h.ProducerID][rec.subject] = rec
				continue
			}
			for _, pending := range open {
				delete(pending, rec.subject)
			}
			visit(rec)
		}
		if err := records.Err(); err != nil {
			return err
		}
	}
	return c.Err()
}

func (r Repair) describe(h *batch.Header, rec *batch.Record) record {
	isCleaned := r.Config.Compact || r.Own.Cleaned() > 0
	out := record{
		subject: subject{offset: rec.Offset}, at: rec.Offset, batch: h.BaseOffset, isTombstone: rec.Value == nil,
		isLost: !isCleaned || r.Config.Compact && rec.Key != nil && r.Now-rec.Timestamp < r.Config.DeleteRetentionMs,
	}
	if r.Config.Compact && rec.Key != nil {
		out.subject = subject{key: md5.Sum(rec.Key), offset: types.NoOffset}
	}
	return out
}

// offsets tells for rising offsets whether a log has a record there.
type offsets struct {
	cursor *logread.Cursor
	// held has the offsets of the last batch that was read, and end follows it.
	held map[types.Offset]bool
	end  types.Offset
	err  error
}

func (o *offsets) has(at types.Offset) bool {
	for o.end <= at && o.err == nil && o.cursor.Next() {
		o.held, o.end = map[types.Offset]bool{}, o.cursor.Header.NextOffset()
		records := batch.Records(o.cursor.Raw, nil)
		for records.Next() {
			o.held[records.Record.Offset] = true
		}
		o.err = records.Err()
	}
	return o.held[at]
}

// keep makes an entry of the batches with some base offsets, and of the markers that commit them.
func (r Repair) keep(v Vault, cause log.Cause, bases map[types.Offset]bool) (string, error) {
	removal := log.Removal{
		TopicPartition: r.Own.TopicPartition(), TopicID: r.TopicID, Cause: cause, Order: log.OrderedBySource,
		Note: "repair", From: r.To, LeaderHighWatermark: types.NoOffset, At: r.Now,
	}
	err := r.eachOf(bases, func(h *batch.Header, _ []byte) error {
		removal.From, removal.To = min(removal.From, h.BaseOffset), h.NextOffset()
		return nil
	})
	if err != nil {
		return "", err
	}
	removal.HighWatermark = removal.To
	return v.Import(removal, func(w io.Writer) error {
		return r.eachOf(bases, func(_ *batch.Header, raw []byte) error {
			_, err := w.Write(raw)
			return err
		})
	})
}

func (r Repair) eachOf(bases map[types.Offset]bool, visit func(*batch.Header, []byte) error) error {
	isOpen, left := map[types.ProducerID]bool{}, len(bases)
	c := logread.Scan(r.Own, max(r.From, r.Own.View().LogStart), r.Own.View().LogEnd)
	for left+len(isOpen) > 0 && c.NextIntact() {
		h := &c.Header
		switch {
		case bases[h.BaseOffset]:
			left--
			if h.IsTransactional() {
				isOpen[h.ProducerID] = true
			}
		case h.IsControl() && isOpen[h.ProducerID]:
			delete(isOpen, h.ProducerID)
		default:
			continue
		}
		if err := visit(h, c.Raw); err != nil {
			return err
		}
	}
	return c.Err()
}
