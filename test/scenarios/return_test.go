//go:build kafka

package scenarios

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"tidemark/test/fixture/process"
	"tidemark/test/scenarios/judge"
)

const (
	// throttledSeconds is how long a produce quota makes the copy take.
	throttledSeconds = 16
	// shortRequestTimeout is shorter than the throttle time of a batch that holds half of the backlog.
	shortRequestTimeout = "request.timeout.ms=3000"
	// mostGapsWithoutMarkers limits what writerUser returns. It needs a whole transaction for each compacted offset.
	mostGapsWithoutMarkers = 100
)

// returnOptions are the operator's decisions.
type returnOptions struct {
	// choices holds "append" or "rebuild" by topic, for when the preview asks. Topics in forced get theirs anyway.
	choices map[string]string
	forced  []string
	// user is operatorUser or writerUser.
	user               string
	keepBrokerSettings bool
	newCluster         bool
	quota              bool
	// interruption is empty, or what happens after a first copy: "pause", "crash" or "abort".
	interruption string
	guests       guests
}

func (o returnOptions) String() string {
	text := "as " + o.user
	for _, name := range slices.Sorted(maps.Keys(o.choices)) {
		if text += ", " + o.choices[name] + " " + name; !slices.Contains(o.forced, name) {
			text += " if asked"
		}
	}
	for _, option := range []struct {
		set  bool
		text string
	}{{o.keepBrokerSettings, "keeping broker settings"}, {o.newCluster, "to a new cluster"}, {o.quota, "under a produce quota"}} {
		if option.set {
			text += ", " + option.text
		}
	}
	return text + o.guests.String()
}

type returnPlan struct {
	Plan              string
	Topics            []topicPlan
	Blockers, Message []string
	Difference        difference
}

type topicPlan struct {
	Topic, Mode string
	Compacted   bool
	Bytes, Gaps int64
	Settings    []struct{ Key, Before, After string }
}

type returnStatus struct {
	Partitions []struct {
		Topic     string
		Partition int32

		Renumber              bool
		Begin, RenumberedFrom int64
	}
}

// returning is a return in progress.
type returning struct {
	*run
	returnOptions
	args []string
	plan returnPlan
	// replaced holds Kafka's topics that a rebuild has deleted.
	replaced judge.Ledger
	// announced holds the values that the preview says Kafka will have in place of those here, by topic and key.
	announced map[[2]string]string
	// appended holds the topics that any attempt appended to, and messages the sentences of all previews.
	appended map[string]bool
	messages []string
	// forfeits holds the compacted topics that the operator appended to.
	forfeits map[string]bool
	// accepted holds the flags that accept harmful differences.
	accepted     []string
	stalePlans   int
	unlockBroker func()
	endTurn      func()
	// hasGuest is set if the attempt that is due has one. guest is the command that keeps Kafka following, or nil.
	hasGuest bool
	guest    *process.Process
	// suspended is when the command that began the return ended. Retention had stopped by then.
	suspended time.Time
}

// returnToKafka reports whether Kafka is afterwards at the address that scenarios can disconnect.
func (g *generator) returnToKafka() (viaRelay bool) {
	o := returnOptions{choices: map[string]string{}, user: oneOf(g, operatorUser, operatorUser, operatorUser, writerUser), keepBrokerSettings: g.percent(10),
		interruption: oneOf(g, "", "", "", "pause", "crash", "abort"), newCluster: slices.Contains(g.otherClusters, replacement)}
	if len(g.otherClusters) == 0 && g.percent(12) {
		o.newCluster, g.otherClusters = true, append(g.otherClusters, replacement)
	}
	// A slow return to another cluster would hold up those of other scenarios.
	if o.quota = len(g.otherClusters) == 0 && g.percent(15); o.quota {
		g.heavyTransactions()
	}
	if g.percent(15) {
		g.boundedChangelog()
	}
	for _, name := range g.topicNames() {
		if o.choices[name] = oneOf(g, "append", "rebuild"); g.percent(15) {
			o.forced = append(o.forced, name)
		}
	}
	if g.percent(70) {
		g.cleanUp()
	}
	o.guests = g.chooseLedgerGuests(o.interruption == "abort")
	ret := &returning{hasGuest: o.guests.first, returnOptions: o, replaced: judge.Ledger{}, appended: map[string]bool{},
		forfeits: map[string]bool{}, announced: map[[2]string]string{}}
	g.add(func(r *run) { ret.run = r; ret.prepare() }, "Kafka is available for a return")
	if o.interruption != "" {
		g.add(func(*run) { ret.copyFirst() }, "copy to Kafka %v; then %s", o, o.interruption)
		g.nested(func() { g.some(1, 3, writes) })
	}
	g.add(func(*run) { ret.cutOver() }, "return %v", o)
	clear(g.open)
	g.some(0, 2, writes)
	g.cleanUp()
	return !o.newCluster
}

