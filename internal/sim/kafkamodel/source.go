package kafkamodel

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/sim/kernel"
)

// Source is a model of a Kafka cluster with one topic: replicas with clean and
// unclean elections, high watermarks, retention, compaction, recreation. It is
// written for the simulator alone and shares no code with what is tested.
type Source struct {
	k             *kernel.Kernel
	o             Options
	ID            string // cluster id
	Topic         types.TopicID
	Exists        bool
	Parts         []*Partition
	TopicsCreated int // topics made so far
	tree          *tree
	Down          map[int]bool       // brokers
	nodes         map[nodeKey]*Batch // all batches
}

// nodeKey identifies a batch by what anybody can read of it.
type nodeKey struct {
	topic  types.TopicID
	number int32
	base   types.Offset
	epoch  types.LeaderEpoch
	sum    uint32
}

func (s *Source) index(p *Partition, b *Batch) {
	s.nodes[nodeKey{p.topic, p.number, b.Base, b.Epoch, crc32.ChecksumIEEE(b.Raw)}] = b
}

// Find gives the batch with exactly these bytes, nil if the source never wrote it.
func (s *Source) Find(topic types.TopicID, number int32, base types.Offset, epoch types.LeaderEpoch, raw []byte) *Batch {
	b := s.nodes[nodeKey{topic, number, base, epoch, crc32.ChecksumIEEE(raw)}]
	if b == nil || !bytes.Equal(b.Raw, raw) {
		return nil
	}
	return b
}

// tree holds every batch that the source ever wrote: a batch's parent is the one
// below it in the log it was appended to. A log is a path, and an unclean
// election a fork.
type tree struct{ batches int }

// Batch is one batch and its bytes as the source's leader stamped them.
type Batch struct {
	number     int
	Base, Next types.Offset
	Epoch      types.LeaderEpoch
	Raw        []byte
	Parent     *Batch
	Committed  bool // below the high watermark of a leader at some time
	Compacted  bool // taken out of some replica by compaction
}

// String is base-next@epoch.
func (b *Batch) String() string {
	if b == nil {
		return "nothing"
	}
	return fmt.Sprintf("%d-%d@%d", b.Base, b.Next-1, b.Epoch)
}

// Reaches reports whether b is a or above it in one log: a's path is a prefix of
// b's. between gets the batches in between that are not compacted away.
func (b *Batch) Reaches(a *Batch) bool {
	for n := b; n != nil; n = n.Parent {
		if n == a {
			return true
		}
		if a != nil && n.Base < a.Base {
			return false
		}
	}
	return a == nil
}

// EpochStart is an entry of a leader epoch history.
type EpochStart struct {
	Epoch types.LeaderEpoch
	Start types.Offset
}

// Replica is one replica of a source partition.
type Replica struct {
	broker                    int
	Batches                   []*Batch
	Tail                      *Batch // the last batch of its path, also if it was deleted
	Start, End, HighWatermark types.Offset
	history                   []EpochStart
	Leads                     types.LeaderEpoch // the epoch in which it believes to lead, -1
	wakingUp                  bool              // a replication event is on its way
}

// Partition is one partition of the source's topic.
type Partition struct {
	s        *Source
	topic    types.TopicID
	number   int32
	Epoch    types.LeaderEpoch
	Leader   int // index of the replica that leads, -1
	isr      []bool
	Replicas []*Replica
	// Tips is the end of the leader's path in each epoch, for LogMatching.
	Tips    map[types.LeaderEpoch]*Batch
	Waiting []func() // long polls: called when something has changed
	seq     int32    // of the idempotent producer
	openTxn bool
	writes  int
	// Rewritten: batches were replaced behind the replicas' backs; what retention
	// would then hide can't be found by anybody.
	Rewritten bool
	// contradicts: a replica's history is not the one that its batches imply.
	contradicts bool
}

// Brokers is the number of brokers; each has a replica of every partition.
const Brokers = 3

// Options are the model's features and fault rates.
type Options struct {
	Partitions   int
	SlowReplica  float64 // probability that a follower fetches late
	Zombie       float64 // probability that a deposed leader doesn't learn of it
	Compacted    bool
	Transactions bool
}

// New returns a cluster whose topic exists, is empty and has leaders.
func New(k *kernel.Kernel, o Options) *Source {
	s := &Source{
		k: k, o: o, ID: "source-cluster", tree: &tree{}, Down: map[int]bool{},
		nodes: map[nodeKey]*Batch{},
	}
	s.createTopic()
	return s
}

