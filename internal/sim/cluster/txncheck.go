package cluster

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/storage/batch"
)

// txnJudge compares what becomes of transactions with what their producers asked for
// and were told. It reads the logs as they become readable, and hears what brokers
// answer and what readers are given; it believes no coordinator.
type txnJudge struct {
	w    *TxnWorld
	runs []*TransactionRun
	// epochs are the newest epochs that producers were told, and to whom.
	epochs map[types.ProducerID]*toldEpoch
	given  map[ProducerEpoch]*TxnClient // who was given an epoch by InitProducerId
	// fenced are batches that were written in an epoch below one that had been told.
	fenced map[*writtenBatch]string
	parts  map[int32]*txnPart // by spot
	// livesAtMarker has each machine's Life when a marker was written.
	livesAtMarker map[*writtenBatch]map[types.BrokerID]int
	// offsets are the commits of groups' offsets, byText by their metadata.
	offsets []*txnCommit
	byText  map[string]*txnCommit
	// lost is when an unclean election last took a part of a partition of __transaction_state.
	lost map[int32]time.Duration
	// highest are the highest epochs that anybody has heard of; floor those of them at a loss of
	// what a coordinator knew: it may give them once more.
	highest, floor map[types.ProducerID]int16
}

// TransactionRun is one transaction, as its producer means it.
type TransactionRun struct {
	Number int
	ID     *TxnID
	Began  time.Duration
	By     *TxnClient
	In     ProducerEpoch
	Asked  bool // to be committed
	Told   Fate
	ToldAt time.Duration
	Acked  map[int32]types.Offset // spots with an acknowledged batch: the first one
	ends   map[int32]Fate         // what the markers of each spot say
	Read   bool                   // a reader of committed records was given some of it
	Hidden bool                   // one was told that it was aborted: of several clusters
}

// String is how findings tell of it.
func (t *TransactionRun) String() string {
	return fmt.Sprintf("transaction %d of %s", t.Number, t.ID.Name)
}

// Fate is the end of a transaction.
type Fate int8

const (
	Open Fate = iota
	Committed
	Aborted
)

// String names it.
func (f Fate) String() string { return [...]string{"open", "committed", "aborted"}[f] }

func FateOf(commit bool) Fate {
	if commit {
		return Committed
	}
	return Aborted
}

// ProducerEpoch is a producer ID with one of its epochs.
type ProducerEpoch struct {
	ID    types.ProducerID
	Epoch int16
}

type toldEpoch struct {
	epoch int16
	to    *TxnClient
	at    time.Duration
}

// txnPart is how far a partition's readable records were looked at.
type txnPart struct {
	next types.Offset
	// running are the transactions that have records behind their producer's last marker.
	running map[types.ProducerID][]*TransactionRun
}

// TxnMark begins the value of each record of a transaction.
const TxnMark = "transaction "

func newTxnJudge(w *TxnWorld) *txnJudge {
	return &txnJudge{w: w, livesAtMarker: map[*writtenBatch]map[types.BrokerID]int{}, epochs: map[types.ProducerID]*toldEpoch{}, given: map[ProducerEpoch]*TxnClient{}, fenced: map[*writtenBatch]string{}, parts: map[int32]*txnPart{}, byText: map[string]*txnCommit{},
		lost: map[int32]time.Duration{}, highest: map[types.ProducerID]int16{}, floor: map[types.ProducerID]int16{}}
}

func (j *txnJudge) fail(invariant, format string, args ...any) {
	j.w.Cluster.Check.fail(invariant, format, args...)
}

// Begins takes note of a transaction.
func (j *txnJudge) Begins(x *TxnClient) *TransactionRun {
	t := &TransactionRun{Number: len(j.runs), ID: x.ID, Began: j.w.k.Now, By: x, In: ProducerEpoch{x.ProducerID, x.Epoch}, Acked: map[int32]types.Offset{}, ends: map[int32]Fate{}}
	j.runs = append(j.runs, t)
	return t
}

// runOf gives the transaction that a batch belongs to, nil if it belongs to none.
func (j *txnJudge) runOf(raw []byte) *TransactionRun { return RunIn(j.runs, raw) }

// RunIn gives the transaction that a batch belongs to, nil if it belongs to none of these.
func RunIn(runs []*TransactionRun, raw []byte) *TransactionRun {
	it := batch.Records(raw, nil)
	if !it.Next() {
		return nil
	}
	_, rest, found := bytes.Cut(it.Record.Value, []byte(TxnMark)) // of an offset's record it is the metadata
	if !found {
		return nil
	}
	number, _, _ := bytes.Cut(rest, []byte(" "))
	n, err := strconv.Atoi(string(number))
	if err != nil || n >= len(runs) {
		return nil
	}
	return runs[n]
}