func (r *returning) prepare() {
	// The ledger expects an exact copy. The twin judges what a return carries and delivers by default.
	r.args = append(r.renumberFlags("return", r.tidemark.ledger.Names()...), "--no-carry", "--no-deliver")
	if r.keepBrokerSettings {
		r.args = append(r.args, "--keep-broker-settings")
	}
	if r.newCluster && r.sourceRole != replacement {
		r.source, r.sourceRole = r.useKafka(replacement), replacement
	}
	if r.newCluster {
		r.args = append(r.args, "--to", r.source.addr, "--no-fence") // a switchover may have left the old one running
	} else {
		r.connect(r.sourceRole)
	}
	if len(r.source.ledger) == 0 {
		r.copyAccess(r.source)
	}
	for id := range r.source.open { // as their timeout would
		r.end(r.source, id, false)
	}
	r.source.closeProducers()
}

// lockBroker keeps other scenarios' returns from changing the broker's settings until the cutover.
func (r *returning) lockBroker() {
	if lock := r.kafka[r.sourceRole].verifying; lock != nil && r.unlockBroker == nil {
		lock.Lock()
		r.unlockBroker = sync.OnceFunc(lock.Unlock)
		r.t.Cleanup(r.unlockBroker)
	}
}

// preview obtains a plan, and makes the choices that it asks for. It returns the flags that start
// the return, or nil if the return is blocked for a cause that the preview names.
func (r *returning) preview() []string {
	r.awaitTurn()
	r.lockBroker()
	chosen := map[string]string{}
	for _, name := range r.forced {
		chosen[r.name(name)] = r.choices[name]
	}
	for {
		args := r.inWay(append(slices.Concat(r.args, r.accepted), r.adminConfig()))
		for topic, mode := range chosen {
			if !r.hasGuest || mode == "rebuild" {
				args = append(args, "--"+mode, topic)
			}
		}
		r.plan = returnPlan{}
		out := r.mirror(&r.plan, "return", append(args, "--dry-run")...)
		if r.followAdvice(chosen) || r.waiveRehearsal() {
			continue
		}
		if r.noteCombinations(); r.raiseSizeLimits() {
			continue
		}
		acceptedMore := r.acceptNewHarms()
		if acceptedMore {
			continue
		}
		if out.code != 0 || r.plan.Plan == "" {
			r.acceptBlockers(out)
			return nil
		}
		return append(args, "--plan", r.plan.Plan, "--yes")
	}
}

// followAdvice changes the operator's decisions as the preview asks, and reports whether it did.
func (r *returning) followAdvice(chosen map[string]string) bool {
	before, user := maps.Clone(chosen), r.user
	for _, t := range r.plan.Topics {
		switch {
		case t.Mode == "" && chosen[t.Topic] == "":
			chosen[t.Topic] = r.choices[short(t.Topic)]
		case mentions(r.plan.Message, t.Topic, "Only --rebuild"), t.Mode != "" && mentions(r.plan.Blockers, t.Topic, "--rebuild"):
			chosen[t.Topic] = "rebuild"
			r.cover("announced: only a rebuild returns everything")
		}
		if t.Gaps > mostGapsWithoutMarkers {
			r.user = operatorUser
		}
	}
	if mentions(r.plan.Blockers, "cannot abort hanging transactions", "CLUSTER_ACTION") { // an aborted guest has left one open
		r.user = operatorUser
	}
	return r.user != user || !maps.Equal(before, chosen)
}

