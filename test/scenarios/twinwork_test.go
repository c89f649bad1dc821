//go:build kafka

package scenarios

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/scenarios/judge"
	"tidemark/test/scenarios/twin"
)

// traffic is what producers do in a scenario with a twin.
var traffic = []choice{
	{"records", 6, (*generator).recordsOnBoth},
	{"transactions", 3, (*generator).transactionsOnBoth},
	{"applications", 3, (*generator).runApplications},
}

// everydayWork is what applications and people do on the primary, whichever cluster that is.
var everydayWork = slices.Concat(traffic, topicWork, groupWork, clusterWork, []choice{
	{"a year of keys", 1, (*generator).yearOfKeys},
	{"busy and rare keys", 1, (*generator).busyAndRareKeys},
	{"large record", 1, (*generator).largeRecord},
})

func (g *generator) work(least, most int) { g.some(least, most, everydayWork) }

func (g *generator) twinLoad(topic string) load {
	l := g.load(topic)
	l.padding = min(l.padding, 500)
	l.age = oneOf(g, 0, 0, 0, 2*day, 30*day, 300*day)
	return l
}

func (g *generator) writeOnBoth(l load) {
	id := producerID{library: oneOf(g, java, franzGo, franzGo)}
	g.add(func(r *run) { r.writeOnBoth(id, r.twinRecords(l), true) }, "%v writes %v", id, l)
}

func (g *generator) recordsOnBoth() bool {
	g.writeOnBoth(g.twinLoad(g.anyTopic()))
	return true
}

func (g *generator) transactionsOnBoth() bool {
	id := producerID{oneOf(g, java, franzGo, franzGoV1), 1}
	topic := g.anyTopic()
	g.repeat(1, 4, func() {
		l, commit := g.twinLoad(topic), g.percent(75)
		g.add(func(r *run) { r.writeOnBoth(id, r.twinRecords(l), commit) }, "%v writes %v; commit=%t", id, l, commit)
	})
	return true
}

// writeEverywhere shows a group whose position would make it skip future records.
func (g *generator) writeEverywhere() {
	for _, topic := range g.topicNames() {
		for n := range int32(g.topics[topic].partitions) {
			g.writeOnBoth(load{topic: topic, partition: n, count: 5, keys: "z", distinct: 5})
		}
	}
}

// yearOfKeys gives a compacted topic keys that were last written hours apart, with gaps between them.
func (g *generator) yearOfKeys() bool {
	const keys, updates = 100, 1500 // enough for a copy to prefer filler records to markers
	topic := g.anyTopic()
	if g.topics[topic].settings["cleanup.policy"] != "compact" {
		return false
	}
	g.add(func(r *run) {
		var records []outgoing
		for key := range keys {
			l := load{topic: topic, count: updates, keys: fmt.Sprint("y", key, "-"), distinct: 1}
			l.age = time.Duration(keys-key) * 3 * day
			records = append(records, r.twinRecords(l)...)
		}
		r.writeOnBoth(producerID{library: franzGo}, records, true)
	}, "%s-0 gets %d keys, three days apart, each with %d values", topic, keys, updates)
	g.cleanOnBoth()
	return true
}

// busyAndRareKeys lets compaction leave a small gap after every other record.
func (g *generator) busyAndRareKeys() bool {
	return g.busyAndRareKeysIn(g.anyTopic())
}

func (g *generator) busyAndRareKeysIn(topic string) bool {
	const pairs = 500
	if g.topics[topic].settings["cleanup.policy"] != "compact" {
		return false
	}
	g.busyTopic = topic
	g.add(func(r *run) {
		records := r.twinRecords(load{topic: topic, count: 2 * pairs, keys: "busy", distinct: 3})
		for i := range pairs {
			records[2*i].Key = fmt.Append(nil, "rare", r.serial, "-", i)
		}
		r.writeOnBoth(plainProducer, records, true)
		r.cover(manySmallGaps)
	}, "%s-0 gets %d rare keys, each followed by a busy one", topic, pairs)
	g.cleanOnBoth()
	return true
}

const manySmallGaps = "records: many small gaps"

// largeRecord is larger than Kafka's default limit, so its result shows which limit is in force.
func (g *generator) largeRecord() bool {
	g.largeRecordIn(g.anyTopic())
	return true
}

