package recovery

import (
	"errors"
	"io"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/ledger"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
	"tidemark/internal/storage/vault"
)

// A consistent failover truncates committed records. It also aborts the records below its point whose commit marker it
// truncates. Both kinds stay open in the ledger until a return finds them in Kafka's tail, or the mirror copies them again.

// consistentInterval is how often a node searches its logs for those records, while its vault has such an open entry.
const consistentInterval = 10 * time.Second

func isOpenConsistent(e vault.Entry) bool { return e.Cause == log.CauseConsistent && !e.IsReplayed() }

// markFoundAtKafka closes a consistent failover's entries whose records are also in a saved tail of Kafka, if that tail has
// been replayed or a finished return accounts for it. It updates the closed entries in the slice too.
func (svc *Service) markFoundAtKafka(image *meta.Image, entries []vault.Entry) (err error) {
	for i, e := range entries {
		if !isOpenConsistent(e) {
			continue
		}
		isSuccessor := func(tail vault.Entry) bool {
			if tail.Cause != vault.CauseSourceTail || tail.To < e.To {
				return false
			}
			mirror, _ := incidentOf(image, ledger.FactsOf(image, &tail))
			return svc.reads.isIn(svc.env.VaultWriter, e.ID, tail.ID) && (mirror != "" || tail.IsReplayed())
		}
		if slices.ContainsFunc(svc.env.VaultWriter.EntriesOf(partitionOf(e)), isSuccessor) {
			found := vault.Replay{Topic: e.Topic, Partition: e.Partition, At: svc.env.Node.Now()}
			entries[i].Replays = append(slices.Clip(e.Replays), found)
			err = errors.Join(err, svc.env.VaultWriter.NoteReplay(e.ID, found))
		}
	}
	return err
}

func partitionOf(e vault.Entry) types.TopicPartition {
	return types.TopicPartition{Topic: e.Topic, Partition: e.Partition}
}

// noticeConsistent wakes watchConsistent if the vault has an open entry of a consistent failover. It does not block.
func (svc *Service) noticeConsistent(entries []vault.Entry) {
	if !slices.ContainsFunc(entries, isOpenConsistent) {
		return
	}
	svc.watching.Do(func() { svc.env.Start(svc.watchConsistent) })
	clock.Signal(svc.consistentWake)
}

// consistentStep identifies a comparison of an entry with its log. watchConsistent makes one comparison while the partition is
// writable, and another once the partition is a mirror again.
type consistentStep struct {
	entry    string
	isMirror bool
}

// watchConsistent compares the entries with the local logs, after the failover and once the mirror has resumed.
func (svc *Service) watchConsistent() {
	var done map[consistentStep]bool
	for ctx := svc.env.Ctx; ctx.Err() == nil; _, _ = clock.Wait(ctx, consistentInterval, svc.consistentWake) {
		entries, _ := svc.env.Vault.List() // it lists what is in memory
		next := map[consistentStep]bool{}
		for _, e := range entries {
			image := svc.env.Node.Image()
			rec, _ := image.Partition(e.TopicID, e.Partition)
			if !isOpenConsistent(e) || rec == nil || isBeingReplaced(image, rec, e.Topic) || ctx.Err() != nil {
				continue
			}
			step := consistentStep{entry: e.ID, isMirror: rec.IsMirror()}
			next[step] = done[step] || svc.compareWithLog(rec, e)
		}
		done = next
	}
}

// isBeingReplaced reports whether a failover is putting a cutover's copy in the place of a mirrored log. It saves the log's newer
// records first, so finding them in that log does not show that they have been mirrored again.
func isBeingReplaced(image *meta.Image, rec *meta.PartitionRecord, topic string) bool {
	if !rec.IsMirror() {
		return false
	}
	mirror, exists := image.Mirror(rec.Mirror.Name)
	return exists && mirror.Record.IsTakingBack(topic)
}