// acceptNewHarms accepts what follows from the clusters' different log starts, and reports whether there was
// more of it. That excuses nothing in the ledger.
func (r *returning) acceptNewHarms() bool {
	known, soon := len(r.accepted), time.Now().Add(waitLimit)
	for _, flag := range r.acceptHarms(r.plan.Difference, func(harm, topic string) bool {
		here, there := mayTrim(r.tidemark.ledger[topic], soon), mayTrim(r.source.ledger[topic], soon) || mayTrim(r.replaced[topic], soon)
		return harm == erasedRecords && there || (harm == olderRecords || harm == unreadRecords) && here
	}) {
		if !slices.Contains(r.accepted, flag) {
			r.accepted = append(r.accepted, flag)
		}
	}
	return len(r.accepted) > known
}

// raiseSizeLimits applies the remedy for a return that retention.bytes blocks, and reports whether there was one.
func (r *returning) raiseSizeLimits() (raised bool) {
	for topic, t := range r.tidemark.ledger {
		if limit := roomyRetentionBytes; t.Settings["retention.bytes"] == tightRetentionBytes && mentions(r.plan.Blockers, topic, "retention.bytes") {
			r.alterTopic(topic, "retention.bytes", &limit)
			r.cover("announced: return blocked until a size limit was raised")
			raised = true
		}
	}
	return raised
}

func (r *returning) adminConfig() string {
	if r.quota {
		return "--admin-config=" + r.properties(r.name(r.user), shortRequestTimeout)
	}
	return "--admin-config=" + r.properties(r.name(r.user))
}

// acceptBlockers ends the scenario if each blocker names a topic and one of its settings, or a topic under
// a policy, and nothing has changed.
func (r *returning) acceptBlockers(out output) {
	for _, blocker := range r.plan.Blockers {
		if !slices.ContainsFunc(r.tidemark.ledger.Names(), func(topic string) bool {
			return strings.Contains(blocker, topic) && (r.policy != "" || slices.ContainsFunc(judge.ComparedSettings, func(key string) bool { return strings.Contains(blocker, key) }))
		}) {
			r.t.Fatalf("the return is blocked, and the cause is not a topic's setting: %s", blocker)
		}
	}
	if len(r.plan.Blockers) == 0 {
		r.t.Fatalf("the preview fails: %v", out.err())
	}
	r.t.Logf("blocked beforehand: %s", r.plan.Blockers)
	r.checkAll("after a blocked return")
	if !r.sourceUnknown {
		r.check(r.source, r.source.ledger, "after a blocked return")
	}
	r.blocked = true
}

func (r *returning) noteCombinations() {
	for _, p := range r.plan.Topics {
		t := r.tidemark.ledger[p.Topic]
		r.coverIf(p.Gaps > manyUpdates/2 && t.HasPolicy("delete") && t.Settings["retention.bytes"] == tightRetentionBytes, "combination: return of compacted offsets under a size limit")
		r.coverIf(t.Settings["cleanup.policy"] == "" && (p.Mode == "rebuild" || p.Mode == "create"), "combination: empty cleanup.policy recreated by a return")
	}
}

// start previews and runs a return. It reports false if the preview is blocked.
func (r *returning) start(status any, more ...string) bool {
	args := r.preview()
	if args == nil {
		return false
	}
	r.messages, r.sourceUnknown = append(r.messages, r.plan.Message...), true
	var backlog int64
	for _, t := range r.plan.Topics {
		if backlog += t.Bytes; t.Mode == "rebuild" && r.source.ledger[t.Topic] != nil {
			r.replaced[t.Topic] = r.source.ledger[t.Topic]
			delete(r.source.ledger, t.Topic)
		}
		r.cover("return: " + t.Mode)
		r.appended[t.Topic] = r.appended[t.Topic] || t.Mode == "append"
		r.forfeits[t.Topic] = r.forfeits[t.Topic] || t.Mode == "append" && t.Compacted
		r.noteTruncation(t)
		r.applyAnnouncedSettings(t.Topic)
	}
	if r.quota && !r.hasGuest {
		r.setQuota(r.source, r.user, "producer_byte_rate", float64(max(500, backlog/throttledSeconds)))
		defer r.setQuota(r.source, r.user, "producer_byte_rate", 0)
		r.coverIf(r.history[abortedHere] && r.user == operatorUser, "combination: return of an aborted transaction under a quota")
	}
	out := r.runReturn(status, append(args, more...))
	r.suspended = time.Now()
	if bytes.Contains(out.stderr, []byte("PLAN_STALE")) && r.retentionMayHaveRun() {
		return r.start(status, more...)
	}
	return r.completed(out)
}

