//go:build kafka

package scenarios

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/test/scenarios/judge"
	"tidemark/test/scenarios/twin"
)

// The ways back that an operator can choose.
const (
	recommended  = "recommended"
	byRebuild    = "rebuild"
	byRenumber   = "renumber"
	toNewCluster = "new cluster"

	abortedReturn = "return: aborted and started again"
	distantReturn = "return: to a distant Kafka, under writes"
	deliveredTail = "return: delivered a tail"

	returnedWithoutPlan = "return: with --yes and no plan id"
)

// goBack returns to Kafka by the recommended plan, or in a mode that the operator has a reason to choose.
func (g *generator) goBack() {
	mode := oneOf(g, recommended, recommended, recommended, byRebuild, byRenumber, toNewCluster)
	switch {
	case g.operation == rebuild:
		mode = toNewCluster
	case mode == toNewCluster && (g.routed || g.hasBystander):
		mode = recommended
	}
	if mode == recommended {
		g.chooseTruncation()
	}
	g.returnBy(mode)
}

// twinReturn is a return in a scenario with a twin.
type twinReturn struct {
	*run
	habits
	mode   string
	guests guests
	// topics are those to which the mode applies, and busy is the one that an application writes meanwhile.
	topics []string
	busy   string
	// chosen are the flags that the operator adds to the preview.
	chosen []string
}

func (g *generator) returnBy(mode string) {
	newCluster := replacement
	if g.changesDefaults { // other scenarios' topics would keep the return from carrying the defaults
		newCluster = unused
	}
	if mode == toNewCluster {
		g.otherClusters = append(g.otherClusters, newCluster)
	}
	w := twinReturn{habits: g.habits, mode: mode, topics: g.topicNames(), busy: g.busyTopic, guests: g.chooseGuests(mode)}
	if mode == byRebuild && w.guests != (guests{}) { // a guest leaves the operator no choice of modes
		mode, w.mode = recommended, recommended
	}
	if !slices.Contains(w.topics, w.busy) {
		w.busy = g.anyTopic()
	}
	g.add(func(r *run) {
		w.run = r
		r.tidemark.closeProducers()
		w.choose()
		if mode == toNewCluster {
			w.toNewCluster(newCluster)
		} else {
			w.toOriginal()
		}
		r.coverIf(!r.blocked, "return: "+mode)
	}, "return: %s; %+v; guests %+v", mode, g.habits, w.guests)
	g.writeEverywhere()
	g.compareWithTwin("after the return")
}

func (w *twinReturn) choose() {
	for _, topic := range w.topics {
		if w.mode == byRebuild || w.mode == byRenumber {
			w.chosen = append(w.chosen, "--"+w.mode, w.name(topic))
		}
	}
	if w.mode == byRenumber { // the other topics' tails are left to the replay
		w.chosen = append(w.chosen, "--deliver", w.name(w.busy))
	}
	if w.mode == byRenumber && w.twin.retried != nil { // except where an append would be wrong
		w.chosen = append(w.chosen, "--deliver", w.name(retriedTopic))
	}
}

func (w *twinReturn) toNewCluster(role kafkaRole) {
	w.source, w.sourceRole = w.useKafka(role), role
	w.chosen = []string{"--to", w.source.addr}
	if w.operation == rebuild {
		w.chosen = append(w.chosen, "--source-config", w.properties(w.name(mirrorUser)))
	}
	w.isDistant = false
	w.carryOut("tidemark mirror return standby --dry-run --admin-config admin.properties", nil)
}

func (w *twinReturn) reconnect() {
	switch {
	case w.crash.outage != "": // the standby keeps the connections that it had
	case w.isDistant:
		w.connectAt(original, 80*time.Millisecond)
		w.cover(distantReturn)
	default:
		w.connect(original)
	}
}

func (w *twinReturn) toOriginal() {
	var preview string
	if w.isEarly {
		preview = w.previewEarly()
	} else {
		w.reconnect()
		preview = w.awaitAdvice("return")
	}
	if w.readsManual {
		preview = "tidemark mirror return standby --dry-run --wait 1m --admin-config admin.properties"
		w.cover(followedManual)
	}
	output := w.outputInTail()
	w.carryOut(preview, w.assessKafka(w.chosen))
	if !w.blocked {
		w.checkOpenEntries(output)
		w.waive()
	}
	w.twin.allowed.KafkaIsBack()
	w.source.client.LostPages = false
}

// checkOpenEntries requires the return's status to name the acknowledged records that it has left in the vault.
// output is what outputInTail has found before the return.
func (w *twinReturn) checkOpenEntries(output []judge.Record) {
	undelivered := w.twin.allowed.Undelivered(w.viewOfKafka())
	if missing := w.countMissing(output); missing > 0 {
		undelivered[w.name(listenerOutput)] = missing
	}
	if len(undelivered) == 0 {
		return
	}
	named := map[string]int{}
	for _, row := range w.review().Topics {
		named[row.Topic] = row.Waiting
	}
	for topic, records := range undelivered {
		if named[topic] < records {
			detail := fmt.Sprintf("it names %d of %d", named[topic], records)
			w.wrong("after the return", twin.Difference{Kind: twin.Forgotten, Subject: topic, Detail: detail})
		}
	}
	w.cover("return: left records in the vault, and named them")
}

