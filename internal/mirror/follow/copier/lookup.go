package copier

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// lookups answers LookUp for many partitions at once: one Metadata request and
// two ListOffsets requests to each leader serve all that wait, with a
// DescribeLineage request more if the source is Tidemark.
type lookups struct {
	link *host.Link

	mu sync.Mutex
	// guards the following
	waiting map[*Copier]core.Ticket
	wake    chan struct{}
}

// goneLooks is how many looks in a row must miss a topic before it counts as
// deleted: a broker that has just started may not know all of them yet.
const goneLooks = 3

func newLookups(link *host.Link) *lookups {
	return &lookups{link: link, waiting: map[*Copier]core.Ticket{}, wake: make(chan struct{}, 1)}
}

// ask queues a look; a later one of the same copier replaces an earlier one.
func (l *lookups) ask(c *Copier, t core.Ticket) {
	l.mu.Lock()
	if t > l.waiting[c] {
		l.waiting[c] = t
	}
	l.mu.Unlock()
	clock.Signal(l.wake)
}

// loop pauses while fetches are suspended: failing the lookups of every partition would delay the failover.
func (l *lookups) loop(awaitResumed func()) {
	for {
		if _, err := clock.Wait(l.link.Ctx, clock.Forever, l.wake); err != nil {
			return
		}
		awaitResumed()
		l.mu.Lock()
		batch := l.waiting
		l.waiting = map[*Copier]core.Ticket{}
		l.mu.Unlock()
		maps.DeleteFunc(batch, func(c *Copier, _ core.Ticket) bool { return c.Halted() })
		if len(batch) > 0 {
			l.look(l.link.Ctx, batch)
		}
	}
}

// sourceMetadata requests the topics' metadata, and fails if another cluster responds.
func sourceMetadata(ctx context.Context, link *host.Link, topics []string) (host.Source, *source.Metadata, error) {
	client, err := link.Source()
	if err != nil {
		return nil, nil, err
	}
	m, err := client.Metadata(ctx, topics)
	if err != nil {
		return nil, nil, err
	}
	return client, m, host.OtherCluster(link.Record().SourceClusterID, m.ClusterID)
}

// look is one look at the source for all that wait.
func (l *lookups) look(ctx context.Context, batch map[*Copier]core.Ticket) {
	client, m, err := sourceMetadata(ctx, l.link, topicsOf(batch))
	if err != nil {
		for _, c := range copiersOf(batch) {
			c.Send(failure(batch[c], err))
		}
		return
	}
	topics := make(map[string]*source.Topic, len(m.Topics))
	for i := range m.Topics {
		topics[m.Topics[i].Name] = &m.Topics[i]
	}
	byLeader := map[types.BrokerID][]*looked{}
	for _, c := range copiersOf(batch) {
		t := batch[c]
		k, failed := leaderOf(c, m, topics[c.tp.Topic])
		if failed.Reason == core.SourceAuth {
			failed.Detail = c.readDenied()
		}
		if failed.Reason != "" {
			failed.Ticket = t
			c.Send(failed)
			continue
		}
		k.ticket, k.leader.ticket, k.source.ClusterID = t, t, m.ClusterID
		byLeader[k.leader.broker] = append(byLeader[k.leader.broker], k)
	}
	done := make(chan struct{})
	l.link.Go(func() {
		defer close(done)
		l.askLeaders(ctx, client, byLeader)
	})
	_, _ = clock.Wait(ctx, slowLeader, done) // the loop checks the context
}

// slowLeader is how long an unresponsive leader may delay the lookups of other partitions.
const slowLeader = time.Second

func (l *lookups) askLeaders(ctx context.Context, client host.Source, byLeader map[types.BrokerID][]*looked) {
	var work sync.WaitGroup
	for _, broker := range slices.Sorted(maps.Keys(byLeader)) {
		clock.Go(ctx, &work, func() {
			for chunk := range slices.Chunk(byLeader[broker], host.PartitionsPerListOffsets) {
				l.ends(ctx, client, broker, chunk)
			}
		})
	}
	clock.Join(ctx, &work)
}

// setLeader stores a lookup's result unless a later lookup has overtaken it.
func (c *Copier) setLeader(leader *sourceLeader) {
	for {
		if old := c.leader.Load(); old != nil && old.ticket > leader.ticket || c.leader.CompareAndSwap(old, leader) {
			return
		}
	}
}

func copiersOf(batch map[*Copier]core.Ticket) []*Copier {
	return host.InOrder(batch, func(c *Copier) types.TopicPartition { return c.tp })
}

