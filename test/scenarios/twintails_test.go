//go:build kafka

package scenarios

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"tidemark/internal/core/types"
	recordbatch "tidemark/internal/storage/batch"
	"tidemark/test/scenarios/twin"
)

// Unmirrored records that are hard to bring back. Each kind has a topic that no other step touches.
const (
	splitTopic     = "t90"
	retriedTopic   = "t91"
	largeTopic     = "t92"
	narrowTopic    = "t93"
	recreatedTopic = "t94"
)

var awkwardSettings = map[string]map[string]string{
	splitTopic:     {},
	retriedTopic:   {"message.timestamp.type": "LogAppendTime"},
	largeTopic:     {"max.message.bytes": "3000000"},
	narrowTopic:    {"max.message.bytes": "100000"},
	recreatedTopic: {"cleanup.policy": "compact"},
}

// obstacle makes an append the best plan for retriedTopic.
type obstacle string

const (
	oldTopic     obstacle = "tail: in a topic that is too old to rebuild"
	overtakenKey obstacle = "tail: retried, with a key that is written again"
)

// obstacles gives one to half of the seeds with awkward tails, by their remainder of 20.
var obstacles = map[uint64]obstacle{3: oldTopic, 13: overtakenKey}

// overtaken is written to the tail, and again after the failover.
var overtaken = load{topic: retriedTopic, count: 1, keys: "overtaken", distinct: 1}

var (
	splitProducer = producerID{franzGo, 9}
	plainProducer = producerID{library: franzGo}
)

func fewRecords(topic string, count int) load {
	return load{topic: topic, count: count, keys: "a", distinct: count}
}

// beforeAwkwardTails writes what the standby still copies, including the first half of a transaction.
func (g *generator) beforeAwkwardTails() {
	if g.obstacle == oldTopic {
		g.add((*run).ageRetriedTopic, "%s will start at offset %d", retriedTopic, oldLogStart)
	}
	for _, topic := range []string{splitTopic, retriedTopic, largeTopic, narrowTopic, recreatedTopic} {
		g.createAs(topic, topicSpec{partitions: 1, settings: awkwardSettings[topic]})
		delete(g.topics, topic)
		g.add(func(r *run) { r.writeOnBoth(plainProducer, r.twinRecords(fewRecords(topic, 4)), true) }, "write to %s", topic)
	}
	g.add(func(r *run) {
		r.twin.openSince = time.Now()
		r.twin.firstHalf = r.twinRecords(fewRecords(splitTopic, 2))
		for _, s := range r.bothSites() {
			p := r.producer(s, splitProducer)
			r.must(p.begin())
			r.must(p.send(r.ctx, r.twin.firstHalf))
		}
	}, "a transaction begins in %s", splitTopic)
}

// oldLogStart is what retention has deleted after a year of 160 records a second.
const oldLogStart int64 = 5_000_000_000

// ageRetriedTopic leaves an empty segment where Kafka will create the log, which then starts at that segment's offset.
func (r *run) ageRetriedTopic() {
	dir := filepath.Join(r.kafka[original].Node(1).DataDir(), r.name(retriedTopic)+"-0")
	r.must(os.Mkdir(dir, 0o700))
	r.must(os.WriteFile(filepath.Join(dir, fmt.Sprintf("%020d.log", oldLogStart)), nil, 0o600))
}