// Answers judges who answers for an id: the coordinator (CoordinatorFence). Other codes
// are those of who isn't, or of a request that no coordinator has seen.
func (j *txnJudge) Answers(m *Machine, id *TxnID, code wire.ErrCode) {
	switch code {
	case wire.None, wire.ErrConcurrentTransactions, wire.ErrProducerFenced, wire.ErrInvalidProducerIDMapping, wire.ErrInvalidTxnState:
		j.w.Cluster.Check.coordinatesIn(m, j.w.Cluster.txnPartition(id.Name), id.Name, "answers "+code.Error())
	}
}

// Initialised judges what a coordinator gives a producer: an epoch that nobody else
// was given (ProducerFenced). From then on nothing is written in a lower one.
func (j *txnJudge) Initialised(m *Machine, x *TxnClient, r *kmsg.InitProducerIDResponse) {
	if r.ErrorCode != 0 {
		return
	}
	pid := types.ProducerID(r.ProducerID)
	key := ProducerEpoch{pid, r.ProducerEpoch}
	if other := j.given[key]; other != nil && other != x && !j.w.k.Exempts(kernel.ProducerEpochReused, !j.isOwn(x, key)) {
		j.fail("ProducerFenced", "%s gives %s epoch %d of producer %d, which %s was given before", m.Name, x.Who(), r.ProducerEpoch, pid, other.Who())
		return
	}
	j.given[key] = x
	if before := j.epochs[pid]; before == nil || before.epoch < r.ProducerEpoch {
		j.epochs[pid] = &toldEpoch{epoch: r.ProducerEpoch, to: x, at: j.w.k.Now}
	}
}

// Acknowledged takes note of a batch that a broker has acknowledged.
func (j *txnJudge) Acknowledged(m *Machine, t *TransactionRun, p int32, base types.Offset, raw []byte) {
	id := meta.PartitionID{Topic: j.w.Cluster.wantTopic, Number: p}
	if j.isLost(t.ID) && isRepeated(m.Held(id), base, raw, func(other []byte) bool { return j.runOf(other) != t }) {
		j.w.k.Probe(kernel.ProducerEpochReused.Probe())
		return
	}
	j.w.Cluster.Check.Acked(m, id, base, raw)
	if _, ok := t.Acked[p]; !ok {
		t.Acked[p] = base
	}
}

// isRepeated reports whether a log holds, where a batch is said to be, one of another
// transaction with its producer, epoch and sequence. Coordinators whose log an unclean
// election took give epochs again; the leader takes the batch for that one sent twice, and no
// broker can know better.
func isRepeated(h *Held, base types.Offset, raw []byte, isOther func([]byte) bool) bool {
	if h == nil {
		return false
	}
	i := h.Index(base)
	if i >= len(h.Batches) || h.Batches[i].Base != base || !isOther(h.Batches[i].Raw) {
		return false
	}
	a, errA := batch.ParseHeader(raw)
	b, errB := batch.ParseHeader(h.Batches[i].Raw)
	return errA == nil && errB == nil && a.ProducerID == b.ProducerID && a.ProducerEpoch == b.ProducerEpoch && a.BaseSequence == b.BaseSequence
}

// Decided judges a coordinator's answer to an end.
func (j *txnJudge) Decided(m *Machine, t *TransactionRun, commit bool) {
	if !j.isSound(t) {
		return
	}
	f := FateOf(commit)
	if t.Told != Open && t.Told != f {
		j.fail("TxnWhole", "%s says that %v is %v; at %v it was %v", m.Name, t, f, t.ToldAt.Round(time.Millisecond), t.Told)
		return
	}
	if t.Told == Open {
		t.Told, t.ToldAt = f, j.w.k.Now
	}
	j.agrees(t)
}

// agrees demands that all that is known of a transaction's end is one (TxnWhole), and
// that nobody has read what isn't committed (NoAbortedRead).
func (j *txnJudge) agrees(t *TransactionRun) {
	if !j.isSound(t) {
		return
	}
	for _, p := range SortedKeys(t.ends) {
		f := t.ends[p]
		switch {
		case f == Committed && !t.Asked:
			j.fail("TxnWhole", "%v is committed in %s, and nobody asked for that", t, j.nameOf(p))
		case t.Told != Open && f != t.Told:
			j.fail("TxnWhole", "%v is %v in %s; its producer was told at %v that it is %v", t, f, j.nameOf(p), t.ToldAt.Round(time.Millisecond), t.Told)
		case f == Aborted && t.Read:
			j.fail("NoAbortedRead", "%v is aborted in %s, and readers of what is committed were given some of it", t, j.nameOf(p))
		case f != t.ends[SortedKeys(t.ends)[0]]:
			j.fail("TxnWhole", "half of %v is committed: %v", t, t.ends)
		}
	}
	if t.Read && t.Told == Aborted {
		j.fail("NoAbortedRead", "%v was aborted at %v, and readers of what is committed were given some of it", t, t.ToldAt.Round(time.Millisecond))
	}
}

