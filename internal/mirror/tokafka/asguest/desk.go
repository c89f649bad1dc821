package asguest

import (
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
)

// reportLife is the age from which a report no longer shows that a guest is running.
const reportLife = 5 * time.Second

// desk is where the driver of one return and its guest meet. It exists only in the controller's memory.
type desk struct {
	returnID string
	// arrived has a token once there is a new report.
	arrived chan struct{}

	mu     sync.Mutex // guards the following
	latest report
	// newestEpoch is the highest broker epoch that a guest has reported.
	newestEpoch types.BrokerEpoch
	// offered has Kafka's ids of the topics that the guest may take, for as long as the stored return equals offeredIn.
	offered     map[string]types.TopicID
	offeredIn   *meta.Return
	isDismissed bool
	// offeredTo, unless it is 0, is the broker epoch of the only guest that may take them.
	offeredTo types.BrokerEpoch
	// rehearsed has the orders for the topic of a running rehearsal, which are never changed.
	rehearsed *takeover.TopicOrders
	// followed has the highest offsets that all replicas have been reported to have, by Kafka's topic.
	followed map[types.TopicID][]types.Offset
}

// report is a guest's report as it was received. It is never changed.
type report struct {
	takeover.Report
	// sequence counts the reports.
	sequence int64
	at       time.Time
	topics   map[string]*takeover.TopicReport
}

func (r report) isFresh(now time.Time) bool { return r.sequence > 0 && now.Sub(r.at) < reportLife }

// topic returns an empty report unless there is one for that topic of Kafka.
func (r report) topic(name string, kafkaID types.TopicID) *takeover.TopicReport {
	if t := r.topics[name]; t != nil && t.KafkaID == kafkaID {
		return t
	}
	return &takeover.TopicReport{}
}

func newDesk(returnID string) *desk {
	return &desk{returnID: returnID, arrived: make(chan struct{}, 1), followed: map[types.TopicID][]types.Offset{}}
}

// receive ignores a guest that has been replaced, and one that waits to register while another is working.
func (d *desk) receive(r takeover.Report, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	isReplaced := r.BrokerEpoch > 0 && r.BrokerEpoch < d.newestEpoch
	isSecond := r.BrokerEpoch <= 0 && d.latest.BrokerEpoch > 0 && d.latest.isFresh(now)
	if r.Return != d.returnID || isReplaced || isSecond {
		return
	}
	d.newestEpoch = max(d.newestEpoch, r.BrokerEpoch)
	d.latest = report{Report: r, sequence: d.latest.sequence + 1, at: now, topics: map[string]*takeover.TopicReport{}}
	followed := map[types.TopicID][]types.Offset{}
	for i, t := range r.Topics {
		d.latest.topics[t.Name] = &r.Topics[i]
		offsets := make([]types.Offset, len(t.Copied))
		copy(offsets, d.followed[t.KafkaID])
		for n, copied := range t.Copied {
			offsets[n] = max(offsets[n], copied)
		}
		followed[t.KafkaID] = offsets
	}
	if len(followed) > 0 { // a guest that starts or leaves reports no topics
		d.followed = followed
	}
	clock.Signal(d.arrived)
}

func (d *desk) newest() report {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.latest
}

// isKeptOut reports whether guests have reported, and none of them has been registered.
func (d *desk) isKeptOut() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.latest.sequence > 0 && d.newestEpoch <= 0
}

// followedTo returns the offset up to which Kafka is known to have a partition's records, or 0.
func (d *desk) followedTo(kafkaID types.TopicID, partition int32) types.Offset {
	d.mu.Lock()
	defer d.mu.Unlock()
	if offsets := d.followed[kafkaID]; int(partition) < len(offsets) {
		return offsets[partition]
	}
	return 0
}

// offer lets the guest take the unproved partitions of some topics, until the stored return changes. The driver stores the
// proofs with its next change, so the guest goes from Take to Feed without a gap.
func (d *desk) offer(stored *meta.Return, kafkaIDs map[string]types.TopicID, to types.BrokerEpoch) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.offeredIn, d.offered, d.offeredTo = stored, kafkaIDs, to
}

func (d *desk) withdrawOffer() { d.offer(nil, nil, 0) }

// rehearse replaces the orders for the rehearsal's topic. With nil, there are none.
func (d *desk) rehearse(topic *takeover.TopicOrders) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rehearsed = topic
}

// addRehearsal adds those orders to the plan's.
func (d *desk) addRehearsal(orders *takeover.Orders) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.rehearsed != nil {
		orders.Topics = append(orders.Topics, *d.rehearsed)
		slices.SortFunc(orders.Topics, func(a, b takeover.TopicOrders) int { return strings.Compare(a.Name, b.Name) })
	}
}

// dismiss tells the guest to leave.
func (d *desk) dismiss() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isDismissed = true
}

// standing returns what the driver has added to a version of the stored return, for the guest with a broker epoch.
func (d *desk) standing(stored *meta.Return, guest types.BrokerEpoch) (offered map[string]types.TopicID, isDismissed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	isForOther := d.offeredTo != 0 && d.offeredTo != guest
	if d.offeredIn != nil && !isForOther && reflect.DeepEqual(stored, d.offeredIn) {
		offered = d.offered
	}
	return offered, d.isDismissed
}
