//go:build kafka

package scenarios

import (
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"tidemark/test/scenarios/judge"
	"tidemark/test/scenarios/twin"
)

// exactlyOnce is an application that commits its input offsets in the transactions that write its output. It runs only on
// the primary, and only when a step lets it. Its input is compared with the twin's, and its output with its input.
type exactlyOnce struct {
	name     string
	producer producerID
	stages   []stage
	// own is a topic that the same producer writes in transactions without offsets, or "".
	own string
}

// stage derives one topic from another.
type stage struct {
	input, output string
	// counts is set if the output has the number of each key's records, and not their values.
	counts bool
	// purges is set if it deletes the input that it has processed.
	purges bool
}

// The topics of the applications. Those that begin with "b" exist only on the primary.
const (
	streamsInput   = "t80"
	repartition    = "b80-repartition"
	changelog      = "b81-changelog"
	listenerInput  = "t82"
	listenerOutput = "b82"
	listenerOwn    = "t83"

	streamsRan  = "application: counts like Kafka Streams"
	listenerRan = "application: transactions with and without offsets"
)

var (
	streams = exactlyOnce{name: streamsRan, producer: producerID{java, 3}, stages: []stage{
		{input: streamsInput, output: repartition},
		{input: repartition, output: changelog, counts: true, purges: true},
	}}
	// listener shares a producer between its two jobs, as Spring's pool does.
	listener = exactlyOnce{
		name: listenerRan, producer: producerID{java, 4}, own: listenerOwn,
		stages: []stage{{input: listenerInput, output: listenerOutput}},
	}
)

func (a exactlyOnce) input() string { return a.stages[0].input }

func (a exactlyOnce) group() string { return "reads-" + a.input() }

func (g *generator) chooseApplications(percent int) {
	for _, a := range []exactlyOnce{streams, listener} {
		if g.percent(percent) {
			g.applications = append(g.applications, a)
		}
	}
}

// changelogRollMs stands for the default week, and is shorter than an outage.
const changelogRollMs = "5000"

func (g *generator) createApplicationTopics() {
	for _, a := range g.applications {
		for _, topic := range []string{a.input(), a.own} {
			if topic != "" {
				g.createAs(topic, topicSpec{partitions: 1})
				delete(g.topics, topic)
			}
		}
		// At a ratio of 1 the cleaner is idle, as it is in a large changelog with few new records.
		dirtyRatio := oneOf(g, "0.5", "1")
		g.add(func(r *run) {
			for _, s := range a.stages {
				r.createOutput(s, dirtyRatio)
			}
			r.twin.running = append(r.twin.running, a)
			r.cover(a.name)
		}, "%s: it creates its topics; min.cleanable.dirty.ratio=%s", a.name, dirtyRatio)
	}
	g.runApplications()
}

func (r *run) createOutput(s stage, dirtyRatio string) {
	settings := map[string]*string{"retention.ms": new("-1")}
	if s.counts {
		settings = map[string]*string{
			"cleanup.policy": new("compact"), "segment.ms": new(changelogRollMs), "min.cleanable.dirty.ratio": &dirtyRatio,
		}
	}
	_, err := r.target.client.Admin().CreateTopic(r.ctx, 1, -1, settings, r.name(s.output))
	r.must(err)
	r.awaitLeaders(r.target, r.name(s.output), 1)
}

// runApplications gives each application input, which it processes.
func (g *generator) runApplications() bool {
	for _, a := range g.applications {
		g.writeOnBoth(load{topic: a.input(), count: g.between(1, 6), keys: "a", distinct: 3})
		purges := g.percent(40) // Kafka Streams does so after one of many commits
		g.add(func(r *run) { r.processAll(a, purges) }, "the application processes %s; purges=%t", a.input(), purges)
		if a.own != "" && g.percent(70) {
			own := fewRecords(a.own, g.between(1, 4))
			g.add(func(r *run) { r.writeOnBoth(a.producer, r.twinRecords(own), true) }, "its producer also writes %v", own)
		}
	}
	return len(g.applications) > 0
}

// interruptApplications leaves each in the transaction of its last stage.
func (g *generator) interruptApplications() {
	for _, a := range g.applications {
		g.writeOnBoth(fewRecords(a.input(), 2))
		g.add(func(r *run) {
			last := len(a.stages) - 1
			for _, s := range a.stages[:last] {
				r.process(a, s)
			}
			r.beginProcessing(a, a.stages[last])
		}, "the application of %s stays in a transaction", a.input())
	}
}

func (r *run) processAll(a exactlyOnce, mayPurge bool) {
	for _, s := range a.stages {
		s.purges = s.purges && mayPurge
		r.process(a, s)
	}
}