func SortedKeys[V any](m map[int32]V) []int32 {
	return slices.Sorted(maps.Keys(m))
}

// isOurs reports whether a partition is one that transactions write to.
func (j *txnJudge) isOurs(l *ledger) bool { return j.isOfTxns(l.id.Topic) && !l.deleted }

// isOfTxns reports whether a topic is one that transactions write to.
func (j *txnJudge) isOfTxns(topic types.TopicID) bool {
	return topic == j.w.Cluster.Topic || j.w.Cluster.Options.TxnOffsets && topic == j.w.Cluster.offsetsTopic
}

// wrote takes note of a batch that a leader has written.
func (j *txnJudge) wrote(w *writtenBatch) {
	h, err := batch.ParseHeader(w.Raw)
	if err != nil || !h.IsTransactional() {
		return
	}
	j.Hears(h.ProducerID, h.ProducerEpoch)
	if h.IsControl() {
		j.livesAtMarker[w] = j.lives()
		return
	}
	if e := j.epochs[h.ProducerID]; e != nil && h.ProducerEpoch < e.epoch && !j.w.k.Exempts(kernel.ProducerEpochReused, j.isLost(e.to.ID)) {
		j.fenced[w] = fmt.Sprintf("producer %d wrote in epoch %d at %v; %s had been given epoch %d at %v",
			h.ProducerID, h.ProducerEpoch, j.w.k.Now.Round(time.Millisecond), e.to.Who(), e.epoch, e.at.Round(time.Millisecond))
	}
}

// readable looks at what has become readable of a partition.
func (j *txnJudge) readable(l *ledger) {
	if !j.isOurs(l) {
		return
	}
	spot := j.spot(l.id)
	part := j.parts[spot]
	if part == nil {
		part = &txnPart{running: map[types.ProducerID][]*TransactionRun{}}
		j.parts[spot] = part
	}
	for w := l.committedFrom(part.next); w != nil; w = l.committedFrom(part.next) {
		part.next = w.Next
		h, err := batch.ParseHeader(w.Raw)
		if err != nil || !h.IsTransactional() {
			continue
		}
		if h.IsControl() {
			j.marker(l, part, w)
		} else {
			j.joins(l, part, w, h.ProducerID)
		}
	}
}

// joins judges a batch of a transaction.
func (j *txnJudge) joins(l *ledger, part *txnPart, w *writtenBatch, pid types.ProducerID) {
	if why, ok := j.fenced[w]; ok && !j.w.k.Exempts(kernel.TransactionLost, l.unclean >= 0) { // an unclean election may have taken what fenced it
		j.fail("ProducerFenced", "%s: %s is readable: %s", j.w.Cluster.Check.nameOf(l.id), w.Batch, why)
		return
	}
	t := j.runOf(w.Raw)
	if t == nil {
		return
	}
	if f, ended := t.ends[j.spot(l.id)]; ended && j.isWhole(l, t) {
		j.fail("OpenEnds", "%s: %s belongs to %v, which was %v there before: it opens a transaction that nobody ends", j.w.Cluster.Check.nameOf(l.id), w.Batch, t, f)
		return
	}
	running := part.running[pid]
	if slices.Contains(running, t) {
		return
	}
	if j.isWhole(l, t) && slices.ContainsFunc(running, func(other *TransactionRun) bool { return j.isWhole(l, other) }) {
		j.fail("TxnWhole", "%s: %s of %v lies in %v, which is open", j.w.Cluster.Check.nameOf(l.id), w.Batch, t, running[0])
		return
	}
	part.running[pid] = append(running, t)
}

// marker judges the end of a producer's transaction.
func (j *txnJudge) marker(l *ledger, part *txnPart, w *writtenBatch) {
	m, err := batch.ParseMarker(w.Raw)
	if err != nil {
		return
	}
	running := part.running[m.ProducerID]
	delete(part.running, m.ProducerID)
	for _, t := range running {
		if !j.isWhole(l, t) {
			continue
		}
		spot := j.spot(l.id)
		t.ends[spot] = FateOf(m.Kind == batch.Commit)
		j.w.k.Note("log", "%s: %v is %v at %d", j.w.Cluster.Check.nameOf(l.id), t, t.ends[spot], w.Base)
		j.agrees(t)
	}
}

