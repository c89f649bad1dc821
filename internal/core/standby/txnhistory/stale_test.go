package txnhistory

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"tidemark/internal/core/mirror"
	"tidemark/internal/core/mutation"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
)

// An estate is a source with several applications, of which the mirror loses sight of some partitions while the
// source continues. Its logs are numbered: the data partitions, those of the offsets topic, and those of the state topic.
const (
	dataLogs    = 8
	firstState  = dataLogs + 2
	estateLogs  = firstState + 2
	estateTxnAt = 1000
)

type estateApp struct {
	id                       types.ProducerID
	outputs                  []int
	input, offsets, stateLog int // input is -1 if it consumes nothing
	bumps                    bool
	epoch                    int16
	current                  *estateTxn
}

func (a *estateApp) key() Key { return Key{fmt.Sprint("group-", a.id), estatePartition(a.input)} }

type estateTxn struct {
	app              *estateApp
	epoch            int16
	commit, decided  bool
	consumed         types.Offset
	beganAt          types.Offset // of its first record in the state topic
	writes, unmarked []int
	first, last      map[int]types.Offset
	marker           map[int]types.Offset
}

type estate struct {
	rng  *rand.Rand
	now  types.Millis
	apps []*estateApp
	txns []*estateTxn
	logs [estateLogs][]*estateTxn
	// copied is how much of each log the mirror has. It sees nothing more of the hidden ones, and the source cannot
	// write to the dead ones.
	copied       [estateLogs]int
	hidden, dead [estateLogs]bool
	// A stuck log gets no more commit markers, although the mirror sees it.
	stuck   [estateLogs]bool
	history History
	commits CommitLog
}

func estatePartition(log int) types.TopicPartition {
	if log >= dataLogs {
		return OffsetsPartition(log - dataLogs)
	}
	return types.TopicPartition{Topic: "t", Partition: int32(log)}
}

func newEstate(seed uint64) *estate {
	e := &estate{rng: rand.New(rand.NewPCG(seed, 3)), now: estateTxnAt}
	for id := range types.ProducerID(4) {
		logs := e.rng.Perm(dataLogs)
		a := &estateApp{id: id, outputs: logs[:1+e.rng.IntN(2)], input: -1, bumps: e.rng.IntN(2) == 0}
		a.offsets, a.stateLog = dataLogs+e.rng.IntN(2), firstState+e.rng.IntN(2)
		if e.rng.IntN(2) == 0 {
			a.input = logs[2]
		}
		e.apps = append(e.apps, a)
	}
	e.history.SetPartitions(2)
	e.commits.SetPartitions(2, seed%3 == 0)
	return e
}

func (e *estate) end(log int) types.Offset { return types.Offset(len(e.logs[log])) }

func (e *estate) begin(a *estateApp) {
	t := &estateTxn{app: a, epoch: a.epoch, commit: e.rng.IntN(6) > 0}
	t.first, t.last, t.marker = map[int]types.Offset{}, map[int]types.Offset{}, map[int]types.Offset{}
	for range 1 + e.rng.IntN(3) {
		if log := a.outputs[e.rng.IntN(len(a.outputs))]; !e.dead[log] {
			t.writes = append(t.writes, log)
		}
	}
	if a.input >= 0 {
		t.writes, t.consumed = append(t.writes, a.offsets), e.end(a.input)
		for _, other := range e.apps {
			if open := other.current; open != nil && slices.Contains(open.unmarked, a.input) {
				t.consumed = min(t.consumed, open.first[a.input])
			}
		}
	}
	if len(t.writes) == 0 {
		return
	}
	if a.bumps {
		a.epoch++
	}
	a.current, e.txns = t, append(e.txns, t)
	t.beganAt = e.end(a.stateLog)
	e.logs[a.stateLog] = append(e.logs[a.stateLog], t)
}

