package pointfinder

import (
	"context"
	"errors"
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
	if err != nil {
		return err
	}
	if leaders.LagMs != core.Never {
		p.Copied, p.CopiedAt = asked-leaders.LagMs, s.d.Node.Now()
	}
	if !transactional {
		return nil
	}
	ends := make(map[types.TopicPartition]types.Offset, len(leaders.Facts))
	for i := range leaders.Facts {
		ends[leaders.Facts[i].TopicPartition] = leaders.Facts[i].End
	}
	complete, sampled := s.reader.CompleteAt(ends)
	if complete <= 0 || sampled-complete > restorepoint.MaxAge {
		return errors.New("a partition is too far behind the source")
	}
	if complete == at.searched {
		if maps.Equal(ends, at.ends) { // the source is away; otherwise only its samples have stopped
			p.FoundAt = s.d.Node.Now()
		}
		return nil
	}
	for _, back := range lookBacks {
		err = s.cut(ctx, p, complete, back)
		if _, undecided := errors.AsType[*core.Refusal](err); !undecided {
			break
		}
	}
	if err == nil {
		at.searched, at.ends = complete, ends
	}
	return err
}

// cut applies the rule of a consistent failover to the transactions since shortly before a time.
func (s search) cut(ctx context.Context, p *restorepoint.Point, complete, back types.Millis) error {
	from := map[string][]types.Offset{}
	for i, end := range s.reader.EndsAt(s.partitions, complete-back) {
		tp := s.partitions[i]
		from[tp.Topic] = setAt(from[tp.Topic], tp.Partition, end)
	}
	leaders, err := s.ask(ctx, s.mirror, len(s.partitions), question{From: from})
	if err != nil {
		return err
	}
	found, state, refusal := s.reader.Point(leaders.Facts)
	if refusal != nil {
		return refusal
	}
	for i, end := range found.Ends {
		markers := leaders.Facts[i].Ends
		if n := slices.IndexFunc(markers, func(e core.TxnEnd) bool { return e.At == end }); n >= 0 {
			complete = min(complete, markers[n].Absent)
		}
	}
	if complete <= 0 {
		return errors.New("the point is older than the first sample")
	}
	p.Topics, p.OffsetsUnknown = s.topicsOf(leaders.Facts, found), state.Uncovered != nil
	p.FoundAt, p.Complete = s.d.Node.Now(), complete
	return nil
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
		t.Transactional = t.Transactional || len(f.Ends)+len(f.Open)+len(f.Older) > 0
	}
	for _, c := range found.Offsets {
		o := restorepoint.Offset{Group: c.Group, Partition: c.Partition, Offset: c.Offset, Metadata: c.Metadata}
		if last, deleted := found.Deleted[c.Key]; deleted && c.Offset < 0 {
			o.Offset, o.Metadata, o.Absent = last.Offset, last.Metadata, true
		}
		if s.hasGroup(c.Group) {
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
