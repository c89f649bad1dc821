package guest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

const (
	// fetchBytes is the size of a fetch from the standby, windowBytes bounds one partition's window, and heldBytes all of them.
	fetchBytes  = 16 << 20
	windowBytes = 2 * fetchBytes
	heldBytes   = 96 << 20
	// fetchWait is short, because a waiting fetch keeps other partitions from being added.
	fetchWait = 100 * time.Millisecond
	// feedPause is the least time between two fetches that are not full.
	feedPause = 10 * time.Millisecond
	// locateInterval is how often the standby's leaders are looked up without a cause.
	locateInterval = 5 * time.Second
)

// feed is the state of a partition's copy.
type feed struct {
	positions map[types.BrokerID]*position
	window    *window
	// leader and epoch are the standby's.
	leader types.BrokerID
	epoch  types.LeaderEpoch
	// start is the standby's log start, if a replica's log has ended below it.
	start    types.Offset
	obstacle takeover.Obstacle
	// follows is that of the order. start is then always the standby's.
	follows bool
	// diverged is the last log end that the standby has rejected, and divergedAt is when it first did.
	diverged   logEnd
	divergedAt time.Time
}

type logEnd struct {
	offset types.Offset
	epoch  types.LeaderEpoch
}

// position is a replica's last fetch.
type position struct {
	replica.Request
	at         time.Time
	connection uint64
	logStart   types.Offset
	// isFed is set if it may get records, and isChecked once its log has passed the epoch rule.
	isFed, isChecked bool
}

// precedes orders replicas by their log ends, with the unchecked ones first.
func (at *position) precedes(other *position) bool {
	switch {
	case at.Offset != other.Offset:
		return at.Offset < other.Offset
	case at.isChecked != other.isChecked:
		return other.isChecked
	}
	return at.LastEpoch < other.LastEpoch
}

func newFeed() feed {
	return feed{positions: map[types.BrokerID]*position{}, leader: types.NoBroker, epoch: types.NoLeaderEpoch}
}

// isCheckedAt reports whether every replica whose log ends at an offset has passed the epoch rule. At the standby's end, the
// longer ones must have too.
func (f *feed) isCheckedAt(offset types.Offset) bool {
	isCaughtUp := f.window != nil && offset >= f.window.log.HighWatermark
	for _, at := range f.positions {
		if !at.isChecked && (at.Offset == offset || isCaughtUp) {
			return false
		}
	}
	return f.obstacle.Halt == ""
}

// check applies the epoch rule to a replica. A follower's must pass it each time, because a promotion can truncate the log.
func (f *feed) check(at *position) {
	at.isChecked = at.isChecked && !f.follows || at.isFed && f.window != nil && f.window.matches(at.Request)
}

// awaitsOrders notes a divergence, and reports whether orders may still come that truncate the replicas or replace the topic.
func (f *feed) awaitsOrders(end logEnd, now time.Time) bool {
	if f.divergedAt.IsZero() || f.diverged != end {
		f.diverged, f.divergedAt = end, now
	}
	return now.Sub(f.divergedAt) < ordersLife
}

// forget drops the window, and all that it has shown.
func (f *feed) forget() {
	f.window = nil
	for _, at := range f.positions {
		at.isChecked = false
	}
}

// hasDeletedRecords reports whether a follower's replica has yet to follow the standby's log start.
func (f *feed) hasDeletedRecords() bool {
	for _, at := range f.positions {
		if f.follows && at.logStart < min(f.start, at.Offset) {
			return true
		}
	}
	return false
}

// place keeps the window at the replica that is furthest behind. If the window cannot vouch for that replica's log, it
// begins there again, so that the standby decides.
func (f *feed) place() {
	var lowest *position
	isStillDiverged := false
	for _, at := range f.positions {
		f.check(at)
		if at.isFed && (lowest == nil || at.precedes(lowest)) {
			lowest = at
		}
		isStillDiverged = isStillDiverged || logEnd{at.Offset, at.LastEpoch} == f.diverged
	}
	if !isStillDiverged {
		f.divergedAt = time.Time{}
	}
	switch w := f.window; {
	case lowest == nil:
		f.window = nil
	case w == nil || !w.covers(lowest.Offset) || w.isAccepted && !lowest.isChecked:
		f.window = newWindow(lowest.Request)
	default:
		w.trim(lowest.Offset)
	}
}

// feeder reads the standby, with one goroutine for each of its nodes.
type feeder struct {
	guest     *Guest
	work      *sync.WaitGroup
	isStarted map[types.BrokerID]bool
}

// locate finds the standby's leaders.
func (f *feeder) locate(ctx context.Context) (time.Duration, error) {
	t, topics := f.guest.table, []string{}
	t.mu.Lock()
	for _, topic := range t.orders.Topics {
		if !topic.IsRehearsal() {
			topics = append(topics, topic.Name)
		}
	}
	t.mu.Unlock()
	md, err := f.guest.standby.Records.Metadata(ctx, topics)
	if err != nil {
		return 0, fmt.Errorf("the guest cannot read the standby: %w", err)
	}
	for _, b := range md.Brokers {
		if !f.isStarted[b.ID] {
			f.isStarted[b.ID] = true
			r := &reader{guest: f.guest, session: f.guest.standby.Records.NewSession(b.ID, source.SessionOptions{})}
			f.guest.repeat(ctx, f.work, fmt.Sprint("records ", b.ID), nil, r.fetch)
		}
	}
	pause := locateInterval
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, topic := range md.Topics {
		if topic.Code == errcode.TopicAuthorizationFailed {
			err = fmt.Errorf("the guest's user (see --command-config) needs Read on topic %s at the standby", topic.Name)
		}
		for _, at := range topic.Partitions {
			p := t.partitions[types.TopicPartition{Topic: topic.Name, Partition: at.Partition}]
			if p != nil && at.LeaderEpoch >= p.feed.epoch {
				p.feed.leader, p.feed.epoch = at.Leader, at.LeaderEpoch
			}
			if at.Leader == types.NoBroker {
				pause = retryPause
			}
		}
	}
	return pause, err
}

