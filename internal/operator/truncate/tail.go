package truncate

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/stoppedkafka"
)

// Tail is the part of a replica that the standby never had.
type Tail struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// From is the new log end, and To the present one.
	From types.Offset `json:"from"`
	To   types.Offset `json:"to"`
	// Records leaves out transaction markers.
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes"`
	// Saved is set if the vault had the tail already, from another replica or an earlier run.
	Saved bool `json:"saved"`

	log *stoppedkafka.Log
	// spanning has the first offsets of the transactions that begin before the tail and commit in it. The standby
	// has aborted their first records, so those are saved with the tail, and a replay writes whole transactions.
	spanning map[types.ProducerID]types.Offset
	header   status.TailHeader
	// commits is set if the tail has a plain record or a commit marker. The cleaner relies on nothing else.
	commits bool
}

// inspect sets a settled candidate's tail or its obstacle.
func (c *candidate) inspect() (err error) {
	switch {
	case c.obstacle != "", c.end == c.log.End:
		return nil
	case c.log.IsSwapping() && c.log.MayBeCompactedFrom(c.end, c.response.Compacted):
		return errSwapping(c.log)
	case c.log.IsMoving():
		c.obstacle = status.ObstacleMoving
	case c.log.MayBeTieredFrom(c.end):
		c.obstacle = status.ObstacleTiered
	default:
		c.obstacle, err = c.compareLast()
	}
	if c.obstacle != "" || err != nil {
		return err
	}
	found, err := scanTail(c.log, c.end)
	if err != nil {
		return err
	}
	c.obstacle = found.obstacle(c.log.End, c.covered)
	if c.obstacle != "" {
		return nil
	}
	c.tail, err = c.describe(found)
	return err
}

// compareLast checks the epochs' result against the last batch that both clusters should have.
func (c *candidate) compareLast() (obstacle string, err error) {
	want := c.response.Last
	if want == nil || want.Offset < c.log.Start || want.Offset >= c.end {
		return "", nil
	}
	if !c.log.MayBeCompactedFrom(want.Offset, c.response.Compacted) { // otherwise it may be gone
		obstacle = status.ObstacleDifferent
	}
	err = c.log.Batches(want.Offset, want.Offset+1, func(h *batch.Header, _ []byte) error {
		sameBytes := h.CRC == want.CRC || h.IsCompacted() || want.Rewritten
		sameEpoch := h.PartitionLeaderEpoch == want.Epoch || stoppedkafka.IsConverted(h)
		obstacle = ""
		if h.BaseOffset != want.Offset || !sameEpoch || !sameBytes {
			obstacle = status.ObstacleDifferent
		}
		return nil
	})
	return obstacle, err
}

// scan is what a first pass over a tail has found.
type scan struct {
	next               types.Offset
	records            int64
	splitsBatch, holes bool
	commits            bool
	// open are the producers whose last batch is not followed by a marker.
	open map[types.ProducerID]bool
	// firstEnd has each producer's first marker.
	firstEnd map[types.ProducerID]batch.MarkerKind
}

func scanTail(l *stoppedkafka.Log, point types.Offset) (*scan, error) {
	s := &scan{next: point, open: map[types.ProducerID]bool{}, firstEnd: map[types.ProducerID]batch.MarkerKind{}}
	err := l.Batches(point, l.End, func(h *batch.Header, raw []byte) error {
		if stoppedkafka.IsConverted(h) { // no leader epoch proves where such a tail begins
			return fmt.Errorf("%w %s: its unmirrored records have a message format from before Kafka 0.11",
				stoppedkafka.ErrUnreadable, l.TopicPartition)
		}
		s.splitsBatch = s.splitsBatch || h.BaseOffset < s.next
		s.holes = s.holes || h.BaseOffset > s.next || h.IsCompacted()
		s.next = h.NextOffset()
		if !h.IsControl() {
			s.records += int64(h.RecordsCount)
			s.commits = s.commits || !h.IsTransactional()
			if h.IsTransactional() {
				s.open[h.ProducerID] = true
			}
			return nil
		}
		marker, err := batch.ParseMarker(raw)
		delete(s.open, h.ProducerID)
		s.commits = s.commits || marker.Kind == batch.Commit
		if _, ended := s.firstEnd[h.ProducerID]; !ended && err == nil {
			s.firstEnd[h.ProducerID] = marker.Kind
		}
		return nil
	})
	return s, err
}

// obstacle returns "" if the tail may be removed. covered is set if the vault has it with what followed.
func (s *scan) obstacle(end types.Offset, covered bool) string {
	switch {
	case s.splitsBatch:
		return status.ObstacleDifferent
	case s.next != end:
		return status.ObstacleUnreadable
	case s.holes: // other replicas may have other parts of it, which the vault could not merge
		return status.ObstacleCompacted
	case len(s.open) > 0 && !covered:
		// Only Kafka's coordinator knows the outcome, and its marker would take an offset that the return needs.
		return status.ObstacleOpenTransaction
	}
	return ""
}

func (c *candidate) describe(found *scan) (*Tail, error) {
	l := c.log
	t := &Tail{Topic: l.Topic, Partition: l.Partition, From: c.end, To: l.End, Records: found.records, log: l}
	t.commits = found.commits
	var err error
	t.spanning, err = c.findSpanning(found)
	if err != nil {
		return nil, err
	}
	h := status.TailHeader{Topic: l.Topic, Partition: l.Partition, TopicID: l.TopicID, From: t.From, Point: t.From, To: t.To}
	digest := sha256.New()
	err = t.batches(func(b *batch.Header, raw []byte) error {
		h.From = min(h.From, b.BaseOffset)
		h.LastEpoch = b.PartitionLeaderEpoch
		h.Bytes += int64(len(raw))
		digest.Write(raw)
		return nil
	})
	h.Digest = hex.EncodeToString(digest.Sum(nil))
	t.header, t.Bytes = h, h.Bytes
	t.Saved = slices.Contains(c.response.Digests, h.Digest)
	return t, err
}

// batches visits what is to be saved.
func (t *Tail) batches(visit func(*batch.Header, []byte) error) error {
	from := t.From
	for _, first := range t.spanning {
		from = min(from, first)
	}
	return t.log.Batches(max(from, t.log.Start), t.To, func(h *batch.Header, raw []byte) error {
		first, spans := t.spanning[h.ProducerID]
		beginsTransaction := spans && h.BaseOffset >= first && h.IsTransactional() && !h.IsControl()
		if h.BaseOffset < t.From && !beginsTransaction {
			return nil
		}
		return visit(h, raw)
	})
}
