//go:build kafka

package scenarios

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/copier"
	"tidemark/test/scenarios/judge"
)

// application is an exactly-once pipeline: each stage copies one topic to the next.
type application struct {
	*run
	topics []string
	stages []copier.Copier
	stops  []func()
	// partitions is how many each topic had at first.
	partitions int
	// acknowledged holds the values that were written to the first topic.
	acknowledged []string
}

// followPrinted generates a disaster and a return in which the operator decides nothing, and only
// runs the commands that Tidemark prints.
func (g *generator) followPrinted() {
	a, stages, partitions, perTransaction := &application{}, oneOf(g, 1, 1, 2), g.between(1, 2), g.between(1, 5)
	add := func(do func(), format string, args ...any) { g.add(func(*run) { do() }, format, args...) }
	feed := func(least, most int) {
		count := g.between(least, most)
		add(func() { a.feed(count) }, "%d input records are written", count)
	}
	g.add(func(r *run) { a.create(r, stages, partitions, perTransaction) }, "an exactly-once application with %d stages starts on %d partitions", stages, partitions)
	feed(1, 10)
	g.add((*run).startStandby, "start the standby")
	add(a.awaitCheck, "mirror check passes and names the application's groups")
	feed(0, 20)
	g.add((*run).disconnect, "the source is lost to the standby")
	feed(0, 12)
	add(a.stop, "the application processes that input at Kafka, and stops")
	if g.extras.IntN(3) == 0 {
		add(a.growInput, "Kafka gets another input partition, whose records the application processes")
	}
	if g.percent(60) {
		feed(1, 8)
	}
	add(a.failOver, "fail over as printed; the application starts at Tidemark")
	feed(1, 12)
	if g.extras.IntN(3) == 0 {
		add(a.expireGroups, "Kafka forgets the idle groups")
	}
	add(a.returnToKafka, "return and recover as printed; the application moves to Kafka")
	feed(0, 5)
	add(func() {
		a.stop()
		a.check("after the printed commands")
		a.cover("operator: only printed commands")
	}, "the application has processed all input")
}

func (a *application) create(r *run, stages, partitions, perTransaction int) {
	a.run, r.application = r, a
	a.partitions = partitions
	for i := range stages + 1 {
		name := fmt.Sprint("t", i+1)
		r.createTopic(r.source, name, topicSpec{partitions: partitions})
		r.source.ledger[r.name(name)] = judge.NewTopic(0, r.source.ledger[r.name(name)].Settings) // a replay chooses the offsets
		a.topics = append(a.topics, r.name(name))
		if i > 0 {
			a.stages = append(a.stages, copier.Copier{Group: r.name(fmt.Sprint("stage", i)), Input: a.topics[i-1], Output: a.topics[i], PerTransaction: perTransaction, KeepValues: true})
		}
	}
	a.start()
}

func (a *application) start() {
	for _, stage := range a.stages {
		options := append(clientOptions(a.target.addr, admin), kgo.HeartbeatInterval(time.Second), kgo.TransactionTimeout(transactionTimeout))
		a.stops = append(a.stops, stage.Start(a.t, []string{a.target.addr}, options...))
	}
}

// stop lets each stage process its input, and removes it from its group.
func (a *application) stop() {
	for i, stage := range a.stages {
		a.poll(stage.Group+" has processed its input", func() error { return a.processed(stage) })
		a.stops[i]()
		_, err := a.target.client.Admin().LeaveGroup(a.ctx, kadm.LeaveGroup(stage.Group).InstanceIDs(stage.Group))
		a.must(err)
	}
	a.stops = nil
}

// processed returns an error while a stage has input to read or an open transaction.
func (a *application) processed(stage copier.Copier) error {
	offsets, err := a.target.client.Admin().FetchOffsets(a.ctx, stage.Group)
	inputs, unread := a.read(a.target, stage.Input)
	outputs, unwritten := a.read(a.target, stage.Output)
	err = cmp.Or(err, unread, unwritten)
	for n, log := range inputs {
		at, _ := offsets.Lookup(stage.Input, int32(n))
		err = cmp.Or(err, errorUnless(len(log.Records) == 0 || at.At > log.Records[len(log.Records)-1].Offset, "it is at %d of partition %d", at.At, n))
	}
	return cmp.Or(err, errorUnless(!slices.ContainsFunc(outputs, func(l judge.Log) bool { return l.StableEnd < l.End }), "a transaction is open"))
}