// step moves an application on, unless that needs a dead partition.
func (e *estate) step(a *estateApp, mayBegin bool) {
	switch t := a.current; {
	case t == nil || len(t.writes)+len(t.unmarked) == 0:
		if mayBegin && !e.dead[a.stateLog] {
			e.begin(a)
		}
	case len(t.writes) > 0:
		if log := t.writes[0]; !e.dead[log] {
			if !slices.Contains(t.unmarked, log) {
				t.unmarked, t.first[log] = append(t.unmarked, log), e.end(log)
			}
			t.writes, t.last[log] = t.writes[1:], e.end(log)
			e.logs[log] = append(e.logs[log], t)
		}
	case !t.decided:
		if !e.dead[a.stateLog] {
			t.decided, e.logs[a.stateLog] = true, append(e.logs[a.stateLog], t)
		}
	default:
		i := e.rng.IntN(len(t.unmarked))
		if log := t.unmarked[i]; !e.dead[log] && !(e.stuck[log] && t.commit) {
			t.marker[log], t.unmarked = e.end(log), slices.Delete(t.unmarked, i, i+1)
			e.logs[log] = append(e.logs[log], t)
		}
	}
}

func (e *estate) pass(steps int) types.Millis {
	for range e.rng.IntN(steps + 1) {
		e.step(e.apps[e.rng.IntN(len(e.apps))], true)
	}
	e.now++
	return e.now
}

// observe takes a sample, reads the states and copies the logs, with up to busy steps of the source between any two.
func (e *estate) observe(busy int) {
	round := func() Round {
		r := Round{Sent: e.pass(0), Ends: map[types.TopicPartition]types.Offset{}}
		for _, log := range e.rng.Perm(firstState) {
			if !e.hidden[log] {
				r.Ends[estatePartition(log)] = e.end(log)
			}
			r.Received = e.pass(busy / 4)
		}
		return r
	}
	e.history.Samples.Add(mirror.Ongoing{}, round(), round())
	for _, log := range e.rng.Perm(estateLogs) {
		if !e.hidden[log] && (busy == 0 || e.rng.IntN(4) > 0) {
			e.copy(log, busy)
		}
	}
}

func (e *estate) copy(log, busy int) {
	sent, end := e.pass(busy), len(e.logs[log])
	received := e.pass(busy)
	for o := types.Offset(e.copied[log]); log >= dataLogs && o < types.Offset(end); o++ {
		t := e.logs[log][o]
		if log >= firstState {
			state := t.decision()
			if o == t.beganAt {
				state = &transaction.Metadata{ProducerID: t.app.id, Epoch: t.epoch, State: transaction.Ongoing}
			}
			e.commits.Apply(int32(log-firstState), state, received)
			continue
		}
		b := Batch{Base: o, Next: o + 1, Producer: t.app.id, Epoch: t.epoch, Kind: Transactional}
		b.Commits = []Commit{{t.app.key(), Value{Offset: t.consumed, Position: o}}}
		if at, isMarked := t.marker[log]; isMarked && at == o {
			b.Kind = map[bool]Kind{true: CommitMarker, false: AbortMarker}[t.commit]
		}
		e.history.Logs[log-dataLogs].Append([]Batch{b}, types.Offset(end))
	}
	e.copied[log] = end
	switch {
	case log >= firstState:
		e.commits.ReadToEnd(int32(log-firstState), sent, received)
	case log >= dataLogs:
		e.history.Logs[log-dataLogs].Append(nil, types.Offset(end))
	}
}

func (t *estateTxn) markerEpoch() int16 {
	if t.app.bumps {
		return t.epoch + 1
	}
	return t.epoch
}

func (t *estateTxn) decision() *transaction.Metadata {
	m := &transaction.Metadata{ProducerID: t.app.id, Epoch: t.markerEpoch(), Bumps: t.app.bumps, State: transaction.PrepareAbort}
	if t.commit {
		m.State = transaction.PrepareCommit
	}
	for log := range firstState {
		if _, isWritten := t.first[log]; isWritten {
			m.Partitions = append(m.Partitions, estatePartition(log))
		}
	}
	return m
}

