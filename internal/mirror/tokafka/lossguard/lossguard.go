// Package lossguard is the last check before a return makes Kafka the primary: this cluster gives up no committed
// record unless it has read that record as committed from Kafka, or will have it in the vault.
//
// A return reads back the records that it writes. The rest of a log is what its plan assumes Kafka to have. Once this
// cluster mirrors Kafka again, it truncates its log where the two differ. The records above that point go to the vault,
// but those below it get the outcomes of Kafka's transactions. So the guard finds the point, and reads what depends on
// it.
//
// It must share no code with the planner or the copy. It uses no leader epoch history and no stored result, and reads
// both logs as a read_committed consumer does.
package lossguard

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

const (
	// The first read of a range is small, because one batch usually decides.
	firstReadBytes = 16 << 10
	readBytes      = 1 << 20
	// widening is the factor by which a search extends its range.
	widening = 8
	// stepBatches bounds the local batches whose entries are in memory.
	stepBatches = 512
)

// Aborted is an aborted transaction, by its producer and its first offset.
type Aborted struct {
	Producer types.ProducerID
	First    types.Offset
}

// Log is a partition. Every transaction below Stable has ended.
type Log struct {
	Start, Stable types.Offset
	// Fetch returns batches from the one that holds an offset, and the aborted transactions that overlap them.
	// It returns none only if the log has no more.
	Fetch func(from types.Offset, maxBytes int) ([]byte, []Aborted, error)
}

// Loss is a record that is committed here and not at Kafka.
type Loss struct {
	Offset types.Offset
	// AtKafka says what Kafka has instead.
	AtKafka string
}

func (l *Loss) Error() string {
	return fmt.Sprintf("the record at offset %d is committed here, and Kafka has %s", l.Offset, l.AtKafka)
}

// Check returns a *Loss unless Kafka has the committed records below assumed, as far as a divergence can affect them.
// The local log was mirrored up to mirrored, which is not below assumed. Any other error may pass.
func Check(here, kafka Log, assumed, mirrored types.Offset) error {
	floor := max(here.Start, kafka.Start)
	switch {
	case assumed <= floor:
		return nil
	case here.Stable < mirrored:
		return fmt.Errorf("a transaction from before the failover is still open here at offset %d", here.Stable)
	case kafka.Stable < assumed:
		return fmt.Errorf("the last stable offset at Kafka is %d, and must reach %d", kafka.Stable, assumed)
	}
	c := newComparison(here, kafka, assumed, nil)
	for c.agreed == types.NoOffset && c.from > floor {
		if err := c.stepBack(floor); err != nil {
			return err
		}
	}
	exposed, err := c.findCommitsAbove(max(c.agreed, floor), mirrored)
	if err != nil {
		return err
	}
	from := c.from
	for t := range c.abortedAtKafka {
		if !c.abortedHere[t] {
			from = max(floor, min(from, t.First))
		}
	}
	for _, first := range exposed {
		from = max(floor, min(from, first))
	}
	if len(exposed) > 0 { // what has been compared must be seen in that light
		c = newComparison(here, kafka, assumed, exposed)
	}
	for err == nil && c.from > from {
		err = c.stepBack(from)
	}
	return err
}

// comparison walks both logs backwards. It holds the entries of only one step.
type comparison struct {
	here, kafka Log
	// from is how far it has come, and batches the number of local batches in its next step.
	from    types.Offset
	batches int
	// agreed is the offset after the last entry that one leader has appended to both logs, once that is found.
	agreed                      types.Offset
	abortedHere, abortedAtKafka map[Aborted]bool
	// exposed is as from findCommitsAbove. If it has any, superseded has the keys that are committed here above from.
	exposed    map[types.ProducerID]types.Offset
	superseded map[digest]bool
}

