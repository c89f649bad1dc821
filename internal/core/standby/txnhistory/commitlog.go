package txnhistory

import (
	"cmp"
	"maps"
	"slices"

	"tidemark/internal/core/mirror"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
)

const (
	// commitsKept is how many commits of one producer to one partition are kept before they are summarized.
	// A partition that has stopped gets no more, so its last commits stay exact however long the outage lasts.
	commitsKept = 16
	// maxCommitCells bounds the producers and their partitions together. Each takes up to about 300 bytes.
	maxCommitCells = 200_000
	// lastWritersSpan is how long before a partition's newest commit a producer counts among its last writers.
	lastWritersSpan types.Millis = 30_000
)

// CommitLog holds the recent decisions of a source's transaction coordinators, so that a stale partition holds back
// only the transactions that list it. It is kept in memory only. The zero value knows nothing.
type CommitLog struct {
	// periods has one element for each partition of __transaction_state.
	periods   []period
	producers map[types.ProducerID]*producerLog
	// forgotten is replaced, and never modified.
	forgotten map[types.TopicPartition]types.Millis
	cells     int
	// namedAt is when a commit first named each partition.
	namedAt map[types.TopicPartition]types.Millis
}

// period is the time in which no decision of a coordinator was missed. since is Never until it has begun.
type period struct{ since, until types.Millis }

type producerLog struct {
	coordinator int32
	decided     int16
	bumps       bool
	activeAt    types.Millis
	newest      *mirror.Commit
	byPartition map[types.TopicPartition][]*mirror.Commit
	// isShared is set once a lookup has returned byPartition. The lists in it are never modified.
	isShared bool
	// partitions is the list of the last commit, which the next one can usually share.
	partitions []types.TopicPartition
}

// SetPartitions records the partition count of __transaction_state. isWhole says that reading begins at the first record.
func (l *CommitLog) SetPartitions(n int, isWhole bool) {
	since := mirror.Never
	if isWhole {
		since = mirror.Always
	}
	for len(l.periods) < n {
		l.periods = append(l.periods, period{since: since, until: -1})
	}
}

// Miss records that decisions of one partition of __transaction_state may have been skipped.
func (l *CommitLog) Miss(coordinator int32) {
	if int(coordinator) < len(l.periods) {
		l.periods[coordinator].since = mirror.Never
	}
}

// ReadToEnd records that a request between two times has reached the end of a partition of __transaction_state.
func (l *CommitLog) ReadToEnd(coordinator int32, sent, received types.Millis) {
	p := &l.periods[coordinator]
	if sent < p.until { // the clock was set back, so the recorded times may be in the future
		p.since = max(p.since, p.until)
	}
	if p.since == mirror.Never {
		p.since = received
	}
	p.until = sent
}

// Apply takes one record of a partition of __transaction_state, which was received at a time.
func (l *CommitLog) Apply(coordinator int32, m *transaction.Metadata, received types.Millis) {
	p := l.producers[m.ProducerID]
	if p != nil && m.State != transaction.CompleteCommit {
		p.newest = nil
	}
	if m.State != transaction.PrepareCommit && m.State != transaction.PrepareAbort {
		return
	}
	if p == nil {
		p = l.add(m.ProducerID)
	}
	epoch := m.Epoch
	if m.Bumps { // the record has the epoch of the markers
		epoch--
	}
	p.coordinator, p.activeAt = coordinator, received
	if epoch >= p.decided {
		p.decided, p.bumps = epoch, m.Bumps
	}
	if m.State == transaction.PrepareAbort || len(m.Partitions) == 0 {
		return
	}
	if !slices.Equal(p.partitions, m.Partitions) {
		p.partitions = m.Partitions
	}
	p.newest = &mirror.Commit{
		MinEpoch: epoch, Epoch: epoch, Bumps: m.Bumps, Absent: l.periods[coordinator].until, Known: received, Partitions: p.partitions,
	}
	added := p.addCommit(p.newest)
	if added > 0 {
		l.noteNamed(m.Partitions, received)
	}
	l.cells += added
	if l.cells > maxCommitCells {
		l.evict()
	}
}

func (l *CommitLog) noteNamed(partitions []types.TopicPartition, at types.Millis) {
	if l.namedAt == nil || len(l.namedAt) > maxCommitCells { // most of those topics no longer exist
		l.namedAt = map[types.TopicPartition]types.Millis{}
	}
	for _, tp := range partitions {
		if _, isNamed := l.namedAt[tp]; !isNamed {
			l.namedAt[tp] = at
		}
	}
}

func (l *CommitLog) add(id types.ProducerID) *producerLog {
	if l.cells >= maxCommitCells {
		l.evict()
	}
	if l.producers == nil {
		l.producers = map[types.ProducerID]*producerLog{}
	}
	p := &producerLog{decided: mirror.UnknownEpoch, byPartition: map[types.TopicPartition][]*mirror.Commit{}}
	l.producers[id] = p
	l.cells++
	return p
}

