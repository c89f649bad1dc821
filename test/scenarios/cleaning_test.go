//go:build kafka

package scenarios

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/scenarios/judge"
)

// The keys of the records that show whether the cleaner has run, and of those that roll segments for it.
const (
	probeKey = "probe"
	rollKey  = "roll"
)

// Facts in run.history. A topic's short name follows hasMarkers.
const (
	hasMarkers     = "has markers: "
	markersExpired = "markers expired at the standby"
	abortedHere    = "aborted at Tidemark"
)

func (g *generator) cleanUp() {
	g.add(func(r *run) {
		r.cleanUp()
		r.checkAll("after retention and compaction")
	}, "retention and compaction run")
}

// probe is a value in a compacted partition, followed by its tombstone.
type probe struct {
	load
	offset int64
	// expires is set if the tombstone must disappear as well.
	expires bool
}

// cleanUp returns when retention and compaction have run over everything written so far: on the
// primary, and on the standby if it is following.
func (r *run) cleanUp() {
	// A marker outlives its records by one pass, so it takes a second tombstone's life to expire.
	for pass := range 2 {
		probes := r.writeProbes(pass > 0)
		var topics []string
		for _, p := range probes {
			topics = append(topics, p.topic)
		}
		undo := r.demandCompaction(slices.Compact(topics)...)
		r.awaitCompaction(r.target, probes)
		undo()
		if r.following && len(probes) > 0 && !slices.Contains(r.excluded, "cleanup.policy") {
			r.awaitReady()
			r.awaitCompaction(r.tidemark, probes)
			r.history[markersExpired] = r.history[markersExpired] || pass > 0
		}
	}
	r.awaitRetention(r.target)
}

// demandCompaction makes Tidemark, if it is the primary, compact what it would keep whole for a return. It sets
// max.compaction.lag.ms, which no scenario uses otherwise, until undo is called.
func (r *run) demandCompaction(topics ...string) (undo func()) {
	alter := func(value *string) {
		if r.target != r.tidemark || r.t.Failed() {
			return
		}
		for _, topic := range topics {
			change := setOrRemove("max.compaction.lag.ms", value)
			r.must(alterResult(r.target.client.Admin().AlterTopicConfigs(r.ctx, change, r.name(topic))))
		}
	}
	alter(new("100"))
	return func() { alter(nil) }
}

func (r *run) writeProbes(onlyForMarkers bool) (probes []probe) {
	var values, tombstones []load
	for _, name := range r.target.ledger.Names() {
		t := r.target.ledger[name]
		expires := expiresTombstones(t) && r.target != r.tidemark // it keeps those since a failover
		if !t.HasPolicy("compact") || onlyForMarkers && !(expires && r.history[hasMarkers+short(name)]) {
			continue
		}
		for n, p := range t.Partitions {
			if p.End > 0 && p.StableEnd() == p.End { // the cleaner stops at an open transaction
				l := load{topic: short(name), partition: int32(n), count: 1, keys: probeKey, distinct: 1}
				probes, values = append(probes, probe{l, p.End, expires}), append(values, l)
				l.tombstones = true
				tombstones = append(tombstones, l)
			}
		}
	}
	if len(probes) > 0 {
		r.write(r.target, producerID{library: franzGo}, values...)
		r.write(r.target, producerID{library: franzGo}, tombstones...)
	}
	return probes
}

// awaitCompaction writes to the primary until the probes are gone from a cluster.
// A cleaner works only on closed segments, and only when there are new ones.
func (r *run) awaitCompaction(s *site, probes []probe) {
	left := slices.Clone(probes)
	r.poll("compaction at "+s.name, func() (err error) {
		var rolls []load
		left = slices.DeleteFunc(left, func(p probe) bool {
			log, failed := s.client.Read(r.ctx, r.name(p.topic), p.partition, p.offset)
			if failed == nil && log.StableEnd > p.offset+1 && !log.Has(p.offset) && !(p.expires && log.Has(p.offset+1)) {
				r.cover("event: compaction ran")
				return true
			}
			err = cmp.Or(err, failed, fmt.Errorf("%s-%d still has offset %d or its tombstone: %v", p.topic, p.partition, p.offset, log))
			p.keys = rollKey
			rolls = append(rolls, p.load)
			return false
		})
		if len(rolls) > 0 {
			r.write(r.target, producerID{library: franzGo}, rolls...)
		}
		if s != r.target && len(rolls) > 0 {
			r.acceptGaps()
		}
		return err
	})
}

func expiresQuickly(t *judge.Topic) bool {
	return t.HasPolicy("delete") && t.Settings["retention.ms"] == tightRetentionMs
}

// awaitRetention waits until topics with a tight time limit are empty, and then for a whole
// retention check. An expired record in a topic outside the mirror shows that a check has run.
// The first may have been under way already, so there are two.
func (r *run) awaitRetention(s *site) {
	canary := r.name("canary")
	settings := map[string]*string{"retention.ms": new("3600000"), "message.timestamp.type": new("CreateTime")}
	_, err := s.client.Admin().CreateTopic(r.ctx, 1, 1, settings, canary)
	if !errors.Is(err, kerr.TopicAlreadyExists) {
		r.must(err)
	}
	r.awaitLeaders(s, canary, 1)
	for name, t := range s.ledger {
		for n, p := range t.Partitions {
			if expiresQuickly(t) && p.StableEnd() == p.End {
				r.awaitStart(s, name, int32(n), p.End)
			}
		}
	}
	for range 2 {
		record, err := s.client.ProduceSync(r.ctx, &kgo.Record{Topic: canary, Timestamp: time.Now().Add(-day)}).First()
		r.must(err)
		r.awaitStart(s, canary, 0, record.Offset+1)
	}
	if s == r.tidemark { // a return would report it as left behind
		_, err = s.client.Admin().DeleteTopic(r.ctx, canary)
		r.must(err)
		s.client.PurgeTopicsFromClient(canary)
	}
	for name, t := range s.ledger {
		start, _ := s.client.Start(r.ctx, name, 0)
		r.coverIf(start > t.Partitions[0].Deleted(), "event: retention removed records")
	}
}

func (r *run) awaitStart(s *site, topic string, partition int32, want int64) {
	r.await("retention at "+s.name, func() error {
		start, err := s.client.Start(r.ctx, topic, partition)
		return cmp.Or(err, errorUnless(start >= want, "%s-%d starts at %d, want %d", topic, partition, start, want))
	})
}
