package pointfinder

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/txn/offsetlog"
)

// lookBacks are how long before the slowest partition's time a search begins to read. Any gives a safe point or none.
var lookBacks = []types.Millis{1000, 60_000}

const (
	// recentLookBack is the lag from which a partition counts as stale, and how far back the other logs are then read.
	recentLookBack types.Millis = 5000
	// stalledGrowth is by how many offsets a log may have grown, and still be read from before a partition went stale.
	stalledGrowth types.Offset = 10_000
)

// search is one attempt to find the consistent point of a mirror, or of the cluster's own topics.
type search struct {
	*Finder
	mirror     string
	image      *meta.Image
	partitions []types.TopicPartition
	reader     *offsetlog.Reader
	hasGroup   func(string) bool
}

// isSampled reports whether a reader, which may be nil, has seen transactions and so samples every partition.
func isSampled(reader *offsetlog.Reader) bool {
	if reader == nil {
		return false
	}
	_, sampled := reader.CaughtUp()
	return sampled
}

// update brings a point up to date. After an error it has what could be found.
func (s search) update(ctx context.Context, at *progress) error {
	p := &at.point
	transactional := isSampled(s.reader)
	asked := s.d.Node.Now()
	leaders, err := s.ask(ctx, s.mirror, len(s.partitions), question{Ends: transactional})
	if err == nil && leaders.LagMs != core.Never {
		p.Copied, p.CopiedAt = asked-leaders.LagMs, s.d.Node.Now()
	}
	if !transactional || err != nil && s.mirror == restorepoint.Own {
		return err
	}
	ends := make(map[types.TopicPartition]types.Offset, len(s.partitions))
	for _, tp := range s.partitions {
		ends[tp] = at.ends[tp] // an unavailable partition has got no further
	}
	for i := range leaders.Facts {
		ends[leaders.Facts[i].TopicPartition] = leaders.Facts[i].End
	}
	reach := s.reader.Reach(ends)
	at.reach = reach
	err = s.searchAt(ctx, at, ends, reach)
	if errors.Is(err, errUnchanged) {
		if maps.Equal(ends, at.ends) { // the point does not age while the source is away
			p.FoundAt = max(p.FoundAt, s.d.Node.Now()-(reach.Sampled-at.searched.Sampled))
		}
		return nil
	}
	if err == nil {
		at.searched, at.ends = reach, ends
	}
	return err
}

// errUnchanged means that a search could not find a newer point than the last one did.
var errUnchanged = errors.New("the mirror has got no further")

// searchAt first looks for a point that a stale partition does not hold back, and then for one at that partition's time.
func (s search) searchAt(ctx context.Context, at *progress, ends map[types.TopicPartition]types.Offset, reach txnhistory.Reach) error {
	behind := reach.Sampled - reach.Transactions
	hasNews := reach.Sampled != at.searched.Sampled || !maps.Equal(ends, at.ends)
	if reach.Sampled > 0 && behind > recentLookBack && hasNews {
		err := s.cut(ctx, &at.point, ends, reach, s.aroundStalePartitions(ends, reach))
		if err == nil {
			return nil
		}
	}
	if reach.Transactions <= 0 || behind > restorepoint.MaxAge && hasNews {
		return fmt.Errorf("%s is too far behind the source", reach.Slowest)
	}
	if reach.Transactions == at.searched.Transactions {
		return errUnchanged
	}
	var err error
	for _, back := range lookBacks {
		err = s.cut(ctx, &at.point, ends, reach, s.reader.EndsAt(s.partitions, reach.Transactions-back))
		if _, undecided := errors.AsType[*core.Refusal](err); !undecided {
			break
		}
	}
	return err
}

// aroundStalePartitions returns where to begin reading while a partition is stale. An application that depends on
// that partition has usually stopped, so a log that has hardly grown is read from before that time.
func (s search) aroundStalePartitions(ends map[types.TopicPartition]types.Offset, reach txnhistory.Reach) []types.Offset {
	starts := s.reader.EndsAt(s.partitions, reach.Sampled-recentLookBack)
	for i, old := range s.reader.EndsAt(s.partitions, reach.Transactions-recentLookBack) {
		if ends[s.partitions[i]]-old <= stalledGrowth {
			starts[i] = old
		}
	}
	return starts
}