// Delivered judges a batch that a reader of committed records came to: it was given it,
// or was told that its transaction was aborted.
func (j *txnJudge) Delivered(r *StableReader, h *batch.Header, raw []byte, isAborted bool) {
	l := j.w.Cluster.Check.ledger(meta.PartitionID{Topic: r.topic, Number: r.partition})
	t := j.runOf(raw)
	if t == nil || !j.isOurs(l) || !j.isWhole(l, t) {
		return
	}
	end := t.ends[r.partition]
	part := j.parts[r.partition]
	looked := part != nil && h.BaseOffset < part.next
	switch {
	case isAborted:
		if end == Committed {
			j.fail("NoAbortedRead", "%s is told that %v was aborted, and it is committed", r.Who(), t)
		}
		return
	case end == Aborted, end == Open && looked && slices.Contains(part.running[h.ProducerID], t) && !j.awaitsReplication(l, h, j.w.Cluster.Machine(r.leader)):
		j.fail("NoAbortedRead", "%s is given %d-%d of %v, which is %v", r.Who(), h.BaseOffset, h.NextOffset()-1, t, end)
		return
	}
	t.Read = true
	j.agrees(t)
}

// awaitsReplication reports whether the serving broker has restarted since the marker that commits a batch was written.
// As in Kafka, such a marker no longer holds back the last stable offset. The outcome is final by then.
func (j *txnJudge) awaitsReplication(l *ledger, h *batch.Header, server *Machine) bool {
	for _, w := range l.order {
		if m, err := batch.ParseMarker(w.Raw); err == nil && m.ProducerID == h.ProducerID && w.Base > h.BaseOffset && w.Epoch >= h.PartitionLeaderEpoch {
			return j.w.k.Exempts(kernel.CommitUnreplicated, m.Kind == batch.Commit && server != nil && server.Life > j.livesAtMarker[w][server.ID])
		}
	}
	return false
}

// lives counts the processes that each machine has started.
func (j *txnJudge) lives() map[types.BrokerID]int {
	lives := map[types.BrokerID]int{}
	for _, m := range j.w.Cluster.Machines {
		lives[m.ID] = m.Life
	}
	return lives
}

// openEnds demands that nothing is open for ever once the faults have ended (OpenEnds).
func (j *txnJudge) openEnds(image *meta.Image) string {
	c := j.w.Cluster
	for p := range image.Partitions() {
		if !j.isOfTxns(p.ID.Topic) {
			continue
		}
		for _, id := range p.Record.Replicas {
			part, ok := c.Machine(id).Node.Broker().Partition(p.ID.Topic, p.ID.Number)
			if !ok {
				continue
			}
			v, _ := part.View()
			if v.LastStable == v.HighWatermark {
				continue
			}
			why := fmt.Sprintf("%s of broker %d is stable up to %d, readable up to %d", c.Check.nameOf(p.ID), id, v.LastStable, v.HighWatermark)
			if j.mayStayOpen(c.Check.ledger(p.ID)) {
				continue
			}
			return j.endsInTime(why)
		}
	}
	for _, t := range j.runs { // also where others may stay open, because final demands their markers
		for _, p := range SortedKeys(t.Acked) {
			if t.Told == Committed && t.ends[p] == Open && j.isWhole(j.ledgerAt(p), t) {
				return j.endsInTime(fmt.Sprintf("%v has no marker in %s", t, j.nameOf(p)))
			}
		}
	}
	return ""
}

// endsInTime gives why something isn't over yet, and demands that it is in a while (OpenEnds).
func (j *txnJudge) endsInTime(why string) string {
	const patience = 3 * time.Minute // many times a transaction's time-out
	c := j.w.Cluster
	if c.Kernel.Now > c.healedAt+patience {
		j.fail("OpenEnds", "%v after the last fault %s", (c.Kernel.Now - c.healedAt).Round(time.Second), why)
	}
	return why
}

// final demands, once everything is over, that each transaction that was told to be
// committed is, wherever a batch of it was acknowledged.
func (j *txnJudge) final() {
	for _, t := range j.runs {
		for _, p := range SortedKeys(t.Acked) {
			if t.Told == Committed && j.isWhole(j.ledgerAt(p), t) && t.ends[p] != Committed {
				j.fail("TxnWhole", "%v was committed at %v; in %s, where its batch at %d was acknowledged, it is %v", t, t.ToldAt.Round(time.Millisecond), j.nameOf(p), t.Acked[p], t.ends[p])
				return
			}
		}
		j.w.k.Probe("end: a transaction is " + t.Told.String())
	}
	j.keptWhole()
}
