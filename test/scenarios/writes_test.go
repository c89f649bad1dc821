//go:build kafka

package scenarios

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/test/scenarios/judge"
)

// load describes the records of one write to one partition.
type load struct {
	topic     string
	partition int32
	count     int
	// keys is the prefix of the keys, and distinct their number. Records have no key if it is empty.
	keys     string
	distinct int
	// padding is the size of a value beyond its serial number. Tombstones have none.
	padding    int
	tombstones bool
	age        time.Duration
}

func (l load) String() string {
	text := fmt.Sprintf("%s-%d: %d ", l.topic, l.partition, l.count)
	switch {
	case l.tombstones:
		text += "tombstones"
	case l.padding > 0:
		text += fmt.Sprintf("records of %d bytes", l.padding)
	default:
		text += "records"
	}
	if l.keys == "" {
		text += " without keys"
	} else {
		text += fmt.Sprintf(" for %s0..%d", l.keys, l.distinct-1)
	}
	if l.age > 0 {
		text += fmt.Sprintf(", %.0f days old", l.age.Hours()/24)
	}
	return text
}

const (
	day         = 24 * time.Hour
	largeBatch  = 100_000
	manyUpdates = 2000
)

// load returns a write that the topic's settings accept. Keys repeat, so that compaction has work.
func (g *generator) load(topic string) load {
	spec := g.topics[topic]
	l := load{topic: topic, partition: int32(oneOf(g, 0, g.rand.IntN(spec.partitions))), count: g.between(1, 8), keys: oneOf(g, "a", "a", "b"), padding: oneOf(g, 0, 50, 500)}
	l.distinct = g.between(1, l.count)
	switch kind := g.rand.IntN(10); {
	case kind < 2:
		l.tombstones, l.padding = true, 0
	case kind < 4 && !spec.compacted():
		l.keys = ""
	case kind == 4 && spec.settings["max.message.bytes"] != smallMessageLimit:
		l.padding = oneOf(g, 2, 2, 6) * largeBatch / l.count
	}
	if g.percent(15) && spec.settings["message.timestamp.before.max.ms"] == "" {
		l.age = oneOf(g, 2*day, 10*day, 30*day)
	}
	return l
}

func (g *generator) write(l load) {
	id := producerID{library: oneOf(g, java, franzGo)}
	g.add(func(r *run) { r.write(r.target, id, l) }, "%v writes %v", id, l)
}

func (g *generator) records() bool {
	g.write(g.load(g.anyTopic()))
	return true
}

// updates overwrites a few keys so often that compaction leaves a long gap.
func (g *generator) updates() bool {
	topic := g.anyTopic()
	if g.topics[topic].settings["max.message.bytes"] == smallMessageLimit {
		return false
	}
	g.write(load{topic: topic, count: manyUpdates, keys: "u", distinct: 3})
	return true
}

// idleProducer returns a transactional producer without an open transaction.
func (g *generator) idleProducer() (producerID, bool) {
	id := producerID{oneOf(g, java, java, franzGo, franzGoV1), g.between(1, 2)}
	return id, !g.open[id]
}

// transactions runs a series by one producer, so that a marker in the wrong place decides another of them.
func (g *generator) transactions() bool {
	id, idle := g.idleProducer()
	if !idle {
		return false
	}
	topic, commit := g.anyTopic(), g.percent(70)
	g.repeat(1, 3, func() {
		g.begin(id, topic)
		g.end(id, commit)
		commit = !commit || g.percent(20)
	})
	return true
}

// heavyTransactions commits and then aborts a large batch. Under a quota, each is throttled before its marker.
func (g *generator) heavyTransactions() {
	id, idle := g.idleProducer()
	if !idle {
		g.end(id, true)
	}
	l := load{topic: g.anyTopic(), count: 10, keys: "h", distinct: 10, padding: 1500}
	if g.topics[l.topic].settings["max.message.bytes"] != smallMessageLimit {
		l.padding = 3 * largeBatch / l.count
	}
	for _, commit := range []bool{true, false} {
		g.beginWith(id, l)
		g.end(id, commit)
	}
}

func (g *generator) openTransaction() bool {
	id, idle := g.idleProducer()
	if idle {
		g.begin(id, g.anyTopic())
	}
	return idle
}

func (g *generator) begin(id producerID, topic string) {
	loads := []load{g.load(topic)}
	if other := g.load(g.anyTopic()); g.percent(50) && (other.topic != topic || other.partition != loads[0].partition) {
		loads = append(loads, other)
	}
	g.beginWith(id, loads...)
}

func (g *generator) beginWith(id producerID, loads ...load) {
	text, input := fmt.Sprintf("%v begins a transaction: %v", id, loads), ""
	if id.library == java && g.percent(50) {
		input = g.anyTopic()
		text += " and the group's offset in " + input
	}
	g.open[id] = true
	g.add(func(r *run) { r.begin(id, loads, input) }, "%s", text)
}

func (g *generator) end(id producerID, commit bool) {
	delete(g.open, id)
	g.add(func(r *run) { r.end(r.target, id, commit) }, "%v %s", id, map[bool]string{true: "commits", false: "aborts"}[commit])
}

func (g *generator) openProducers() []producerID {
	return slices.SortedFunc(maps.Keys(g.open), func(a, b producerID) int { return strings.Compare(a.String(), b.String()) })
}

func (g *generator) endTransaction() bool {
	if len(g.open) == 0 {
		return false
	}
	g.end(oneOf(g, g.openProducers()...), g.percent(50))
	return true
}

func (g *generator) endAllTransactions() {
	for g.endTransaction() {
	}
}

