package kafkaadmin

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/source"
)

// rehearsedReplicas is the replication factor that Kafka's policy is most likely to allow.
const rehearsedReplicas = 3

var guestRehearsalEnding = regexp.MustCompile(regexp.QuoteMeta(mirrorconfig.RehearsalInfix) + "guest[0-9a-f]{4}$")

// GuestRehearsal manages the empty topic that a guest takes over before any of the user's.
type GuestRehearsal struct {
	Kafka source.Writer
	// ID is that of the return.
	ID string
}

// IsGuestRehearsal reports whether a topic is that of any return's rehearsal with a guest.
func IsGuestRehearsal(topic string) bool { return guestRehearsalEnding.MatchString(topic) }

// Ending ends the topic's name, whichever returned topic begins it.
func (r GuestRehearsal) Ending() string { return r.name("") }

func (r GuestRehearsal) name(stem string) string {
	sum := sha256.Sum256([]byte(r.ID))
	return fmt.Sprintf("%sguest%x", Prefix(stem), sum[:2])
}

// Topic describes a topic with a replica on each of some brokers, apart from those that are cordoned. stem is a returned topic.
func (r GuestRehearsal) Topic(ctx context.Context, stem string, running []source.Broker) (source.NewTopic, error) {
	isCordoned := make([]bool, len(running))
	err := source.Overlap(ctx, len(running), source.RequestsAtOnce, func(i int) error {
		dirs, _ := r.Kafka.LogDirs(ctx, running[i].ID, nil) // Kafka rejects the topic if that has hidden a cordon
		isCordoned[i] = len(dirs) > 0 && !slices.ContainsFunc(dirs, func(d source.LogDir) bool { return !d.IsCordoned })
		return nil
	})
	var brokers []types.BrokerID
	for i, b := range running {
		if !isCordoned[i] {
			brokers = append(brokers, b.ID)
		}
	}
	if len(running) == 0 {
		return source.NewTopic{}, errors.New("no broker is running at Kafka")
	}
	if len(brokers) == 0 { // Kafka's rejection says why
		brokers = []types.BrokerID{running[0].ID}
	}
	placement := covering(brokers)
	return source.NewTopic{
		Name: r.name(stem), Partitions: int32(len(placement)), Replicas: int16(len(placement[0])), Placement: placement,
	}, err
}

// covering returns the fewest assignments of equal size that name every broker.
func covering(brokers []types.BrokerID) (placement [][]types.BrokerID) {
	twice := slices.Concat(brokers, brokers)
	for first := 0; first < len(brokers); first += rehearsedReplicas {
		placement = append(placement, twice[first:first+min(rehearsedReplicas, len(brokers))])
	}
	return placement
}

// Check returns what the user lacks on the topic. Otherwise it fails if Kafka would not create or delete it. It changes nothing.
func (r GuestRehearsal) Check(ctx context.Context, controller types.BrokerID, t source.NewTopic) (denied []acl.Operation, _ error) {
	access, err := r.Kafka.TopicAccess(ctx, []string{t.Name})
	if err != nil {
		return nil, err
	}
	t.Placement = nil // with it, a policy gets no counts, and one that fails on that can make Kafka's controller resign
	_, err = r.Kafka.ValidateTopic(ctx, controller, t)
	if source.CodeOf(err) == errcode.TopicAuthorizationFailed {
		denied = append(denied, acl.Create)
	}
	if !access[t.Name].Allows(int8(acl.Delete)) {
		denied = append(denied, acl.Delete)
	}
	switch {
	case len(denied) > 0:
		return denied, nil
	case err != nil && source.CodeOf(err) != errcode.TopicAlreadyExists: // a running return may have it
		return nil, err
	}
	return nil, Rehearsal{Kafka: r.Kafka, ID: r.ID}.CheckDeletion(ctx, controller)
}

// Remove deletes the topics of guests' rehearsals that a function selects, and waits until Kafka no longer lists them.
func (r GuestRehearsal) Remove(ctx context.Context, selects func(topic string) bool) error {
	return Rehearsal{Kafka: r.Kafka}.removeListed(ctx, nil, func(topic string) bool { return IsGuestRehearsal(topic) && selects(topic) })
}