func newComparison(here, kafka Log, end types.Offset, exposed map[types.ProducerID]types.Offset) *comparison {
	return &comparison{
		here: here, kafka: kafka, from: end, batches: 1, agreed: types.NoOffset, exposed: exposed,
		abortedHere: map[Aborted]bool{}, abortedAtKafka: map[Aborted]bool{}, superseded: map[digest]bool{},
	}
}

// stepBack compares some more local batches, not below an offset. It reads Kafka only where they have entries.
func (c *comparison) stepBack(floor types.Offset) error {
	to := c.from
	from, err := startOfLast(c.here, c.batches, floor, to)
	if err != nil {
		return err
	}
	c.from = from
	c.batches = min(widening*c.batches, stepBatches)
	ours, err := read(span{Log: c.here, from: from, to: to, aborted: c.abortedHere})
	if err != nil || len(ours) == 0 {
		return err
	}
	offsets := slices.Sorted(maps.Keys(ours))
	theirs, err := read(span{Log: c.kafka, from: from, to: to, aborted: c.abortedAtKafka, only: offsets})
	if err != nil {
		return err
	}
	for _, offset := range slices.Backward(offsets) {
		other, found := theirs[offset]
		if found && other.origin == ours[offset].origin && other.content == ours[offset].content {
			c.agreed = max(c.agreed, offset+1)
		}
		if atKafka := c.check(offset, ours[offset], other, found); atKafka != "" {
			return &Loss{offset, atKafka}
		}
	}
	return nil
}

// check returns the AtKafka of a Loss, or "". It takes an offset that is empty at Kafka as compacted. That does not
// explain the last value of a key whose transaction is exposed to Kafka's outcome.
func (c *comparison) check(offset types.Offset, own, other entry, found bool) string {
	if !own.committed {
		return ""
	}
	first, isExposed := c.exposed[own.origin.producer]
	isLastValue := !own.tombstone && !c.superseded[own.key]
	if len(c.exposed) > 0 {
		c.superseded[own.key] = true
	}
	switch {
	case found && other.content != own.content:
		return "something else there"
	case found && !other.committed:
		return "aborted it"
	case !found && isExposed && offset >= first && isLastValue:
		return "lost its commit and removed it"
	}
	return ""
}

// findCommitsAbove returns the first offsets of the transactions that begin below agreed, and whose mirrored commit
// marker lies above. Kafka's list of aborted transactions may lack them, once its cleaner has removed their records.
func (c *comparison) findCommitsAbove(agreed, mirrored types.Offset) (map[types.ProducerID]types.Offset, error) {
	first, sought, seen := map[types.ProducerID]types.Offset{}, map[types.ProducerID]bool{}, map[types.ProducerID]bool{}
	err := each(span{Log: c.here, from: agreed, to: mirrored}, func(b *fetched) error {
		if !b.IsTransactional() || seen[b.ProducerID] {
			return nil
		}
		if b.commits() {
			sought[b.ProducerID] = true
		}
		seen[b.ProducerID] = b.IsControl() || b.BaseSequence == 0 && b.BaseOffset >= agreed // it has ended or begun
		return nil
	})
	floor := max(c.here.Start, c.kafka.Start)
	for to, distance := agreed, types.Offset(1); err == nil && len(sought) > 0 && to > floor; distance *= widening {
		from := max(floor, to-distance)
		var headers []batch.Header
		err = each(span{Log: c.here, from: from, to: to}, func(b *fetched) error {
			if sought[b.ProducerID] {
				headers = append(headers, b.Header)
			}
			return nil
		})
		for _, h := range slices.Backward(headers) {
			if sought[h.ProducerID] && !h.IsControl() {
				first[h.ProducerID] = h.BaseOffset
			}
			if h.IsControl() || h.BaseSequence == 0 {
				delete(sought, h.ProducerID)
			}
		}
		to = from
	}
	return first, err
}

type digest [16]byte

func digestOf(b []byte) digest {
	sum := sha256.Sum256(b)
	return digest(sum[:])
}