// createTopic makes the topic, or makes it again after its deletion: another id, empty logs.
func (s *Source) createTopic() {
	s.TopicsCreated++
	s.Exists = true
	d := s.k.Dice("source topic id")
	for i := range s.Topic {
		s.Topic[i] = byte(d.Uint32())
	}
	for _, p := range s.Parts {
		p.wake()
	}
	s.Parts = nil
	for n := range s.o.Partitions {
		p := &Partition{s: s, topic: s.Topic, number: int32(n), Leader: -1, isr: make([]bool, Brokers), Tips: map[types.LeaderEpoch]*Batch{}, Epoch: -1}
		for b := range Brokers {
			p.Replicas = append(p.Replicas, &Replica{broker: b, Leads: -1})
			p.isr[b] = !s.Down[b]
		}
		s.Parts = append(s.Parts, p)
		p.electAny(d)
	}
}

func (p *Partition) who() string { return fmt.Sprintf("source-%d", p.number) }

// Lead returns the leader's replica, nil if there is no leader.
func (p *Partition) Lead() *Replica {
	if p.Leader < 0 {
		return nil
	}
	return p.Replicas[p.Leader]
}

// elect makes a replica the leader of the next epoch; unclean forgets the ISR.
func (p *Partition) elect(to int, unclean bool) {
	if p.s.Down[to] {
		p.Leader = -1
		return
	}
	if old := p.Lead(); old != nil && (old.broker == to || !p.s.k.Dice("source zombies").Chance(p.s.o.Zombie)) {
		old.Leads = -1
	}
	p.Epoch++
	p.Leader = to
	r := p.Replicas[to]
	r.Leads = p.Epoch
	r.assign(p.Epoch, r.End)
	if unclean {
		clear(p.isr)
	}
	p.isr[to] = true
	p.Tips[p.Epoch] = r.Tail
	kind := "elects"
	if unclean {
		kind = "elects UNCLEANLY"
		p.s.k.Probe("source: unclean election")
	}
	p.s.k.Note(p.who(), "%s broker %d for epoch %d: %s", kind, to, p.Epoch, r)
	p.advance()
	p.replicate()
	p.wake()
}

// electAny elects an in-sync replica, if one is up.
func (p *Partition) electAny(d kernel.Dice) bool {
	var can []int
	for b := range p.Replicas {
		if p.isr[b] && !p.s.Down[b] {
			can = append(can, b)
		}
	}
	if len(can) == 0 {
		return false
	}
	p.elect(can[d.IntN(len(can))], false)
	return true
}

// String is [start, end) hw n.
func (r *Replica) String() string {
	return fmt.Sprintf("[%d, %d) hw %d", r.Start, r.End, r.HighWatermark)
}

func (r *Replica) assign(e types.LeaderEpoch, start types.Offset) {
	for n := len(r.history); n > 0 && (r.history[n-1].Epoch >= e || r.history[n-1].Start >= start); n = len(r.history) {
		r.history = r.history[:n-1]
	}
	r.history = append(r.history, EpochStart{e, start})
}

// mend makes the history the one that the batches imply, with the entry of the
// epoch that it leads.
func (r *Replica) mend() {
	first := r.Start
	if len(r.history) > 0 {
		first = min(first, r.history[0].Start)
	}
	r.history = nil
	next := max(first, r.Start)
	for _, b := range r.Batches {
		if n := len(r.history); n == 0 || r.history[n-1].Epoch < b.Epoch {
			r.history = append(r.history, EpochStart{b.Epoch, next})
		}
		next = b.Next
	}
	if r.Leads >= 0 && (len(r.history) == 0 || r.history[len(r.history)-1].Epoch < r.Leads) {
		r.assign(r.Leads, r.End)
	}
}

// append writes one batch at the leader.
func (p *Partition) append(b *Batch) {
	r := p.Lead()
	p.s.tree.batches++
	b.number, b.Parent = p.s.tree.batches, r.Tail
	r.push(b)
	p.Tips[p.Epoch] = b
}

func (r *Replica) push(b *Batch) {
	r.Batches = append(r.Batches, b)
	r.Tail, r.End = b, b.Next
}

