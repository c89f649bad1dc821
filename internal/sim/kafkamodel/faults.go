package kafkamodel

import (
	"fmt"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/storage/batch"
)

// The faults are actions of a plan. Each says what it did, or "" if there was nothing to do.

// ElectCleanly elects an in-sync replica of a partition.
func (s *Source) ElectCleanly(d kernel.Dice) string {
	p := s.anyPart(d)
	if !p.electAny(d) {
		return ""
	}
	return fmt.Sprintf("%s: broker %d, epoch %d", p.who(), p.Leader, p.Epoch)
}

// ElectUncleanly elects any live replica, usually the one with the shortest log.
func (s *Source) ElectUncleanly(d kernel.Dice) string {
	p := s.anyPart(d)
	b := d.IntN(Brokers)
	if d.Chance(0.6) { // the one with the shortest log: what is lost is the most
		for i, r := range p.Replicas {
			if r.End < p.Replicas[b].End && !s.Down[i] {
				b = i
			}
		}
	}
	if s.Down[b] {
		return ""
	}
	p.elect(b, true)
	return fmt.Sprintf("%s: broker %d, epoch %d", p.who(), b, p.Epoch)
}

// StopBroker stops one source broker for a while; what it leads goes to an
// in-sync replica, or, if there is none, waits.
func (s *Source) StopBroker(d kernel.Dice) string {
	b := d.IntN(Brokers)
	if s.Down[b] {
		return ""
	}
	s.setDown(b, d)
	back := d.Between(200*time.Millisecond, 10*time.Second)
	s.k.After(back, "source broker back", func() { s.setUp(b, d, false) })
	return fmt.Sprintf("broker %d for %v", b, back.Round(time.Millisecond))
}

// LoseTail is StopBroker with a loss of power: what its replicas had not
// synced is gone, and they may be elected all the same (the case that KIP-966 closes).
func (s *Source) LoseTail(d kernel.Dice) string {
	b := d.IntN(Brokers)
	if s.Down[b] {
		return ""
	}
	s.setDown(b, d)
	s.k.After(d.Between(100*time.Millisecond, 3*time.Second), "source broker back", func() { s.setUp(b, d, true) })
	s.k.Probe("source: unsynced tail lost")
	return fmt.Sprintf("broker %d", b)
}

func (s *Source) setDown(b int, d kernel.Dice) {
	s.Down[b] = true
	for _, p := range s.Parts {
		p.Replicas[b].Leads = -1
		if p.Leader == b {
			p.Leader = -1
			s.k.After(d.Between(10*time.Millisecond, 300*time.Millisecond), "source elects", func() {
				if p.Leader < 0 {
					p.electAny(d)
				}
			})
			p.wake()
			continue
		}
		if p.isr[b] && p.Leader >= 0 {
			p.isr[b] = false
			p.advance()
		}
	}
}

func (s *Source) setUp(b int, d kernel.Dice, lost bool) {
	if !s.Down[b] {
		return
	}
	delete(s.Down, b)
	for _, p := range s.Parts {
		r := p.Replicas[b]
		if lost && len(r.Batches) > 0 {
			r.cutTo(r.Batches[d.IntN(len(r.Batches))].Base)
			s.k.Note(p.who(), "broker %d comes back without its unsynced tail: %s", b, r)
		}
		if p.Leader < 0 {
			p.electAny(d)
		} else {
			p.replicate()
		}
	}
}

// ApplyRetention advances a partition's log start offset.
func (s *Source) ApplyRetention(d kernel.Dice) string {
	p := s.anyPart(d)
	r := p.Lead()
	if r == nil || p.Rewritten {
		return ""
	}
	to := r.Start
	for _, b := range r.Batches {
		if b.Next <= r.HighWatermark && d.Chance(0.7) {
			to = b.Next
			if d.Chance(0.2) { // DeleteRecords: within a batch
				to = b.Base
			}
		} else {
			break
		}
	}
	if to <= r.Start {
		return ""
	}
	r.setStart(to)
	p.replicate()
	p.wake()
	return fmt.Sprintf("%s starts at %d: %s", p.who(), to, r)
}

// Compact takes batches out of one replica, never the last, never above the high watermark.
func (s *Source) Compact(d kernel.Dice) string {
	p := s.anyPart(d)
	if !s.o.Compacted {
		return ""
	}
	gone := 0
	r := p.Replicas[d.IntN(Brokers)]
	kept := r.Batches[:0:0]
	for i, b := range r.Batches {
		if i < len(r.Batches)-1 && b.Next <= r.HighWatermark && d.Chance(0.3) {
			b.Compacted = true
			gone++
			continue
		}
		kept = append(kept, b)
	}
	r.Batches = kept
	if gone == 0 {
		return ""
	}
	return fmt.Sprintf("%s broker %d loses %d batches to compaction", p.who(), r.broker, gone)
}