// carryOut takes the command that previews the return, and what Kafka has before it.
func (w *twinReturn) carryOut(preview string, before map[string]topicAtKafka) {
	preview = strings.Replace(preview, "admin.properties", w.properties(admin), 1)
	read := w.inputsRead()
	out, started := w.start(preview)
	if !started {
		return
	}
	w.target = w.source
	w.followRoute(out)
	w.coverGuests()
	if w.guests.last && (!w.aborts || w.guests.first) { // an aborted rebuild has given the topic another id
		withGuest(before)
	}
	w.checkModes(before, w.chosen)
	w.checkRepeats(read)
	delivered := w.review().hasDelivered()
	w.runPrinted("tidemark vault purge --replayed --yes") // too early, so it must find nothing that a replay needs
	replays := w.review().replays(w.properties(admin))
	w.coverIf(delivered, deliveredTail)
	if w.readsManual && (w.twin.truncated || delivered) { // it must double nothing
		const replay = "tidemark vault replay --return standby --bootstrap %s --command-config %s"
		replays = append([]string{fmt.Sprintf(replay, w.source.addr, w.properties(admin))}, replays...)
	}
	for _, replay := range replays {
		if !w.blocked {
			w.replay(replay)
		}
	}
}

func (w *twinReturn) start(preview string) (out output, started bool) {
	defer w.takeTurn()()
	if lock := w.kafka[w.sourceRole].verifying; lock != nil {
		lock.Lock()
		defer lock.Unlock()
	}
	if w.aborts {
		copyFirst := w.copyFirst
		if w.guests.first {
			copyFirst = w.copyAsGuest
		}
		_, started = w.operate("mirror return", preview, w.flagsOf(w.guests.first), copyFirst)
		if !started {
			return out, false
		}
		w.must(w.runPrinted("tidemark mirror return standby --abort --yes").err())
		w.writeOnBoth(plainProducer, w.twinRecords(fewRecords(w.busy, 3)), true)
		w.cover(abortedReturn)
	}
	return w.operate("mirror return", preview, w.flagsOf(w.guests.last), func(printed string) output {
		return w.finish(w.withoutPlan(printed, preview))
	})
}

// withoutPlan returns the preview's own command in place of the printed one, if the plan needs no id. It must do the same.
func (w *twinReturn) withoutPlan(printed, preview string) string {
	shown := w.twin.preview
	if shown.code != 0 || strings.Contains(string(shown.stdout), "recommended plan") {
		return printed
	}
	w.cover(returnedWithoutPlan)
	command := strings.Replace(preview, " --dry-run", "", 1)
	for _, word := range w.flagsOf(w.guests.last) {
		command += " '" + word + "'"
	}
	return command
}

// finish runs a return to its end.
func (w *twinReturn) finish(command string) output {
	if w.isDistant {
		copyFirst := w.copyFirst
		if w.guests.last {
			copyFirst = w.copyAsGuest
			w.cover(guestWasRestarted)
		}
		copied := copyFirst(command)
		if copied.code != 0 {
			return copied
		}
	}
	w.tidemark.closeProducers()
	return w.confirm(command)
}

// copyFirst runs a return until it has caught up.
func (w *twinReturn) copyFirst(command string) output {
	if !w.isDistant {
		return w.runPrinted(command, "--copy-only", "--yes")
	}
	race := w.newCopyRace()
	copying := w.startPrinted(command, "--copy-only", "--yes")
	const writesPerTick, tick = 10, 200 * time.Millisecond
	for ticks := time.Tick(tick); ; {
		select {
		case <-copying.done:
			return copying.wait()
		case <-ticks:
		}
		w.writeOnBoth(plainProducer, w.twinRecords(load{topic: w.busy, count: writesPerTick, keys: "busy", distinct: 3}), true)
		if behind := race.wrote(writesPerTick); behind != nil {
			w.runPrinted("tidemark mirror return standby --abort --force --yes")
			copying.wait()
			w.wrong("during the return", twin.Difference{Kind: twin.FallsBehind, Subject: w.name(w.busy), Detail: behind.Error()})
			w.t.FailNow()
		}
	}
}

// raceWindow is about 250 round trips, which no stall of a busy machine fills.
const raceWindow = 20 * time.Second

// copyRace compares what an application writes to a partition with what Kafka gets of it.
type copyRace struct {
	*twinReturn
	// since is when Kafka's log was first seen to grow, from the end offset from. It is zero until then.
	since         time.Time
	from, written int64
}

func (w *twinReturn) newCopyRace() *copyRace {
	_, end, _ := w.source.client.Ends(w.ctx, w.name(w.busy), 0) // 0 if Kafka does not have the topic
	return &copyRace{twinReturn: w, from: end}
}

// wrote returns an error if Kafka has got less than half of what the application has written, over a whole window.
func (c *copyRace) wrote(records int64) error {
	_, end, err := c.source.client.Ends(c.ctx, c.name(c.busy), 0)
	c.written += records
	switch {
	case err != nil, end < c.from: // a rebuild has deleted the topic
		c.since = time.Time{}
		c.from = 0
	case c.since.IsZero() && end == c.from:
	case c.since.IsZero():
		c.restart(end)
	case time.Since(c.since) < raceWindow:
	case 2*(end-c.from) < c.written:
		return fmt.Errorf("Kafka got %d offsets while the application wrote %d", end-c.from, c.written)
	default:
		c.restart(end)
	}
	return nil
}

func (c *copyRace) restart(end int64) {
	c.since = time.Now()
	c.from = end
	c.written = 0
}

func (w *twinReturn) replay(command string) {
	result := w.confirm(command)
	// An expired record may have been a tombstone, so the operator must decide.
	_, refusal, _ := strings.Cut(string(result.stderr), "the replay of ")
	asksForReview := result.code == 1 && strings.Contains(refusal, "--again")
	if w.twin.allowed.Exempts(twin.RefusedExpiredKeys, asksForReview && w.twin.allowed.HasExpiredKeys(refusal)) {
		w.t.Logf("blocked beforehand: %s", w.node.last)
		w.blocked = true
		return
	}
	w.must(result.err())
	w.cover("operator: printed replay")
}