func (g *generator) commitOffset() bool {
	name, percent := g.anyTopic(), int64(oneOf(g, 0, 50, 100, 100))
	g.add(func(r *run) {
		topic, group := r.name(name), r.name(plainGroup)
		p := r.target.ledger[topic].Partitions[0]
		offset := p.StableEnd() * percent / 100
		r.await("commit an offset", func() error {
			return r.target.client.Admin().CommitAllOffsets(r.ctx, group, kadm.Offsets{topic: {0: {Topic: topic, At: offset, LeaderEpoch: -1}}})
		})
		p.Commit(group, offset, 0)
	}, "a group commits at %d%% of %s-0", percent, name)
	return true
}

// transaction is an open one.
type transaction struct {
	serial        int
	loads         []load
	commitsOffset bool
}

func (r *run) records(l load) []outgoing {
	records := make([]outgoing, l.count)
	for i := range records {
		r.serial++
		record := judge.Record{Timestamp: time.Now().Add(-l.age).UnixMilli()}
		if l.keys != "" {
			record.Key = fmt.Append(nil, l.keys, i%l.distinct)
		}
		if !l.tombstones {
			record.Value = fmt.Append(nil, r.serial)
		}
		if l.padding > 0 {
			record.Header = fmt.Sprint(r.serial)
		}
		for range l.padding {
			record.Value = append(record.Value, byte('A'+r.random.IntN(58)))
		}
		records[i] = outgoing{r.name(l.topic), l.partition, record}
	}
	return records
}

// write produces records, in the producer's open transaction if it has one, and adds them to the ledger.
func (r *run) write(s *site, id producerID, loads ...load) {
	var records []outgoing
	txn, sent := 0, time.Now().UnixMilli()
	if open := s.open[id]; open != nil {
		txn = open.serial
	}
	for _, l := range loads {
		records = append(records, r.records(l)...)
		r.coverLoad(id, l)
	}
	ctx, cancel := context.WithTimeout(r.ctx, waitLimit)
	defer cancel()
	if err := r.producer(s, id).send(ctx, records); err != nil {
		r.t.Fatalf("%v cannot write to %s: %v", id, s.name, err)
	}
	for i, record := range records {
		t, latest := s.ledger[record.Topic], record.Timestamp
		if t.Settings["message.timestamp.type"] == "LogAppendTime" {
			record.Timestamp, latest = sent, time.Now().UnixMilli()
		}
		p := t.Partitions[record.Partition]
		if record.Offset != p.End {
			r.t.Fatalf("WRONG at %s: a write to %s-%d got offset %d, want %d", s.name, record.Topic, record.Partition, record.Offset, p.End)
		}
		p.Append(record.Record, latest, txn, i == 0 || records[i-1].Topic != record.Topic || records[i-1].Partition != record.Partition)
	}
}

func (r *run) coverLoad(id producerID, l load) {
	if l.keys == probeKey || l.keys == rollKey {
		return
	}
	r.cover("records: " + strings.TrimSuffix(id.library, "-v1"))
	r.coverIf(l.tombstones, "records: tombstones")
	r.coverIf(l.keys == "", "records: without keys")
	r.coverIf(l.age > 0, "records: old timestamps")
	r.coverIf(l.count*l.padding > largeBatch, "records: large batch")
	r.coverIf(l.count == manyUpdates, "records: many updates")
}

func (r *run) begin(id producerID, loads []load, input string) {
	s, p := r.target, r.producer(r.target, id)
	r.serial++
	txn := &transaction{r.serial, loads, input != ""}
	s.open[id] = txn
	r.must(p.begin())
	r.write(s, id, loads...)
	if input != "" {
		partition, group := s.ledger[r.name(input)].Partitions[0], r.name(transactionalGroup)
		offset := partition.StableEnd()
		r.must(p.(javaProducer).sendOffset(group, r.name(input), 0, offset))
		partition.Commit(group, offset, txn.serial)
		r.cover(transactionWithOffsets)
	}
	r.cover("transaction: " + strings.TrimSuffix(id.library, "-v1"))
}

// end ends a transaction and waits for its markers, which a coordinator writes after it has responded.
func (r *run) end(s *site, id producerID, commit bool) {
	txn, outcome := s.open[id], judge.Aborted
	if commit {
		outcome = judge.Committed
	}
	epoch := r.epoch(s.producers[id])
	r.must(s.producers[id].end(r.ctx, commit))
	r.coverIf(epoch >= 0 && r.epoch(s.producers[id]) == epoch, "transaction: protocol version 1")
	r.coverIf(epoch >= 0 && r.epoch(s.producers[id]) > epoch, protocolVersion2)
	r.awaitCompleted(s, id)
	delete(s.open, id)
	for _, t := range s.ledger {
		for _, p := range t.Partitions {
			p.Decide(txn.serial, outcome)
		}
	}
	r.coverIf(commit, "transaction: committed")
	r.coverIf(!commit, "transaction: aborted")
	r.history[abortedHere] = r.history[abortedHere] || !commit && s == r.tidemark
	for _, l := range txn.loads {
		r.history[hasMarkers+l.topic] = true
	}
}

func (r *run) awaitCompleted(s *site, id producerID) {
	r.await("the transaction completes", func() error {
		described, err := s.client.Admin().DescribeTransactions(r.ctx, r.name(id.String()))
		state := described[r.name(id.String())].State
		return cmp.Or(err, errorUnless(strings.HasPrefix(state, "Complete"), "its state is %q", state))
	})
}

// epoch returns a franz-go producer's epoch, which protocol version 2 raises with each transaction, or -1.
func (r *run) epoch(p producer) int16 {
	f, ok := p.(interface {
		ProducerID(context.Context) (int64, int16, error)
	})
	if !ok {
		return -1
	}
	_, epoch, err := f.ProducerID(r.ctx)
	r.must(err)
	return epoch
}