// completed requires a successful return, unless it halts because later writes would make Kafka
// delete live keys. It is then aborted, and the scenario ends.
func (r *returning) completed(out output) bool {
	if out.code == 3 && bytes.Contains(out.stdout, []byte("With --no-carry, Kafka does NOT get")) {
		return true
	}
	if out.code == 3 && r.hasLostOnlyExpiredTails(out) {
		return true
	}
	if out.code == 0 || !bytes.Contains(out.stdout, []byte("outgrew retention.bytes")) {
		r.requireSuccess(out)
		return true
	}
	r.requireSuccess(r.mirror(nil, "return", "--abort", "--yes"))
	r.checkAll("after a halted return")
	r.blocked = true
	return false
}

// hasLostOnlyExpiredTails reports whether a return has ended, and all that it leaves behind is unmirrored records
// that Kafka's retention has deleted.
func (r *returning) hasLostOnlyExpiredTails(out output) bool {
	var result struct {
		Phase    string
		Findings []struct{ Code string }
	}
	r.must(json.Unmarshal(out.stdout, &result))
	codes := map[string]bool{}
	for _, f := range result.Findings {
		codes[f.Code] = true
	}
	return result.Phase == "done" && codes["tail-expired"] && !codes["left-behind"] && r.mayHaveTrimmed()
}

// retentionMayHaveRun reports whether a log start may have moved since the preview, which invalidates a plan.
func (r *returning) retentionMayHaveRun() bool {
	if r.stalePlans++; r.stalePlans > 3 {
		return false
	}
	return r.mayHaveTrimmed()
}

func (r *returning) mayHaveTrimmed() bool {
	for _, l := range []judge.Ledger{r.tidemark.ledger, r.source.ledger, r.replaced} {
		for _, t := range l {
			for n := range t.Partitions {
				if t.MayHaveTrimmed(int32(n), time.Now()) {
					return true
				}
			}
		}
	}
	return false
}

func (r *returning) requireSuccess(out output) {
	if err := out.err(); err != nil {
		r.t.Fatalf("the return fails, although its preview named no obstacle: %v", err)
	}
}

// applyAnnouncedSettings notes the values that the preview says Kafka will have in place of those here.
func (r *returning) applyAnnouncedSettings(topic string) {
	for _, t := range r.plan.Topics {
		for _, s := range t.Settings {
			if here, compared := r.tidemark.ledger[topic].Settings[s.Key]; t.Topic == topic && compared && s.After != "" && s.After != s.Before && !judge.SameSetting(s.After, here) {
				r.announced[[2]string{topic, s.Key}] = s.After
				r.cover("announced: another setting")
			}
		}
	}
}

func (r *returning) copyFirst() {
	if !r.start(nil, "--copy-only") {
		r.endTurn()
		return
	}
	r.cover("return: copy first")
	switch r.interruption {
	case "crash":
		r.node.End(syscall.SIGKILL)
		r.startNode()
	case "abort":
		r.requireSuccess(r.mirror(nil, "return", "--abort", "--yes"))
		r.stopGuest()
		r.forced, r.hasGuest = nil, r.guests.last
		r.cover("return: aborted and repeated")
	}
}

