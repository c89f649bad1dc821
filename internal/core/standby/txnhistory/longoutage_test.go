package txnhistory

import (
	"testing"

	"tidemark/internal/core/mutation"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
)

// commitOnce runs an application up to the end of its next commit.
func (e *estate) commitOnce(a *estateApp) {
	e.begin(a)
	a.current.commit = true
	for len(a.current.writes)+len(a.current.unmarked) > 0 {
		e.step(a, false)
	}
}

// The busy application shares a data partition with the idle one, whose coordinator is lost, and a partition of the
// offsets topic with the stalled one, whose last commit is incomplete. It outruns every bound of the history.
func TestAnOutageThatOutlastsTheHistoryHoldsBackOnlyItsDependents(t *testing.T) {
	const lostPartition, lostCoordinator = 0, firstState + 1
	e := newEstate(0)
	idle := &estateApp{id: 0, outputs: []int{1}, input: -1, stateLog: lostCoordinator}
	busy := &estateApp{id: 1, outputs: []int{1}, input: 2, offsets: dataLogs, stateLog: firstState}
	stalled := &estateApp{id: 2, outputs: []int{lostPartition}, input: 3, offsets: dataLogs, stateLog: firstState, bumps: true}
	e.apps = []*estateApp{idle, busy, stalled}
	work := func(rounds int, apps ...*estateApp) {
		for range rounds {
			for _, a := range apps {
				e.commitOnce(a)
			}
			e.observe(0)
		}
	}
	work(2)
	work(10, idle, busy, stalled)
	work(1, busy)
	e.hidden[lostPartition], e.hidden[lostCoordinator] = true, true
	work(1, stalled)
	ends := map[types.TopicPartition]types.Offset{estatePartition(lostPartition): types.Offset(e.copied[lostPartition])}
	e.history.Trim(ends)
	work(2*maxSamples, busy)
	e.history.Logs[0].shrink(100, 100)

	p, refusal := e.point(100, mutation.ConsistentFailover{})
	if refusal != nil {
		t.Fatal(refusal)
	}
	if flaw := e.flaw(p); flaw != "" {
		t.Error(flaw)
	}
	if r := p.Rollbacks; p.Ends[1] != e.end(1) || len(r) != 1 || r[0].Producer != stalled.id || r[0].Transactions != 1 {
		t.Errorf("the shared partition ends at %d of %d, and the point drops %+v", p.Ends[1], e.end(1), r)
	}
}

func TestTheLastWritersOfAPartitionAreEvictedLast(t *testing.T) {
	var l CommitLog
	l.SetPartitions(1, true)
	for id := range types.ProducerID(maxCommitCells) {
		m := &transaction.Metadata{ProducerID: id, State: transaction.PrepareCommit}
		m.Partitions = []types.TopicPartition{estatePartition(min(int(id), 1))}
		l.Apply(0, m, types.Millis(id)*10)
	}
	_, isForgotten := l.forgotten[estatePartition(0)]
	if l.producers[0] == nil || isForgotten || l.producers[1] != nil {
		t.Errorf("the two oldest producers are %v and %v, and these are forgotten: %v", l.producers[0], l.producers[1], l.forgotten)
	}
}

func TestSamplesStayDenseWhereAPartitionWentStale(t *testing.T) {
	const staleAt = 1000
	var h History
	h.SetAbsent()
	for n := range types.Offset(3 * maxSamples) {
		observe(&h, types.Millis(n)*10, n)
		if n == 2*staleAt {
			h.Trim(map[types.TopicPartition]types.Offset{partition(0): staleAt})
		}
	}
	sampled := h.Samples.of(partition(0))
	for offset := types.Offset(staleAt - 100); offset < staleAt+100; offset++ {
		if got := sampled.AbsentAt(offset); got != types.Millis(offset)*10 {
			t.Fatalf("offset %d was last absent at %d", offset, got)
		}
	}
}

func TestAPartitionThatAListingHasMissedIsNotNew(t *testing.T) {
	var l CommitLog
	l.SetPartitions(1, true)
	l.ReadToEnd(0, 1, 2)
	hidden, created := estatePartition(0), estatePartition(1)
	commit := func(id types.ProducerID, at types.Millis, partitions ...types.TopicPartition) {
		l.Apply(0, &transaction.Metadata{ProducerID: id, State: transaction.PrepareCommit, Partitions: partitions}, at)
	}
	const listedAt = 100
	commit(1, listedAt-1, hidden)
	for at := range types.Millis(2 * commitsKept) {
		commit(1, listedAt+at, hidden, created)
		commit(2, listedAt+at, hidden)
	}
	visited := map[types.TopicPartition]bool{}
	l.Outputs(listedAt, func(_ types.ProducerID, tp types.TopicPartition) { visited[tp] = true })
	if visited[hidden] || !visited[created] {
		t.Errorf("the new partitions are %v", visited)
	}
}