func topicsOf(batch map[*Copier]core.Ticket) []string {
	names := make([]string, 0, len(batch))
	for c := range batch {
		names = append(names, c.tp.Topic)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// looked is one partition's look under way.
type looked struct {
	c      *Copier
	ticket core.Ticket
	leader sourceLeader
	source core.Source
}

// leaderOf finds the partition's leader in the topic's metadata, or says what is in the way.
func leaderOf(c *Copier, md *source.Metadata, t *source.Topic) (*looked, core.SourceFailed) {
	fail := func(r core.Reason, format string, args ...any) (*looked, core.SourceFailed) {
		return nil, core.SourceFailed{Reason: r, Detail: fmt.Sprintf(format, args...)}
	}
	if t == nil || t.Code == source.CodeUnknownTopicOrPartition || (t.Code == 0 && int(c.tp.Partition) >= len(t.Partitions)) {
		if c.gone++; c.gone < goneLooks {
			return fail(core.SourceLeaderMoved, "the source does not list the partition")
		}
		return fail(core.SourceTopicGone, "the source no longer has the partition")
	}
	c.gone = 0
	if t.Code != 0 {
		return fail(reasonOfCode(t.Code), "the source returned %s for the topic", t.Code)
	}
	p := t.Partitions[c.tp.Partition]
	if p.Leader == types.NoBroker {
		return nil, leaderless(c.tp, md, &p)
	}
	return &looked{
		c: c, leader: sourceLeader{broker: p.Leader, epoch: p.LeaderEpoch, topic: t.ID},
		source: core.Source{TopicID: t.ID, LeaderEpoch: p.LeaderEpoch, LastEpoch: types.NoLeaderEpoch},
	}, core.SourceFailed{}
}

// ends asks one leader for the log starts and ends, fenced by the epochs of the
// same look, and a Tidemark leader for its timelines (R18).
func (l *lookups) ends(ctx context.Context, client host.Source, broker types.BrokerID, list []*looked) {
	starts, ends, told, err := rangesOf(ctx, client, broker, list)
	if err == nil && told == nil {
		findLocalStarts(ctx, client, broker, list, starts)
		err = asksMirrored(l.link.Env, l.link.Settings()).ask(ctx, client, broker, list)
	}
	for _, k := range list {
		if err != nil {
			k.c.Send(failure(k.ticket, err))
			continue
		}
		start, end := starts[k.c.tp], ends[k.c.tp]
		if code := host.FirstCode(start, end); code != 0 {
			detail := fmt.Sprintf("the source's broker %d returned %s for its offsets", broker, code)
			k.c.Send(core.SourceFailed{Ticket: k.ticket, Reason: reasonOfCode(code), Detail: detail})
			continue
		}
		if told != nil {
			if failed := k.takeLineage(told[k.c.tp]); failed.Reason != "" {
				failed.Ticket = k.ticket
				k.c.Send(failed)
				continue
			}
		}
		k.source.LogStart, k.source.LogEnd = start.Offset, max(start.Offset, end.Offset)
		k.c.setLeader(&k.leader)
		k.c.Send(core.SourceShown{Ticket: k.ticket, Source: k.source})
	}
}

// leaderless says of a partition that nobody leads at the source whether an election is
// about to help, and if not, what does. Kafka elects by itself as long as an in-sync
// replica is up; its metadata doesn't show the eligible ones (KIP-966), which it elects
// before anybody looks.
func leaderless(tp types.TopicPartition, md *source.Metadata, p *source.Partition) core.SourceFailed {
	if p.Code == source.CodeListenerNotFound { // it has one: no election helps
		return core.SourceFailed{Reason: core.SourceUnreachable, Detail: fmt.Sprintf(
			"the leader of %s at the source (cluster %s) is not reachable on the mirror's listener (%s): add that listener to the broker, or bootstrap the mirror from a listener that all brokers have", tp, status.OrNone(md.ClusterID), p.Code)}
	}
	where := fmt.Sprintf("%s at the source (cluster %s) has no leader", tp, status.OrNone(md.ClusterID))
	for _, b := range md.Brokers {
		if slices.Contains(p.ISR, b.ID) && !slices.Contains(p.Offline, b.ID) {
			return core.SourceFailed{Reason: core.SourceLeaderMoved, Detail: fmt.Sprintf("%s at the moment (%s): broker %d there is in sync and about to be elected", where, p.Code, b.ID)}
		}
	}
	at := "SOURCE"
	if len(md.Brokers) > 0 {
		at = md.Brokers[0].Address()
	}
	return core.SourceFailed{Reason: core.SourceNoLeader, Detail: fmt.Sprintf(
		"%s, and none of its in-sync replicas is up (down: %v): restart one of those brokers, or elect an "+
			"out-of-sync replica, which may lose records: kafka-leader-election --bootstrap-server %s "+
			"--election-type unclean --topic %s --partition %d (on a Tidemark source: tidemark cluster elect)",
		where, p.Offline, at, tp.Topic, tp.Partition)}
}

func queriesOf(list []*looked) []source.OffsetQuery {
	queries := make([]source.OffsetQuery, len(list))
	for i, k := range list {
		queries[i] = source.OffsetQuery{TopicPartition: k.c.tp, CurrentEpoch: k.leader.epoch}
	}
	return queries
}
