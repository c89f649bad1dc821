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
	"errors"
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
		return fmt.Errorf("Kafka's last stable offset is %d, and must reach %d", kafka.Stable, assumed)
	}
	c := comparison{here: here, kafka: kafka, floor: floor, from: assumed, end: assumed}
	agreed, err := c.findAgreement()
	if err != nil {
		return err
	}
	exposed, err := c.findCommitsAbove(agreed, mirrored)
	if err != nil {
		return err
	}
	from := c.from
	for _, first := range exposed {
		from = min(from, first)
	}
	for t := range c.theirs.aborted {
		if !c.ours.aborted[t] {
			from = min(from, t.First)
		}
	}
	if err := c.extend(from); err != nil {
		return err
	}
	return c.findLoss(exposed)
}

// comparison has both logs from one offset to another.
type comparison struct {
	here, kafka      Log
	floor, from, end types.Offset
	ours, theirs     excerpt
}

// extend lowers the start of the range, as far as both logs reach.
func (c *comparison) extend(from types.Offset) error {
	from = max(from, c.floor)
	err := errors.Join(c.ours.read(c.here, from, c.from), c.theirs.read(c.kafka, from, c.from))
	c.from = min(c.from, from)
	return err
}

// findAgreement returns the offset after the last entry that one leader has appended to both logs.
func (c *comparison) findAgreement() (types.Offset, error) {
	for distance := types.Offset(1); c.from > c.floor; distance *= widening {
		if err := c.extend(c.end - distance); err != nil {
			return 0, err
		}
		agreed := types.NoOffset
		for offset, own := range c.ours.entries {
			if other, found := c.theirs.entries[offset]; found && own.origin == other.origin && own.content == other.content {
				agreed = max(agreed, offset+1)
			}
		}
		if agreed != types.NoOffset {
			return agreed, nil
		}
	}
	return c.floor, nil
}

// findCommitsAbove returns the first offsets of the transactions that begin below agreed, and whose mirrored commit
// marker lies above. Kafka's list of aborted transactions may lack them, once its cleaner has removed their records.
func (c *comparison) findCommitsAbove(agreed, mirrored types.Offset) (map[types.ProducerID]types.Offset, error) {
	first, sought, seen := map[types.ProducerID]types.Offset{}, map[types.ProducerID]bool{}, map[types.ProducerID]bool{}
	err := each(c.here, agreed, mirrored, nil, func(b *fetched) error {
		if !b.IsTransactional() || seen[b.ProducerID] {
			return nil
		}
		if b.commits() {
			sought[b.ProducerID] = true
		}
		seen[b.ProducerID] = b.IsControl() || b.BaseSequence == 0 && b.BaseOffset >= agreed // it has ended or begun
		return nil
	})
	for to, distance := agreed, types.Offset(1); err == nil && len(sought) > 0 && to > c.floor; distance *= widening {
		from := max(c.floor, to-distance)
		var headers []batch.Header
		err = each(c.here, from, to, nil, func(b *fetched) error {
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

// findLoss takes an offset that is empty at Kafka as compacted. That does not explain the last value of a key whose
// transaction is exposed to Kafka's outcome.
func (c *comparison) findLoss(exposed map[types.ProducerID]types.Offset) error {
	var loss error
	superseded := map[digest]bool{}
	for _, offset := range slices.Backward(slices.Sorted(maps.Keys(c.ours.entries))) {
		own := c.ours.entries[offset]
		if !own.committed {
			continue
		}
		first, isExposed := exposed[own.origin.producer]
		switch other, found := c.theirs.entries[offset]; {
		case found && other.content != own.content:
			loss = &Loss{offset, "something else there"}
		case found && !other.committed:
			loss = &Loss{offset, "aborted it"}
		case !found && isExposed && offset >= first && !own.tombstone && !superseded[own.key]:
			loss = &Loss{offset, "lost its commit and removed it"}
		}
		superseded[own.key] = true
	}
	return loss
}

type digest [16]byte

func digestOf(b []byte) digest {
	sum := sha256.Sum256(b)
	return digest(sum[:])
}