// addCommit returns the number of partitions that the producer has not written to before.
func (p *producerLog) addCommit(t *mirror.Commit) (added int) {
	if p.isShared {
		p.byPartition, p.isShared = maps.Clone(p.byPartition), false
	}
	for _, tp := range t.Partitions {
		list := p.byPartition[tp]
		if len(list) == 0 {
			added++
		}
		if len(list) > commitsKept {
			older := len(list) - commitsKept/2
			list = append([]*mirror.Commit{summarize(list[:older])}, list[older:]...)
		}
		p.byPartition[tp] = append(list, t) // a shared list ends before the new element
	}
	return added
}

func summarize(list []*mirror.Commit) *mirror.Commit {
	sum := &mirror.Commit{MinEpoch: list[0].MinEpoch, Epoch: list[0].Epoch, Bumps: true, Absent: list[0].Absent, Known: list[0].Known}
	for _, t := range list {
		sum.MinEpoch, sum.Epoch = min(sum.MinEpoch, t.MinEpoch), max(sum.Epoch, t.Epoch)
		sum.Absent, sum.Known = min(sum.Absent, t.Absent), max(sum.Known, t.Known)
		sum.Bumps = sum.Bumps && t.Bumps
	}
	return sum
}

// evict discards the producers that have been idle for longest, until a quarter of the room is free. Those that were
// among the last to write to a partition go last, because that partition may be down.
func (l *CommitLog) evict() {
	forgotten := map[types.TopicPartition]types.Millis{}
	maps.Copy(forgotten, l.forgotten)
	byAge := slices.SortedFunc(maps.Keys(l.producers), func(a, b types.ProducerID) int {
		return cmp.Or(cmp.Compare(l.producers[a].activeAt, l.producers[b].activeAt), cmp.Compare(a, b))
	})
	for _, id := range l.withLastWritersLast(byAge) {
		if l.cells <= maxCommitCells*3/4 {
			break
		}
		for tp, list := range l.producers[id].byPartition {
			for _, t := range list {
				forgotten[tp] = max(forgotten[tp], t.Known)
			}
		}
		l.cells -= 1 + len(l.producers[id].byPartition)
		delete(l.producers, id)
	}
	l.forgotten = forgotten
	if len(forgotten) > maxCommitCells { // most of those topics no longer exist
		l.forgotten = nil
		for i := range l.periods {
			l.periods[i].since = mirror.Never
		}
	}
}

func (l *CommitLog) withLastWritersLast(ids []types.ProducerID) []types.ProducerID {
	newest := map[types.TopicPartition]types.Millis{}
	for _, p := range l.producers {
		for tp, list := range p.byPartition {
			newest[tp] = max(newest[tp], list[len(list)-1].Known)
		}
	}
	var others, lastWriters []types.ProducerID
	for _, id := range ids {
		isLastWriter := false
		for tp, list := range l.producers[id].byPartition {
			isLastWriter = isLastWriter || newest[tp]-list[len(list)-1].Known < lastWritersSpan
		}
		if isLastWriter {
			lastWriters = append(lastWriters, id)
		} else {
			others = append(others, id)
		}
	}
	return append(others, lastWriters...)
}

// Lookup returns the commits of some producers. coordinatorOf finds the partition of __transaction_state of a producer
// that has decided nothing lately.
func (l *CommitLog) Lookup(producers []types.ProducerID, coordinatorOf func(types.ProducerID) (int32, bool)) mirror.Commits {
	if len(l.periods) == 0 {
		return mirror.Commits{}
	}
	ofAll := period{since: mirror.Always, until: mirror.Never}
	for _, p := range l.periods {
		ofAll = period{since: max(ofAll.since, p.since), until: min(ofAll.until, p.until)}
	}
	out := mirror.Commits{Forgotten: l.forgotten, ByProducer: make(map[types.ProducerID]mirror.ProducerCommits, len(producers))}
	for _, id := range producers {
		commits, read := mirror.ProducerCommits{Decided: mirror.UnknownEpoch}, ofAll
		if p := l.producers[id]; p != nil {
			commits = mirror.ProducerCommits{Decided: p.decided, Bumps: p.bumps, Newest: p.newest, ByPartition: p.byPartition}
			read = l.periods[p.coordinator]
			p.isShared = true
		} else if coordinator, isKnown := coordinatorOf(id); isKnown {
			read = l.periods[coordinator]
		}
		commits.Since, commits.Until = read.since, read.until
		out.ByProducer[id] = commits
	}
	return out
}

// Outputs visits the partitions of each producer's commits that no commit had named before a time. For any time but 0, it
// leaves out the commits of the first read, whose age is unknown.
func (l *CommitLog) Outputs(since types.Millis, visit func(types.ProducerID, types.TopicPartition)) {
	for id, p := range l.producers {
		for tp, list := range p.byPartition {
			if since == 0 || l.namedAt[tp] >= since && list[len(list)-1].Absent >= 0 {
				visit(id, tp)
			}
		}
	}
}

// Partitions returns the partition count of __transaction_state, or 0.
func (l *CommitLog) Partitions() int32 { return int32(len(l.periods)) }