// facts describes a copy, of which the last depth records are read.
func (e *estate) facts(log, depth int) mirror.TxnFacts {
	end := types.Offset(e.copied[log])
	f := mirror.TxnFacts{TopicPartition: estatePartition(log), End: end, From: max(end-types.Offset(depth), 0), CompleteAt: -1}
	f.Older = map[types.ProducerID]int16{}
	last := map[types.ProducerID]types.Offset{}
	for i, t := range e.logs[log][:end] {
		at, isMarked := t.marker[log]
		if isMarked && at < end {
			last[t.app.id] = at
		}
		switch o := types.Offset(i); {
		case isMarked && at == o && o < f.From:
			f.Older[t.app.id] = t.markerEpoch()
		case isMarked && at == o:
			marker := mirror.TxnEnd{
				Producer: t.app.id, Epoch: t.markerEpoch(), DataEpoch: mirror.UnknownEpoch, First: -1, At: o, Commit: t.commit,
			}
			if t.last[log] >= f.From {
				marker.DataEpoch, marker.First, marker.Last = t.epoch, max(t.first[log], f.From), t.last[log]
			}
			f.Ends = append(f.Ends, marker)
		case o == t.first[log] && (!isMarked || at >= end):
			f.Open = append(f.Open, mirror.TxnOpen{Producer: t.app.id, Epoch: t.epoch, First: o})
		}
	}
	f.SetLastMarkers(func(id types.ProducerID) types.Offset { return last[id] })
	return f
}

// playEstate runs an outage of one or two logs. If isDrained, the applications stop and the mirror catches up at the end.
func playEstate(seed uint64, isDrained bool) *estate {
	e := newEstate(seed)
	run := func(rounds int) {
		for range rounds {
			e.observe(e.rng.IntN(2) * 4)
			e.pass(30)
		}
	}
	e.observe(0)
	e.observe(0)
	run(10)
	for range 1 + e.rng.IntN(2) {
		log := e.rng.IntN(estateLogs)
		e.hidden[log], e.dead[log] = true, e.rng.IntN(2) == 0
	}
	if seed%2 == 1 {
		run(e.rng.IntN(3))
		for range 3 {
			e.stuck[e.rng.IntN(firstState)] = true
		}
	}
	run(5 + e.rng.IntN(40))
	if isDrained {
		for range 20 {
			for _, a := range e.apps {
				e.step(a, false)
			}
		}
		e.observe(0)
		e.observe(0)
	}
	return e
}

func (e *estate) point(depth int, rules mutation.ConsistentFailover) (Point, *mirror.Refusal) {
	var parts []mirror.TxnFacts
	for log := range dataLogs {
		parts = append(parts, e.facts(log, depth))
	}
	coordinatorOf := func(id types.ProducerID) (int32, bool) { return int32(e.apps[id].stateLog - firstState), true }
	lookup := func(ids []types.ProducerID) mirror.Commits { return e.commits.Lookup(ids, coordinatorOf) }
	return e.history.Point(parts, TxnTopics{}, mirror.Evidence{Commits: lookup, Rules: rules})
}

// isKept reports whether a point has a transaction committed in all of its data partitions, and in any.
func (e *estate) isKept(t *estateTxn, p Point) (inAll, inAny bool) {
	inAll = t.commit && len(t.writes) == 0
	for log := range t.first {
		if at, isMarked := t.marker[log]; log < dataLogs {
			isHere := t.commit && isMarked && at < p.Ends[log]
			if e.isCompleted(t, log, p) {
				isHere = true
				inAll = inAll && t.decided && t.last[log] < p.Ends[log]
			}
			inAll, inAny = inAll && isHere, inAny || isHere
		}
	}
	return inAll && inAny, inAny
}

// isCompleted reports whether a point writes a commit marker after a transaction's records in a log.
func (e *estate) isCompleted(t *estateTxn, log int, p Point) bool {
	at, isMarked := t.marker[log]
	isOpen := t.first[log] < p.Ends[log] && (!isMarked || at >= p.Ends[log])
	return isOpen && slices.ContainsFunc(p.Completions, func(c mirror.Completion) bool {
		return c.Producer == t.app.id && c.TopicPartition == estatePartition(log)
	})
}