// writeAwkwardTails runs while Kafka accepts writes that are never mirrored.
func (g *generator) writeAwkwardTails() {
	g.add(func(r *run) {
		r.twin.fate = r.twin.allowed.Unmirrored
		secondHalf := r.twinRecords(fewRecords(splitTopic, 2))
		for _, s := range r.bothSites() {
			p := r.producer(s, splitProducer)
			r.must(p.send(r.ctx, secondHalf))
			r.must(p.end(r.ctx, true))
			r.awaitCompleted(s, splitProducer)
		}
		r.noteWritten(append(r.twin.firstHalf, secondHalf...))
	}, "the transaction commits")
	g.largeRecordIn(largeTopic)
	g.add(func(r *run) {
		for range 4 {
			r.writeOnBoth(plainProducer, r.twinRecords(load{topic: narrowTopic, count: 50, padding: 1000}), true)
		}
	}, "%s gets more than fits in one batch", narrowTopic)
	g.add((*run).recreateOnlyAtKafka, "Kafka loses %s, which is created again and gets newer values", recreatedTopic)
	if g.obstacle == overtakenKey {
		g.add((*run).writeOvertaken, "write %v", overtaken)
	}
	g.add(func(r *run) {
		r.writeOnBoth(plainProducer, r.twinRecords(load{topic: retriedTopic, count: 2}), true)
		r.twin.fate = nil
		r.twin.retried = r.twinRecords(fewRecords(retriedTopic, 3))
		for _, s := range r.bothSites() {
			r.sendRetried(s)
		}
		r.noteWritten(r.twin.retried)
		r.cover(awkwardTails)
	}, "%s gets records, and the last response is lost", retriedTopic)
}

const awkwardTails = "tail: split, retried, large and recreated"

func (r *run) recreateOnlyAtKafka() {
	topic := r.name(recreatedTopic)
	r.deleteTopic(r.source, topic)
	_, err := r.source.client.Admin().CreateTopic(r.ctx, 1, -1, map[string]*string{"cleanup.policy": new("compact")}, topic)
	r.must(err)
	r.awaitLeaders(r.source, topic, 1)
	r.writeOnBoth(plainProducer, r.twinRecords(fewRecords(recreatedTopic, 2)), true)
}

// retryAtTidemark sends the records again whose response was lost. The twin's producer had no reason to.
func (g *generator) retryAtTidemark() {
	g.add(func(r *run) {
		r.sendRetried(r.tidemark)
		for _, record := range r.twin.retried {
			r.twin.allowed.Retried(twin.IDOf(record.Header), record.Offset)
		}
	}, "the producer retries at Tidemark")
}

// retrier is the producer id of the batch that is retried. No broker of a scenario issues it, and a guest soon uses it up.
const retrier = 1_000_999

// sendRetried sends the same batch to each site, as a producer does that has had no response.
func (r *run) sendRetried(s *site) {
	records := r.twin.retried
	b := recordbatch.NewBuilder(recordbatch.BuilderOptions{Producer: &recordbatch.Producer{ID: retrier}})
	for _, record := range records {
		header := recordbatch.RecordHeader{Key: "h", Value: []byte(record.Header)}
		b.Append(types.Millis(record.Timestamp), record.Key, record.Value, header)
	}
	raw, err := b.Build()
	r.must(err)
	first, err := s.client.ProduceBatch(r.ctx, records[0].Topic, records[0].Partition, raw)
	r.must(err)
	for i := range records {
		records[i].Offset = first + int64(i)
	}
}

// readOnAtTidemark takes a group past the failover point, so that an append would make it skip the tail.
func (g *generator) readOnAtTidemark() {
	g.add(func(r *run) {
		r.writeOnBoth(plainProducer, r.twinRecords(load{topic: narrowTopic, count: 2}), true)
	}, "write to %s", narrowTopic)
	g.commitAt(plainGroup, narrowTopic, 100)
}

func (r *run) writeOvertaken() { r.writeOnBoth(plainProducer, r.twinRecords(overtaken), true) }

// readPastRetries makes a group skip the tail of a topic that needs an append, so that a replay must tell the skipped
// records from the retried ones.
func (g *generator) readPastRetries() {
	if g.obstacle == "" {
		return
	}
	if g.obstacle == overtakenKey {
		g.add((*run).writeOvertaken, "write %v", overtaken)
	}
	g.add(func(r *run) {
		start := r.readLog(r.tidemark, r.name(retriedTopic), 0).Start
		r.must(errorUnless(r.obstacle != oldTopic || start == oldLogStart, "%s starts at %d", retriedTopic, start))
		r.twin.allowed.NeedsAppend(r.name(retriedTopic))
		r.cover(string(r.obstacle))
	}, "%s", g.obstacle)
	g.commitAt(plainGroup, retriedTopic, 100)
}
