package truncation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// Service is a node's part in truncations.
type Service struct {
	env   *host.Env
	peers *peer.Router
	// saving serializes the vault's entries of one partition, which Kafka's brokers may upload at once.
	saving [64]sync.Mutex
}

// New returns the service and registers its operations.
func New(env *host.Env, peers *peer.Router) *Service {
	svc := &Service{env: env, peers: peers}
	opCompare.Handle(peers, svc.serveCompare)
	opSaved.Handle(peers, svc.serveSaved)
	return svc
}

func mirrorIn(image *meta.Image, name string) (*meta.MirrorRecord, error) {
	e, ok := image.Mirror(name)
	if !ok {
		return nil, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	return e.Record, nil
}

// admit returns a mirror's record if the brokers of a cluster may be truncated for it.
func admit(image *meta.Image, name, clusterID string) (*meta.MirrorRecord, error) {
	rec, err := mirrorIn(image, name)
	switch {
	case err != nil:
		return nil, err
	case clusterID != rec.SourceClusterID:
		return nil, fmt.Errorf("the log directories belong to cluster %q, and the source of mirror %s is %q: %w",
			clusterID, name, rec.SourceClusterID, status.ErrState)
	}
	if err := host.NotReturning(rec); err != nil {
		return nil, err
	}
	if rec.Want == meta.WantStopped { // its topics may all have been deleted since
		return rec, nil
	}
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if promotionFrom(p.Record, rec) != nil {
				return rec, nil
			}
		}
	}
	return nil, fmt.Errorf("mirror %s has not failed over, so Kafka is the primary and has no records to remove: %w",
		name, status.ErrState)
}

// promotionFrom returns the promotion with which a writable partition has left a mirror's source, or nil. A log that was
// taken back from a cutover has none, because its leader epochs say nothing about Kafka's.
func promotionFrom(rec *meta.PartitionRecord, mirror *meta.MirrorRecord) *meta.PromotionRecord {
	last := rec.LastPromotion()
	if last != nil && rec.Writable && last.SourceClusterID == mirror.SourceClusterID && last.CutoverAt == 0 {
		return last
	}
	return nil
}

// partition is a local partition that has been failed over.
type partition struct {
	topic     *meta.Topic
	record    *meta.PartitionRecord
	promotion *meta.PromotionRecord
}

func findPartition(image *meta.Image, mirror *meta.MirrorRecord, topic string, number int32) (p partition, found bool) {
	if p.topic, found = image.TopicByName(topic); !found {
		return p, false
	}
	p.record, _ = image.Partition(p.topic.ID, number)
	p.promotion = promotionFrom(p.record, mirror)
	return p, p.promotion != nil
}

// awaitsPromotion reports whether a failover of the whole mirror has yet to reach the partition.
func (p partition) awaitsPromotion(mirror *meta.MirrorRecord) bool {
	return mirror.Want == meta.WantStopped && p.record != nil && p.record.IsMirror() && p.record.Mirror.Name == mirror.Name
}

// isMajority reports whether some nodes include most of the partition's replicas.
func (p partition) isMajority(nodes []types.BrokerID) bool {
	among := 0
	for _, replica := range p.record.Replicas {
		if slices.Contains(nodes, replica) {
			among++
		}
	}
	return among > len(p.record.Replicas)/2
}

// Report records that a broker's truncation has begun or finished.
func (svc *Service) Report(ctx context.Context, name string, r status.TruncationReport) (status.TruncationStatus, error) {
	image := svc.env.Node.Image()
	rec, err := admit(image, name, r.ClusterID)
	if err != nil {
		return status.TruncationStatus{}, err
	}
	broker := r.Broker
	broker.At = svc.env.Node.Now()
	for _, earlier := range rec.Truncated {
		if earlier.Broker == broker.Broker {
			keepCompacted(&broker, earlier, func(r meta.LeftReplica) bool {
				p, found := findPartition(image, rec, r.Topic, r.Partition)
				return found && earlier.At >= p.promotion.At
			})
		}
	}
	count := broker.LeftCount
	broker.SetLeft(broker.AllLeft())
	broker.LeftCount = max(broker.LeftCount, count)
	err = svc.env.Update(ctx, name, func(rec *meta.MirrorRecord) error {
		others := slices.DeleteFunc(slices.Clone(rec.Truncated), func(b meta.TruncatedBroker) bool {
			return b.Broker == broker.Broker
		})
		rec.Truncated = append(others, broker)
		slices.SortFunc(rec.Truncated, func(a, b meta.TruncatedBroker) int { return cmp.Compare(a.Broker, b.Broker) })
		return nil
	})
	if err != nil {
		return status.TruncationStatus{}, err
	}
	return svc.Status(name)
}

