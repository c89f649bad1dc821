package tasks

import (
	"maps"
	"slices"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
)

// tailWriters finds out who wrote Kafka's log from an offset on.
func tailWriters(kafka logcopy.Log, from types.Offset) (writeback.TailWriters, error) {
	return WritersOf(func(visit func(*batch.Header, []byte) error) error { return logcopy.EachBatch(kafka, from, visit) })
}

// WritersOf finds out who wrote the batches that each visits.
func WritersOf(each func(visit func(*batch.Header, []byte) error) error) (w writeback.TailWriters, err error) {
	committed, open := map[types.ProducerID][]int16{}, map[types.ProducerID]bool{}
	err = each(func(h *batch.Header, raw []byte) error {
		switch {
		case h.RecordsCount == 0:
		case h.IsControl():
			marker, err := batch.ParseMarker(raw)
			delete(open, h.ProducerID)
			if err == nil && marker.Kind == batch.Commit {
				committed[h.ProducerID] = appendEpoch(committed[h.ProducerID], h.ProducerEpoch)
				w.Add(writeback.TailWriters{FirstCommitAt: h.MaxTimestamp})
			}
			return err
		case h.IsTransactional():
			open[h.ProducerID] = true
		default:
			w.Plain = true
		}
		return nil
	})
	w.Committed = map[types.ProducerID]writeback.Epochs{}
	for producer := range open {
		w.Committed[producer] = writeback.Epochs{}
	}
	for producer, epochs := range committed {
		w.Committed[producer] = writeback.EpochsOf(epochs...)
	}
	w.Producers = slices.Sorted(maps.Keys(w.Committed))
	return w, err
}

// appendEpoch leaves out an immediate repetition, because any number of transactions can share an epoch.
func appendEpoch(epochs []int16, epoch int16) []int16 {
	if len(epochs) > 0 && epochs[len(epochs)-1] == epoch {
		return epochs
	}
	return append(epochs, epoch)
}

// findWriters covers both logs, either of which may be missing. It fetches only what the local one does not have.
func (v *Visit) findWriters(here, atKafka types.Offset) error {
	if v.SetAside != nil {
		return v.findSetAsideWriters(here)
	}
	var all writeback.TailWriters
	image := v.Env.Node.Image()
	if rec, _ := image.Partition(v.ID, v.Partition); rec != nil {
		local, err := v.OpenLocal()
		if err == nil {
			all, err = tailWriters(local, max(here, local.Start))
		}
		if err != nil {
			return err
		}
		isCopy := v.Bounds != nil && localstate.IsSameTopic(image, v.ID, v.View.Topics[v.Topic].ID)
		if !isCopy {
			v.Result.OnlyHere = int64(max(0, local.End-max(here, local.Start)))
		}
		if isCopy && local.Start <= max(atKafka, v.Bounds.Start) {
			atKafka = max(atKafka, local.End)
		}
	}
	if b := v.Bounds; b != nil {
		rest, err := tailWriters(v.KafkaLog(b.Start, b.High), max(atKafka, b.Start))
		if err != nil {
			return err
		}
		all.Add(rest)
	}
	v.Result.Writers = &all
	return nil
}