func (r *run) process(a exactlyOnce, s stage) {
	position, began := r.beginProcessing(a, s)
	if !began {
		return
	}
	r.must(r.producer(r.target, a.producer).end(r.ctx, true))
	r.awaitCompleted(r.target, a.producer)
	if s.purges {
		topic := r.name(s.input)
		r.await("the purge of "+s.input, func() error {
			results, err := r.target.client.Admin().DeleteRecords(r.ctx, kadm.Offsets{topic: {0: {Topic: topic, At: position}}})
			return errors.Join(err, results.Error())
		})
	}
}

// beginProcessing sends the output for a stage's unread input, and the position after that, unless there is none.
func (r *run) beginProcessing(a exactlyOnce, s stage) (position int64, began bool) {
	p := r.producer(r.target, a.producer).(javaProducer)
	group, topic := r.name(a.group()), r.name(s.input)
	var input judge.Log
	r.await("the unread records of "+s.input, func() error {
		offsets, err := r.target.client.Admin().FetchOffsets(kadm.RequireStable(r.ctx), group)
		if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return err
		}
		committed, _ := offsets.Lookup(topic, 0)
		input, err = r.target.client.Read(r.ctx, topic, 0, committed.At)
		return errors.Join(err, committed.Err)
	})
	if len(input.Records) == 0 {
		return 0, false
	}
	var counts map[string]int
	if s.counts {
		counts = lastCounts(r.readLog(r.target, r.name(s.output), 0))
	}
	var output []outgoing
	for _, in := range input.Records {
		out := judge.Record{Key: in.Key, Value: in.Value, Timestamp: time.Now().UnixMilli()}
		if s.counts {
			counts[string(in.Key)]++
			out.Value = fmt.Append(nil, counts[string(in.Key)])
		}
		output = append(output, outgoing{Topic: r.name(s.output), Record: out})
	}
	err := errors.Join(p.begin(), p.send(r.ctx, output), p.sendOffset(group, topic, 0, input.StableEnd))
	if err != nil && r.hasLostEpochs(a.producer) {
		p.close()
		delete(r.target.producers, a.producer)
		return r.beginProcessing(a, s)
	}
	r.must(err)
	return input.StableEnd, true
}

// hasLostEpochs reports whether a partition at Kafka knows a higher epoch of a producer than its coordinator, which has
// lost pages. Kafka then fences the producer until it has been restarted often enough, with or without a standby.
func (r *run) hasLostEpochs(id producerID) bool {
	if !r.crash.losesTransactions || r.target != r.source {
		return false
	}
	admin := r.target.client.Admin()
	described, err := admin.DescribeTransactions(r.ctx, r.name(id.String()))
	r.must(err)
	topics, err := admin.ListTopicsWithInternal(r.ctx)
	r.must(err)
	producers, _ := admin.DescribeProducers(r.ctx, topics.TopicsSet()) // other scenarios delete topics meanwhile
	own, isBehind := described[r.name(id.String())], false
	producers.EachProducer(func(p kadm.DescribedProducer) {
		isBehind = isBehind || p.ProducerID == own.ProducerID && p.ProducerEpoch > own.ProducerEpoch
	})
	return isBehind
}

func (r *run) readLog(s *site, topic string, partition int32) (log judge.Log) {
	r.await("read from "+s.name, func() (err error) {
		log, err = s.client.Read(r.ctx, topic, partition, 0)
		return err
	})
	return log
}

func lastCounts(changes judge.Log) map[string]int {
	counts := map[string]int{}
	for _, record := range changes.Records {
		counts[string(record.Key)], _ = strconv.Atoi(string(record.Value))
	}
	return counts
}

// checkApplications lets each catch up, and requires that it has processed every input record once.
func (r *run) checkApplications(when string) {
	for _, a := range r.twin.running {
		r.processAll(a, true)
		last := a.stages[len(a.stages)-1]
		input, output := r.readLog(r.target, r.name(a.input()), 0), r.readLog(r.target, r.name(last.output), 0)
		counts := map[string]int{}
		var values []string
		for _, record := range input.Records {
			counts[string(record.Key)]++
			values = append(values, string(record.Value))
		}
		err := judge.CheckExactlyOnce(values, []judge.Log{output})
		if last.counts {
			err = errorUnless(maps.Equal(lastCounts(output), counts), "it counts %v, and its input has %v", lastCounts(output), counts)
		}
		if err != nil {
			r.wrong(when, twin.Difference{Kind: twin.NotExact, Subject: r.name(last.output), Detail: err.Error()})
		}
	}
}