// cutTo takes the batches at or above o off a replica.
func (r *Replica) cutTo(o types.Offset) {
	for n := len(r.Batches); n > 0 && r.Batches[n-1].Next > o; n = len(r.Batches) {
		r.Batches = r.Batches[:n-1]
	}
	for r.Tail != nil && r.Tail.Next > o {
		r.Tail = r.Tail.Parent
	}
	r.End = r.Start
	if r.Tail != nil {
		r.End = max(r.Tail.Next, r.Start)
	}
	r.HighWatermark = min(r.HighWatermark, r.End)
	for n := len(r.history); n > 0 && r.history[n-1].Start >= r.End; n = len(r.history) {
		r.history = r.history[:n-1]
	}
}

// setStart deletes what lies below o.
func (r *Replica) setStart(o types.Offset) {
	if o <= r.Start {
		return
	}
	r.Start = o
	r.HighWatermark = max(r.HighWatermark, o)
	if r.End < o { // a follower that was far behind
		r.End, r.Batches, r.history = o, nil, nil
		return
	}
	n := 0
	for n < len(r.Batches) && r.Batches[n].Next <= o {
		n++
	}
	r.Batches = slices.Clone(r.Batches[n:])
	for len(r.history) > 1 && r.history[1].Start <= o {
		r.history = r.history[1:]
	}
	if len(r.history) > 0 {
		r.history[0].Start = max(r.history[0].Start, o)
	}
}

// replicate has every live follower fetch soon.
func (p *Partition) replicate() {
	d := p.s.k.Dice("source replication")
	for b, r := range p.Replicas {
		if b == p.Leader || p.s.Down[b] || r.wakingUp {
			continue
		}
		r.wakingUp = true
		wait := d.Between(time.Millisecond, 20*time.Millisecond)
		if d.Chance(p.s.o.SlowReplica) {
			wait = d.Around(2 * time.Second)
			if wait > 500*time.Millisecond && p.Leader >= 0 && p.isr[b] {
				p.isr[b] = false // replica.lag.time.max.ms: the mark goes on without it
				p.s.k.After(0, "source shrinks the ISR", p.advance)
			}
		}
		p.s.k.After(wait, "source replicates", func() {
			r.wakingUp = false
			p.follow(r)
		})
	}
}

// follow copies the leader's log to a follower: cut to where the paths part, then append.
func (p *Partition) follow(r *Replica) {
	l := p.Lead()
	if l == nil || l == r || p.s.Down[r.broker] {
		return
	}
	r.Leads = -1
	for r.Tail != nil && !l.Tail.Reaches(r.Tail) {
		r.cutTo(r.Tail.Base)
	}
	r.End = max(r.End, r.Start)
	for n := len(r.history); n > 0 && r.history[n-1].Start >= r.End; n = len(r.history) {
		r.history = r.history[:n-1] // of an election of its own that no record followed (KAFKA-10706)
	}
	r.setStart(l.Start)
	for _, b := range l.Batches {
		if b.Base < r.End {
			continue
		}
		if n := len(r.history); n == 0 || r.history[n-1].Epoch < b.Epoch {
			r.assign(b.Epoch, r.End)
		}
		r.push(b)
	}
	if l.End > r.End { // the leader's last batches were deleted
		r.End, r.Tail = l.End, l.Tail
	}
	r.HighWatermark = max(r.HighWatermark, min(l.HighWatermark, r.End))
	if r.End >= l.HighWatermark && r.End == l.End {
		p.isr[r.broker] = true
	}
	p.advance()
}

// advance moves the leader's high watermark to what the ISR holds.
func (p *Partition) advance() {
	l := p.Lead()
	if l == nil {
		return
	}
	hw := l.End
	for b, in := range p.isr {
		if in && b != p.Leader {
			r := p.Replicas[b]
			if l.Tail.Reaches(r.Tail) {
				hw = min(hw, r.End)
			} else {
				hw = l.HighWatermark
			}
		}
	}
	if hw <= l.HighWatermark {
		return
	}
	l.HighWatermark = hw
	for b := l.Tail; b != nil; b = b.Parent {
		if b.Next <= hw {
			if b.Committed {
				break
			}
			b.Committed = true
		}
	}
	for _, r := range p.Replicas {
		if r != l && !p.s.Down[r.broker] && l.Tail.Reaches(r.Tail) && r.HighWatermark < min(hw, r.End) {
			p.replicate()
			break
		}
	}
	p.wake()
}

func (p *Partition) wake() {
	waiting := p.Waiting
	p.Waiting = nil
	for _, f := range waiting {
		f()
	}
}