// compareWithLog compares an entry with its partition's log. It returns true if the comparison need not be repeated until the
// partition changes its role.
func (svc *Service) compareWithLog(rec *meta.PartitionRecord, e vault.Entry) bool {
	p, held := svc.env.Node.Partition(e.TopicID, e.Partition)
	if !held {
		return false
	}
	l := p.Log()
	if l == nil {
		return false
	}
	view := l.View()
	upTo := func(end types.Offset) logcopy.Log {
		return logcopy.Log{Start: view.LogStart, End: end, Read: func(from types.Offset) ([]byte, error) {
			return logread.Read(l, from, end, logread.ScanBytes)
		}}
	}
	var err error
	switch failover := rec.LastPromotion(); {
	case failover != nil && failover.LogEnd == e.From:
		err = svc.saveAborted(e, upTo(e.From), rec.CompletedTransactions)
	case !rec.IsMirror():
	case !rec.Mirror.Copied || rec.Mirror.WasWritable || view.HighWatermark < e.To:
		return false
	default:
		err = svc.markMirroredAgain(e, upTo(e.To))
	}
	if err != nil {
		svc.env.Logger.Warn("cannot compare a consistent failover's vault entry with its log yet", "entry", e.ID, "err", err)
	}
	return err == nil
}

func (svc *Service) markMirroredAgain(e vault.Entry, local logcopy.Log) error {
	each := func(visit func(*batch.Header, []byte) error) error { return logcopy.EachBatch(local, e.From, visit) }
	if local.Start > e.From || !hasAllBatches(svc.env.VaultWriter, e.ID, each) {
		return nil
	}
	return svc.env.VaultWriter.NoteReplay(e.ID, vault.Replay{
		Topic: e.Topic, TopicID: e.TopicID, Partition: e.Partition, Records: e.DataRecords(), At: svc.env.Node.Now(),
	})
}

// saveAborted makes a second entry for the records that precede e in the log, and whose commit markers are in e. The log keeps
// those records only as aborted records, until retention or compaction removes them.
// The promotion has committed the completed transactions, so they are left out.
func (svc *Service) saveAborted(e vault.Entry, below logcopy.Log, completed meta.MarkerEpochs) error {
	var markers []byte // the first marker of each producer
	isEnded := map[types.ProducerID]bool{}
	err := svc.env.VaultWriter.Batches(e.ID, func(h *batch.Header, raw []byte) error {
		if h.IsControl() && !isEnded[h.ProducerID] {
			isEnded[h.ProducerID] = true
			markers = append(markers, raw...)
		} else if h.IsTransactional() && h.BaseSequence == 0 { // the producer has no open transaction before the entry
			isEnded[h.ProducerID] = true
		}
		return nil
	})
	if err != nil || len(markers) == 0 || below.Start >= below.End {
		return err
	}
	joined := logcopy.Log{Start: below.Start, End: e.To, Read: func(from types.Offset) ([]byte, error) {
		if from < below.End {
			if raw, err := below.Read(from); err != nil || len(raw) > 0 {
				return raw, err
			}
		}
		var rest []byte
		for it := batch.Iterate(markers); it.Next(); {
			if it.Header.BaseOffset >= from {
				rest = append(rest, it.Raw...)
			}
		}
		return rest, nil
	}}
	straddling, err := logcopy.FindStraddling(joined, e.From)
	for producer := range completed {
		straddling.Leave(producer, e.From)
	}
	if err != nil || straddling.Start() == e.From {
		return err
	}
	joined.End = straddling.End
	_, err = svc.env.VaultWriter.Import(log.Removal{
		TopicPartition: partitionOf(e), TopicID: e.TopicID, Cause: log.CauseConsistent, Note: "aborted by the " + e.Note,
		From: straddling.Start(), To: joined.End, HighWatermark: joined.End, LeaderHighWatermark: types.NoOffset, At: e.At,
	}, func(w io.Writer) error { return logcopy.ExportTail(w, joined, straddling) })
	return err
}