func (a *application) read(s *site, topic string) (logs []judge.Log, err error) {
	partitions, err := s.client.Partitions(a.ctx, topic)
	for n := range int32(partitions) {
		log, failed := s.client.Read(a.ctx, topic, n, 0)
		logs, err = append(logs, log), cmp.Or(err, failed)
	}
	return logs, err
}

func (a *application) feed(count int) {
	partitions, err := a.target.client.Partitions(a.ctx, a.topics[0])
	a.must(err)
	var records []outgoing
	for range count {
		records = append(records, a.records(load{topic: short(a.topics[0]), partition: a.random.Int32N(int32(partitions)), count: 1})...)
		a.acknowledged = append(a.acknowledged, string(records[len(records)-1].Value))
	}
	a.must(a.producer(a.target, producerID{library: franzGo}).send(a.ctx, records))
}

// check requires each acknowledged value once in every topic at Kafka.
func (a *application) check(when string) {
	for _, topic := range a.topics {
		a.verify(a.source, when, func() error {
			logs, err := a.read(a.source, topic)
			if err = cmp.Or(err, judge.CheckExactlyOnce(a.acknowledged, logs)); err != nil {
				return fmt.Errorf("%s: %w", topic, err)
			}
			return nil
		})
	}
}

func (a *application) growInput() {
	results, err := a.source.client.Admin().CreatePartitions(a.ctx, 1, a.topics[0])
	a.must(err, results.Error())
	a.poll("Kafka serves the partition", func() error {
		partitions, err := a.source.client.Partitions(a.ctx, a.topics[0])
		return cmp.Or(err, errorUnless(partitions > a.partitions, "it has %d", partitions))
	})
	a.awaitLeaders(a.source, a.topics[0], a.partitions+1)
	a.source.closeProducers()
	a.start()
	a.feed(20)
	a.stop()
	a.cover("application: input grown in the tail")
}

func (a *application) expireGroups() {
	for _, stage := range a.stages {
		_, err := a.source.client.Admin().DeleteGroup(a.ctx, stage.Group)
		a.must(err)
	}
	a.cover("application: expired at Kafka")
}

// awaitCheck is the manual's preparation for exactly-once applications.
func (a *application) awaitCheck() {
	a.poll("the check names the groups", func() error {
		items := a.awaitReady().Items
		return errorUnless(!slices.ContainsFunc(a.stages, func(stage copier.Copier) bool {
			return !slices.ContainsFunc(items, func(n note) bool {
				return n.Area == "exactly-once" && n.Level == "pass" && strings.Contains(n.Detail, stage.Group)
			})
		}), "%+v", items)
	})
}

func (a *application) failOver() {
	a.must(a.runPrinted(a.awaitAdvice("failover"), "--yes").err())
	a.target, a.following = a.tidemark, false
	a.start()
}

func (a *application) returnToKafka() {
	a.source.closeProducers()
	a.connect(original)
	preview := a.awaitAdvice("return")
	consent := a.renumberFlags("return", a.topics...)
	a.coverIf(len(consent) > 0, renumberedExact)
	preview = strings.Replace(preview, "admin.properties", a.properties(admin), 1)
	shown := a.runPrinted(preview, consent...)
	if grow := shown.printed("topic alter"); grow != "" {
		a.must(a.runPrinted(grow, "--bootstrap", a.tidemark.addr, "--command-config", a.properties(admin)).err())
		shown = a.runPrinted(preview, consent...)
	}
	start := shown.printed("mirror return")
	if start == "" {
		a.t.Fatal("the preview prints no command that starts the return")
	}
	a.stop() // the manual asks that before the cutover
	out := a.runPrinted(start, "--yes")
	a.must(out.err())
	a.coverIf(a.review().hasDelivered(), deliveredTail)
	a.target = a.source
	a.start()
	for _, replay := range a.review().replays(a.properties(admin)) {
		a.must(a.runPrinted(replay, "--yes").err())
		a.cover("operator: printed replay")
	}
	if s := a.situation(); strings.HasPrefix(s.Command, "tidemark vault replay") {
		a.t.Fatalf("the status advises a replay after the printed commands: %s", s.Command)
	}
}