func (g *generator) largeRecordIn(topic string) {
	l := load{topic: topic, count: 1, keys: "large", distinct: 1, padding: 1_500_000}
	g.add(func(r *run) {
		records := r.twinRecords(l)
		written := r.both(func(s *site) error {
			client, err := kgo.NewClient(append(clientOptions(s.addr, admin), kgo.RecordPartitioner(kgo.ManualPartitioner()),
				kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(10<<20), kgo.ManualFlushing())...)
			r.must(err)
			defer client.Close()
			return franzProducer{client}.send(r.ctx, records)
		})
		if written {
			r.noteWritten(records)
		}
	}, "franz-go writes %v", l)
}

// twinRecords returns records that the judge can recognize at any offset.
func (r *run) twinRecords(l load) []outgoing {
	records := r.records(l)
	for i := range records {
		r.serial++
		records[i].Header = twin.ID(r.serial).Header()
	}
	return records
}

// writeOnBoth writes records, in one transaction if the producer is transactional.
func (r *run) writeOnBoth(id producerID, records []outgoing, commit bool) {
	for _, s := range r.bothSites() {
		r.writeTo(s, id, records, commit)
	}
	if commit {
		r.noteWritten(records)
	}
}

func (r *run) writeTo(s *site, id producerID, records []outgoing, commit bool) {
	ctx, cancel := context.WithTimeout(r.ctx, waitLimit)
	defer cancel()
	p := r.producer(s, id)
	if id.slot > 0 {
		r.must(p.begin())
	}
	if err := p.send(ctx, records); err != nil {
		r.t.Fatalf("%v cannot write to %s: %v", id, s.name, err)
	}
	if id.slot > 0 {
		r.must(p.end(ctx, commit))
		r.awaitCompleted(s, id)
	}
}

// noteWritten takes records of one partition, with the offsets that the primary has given them.
func (r *run) noteWritten(records []outgoing) {
	at := twin.Place{Topic: records[0].Topic, Partition: records[0].Partition}
	appendTime := r.noteSettings(at.Topic)["message.timestamp.type"].Value == "LogAppendTime"
	for _, record := range records {
		id, timestamp := twin.IDOf(record.Header), time.UnixMilli(record.Timestamp)
		if appendTime {
			timestamp = time.Now()
		}
		r.twin.allowed.Wrote(twin.Written{
			Place: at, Record: twin.Record{ID: id, Offset: record.Offset, Key: string(record.Key)}, Time: timestamp,
		})
		if r.twin.fate != nil {
			r.twin.fate(id)
		}
	}
	r.noteSettings(at.Topic)
}

// cleanOnBoth lets time pass until retention and compaction have run on the primary.
func (g *generator) cleanOnBoth() {
	topics := g.topicNames()
	g.add(func(r *run) {
		for _, topic := range topics {
			if r.target == r.tidemark && g.habits.isDistant {
				r.offerToCleaner(topic)
			} else {
				r.awaitCleaner(topic)
			}
		}
		r.awaitRetention(r.target)
	}, "retention and compaction run")
}

// offerToCleaner deletes a key in a topic's first partition, if that topic is compacted and rolls its segments quickly.
// Tidemark must then leave no gap that slows a return.
func (r *run) offerToCleaner(topic string) (settings map[string]twin.Setting, offered bool) {
	settings = r.noteSettings(r.name(topic))
	if !strings.Contains(settings["cleanup.policy"].Value, "compact") || settings["segment.ms"].Value != "100" {
		return nil, false
	}
	r.writeKey(topic, probeKey, false)
	r.writeKey(topic, probeKey, true)
	return settings, true
}

func (r *run) writeKey(topic, key string, tombstone bool) {
	l := load{topic: topic, count: 1, keys: key, distinct: 1, tombstones: tombstone}
	r.writeOnBoth(producerID{library: franzGo}, r.twinRecords(l), true)
}

// awaitCleaner is offerToCleaner, and then writes until the key's value is gone. If tombstones expire quickly at
// Kafka, it waits for that too. Tidemark keeps those since a failover.
func (r *run) awaitCleaner(topic string) {
	settings, offered := r.offerToCleaner(topic)
	if !offered {
		return
	}
	expires := settings["delete.retention.ms"].Value == shortDeleteRetention && r.target != r.tidemark
	defer r.demandCompaction(topic)()
	r.poll("compaction at "+r.target.name, func() error {
		log, err := r.target.client.Read(r.ctx, r.name(topic), 0, 0)
		if err != nil {
			return err
		}
		waiting := slices.ContainsFunc(log.Records, func(record judge.Record) bool {
			return strings.HasPrefix(string(record.Key), probeKey) && (record.Value != nil || expires)
		})
		if waiting {
			r.writeKey(topic, rollKey, false)
		}
		return errorUnless(!waiting, "%s still has the probe", topic)
	})
	r.cover("event: compaction ran")
}