// cut applies the rule of a consistent failover to the transactions from an offset of each partition on.
func (s search) cut(ctx context.Context, p *restorepoint.Point, ends map[types.TopicPartition]types.Offset,
	reach txnhistory.Reach, starts []types.Offset) error {
	from := map[string][]types.Offset{}
	for i, tp := range s.partitions {
		from[tp.Topic] = setAt(from[tp.Topic], tp.Partition, starts[i])
	}
	leaders, err := s.ask(ctx, s.mirror, len(s.partitions), question{From: from})
	if err != nil {
		unavailable, canDoWithout := s.standIns(leaders.Facts, ends)
		if !canDoWithout {
			return err
		}
		leaders.Facts = append(leaders.Facts, unavailable...)
	}
	found, state, refusal := s.reader.Point(slices.Concat(leaders.Facts, s.d.Undiscovered(s.mirror)), core.Evidence{})
	if refusal != nil {
		return refusal
	}
	found.Ends = found.Ends[:len(leaders.Facts)]
	complete := completeAt(leaders.Facts, found.Ends, reach)
	if complete <= 0 {
		return errors.New("the point is older than the first sample")
	}
	p.Topics, p.OffsetsUnknown = s.topicsOf(leaders.Facts, found), state.Uncovered != nil
	p.FoundAt, p.Complete = s.d.Node.Now(), complete
	return nil
}

// completeAt returns restorepoint.Times.Complete for a point, or a time that is not positive if it is unknown.
func completeAt(facts []core.TxnFacts, ends []types.Offset, reach txnhistory.Reach) types.Millis {
	complete := min(reach.Transactions, max(reach.Records, reach.Transactions-restorepoint.MaxRewind))
	var newestCommit types.Millis
	for i, end := range ends {
		for _, e := range facts[i].Ends {
			switch {
			case e.At == end:
				complete = min(complete, e.Absent)
			case e.At < end && e.Commit:
				newestCommit = max(newestCommit, e.Absent)
			}
		}
	}
	return max(complete, newestCommit-restorepoint.MaxRewind)
}

// standIns describes the partitions that no leader has reported, if none of them takes part in transactions.
func (s search) standIns(reported []core.TxnFacts, ends map[types.TopicPartition]types.Offset) (list []core.TxnFacts, ok bool) {
	missing := maps.Clone(ends)
	for i := range reported {
		delete(missing, reported[i].TopicPartition)
	}
	if len(reported)+len(missing) != len(ends) || !s.reader.AreOutside(missing) {
		return nil, false
	}
	for _, tp := range s.partitions {
		if end, isMissing := missing[tp]; isMissing {
			list = append(list, core.TxnFacts{TopicPartition: tp, From: end, End: end, CompleteAt: -1})
		}
	}
	return list, true
}

// topicsOf leaves out a topic of which only some partitions took part.
func (s search) topicsOf(facts []core.TxnFacts, found txnhistory.Point) map[types.TopicID]*restorepoint.Topic {
	byName := map[string]*restorepoint.Topic{}
	for i := range facts {
		f := &facts[i]
		if byName[f.Topic] == nil {
			byName[f.Topic] = &restorepoint.Topic{}
		}
		t := byName[f.Topic]
		t.Ends = setAt(t.Ends, f.Partition, found.Ends[i])
		t.Transactional = t.Transactional || f.HasTransactions()
	}
	for _, c := range found.Offsets {
		o := restorepoint.Offset{Group: c.Group, Partition: c.Partition, Offset: c.Offset, Metadata: c.Metadata}
		if last, deleted := found.Deleted[c.Key]; deleted && c.Offset < 0 {
			o.Offset, o.Metadata, o.Absent = last.Offset, last.Metadata, true
		}
		if s.hasGroup(c.Group) && byName[c.Topic] != nil {
			byName[c.Topic].Offsets = append(byName[c.Topic].Offsets, o)
		}
	}
	topics := make(map[types.TopicID]*restorepoint.Topic, len(byName))
	for name, t := range byName {
		if e, exists := s.image.TopicByName(name); exists && !slices.Contains(t.Ends, types.NoOffset) {
			topics[e.ID] = t
		}
	}
	return topics
}

func setAt(list []types.Offset, partition int32, o types.Offset) []types.Offset {
	for len(list) <= int(partition) {
		list = append(list, types.NoOffset)
	}
	list[partition] = o
	return list
}