// RecreateTopic deletes the topic and creates it with another ID.
func (s *Source) RecreateTopic(kernel.Dice) string {
	if len(s.Down) == Brokers {
		return "" // nobody could hold it
	}
	s.createTopic()
	s.k.Probe("source: topic made again")
	return "the topic is deleted and made again, id " + s.Topic.String()
}

// RecreateAndRefill recreates the topic and, before anybody can fetch, brings each partition to its
// earlier leader epoch and beyond its earlier end.
func (s *Source) RecreateAndRefill(d kernel.Dice) string {
	old := s.Parts
	if len(s.Down) > 0 {
		return ""
	}
	what := s.RecreateTopic(d)
	for n, p := range s.Parts {
		for p.Epoch < old[n].Epoch {
			p.electAny(d)
		}
		end := old[n].Replicas[0].End
		for p.Lead().End <= end+types.Offset(d.IntN(8)) && s.Write(p, 1, d) {
		}
	}
	return what + ", and refilled"
}

// Rewrite replaces the last batches of a partition by others of the same
// offsets and epochs, as a source restored from an older copy may have them.
func (s *Source) Rewrite(d kernel.Dice) string {
	p := s.anyPart(d)
	r := p.Lead()
	if r == nil || s.o.Compacted || len(r.Batches) < 2 {
		return ""
	}
	p.Rewritten = true
	n := 1 + d.IntN(len(r.Batches)-1)
	old := append([]*Batch(nil), r.Batches[len(r.Batches)-n:]...)
	var leader = p.Leader
	for _, q := range p.Replicas {
		q.cutTo(old[0].Base)
	}
	for _, b := range old {
		bb := batch.NewBuilder(batch.BuilderOptions{LeaderEpoch: types.NoLeaderEpoch})
		for i := range int(b.Next - b.Base) {
			bb.Append(s.now(), []byte("key"), fmt.Appendf(nil, "rewritten-%d-%d", b.number, i))
		}
		raw, err := bb.Build()
		if err != nil {
			s.k.Fail("PANIC", "build: %v", err)
			return ""
		}
		batch.Stamp(raw, b.Base, b.Epoch)
		node := &Batch{Base: b.Base, Next: b.Next, Epoch: b.Epoch, Raw: raw, Parent: r.Tail, number: b.number, Committed: b.Committed}
		s.index(p, node)
		for _, q := range p.Replicas {
			if q.Tail == node.Parent && q.End == b.Base {
				if k := len(q.history); k == 0 || q.history[k-1].Epoch < b.Epoch {
					q.assign(b.Epoch, b.Base)
				}
				q.push(node)
			}
		}
	}
	for e, tip := range p.Tips {
		if tip != nil && tip.Next > old[0].Base {
			delete(p.Tips, e)
		}
	}
	p.elect(leader, false)
	s.k.Probe("source: rewritten")
	return fmt.Sprintf("%s rewrites its last %d batches, from %d on", p.who(), n, old[0].Base)
}

// Contradict leaves a leader with an entry of an election in which it
// wrote nothing, in place of the epoch in which its last records were written (KAFKA-10706).
func (s *Source) Contradict(d kernel.Dice) string {
	p := s.anyPart(d)
	r := p.Lead()
	if r == nil || len(r.Batches) == 0 || len(r.history) < 2 {
		return ""
	}
	p.elect(p.Leader, false)
	n := len(r.history)
	own := r.history[n-1]
	own.Start = r.history[n-2].Start
	r.history = append(r.history[:n-2:n-2], own)
	p.contradicts = true
	p.wake()
	s.k.Probe("source: contradicts its batches")
	return fmt.Sprintf("%s: broker %d says that epoch %d began at %d, its records go up to %d", p.who(), p.Leader, own.Epoch, own.Start, r.End)
}

// Heal ends all faults: brokers return, deposed leaders step down and replicas catch up.
func (s *Source) Heal() {
	s.o.SlowReplica, s.o.Zombie = 0, 0
	d := s.k.Dice("heal")
	for b := range Brokers {
		s.setUp(b, d, false)
	}
	for _, p := range s.Parts {
		for _, r := range p.Replicas {
			if r.broker != p.Leader {
				r.Leads = -1
			}
			if p.contradicts {
				r.mend()
			}
		}
		p.replicate()
	}
}