// flaw says how a point differs from a state that the source could have been in, for any application.
func (e *estate) flaw(p Point) string {
	intact := slices.Clone(p.Ends) // below this, no committed record is lost
	for i, t := range e.txns {
		inAll, inAny := e.isKept(t, p)
		if inAny && !inAll {
			return fmt.Sprintf("transaction %d is partly committed", i)
		}
		for log, first := range t.first {
			if log < dataLogs && t.commit && t.decided && !inAll {
				intact[log] = min(intact[log], first)
			}
		}
	}
	for _, a := range e.apps {
		if a.input < 0 {
			continue
		}
		resumesAt := types.NoOffset
		if i := slices.IndexFunc(p.Offsets, func(c Commit) bool { return c.Key == a.key() }); i >= 0 {
			resumesAt = p.Offsets[i].Offset
		}
		if why := e.offsetFlaw(a, p, resumesAt, intact[a.input]); why != "" {
			return fmt.Sprintf("application %d resumes at %d, but %s", a.id, resumesAt, why)
		}
	}
	return ""
}

func (e *estate) offsetFlaw(a *estateApp, p Point, resumesAt, intact types.Offset) string {
	if resumesAt > intact {
		return fmt.Sprintf("its input is intact only below %d", intact)
	}
	isAfterDropped := false
	for i, t := range e.txns {
		if t.app != a || !t.commit || !t.decided || len(t.first) == 1 { // it may have had no output
			continue
		}
		isKept, _ := e.isKept(t, p)
		switch {
		case isKept && (isAfterDropped || t.consumed > resumesAt || t.consumed > intact):
			return fmt.Sprintf("transaction %d is kept", i)
		case !isKept && !isAfterDropped && resumesAt > t.consumed:
			return fmt.Sprintf("transaction %d is dropped", i)
		}
		isAfterDropped = isAfterDropped || !isKept
	}
	return ""
}

// unaffected lists the applications that use no hidden log, nor a data partition that an affected application writes.
func (e *estate) unaffected() []*estateApp {
	list, tainted := slices.Clone(e.apps), e.hidden
	for range e.apps {
		list = slices.DeleteFunc(list, func(a *estateApp) bool {
			used := append([]int{a.stateLog}, a.outputs...)
			if a.input >= 0 {
				used = append(used, a.input, a.offsets)
			}
			if !slices.ContainsFunc(used, func(log int) bool { return tainted[log] }) {
				return false
			}
			for _, log := range a.outputs {
				tainted[log] = true
			}
			return true
		})
	}
	return list
}

const wholeLog = 1 << 30

func TestAStalePartitionTearsNoTransaction(t *testing.T) {
	found := 0
	for seed := range uint64(1500) {
		e := playEstate(seed, seed%8 < 2)
		if seed%5 == 0 {
			for _, l := range e.history.Logs {
				l.shrink(10, 20)
			}
		}
		for _, depth := range []int{wholeLog, 30} {
			p, refusal := e.point(depth, mutation.ConsistentFailover{})
			if refusal != nil {
				continue
			}
			found++
			if flaw := e.flaw(p); flaw != "" {
				t.Fatalf("seed %d, depth %d: %s", seed, depth, flaw)
			}
		}
	}
	if found < 1800 {
		t.Errorf("only %d searches found a point", found)
	}
}

