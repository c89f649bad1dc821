package offsetlog

import (
	"context"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/base/fanout"
	"tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

const (
	// requestTimeout is when a silent broker is asked again.
	requestTimeout = 5 * time.Second
	// Leaders are looked up every metadataMaxAge, and after a failure every metadataMinAge.
	metadataMinAge = time.Second
	metadataMaxAge = 30 * time.Second
	deniedRetry    = 10 * time.Second
	suspendedPoll  = 100 * time.Millisecond
	// perPartition lengthens the interval of large mirrors, to bound the load on the source.
	perPartition = 500 * time.Microsecond
)

// sampler records the source's high watermarks. ListOffsets is not subject to fetch quotas.
type sampler struct {
	*Reader
	brokers  []source.Broker
	leaders  map[types.TopicPartition]source.Partition
	lookedUp time.Time
	stale    bool // a partition gave no high watermark

	ends      fanout.Group[types.BrokerID, map[types.TopicPartition]source.OffsetAnswer]
	producers fanout.Group[types.BrokerID, []types.ProducerID]
	// isPending is set if the last round has left out a leader that does not count as silent yet.
	isPending bool
}

func (s *sampler) loop(ctx context.Context) {
	defer s.ends.Stop(ctx)
	defer s.producers.Stop(ctx)
	for wait := time.Duration(0); ; {
		if _, err := clock.Wait(ctx, wait, s.due); err != nil {
			return
		}
		interval := s.o.Mirror.Interval()
		if interval <= 0 {
			wait = suspendedPoll
			continue
		}
		began, partitions := s.o.Mirror.Now(), s.partitions()
		isAdded := s.sample(ctx, partitions)
		s.mu.Lock()
		s.tried = true
		if !s.isPending {
			s.sampledAt = began
		}
		if !isAdded {
			s.fetchedFor = s.sampledAt
		}
		s.mu.Unlock()
		if isAdded {
			s.wakeFetches()
		}
		wait = max(interval, time.Duration(len(partitions))*perPartition)
	}
}

// partitions lists the mirrored partitions to sample: none until transactions are seen.
func (s *sampler) partitions() []types.TopicPartition {
	s.mu.Lock()
	transactional := s.transactional || s.history.Transactional()
	s.mu.Unlock()
	if !transactional && !s.o.Mirror.MayHaveTransactions() {
		return nil
	}
	s.mu.Lock()
	s.transactional = true
	s.mu.Unlock()
	return s.o.Mirror.Partitions()
}

// sample reads all high watermarks, then the undecided transactions, then the watermarks again.
// It reports whether the history has a new sample.
func (s *sampler) sample(ctx context.Context, mirrored []types.TopicPartition) bool {
	lookUp, age := source.SkippingAlso(ctx, s.brokers, s.ends.Busy()), clock.Since(ctx, s.lookedUp)
	refresh := age > metadataMaxAge || s.stale && age > metadataMinAge
	if refresh || len(s.leaders) == 0 && len(mirrored) > 0 {
		s.findLeaders(lookUp, mirrored)
	}
	var rounds []txnhistory.Round
	sent := s.tick(ctx)
	topic, absent := s.findOffsetsTopic(lookUp, refresh)
	if absent { // no group has ever committed, which is the same as one empty partition
		rounds = append(rounds, txnhistory.Round{Sent: sent, Received: s.o.Mirror.Now(), Ends: map[types.TopicPartition]types.Offset{txnhistory.OffsetsPartition(0): 0}})
	}
	queries := s.queries(mirrored, topic)
	last := s.round(ctx, queries)
	var ongoing mirror.Ongoing
	if len(mirrored) > 0 && len(last.Ends) > 0 {
		rounds, ongoing = append(rounds, last), s.ongoing(ctx)
		last = s.round(ctx, queries)
	} else {
		ongoing.Sent = last.Sent
	}
	s.stale = len(last.Ends) < len(mirrored)+len(topic.Partitions)
	if len(rounds) == 0 && len(last.Ends) == 0 {
		return false // an outage must not displace the samples from before it
	}
	s.mu.Lock()
	falls := s.history.Samples.Falls(last)
	s.mu.Unlock()
	if falls && !s.o.Mirror.SourceIntact(lookUp) {
		return false // nor must a source that has lost its state
	}
	s.mu.Lock()
	s.history.Samples.Add(ongoing, append(rounds, last)...)
	s.sourceEnds = last.Ends
	s.mu.Unlock()
	return true
}

func (s *sampler) wakeFetches() {
	clock.Signal(s.sampled)
}

// tick returns a time later than any taken before: within one millisecond there is no order.
func (s *sampler) tick(ctx context.Context) types.Millis {
	_ = clock.Sleep(ctx, time.Millisecond) // if ctx has ended, so does the request that follows
	return s.o.Mirror.Now()
}

// timeoutFor allows more time for a request that names many partitions.
func timeoutFor(partitions int) time.Duration {
	return max(requestTimeout, time.Duration(partitions)*perPartition)
}

func (s *sampler) findLeaders(ctx context.Context, mirrored []types.TopicPartition) {
	ctx, cancel := clock.WithTimeout(ctx, timeoutFor(len(mirrored)))
	defer cancel()
	s.lookedUp = clock.Now(ctx)
	names := make([]string, len(mirrored))
	for i, tp := range mirrored {
		names[i] = tp.Topic
	}
	slices.Sort(names)
	md, err := s.o.Client.Metadata(ctx, slices.Compact(names))
	if err != nil {
		return // the mirror's metadata sync reports it
	}
	s.brokers, s.leaders = md.Brokers, map[types.TopicPartition]source.Partition{}
	for _, t := range md.Topics {
		for _, p := range t.Partitions {
			s.leaders[types.TopicPartition{Topic: t.Name, Partition: p.Partition}] = p
		}
	}
}

// findOffsetsTopic returns the offsets topic, or reports that the source has just said it has none.
// A source that has committed offsets without the topic is hiding it.
func (s *sampler) findOffsetsTopic(ctx context.Context, refresh bool) (topic source.Topic, absent bool) {
	s.mu.Lock()
	topic, deniedAt := s.topic, s.deniedAt
	s.mu.Unlock()
	if len(topic.Partitions) > 0 && !refresh || clock.Since(ctx, deniedAt) < deniedRetry {
		return topic, false
	}
	ctx, cancel := clock.WithTimeout(ctx, requestTimeout)
	defer cancel()
	polled := s.o.Mirror.HasOffsets() // before the request: Kafka creates the topic ahead of the first commit
	md, err := s.o.Client.Metadata(ctx, []string{txnhistory.OffsetsTopic})
	if err != nil || len(md.Topics) != 1 || md.Topics[0].Name != txnhistory.OffsetsTopic {
		return topic, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch t := md.Topics[0]; t.Code {
	case source.CodeTopicAuthorizationFailed:
		s.deny(clock.Now(ctx))
	case source.CodeUnknownTopicOrPartition:
		if absent = s.history.SetAbsent(); absent && (polled || s.hidden) {
			if !s.hidden {
				s.checkpointSoon()
			}
			absent, s.hidden, s.history.Logs = false, true, nil
		}
	case source.CodeNone:
		if len(t.Partitions) > len(s.topic.Partitions) {
			s.advancedAt = s.o.Mirror.Now()
		}
		s.topic, s.hidden = t, false
		s.history.SetPartitions(len(t.Partitions))
	}
	return s.topic, absent
}

func (s *sampler) queries(mirrored []types.TopicPartition, offsets source.Topic) map[types.BrokerID][]source.OffsetQuery {
	out := map[types.BrokerID][]source.OffsetQuery{}
	add := func(tp types.TopicPartition, p source.Partition) {
		out[p.Leader] = append(out[p.Leader], source.OffsetQuery{TopicPartition: tp, CurrentEpoch: p.LeaderEpoch, Timestamp: source.Latest})
	}
	for _, tp := range mirrored {
		if p, ok := s.leaders[tp]; ok {
			add(tp, p)
		}
	}
	for n, p := range offsets.Partitions {
		add(txnhistory.OffsetsPartition(n), p)
	}
	delete(out, types.NoBroker)
	return out
}

// round asks all leaders at once. A partition that fails, or whose leader is late, is missing from the result.
func (s *sampler) round(ctx context.Context, queries map[types.BrokerID][]source.OffsetQuery) txnhistory.Round {
	brokers := slices.Sorted(maps.Keys(queries))
	r := txnhistory.Round{Sent: s.tick(ctx), Ends: map[types.TopicPartition]types.Offset{}}
	list := func(ctx context.Context, id types.BrokerID) (map[types.TopicPartition]source.OffsetAnswer, error) {
		ctx, cancel := clock.WithTimeout(ctx, timeoutFor(len(queries[id])))
		defer cancel()
		return s.o.Client.ListOffsets(ctx, id, queries[id])
	}
	responses := s.ends.Do(ctx, brokers, list)
	r.Received, s.isPending = s.o.Mirror.Now(), responses.IsPending
	for _, broker := range brokers {
		for _, q := range queries[broker] {
			if a, ok := responses.Values[broker][q.TopicPartition]; ok && a.Code == 0 {
				r.Ends[q.TopicPartition] = a.Offset
			}
		}
	}
	return r
}

// ongoing asks all transaction coordinators at once. A failure only means less evidence.
func (s *sampler) ongoing(ctx context.Context) mirror.Ongoing {
	var brokers []types.BrokerID
	for _, b := range s.brokers {
		if !slices.Contains(s.ends.Busy(), b.ID) {
			brokers = append(brokers, b.ID)
		}
	}
	o := mirror.Ongoing{Sent: s.tick(ctx)}
	responses := s.producers.Do(ctx, brokers, func(ctx context.Context, id types.BrokerID) ([]types.ProducerID, error) {
		ctx, cancel := clock.WithTimeout(ctx, requestTimeout)
		defer cancel()
		return s.o.Client.OngoingProducers(ctx, id)
	})
	o.Received = s.o.Mirror.Now()
	for _, id := range brokers {
		o.Producers = append(o.Producers, responses.Values[id]...)
	}
	return o
}