// keepCompacted adds the replicas that an earlier run has found compacted, if that was since their last failover. Such
// a replica may have dropped its tail as a follower, and still lacks the values that the tail had replaced.
func keepCompacted(report *meta.TruncatedBroker, earlier meta.TruncatedBroker, isCurrent func(meta.LeftReplica) bool) {
	before, now := earlier.AllLeft(), report.AllLeft()
	unrecorded := max(0, report.LeftCount-len(now))
	var all []meta.LeftReplica
	kept := map[types.TopicPartition]bool{}
	for _, r := range before {
		if r.Obstacle == status.ObstacleCompacted && isCurrent(r) {
			all = append(all, r)
			kept[types.TopicPartition{Topic: r.Topic, Partition: r.Partition}] = true
		}
	}
	if len(all) == len(before) { // reports list those first, so the unrecorded ones may be compacted too
		unrecorded = max(unrecorded, earlier.LeftCount-len(before))
	}
	for _, r := range now {
		if !kept[types.TopicPartition{Topic: r.Topic, Partition: r.Partition}] {
			all = append(all, r)
		}
	}
	report.SetLeft(all)
	report.LeftCount += unrecorded
}

// Status lists the brokers that have been truncated since the last failover.
func (svc *Service) Status(name string) (status.TruncationStatus, error) {
	image := svc.env.Node.Image()
	rec, err := mirrorIn(image, name)
	if err != nil {
		return status.TruncationStatus{}, err
	}
	return statusOf(image, rec), nil
}

// Offered returns the status of a mirror's truncation, or nil unless it has failed over from Apache Kafka and may have
// one.
func Offered(image *meta.Image, rec *meta.MirrorRecord) *status.TruncationStatus {
	if rec.Want != meta.WantStopped {
		return nil
	}
	for t := range image.TopicsByName() {
		first, _ := image.Partition(t.ID, 0)
		if promotionFrom(first, rec) == nil {
			continue
		}
		// A third timeline means that the source was a Tidemark cluster, which had taken over from Kafka.
		if n := len(first.Timelines.SinceKafka()); n > 0 && n <= 2 {
			return new(statusOf(image, rec))
		}
	}
	return nil
}

func statusOf(image *meta.Image, rec *meta.MirrorRecord) status.TruncationStatus {
	st := status.TruncationStatus{Mirror: rec.Name, Brokers: Brokers(image, rec), Secured: mirrorconfig.IsSecured(rec)}
	if rec.SourceBrokers != nil {
		st.KnownBrokers = len(rec.SourceBrokers.Addresses)
	}
	st.UnseenReplicas = replicasAtSource(image, rec)
	for _, b := range st.Brokers {
		st.UnseenReplicas = max(0, st.UnseenReplicas-b.Replicas)
	}
	return st
}

// HasUnseenReplicas reports whether the truncations have found fewer replicas than Kafka has of the failed-over partitions.
func HasUnseenReplicas(image *meta.Image, rec *meta.MirrorRecord) bool {
	return statusOf(image, rec).UnseenReplicas > 0
}

// replicasAtSource counts Kafka's replicas of the failed-over partitions, as far as their replication factors are known.
func replicasAtSource(image *meta.Image, rec *meta.MirrorRecord) (count int) {
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if t.Record.Original != nil && promotionFrom(p.Record, rec) != nil && !sourceloss.WasKept(p.Record) {
				count += int(t.Record.Original.Replicas)
			}
		}
	}
	return count
}

// Brokers returns the truncations that are newer than all of a mirror's promotions.
func Brokers(image *meta.Image, rec *meta.MirrorRecord) []meta.TruncatedBroker {
	var failedOverAt types.Millis
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if promotion := promotionFrom(p.Record, rec); promotion != nil {
				failedOverAt = max(failedOverAt, promotion.At)
			}
		}
	}
	return slices.DeleteFunc(append([]meta.TruncatedBroker{}, rec.Truncated...), func(b meta.TruncatedBroker) bool {
		return b.At < failedOverAt
	})
}