// reader fetches from one of the standby's nodes.
type reader struct {
	guest   *Guest
	session *source.Session
	asked   map[types.TopicPartition]source.FetchPartition
}

func (r *reader) fetch(ctx context.Context) (time.Duration, error) {
	if !r.choose() {
		return 2 * feedPause, nil
	}
	began := time.Now()
	response, err := r.session.Fetch(ctx, source.FetchLimits{MaxWait: fetchWait, MinBytes: 1, MaxBytes: fetchBytes})
	if err != nil {
		r.guest.table.toLocate.raise()
		return 0, fmt.Errorf("the guest cannot read the standby: %w", err)
	}
	outOfRange, hasFailed := r.take(response)
	response.Release()
	if hasFailed {
		r.guest.table.toLocate.raise()
		_ = clock.Sleep(ctx, fetchWait)
	}
	if response.RecordBytes > pieceBytes {
		return response.Throttle, r.findStarts(ctx, outOfRange)
	}
	return max(response.Throttle, feedPause-time.Since(began)), r.findStarts(ctx, outOfRange)
}

// choose gives the session the partitions whose windows have room, and reports whether there are any.
func (r *reader) choose() bool {
	t, wanted, held := r.guest.table, map[types.TopicPartition]source.FetchPartition{}, 0
	t.mu.Lock()
	for tp, p := range t.partitions {
		f := &p.feed
		if f.leader == r.session.Broker() {
			f.place()
		}
		w := f.window
		if w == nil {
			continue
		}
		held += w.size
		isReadable := p.topic != nil && f.obstacle.Halt == "" && w.log.LogEnd >= f.start
		if f.leader == r.session.Broker() && isReadable && w.size <= windowBytes-fetchBytes {
			wanted[tp] = source.FetchPartition{
				TopicPartition: tp, TopicID: p.topic.ID, Offset: w.log.LogEnd, CurrentEpoch: f.epoch, LastEpoch: w.lastEpoch,
				MaxBytes: fetchBytes,
			}
			if !w.isAccepted {
				delete(r.asked, tp) // only a partition that is sent again gets a verdict
			}
		}
	}
	t.mu.Unlock()
	if held > heldBytes {
		return false
	}
	for tp := range r.asked {
		if _, isWanted := wanted[tp]; !isWanted {
			r.session.Remove(tp)
		}
	}
	for tp, p := range wanted {
		if r.asked[tp] != p {
			r.session.Set(p)
		}
	}
	r.asked = wanted
	return len(wanted) > 0
}

// take extends the windows, and returns the partitions that the standby has no longer or not yet.
func (r *reader) take(response *source.FetchAnswer) (outOfRange []source.OffsetQuery, hasFailed bool) {
	t := r.guest.table
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.announce()
	for _, got := range response.Partitions {
		p := t.partitions[got.TopicPartition]
		if p == nil || p.feed.window == nil || p.feed.window.log.LogEnd != got.Asked.Offset ||
			p.feed.window.lastEpoch != got.Asked.LastEpoch {
			continue
		}
		f, w, err := &p.feed, p.feed.window, got.Err
		f.obstacle = takeover.Obstacle{}
		switch {
		case got.Diverging != nil && f.follows && f.awaitsOrders(logEnd{got.Asked.Offset, got.Asked.LastEpoch}, time.Now()):
			f.forget()
			err = errors.New("the log has been truncated")
		case got.Diverging != nil:
			f.obstacle = takeover.Obstacle{Halt: meta.HaltMismatch, Text: fmt.Sprintf(
				"Kafka's log up to offset %d in epoch %d is not a part of the one here; abort the return and start another",
				got.Asked.Offset, got.Asked.LastEpoch)}
		case got.Code == errcode.OffsetOutOfRange:
			outOfRange = append(outOfRange, source.OffsetQuery{TopicPartition: p.name, CurrentEpoch: f.epoch, Timestamp: source.Earliest})
		case got.Code != errcode.None:
			err = source.Rejection("Fetch", got.Code, nil)
		case err == nil:
			w.isAccepted, w.log.HighWatermark = true, max(w.log.HighWatermark, got.HighWatermark)
			err = w.extend(got.Records)
			if f.follows {
				f.start = max(f.start, got.LogStart)
			}
		}
		if err != nil {
			f.obstacle.Text, hasFailed = "the guest cannot read it here: "+err.Error(), true
		}
	}
	return outOfRange, hasFailed
}

func (r *reader) findStarts(ctx context.Context, queries []source.OffsetQuery) error {
	if len(queries) == 0 {
		return nil
	}
	starts, err := r.guest.standby.Records.ListOffsets(ctx, r.session.Broker(), queries)
	t := r.guest.table
	t.mu.Lock()
	defer t.mu.Unlock()
	for tp, start := range starts {
		p := t.partitions[tp]
		if p == nil || start.Code != errcode.None {
			continue
		}
		p.feed.start = max(p.feed.start, start.Offset)
		if asked := r.asked[tp].Offset; asked >= start.Offset {
			p.feed.obstacle.Text = fmt.Sprintf("Kafka's log ends at offset %d, beyond the one here", asked)
		}
	}
	t.announce()
	return err
}
