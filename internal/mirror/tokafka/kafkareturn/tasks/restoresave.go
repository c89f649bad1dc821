package tasks

import (
	"errors"
	"io"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// saveNewerAtSource saves what the source's partition has and the staged one does not.
func (v *Visit) saveNewerAtSource() (err error) {
	if v.Bounds == nil || v.View.Topics[v.Topic].ID != v.Newer.Topic {
		return errors.New("the topic has been deleted at the source meanwhile")
	}
	var staged logcopy.Log
	if rec, _ := v.Env.Node.Image().Partition(v.ID, v.Partition); rec != nil {
		staged, err = v.OpenLocal()
		if err != nil {
			return err
		}
	}
	v.ID, staged.Start = v.Newer.Topic, max(staged.Start, v.Newer.Start)
	var mirrored types.TopicID
	image := v.Env.Node.Image()
	if local, here := image.TopicByName(v.Topic); here && localstate.IsSameTopic(image, local.ID, v.Newer.Topic) {
		mirrored = local.ID
	}
	atSource, what := v.KafkaLog(v.Bounds.Start, v.Newer.End), *v.Newer
	if what.Successor {
		what.From, err = endOfCopies(atSource, staged, &what)
		if err != nil {
			return err
		}
	}
	return v.saveNewer(&what, atSource, staged, mirrored)
}

// saveNewerHere saves what a local log has outside the restored range or, if Newer.End is set, from Newer.From up to that.
func (v *Visit) saveNewerHere() error {
	local, err := v.OpenLocal()
	if err != nil {
		return err
	}
	held := local // a read replaces the bytes of the previous one
	held.Read = func(from types.Offset) ([]byte, error) {
		raw, err := local.Read(from)
		v.localBytes = nil
		return raw, err
	}
	if v.Newer.End > 0 {
		return v.saveRange(vault.CauseSourceTail, held, v.Newer.From, v.Newer.End)
	}
	what := *v.Newer
	if what.Successor && !what.isSavedFrom(held.Start) {
		what.From, err = endOfCopies(held, logcopy.Log{}, &what)
		if err != nil {
			return err
		}
		what.Start = what.From
	}
	if err := v.saveRange(vault.CauseSourceOnly, held, held.Start, what.Start); err != nil {
		return err
	}
	return v.saveNewer(&what, held, held, v.ID)
}

// saveRange saves the records between two offsets, and the markers of their transactions.
func (v *Visit) saveRange(cause log.Cause, l logcopy.Log, from, to types.Offset) error {
	if to <= l.Start {
		return nil
	}
	straddling, err := logcopy.FindStraddling(l, min(to, l.End))
	if err != nil {
		return err
	}
	l.Start, l.End = max(l.Start, from), straddling.End
	_, err = v.Keep(cause, l, func(w io.Writer) error { return logcopy.ExportMissing(w, l, logcopy.Log{}, straddling) })
	return err
}

// saveNewer takes the records that compaction has removed from the history of the local topic, unless that is zero.
func (v *Visit) saveNewer(what *Newer, from, restored logcopy.Log, local types.TopicID) error {
	tail := from
	tail.Start = max(from.Start, what.From)
	if what.isSavedFrom(tail.Start) {
		tail.Start = max(from.Start, what.Saved.To)
	} else {
		straddling, err := logcopy.FindStraddling(from, what.From)
		if err != nil {
			return err
		}
		from.End = min(from.End, straddling.End)
		export := logcopy.ExportMissing
		if what.Successor {
			export = logcopy.ExportMissingOfOther
		}
		if _, err := v.Keep(vault.CauseSourceOnly, from, func(w io.Writer) error {
			return export(foreignBatches{w, what.Own}, from, restored, straddling)
		}); err != nil {
			return err
		}
	}
	_, err := v.Keep(vault.CauseSourceTail, tail, func(w io.Writer) error {
		return v.exportUncompacted(foreignBatches{w, what.Own}, tail, local)
	})
	return err
}

// foreignBatches takes one batch per write, and drops those of a restore's own producers.
type foreignBatches struct {
	io.Writer
	own writeback.Producers
}

func (w foreignBatches) Write(raw []byte) (int, error) {
	if h, err := batch.ParseHeader(raw); err != nil || w.own != 0 && w.own.Owns(h.ProducerID) {
		return len(raw), err
	}
	return w.Writer.Write(raw)
}
