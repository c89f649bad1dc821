package sourcehealth

import (
	"context"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// internalTopics are those without which groups cannot commit offsets, or producers transactions.
var internalTopics = []string{"__consumer_offsets", "__transaction_state"}

// topicsPerRequest bounds one DescribeConfigs request.
const topicsPerRequest = 2000

// topic is one at the source, as last listed.
type topic struct {
	partitions []partition
	// minInSync is 0 while it is unknown. It is read only while a replica is out of sync.
	minInSync         int
	isUnderReplicated bool
	nextReadAt        types.Millis
}

type partition struct {
	leader           types.BrokerID
	inSync, replicas int16
	// outage is the kind of outage that the listing shows, or empty.
	outage string
	since  types.Millis
}

// seeTopics needs the lock.
func (w *Watcher) seeTopics(listed []source.Topic, isComplete bool, now types.Millis) {
	known := w.topics
	if isComplete {
		w.topics = make(map[string]*topic, len(listed))
	}
	for i := range listed {
		name := listed[i].Name
		if listed[i].Code != source.CodeNone {
			delete(w.topics, name)
			continue
		}
		t := known[name]
		if t == nil || len(t.partitions) != len(listed[i].Partitions) {
			t = &topic{partitions: make([]partition, len(listed[i].Partitions))}
		}
		for n, at := range listed[i].Partitions {
			p := &t.partitions[n]
			p.leader, p.inSync, p.replicas = at.Leader, at.InSync, at.Replicas
		}
		t.assess(now)
		w.topics[name] = t
	}
}

// assess updates the partitions' outages after a change of their leaders, their replicas or min.insync.replicas.
func (t *topic) assess(now types.Millis) {
	t.isUnderReplicated = false
	for i := range t.partitions {
		p := &t.partitions[i]
		outage := ""
		switch {
		case p.leader == types.NoBroker:
			outage = status.OutageNoLeader
		case p.inSync < p.replicas: // Kafka limits min.insync.replicas to the number of replicas
			t.isUnderReplicated = true
			if int(p.inSync) < t.minInSync {
				outage = status.OutageUnderMinISR
			}
		}
		if outage != p.outage {
			p.outage, p.since = outage, now
		}
	}
	if !t.isUnderReplicated {
		t.minInSync = 0
	}
}

// readMinInSync reads the setting of the topics that could be below it.
func (w *Watcher) readMinInSync(ctx context.Context) {
	brokers := w.responsive()
	if len(brokers) == 0 {
		return
	}
	ctx, cancel := clock.WithTimeout(ctx, pingTimeout)
	defer cancel()
	for names := range slices.Chunk(w.underReplicated(), topicsPerRequest) {
		values, err := w.Client.MinInSync(ctx, brokers[0].ID, names)
		if err != nil {
			return // the pings report a broker that has failed
		}
		w.setMinInSync(names, values)
	}
}

func (w *Watcher) underReplicated() (names []string) {
	now := w.Now()
	w.mu.Lock()
	for name, t := range w.topics {
		if t.isUnderReplicated && now >= t.nextReadAt {
			names = append(names, name)
		}
	}
	w.mu.Unlock()
	return slices.DeleteFunc(names, func(name string) bool {
		return !slices.Contains(internalTopics, name) && !w.IsMirrored(name)
	})
}

func (w *Watcher) setMinInSync(asked []string, values map[string]int) {
	now := w.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, name := range asked {
		t := w.topics[name]
		if t == nil {
			continue
		}
		t.minInSync = values[name]
		if t.minInSync == 0 {
			t.nextReadAt = now + deniedPause
		}
		t.assess(now)
	}
}

// outageOf needs the lock. It returns nil for a healthy partition.
func (w *Watcher) outageOf(p partition, now types.Millis) *status.Outage {
	if b := w.brokers[p.leader]; b != nil && b.isSilent(now) {
		return &status.Outage{Kind: status.OutageUnresponsive, Since: b.waitingSince}
	}
	if p.outage == "" {
		return nil
	}
	return &status.Outage{Kind: p.outage, Since: p.since}
}

// Partition returns a partition's outage at the source, or nil if none is known.
func (w *Watcher) Partition(name string, number int32) *status.Outage {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	t := w.topics[name]
	if t == nil || int(number) >= len(t.partitions) {
		return nil
	}
	return w.outageOf(t.partitions[number], w.Now())
}

// internalOutages needs the lock. It returns at most one outage of each kind.
func (w *Watcher) internalOutages(now types.Millis) (list []status.Outage) {
	for _, name := range internalTopics {
		t := w.topics[name]
		if t == nil {
			continue
		}
		for _, p := range t.partitions {
			found := w.outageOf(p, now)
			if found == nil {
				continue
			}
			at := slices.IndexFunc(list, func(o status.Outage) bool { return o.Kind == found.Kind })
			if at < 0 {
				at = len(list)
				list = append(list, *found)
			}
			list[at].Internal++
			list[at].Since = min(list[at].Since, found.Since)
		}
	}
	return list
}