func TestAStalePartitionHoldsBackOnlyWhatDependsOnIt(t *testing.T) {
	spared, completed := 0, 0
	for seed := range uint64(500) {
		e := playEstate(seed, true)
		p, refusal := e.point(wholeLog, mutation.ConsistentFailover{})
		if refusal != nil {
			t.Fatalf("seed %d: %v", seed, refusal)
		}
		completed += len(p.Completions)
		for _, a := range e.unaffected() {
			spared++
			for i, txn := range e.txns {
				if isKept, _ := e.isKept(txn, p); txn.app == a && txn.commit && !isKept {
					t.Fatalf("seed %d: transaction %d of application %d is dropped: %+v", seed, i, a.id, p.Rollbacks)
				}
			}
			if slices.ContainsFunc(p.Rollbacks, func(r mirror.Rollback) bool { return r.Producer == a.id }) {
				t.Fatalf("seed %d: application %d is said to go back: %+v", seed, a.id, p.Rollbacks)
			}
		}
		for _, r := range p.Rollbacks {
			if r.Transactions == 0 || !e.isHidden(r.Cause) && !r.Unlisted && !e.mayLeaveOpen() {
				t.Fatalf("seed %d: %+v does not name a stale partition", seed, r)
			}
		}
	}
	if spared < 500 || completed < 50 {
		t.Errorf("only %d applications were unaffected, and %d markers were missing", spared, completed)
	}
}

// mayLeaveOpen reports whether a transaction can stay open in a partition that the mirror sees, with no known reason.
func (e *estate) mayLeaveOpen() bool {
	return slices.Contains(e.dead[:], true) || slices.Contains(e.stuck[:], true) && slices.Contains(e.hidden[firstState:], true)
}

func (e *estate) isHidden(tp types.TopicPartition) bool {
	for log := range firstState {
		if estatePartition(log) == tp {
			return e.hidden[log]
		}
	}
	return false
}

func TestEachRuleForStalePartitionsIsNeeded(t *testing.T) {
	broken := []mutation.ConsistentFailover{{IgnoresListedPartitions: true}, {IgnoresMissingInput: true}, {CompletesPartial: true}}
	for _, rules := range broken {
		isCaught := false
		for seed := uint64(0); seed < 3000 && !isCaught; seed++ {
			e := playEstate(seed, true)
			p, refusal := e.point(wholeLog, rules)
			isCaught = refusal == nil && e.flaw(p) != ""
		}
		if !isCaught {
			t.Errorf("no outage shows what %+v breaks", rules)
		}
	}
}

func TestCommitsOfEvictedProducersAreNotForgottenSilently(t *testing.T) {
	var l CommitLog
	l.SetPartitions(1, true)
	stale, healthy := estatePartition(0), estatePartition(1)
	commit := func(id types.ProducerID, at types.Millis, partitions ...types.TopicPartition) {
		l.Apply(0, &transaction.Metadata{ProducerID: id, State: transaction.PrepareCommit, Partitions: partitions}, at)
	}
	point := func(staleSince types.Millis) types.Offset {
		marker := mirror.TxnEnd{Producer: 1, At: 1, Commit: true, KnownBy: 101, FirstAbsent: -1}
		cuts, refusal := mirror.ConsistentCuts([]mirror.TxnFacts{
			{TopicPartition: stale, CompleteAt: staleSince},
			{TopicPartition: healthy, End: 2, CompleteAt: 500, Ends: []mirror.TxnEnd{marker}},
		}, mirror.Evidence{Commits: func(ids []types.ProducerID) mirror.Commits {
			return l.Lookup(ids, func(types.ProducerID) (int32, bool) { return 0, false })
		}})
		if refusal != nil {
			t.Fatal(refusal)
		}
		return cuts.Ends[1]
	}
	commit(1, 100, stale, healthy)
	for id := range types.ProducerID(maxCommitCells / 2) {
		commit(2+id, 200, healthy)
	}
	commit(1, 300, healthy) // it comes back
	l.ReadToEnd(0, 400, 401)
	if l.cells > maxCommitCells || len(l.producers[1].byPartition) != 1 {
		t.Fatalf("%d cells, and the first producer has %v", l.cells, l.producers[1].byPartition)
	}
	if before, after := point(50), point(101); before != 1 || after != 2 {
		t.Errorf("the point is %d if the partition went stale before the evicted commit, and %d if after it", before, after)
	}
}