func (r *returning) cutOver() {
	r.awaitTurn()
	defer r.endTurn()
	r.stopGuest()
	for id, txn := range r.tidemark.open {
		if txn.commitsOffset { // its application is a consumer, and those must stop before the cutover
			r.end(r.tidemark, id, false)
		}
	}
	var status returnStatus
	if r.interruption == "pause" || r.interruption == "crash" {
		if !r.completed(r.runReturn(&status, r.inWay([]string{"--yes"}))) {
			return
		}
	} else if !r.start(&status) {
		return
	}
	if r.unlockBroker != nil {
		r.unlockBroker()
	}
	r.endTurn()
	r.coverWays(r.guests, r.interruption == "abort")
	r.coverIf(r.newCluster, "return: to a new cluster")
	r.coverIf(!r.hasGuest && r.user == writerUser && r.history[abortedHere], "return: through coordinators")
	r.tidemark.closeProducers()
	r.source.ledger, r.target, r.following = r.expectedAtKafka(status), r.source, true
	r.tidemark.ledger, r.sourceUnknown = judge.Ledger{}, false
	maps.DeleteFunc(r.history, func(fact string, _ bool) bool { return !strings.HasPrefix(fact, hasMarkers) })
	r.checkAll("after the return")
	r.coverShareGroup(r.source.ledger, "", shareReturn)
	r.poll("Kafka's ACLs after the return", func() error { return r.compareAccess(r.source) })
}

// expectedAtKafka derives Kafka's ledger from Tidemark's and the result of the return. It also checks
// that what a rebuild has deleted at Kafka still exists.
func (r *returning) expectedAtKafka(status returnStatus) judge.Ledger {
	l, now := r.tidemark.ledger, time.Now()
	l.AbortOpen()
	for _, p := range status.Partitions {
		if old := r.source.ledger[p.Topic]; r.appended[p.Topic] && old != nil && !p.Renumber {
			l[p.Topic].AppendTo(old, p.Partition, r.forfeits[p.Topic], now)
		}
	}
	for name, t := range l {
		t.Returned(r.suspended)
		if old := r.replaced[name]; old != nil {
			t.KeepOffsets(old)
			r.checkSaved(name, old, t)
		}
		var appendedTo *judge.Topic
		if r.appended[name] {
			appendedTo = r.source.ledger[name]
		}
		if r.renumber(status, name, t, appendedTo, r.forfeits[name]) {
			r.cover(renumberedReturn)
			r.coverIf(r.interruption == "crash" || r.interruption == "abort", renumberedResumed)
		}
		if old := r.source.ledger[name]; old != nil {
			t.InheritOffsets(old)
			if mentions(r.messages, name, "Kafka keeps records below this cluster's log start") {
				t.InheritDeletions(old)
				r.refetchable[name] = true
			}
		}
		t.MayRaiseOffsets()
	}
	for at, value := range r.announced {
		l[at[0]].Announced[at[1]] = value
	}
	return l
}

// mentions reports whether one of a preview's sentences names a topic and contains a phrase.
func mentions(sentences []string, topic, phrase string) bool {
	return slices.ContainsFunc(sentences, func(s string) bool { return strings.Contains(s, topic) && strings.Contains(s, phrase) })
}

// checkSaved checks that the records of a topic that was deleted at Kafka are in its successor or in the vault.
func (r *run) checkSaved(name string, old, successor *judge.Topic) {
	var saved [maxPartitions][]judge.Record
	r.poll("the vault is read", func() error { // the standby purges its own logs' entries once it has mirrored them again
		var entries []struct {
			ID        string
			Partition int
		}
		r.must(r.command(&entries, "vault", "list", "--topic", name).err())
		clear(saved[:])
		for _, e := range entries {
			out := r.command(nil, "vault", "export", e.ID)
			if err := out.err(); err != nil {
				return err
			}
			saved[e.Partition] = append(saved[e.Partition], r.exported(out)...)
		}
		return nil
	})
	for n := range old.Partitions {
		if err := old.CheckSaved(int32(n), successor.Partitions[n], saved[n], time.Now()); err != nil {
			r.t.Fatalf("WRONG after %s-%d was recreated: %v", name, n, err)
		}
	}
}

func (r *run) exported(out output) (records []judge.Record) {
	data := func(text *string) []byte {
		if text == nil {
			return nil
		}
		return []byte(*text)
	}
	for line := range bytes.Lines(out.stdout) {
		var record struct {
			Offset     int64
			Key, Value *string
		}
		r.must(json.Unmarshal(line, &record))
		records = append(records, judge.Record{Offset: record.Offset, Key: data(record.Key), Value: data(record.Value)})
	}
	return records
}
