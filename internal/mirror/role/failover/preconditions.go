package failover

import (
	"fmt"
	"slices"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
)

// obstacle is a state of this cluster in which a failover cannot give applications all that they need.
type obstacle struct {
	area        verdict.Area
	detail, fix string
}

// Obstacles returns the failing items of `mirror check` for the conditions that a failover tests.
func Obstacles(image *meta.Image, mirror string) (notes []verdict.Note) {
	for _, o := range slices.Concat(missingCoordinators(image), partlyFailedBack(image, mirror, nil)) {
		notes = append(notes, verdict.Note{Area: o.area, Level: verdict.Fail, Detail: o.detail, Fix: o.fix})
	}
	return notes
}

// requireConsistent fails if a consistent failover could not keep its promise, before that changes anything.
func requireConsistent(image *meta.Image, mirror string, topics []string) error {
	if list := partlyFailedBack(image, mirror, topics); len(list) > 0 {
		return fmt.Errorf("%s; nothing was changed: finish the failback with `%s`, or fail over with --no-consistent: %w",
			list[0].detail, list[0].fix, status.ErrState)
	}
	if list := withoutLeader(image, coordinator.OffsetsTopic, groupClients); len(list) > 0 {
		return electionPending{fmt.Errorf("%s; nothing was changed. A failover with --no-consistent makes the topics writable, "+
			"but those groups stay unavailable and transactions may not be whole: %w", list[0].detail, status.ErrState)}
	}
	return nil
}

const groupClients = "consumer groups"

func missingCoordinators(image *meta.Image) []obstacle {
	return slices.Concat(withoutLeader(image, coordinator.OffsetsTopic, groupClients),
		withoutLeader(image, transactions.StateTopic, "transactional producers"))
}

func withoutLeader(image *meta.Image, topic, clients string) []obstacle {
	list := leaderless(image, topic)
	if len(list) == 0 {
		return nil
	}
	names := make([]string, len(list))
	for i, p := range list {
		names[i] = types.TopicPartition{Topic: topic, Partition: p.ID.Number}.String()
	}
	return []obstacle{{area: verdict.Replication, fix: "tidemark cluster status",
		detail: fmt.Sprintf("%s: no leader, so some %s have no coordinator", phrase.Names(names), clients)}}
}

func leaderless(image *meta.Image, topic string) (list []*meta.Partition) {
	t, exists := image.TopicByName(topic)
	if !exists {
		return nil
	}
	for p := range image.PartitionsOf(t.ID) {
		if control.IsLeaderless(image, p) {
			list = append(list, p)
		}
	}
	return list
}

// awaitsCoordinator reports whether a running in-sync replica is about to become a coordinator.
func awaitsCoordinator(image *meta.Image) bool {
	isRunning := func(id types.BrokerID) bool {
		_, registered := image.Broker(id)
		return registered
	}
	list := slices.Concat(leaderless(image, coordinator.OffsetsTopic), leaderless(image, transactions.StateTopic))
	return slices.ContainsFunc(list, func(p *meta.Partition) bool {
		return p.Record != nil && slices.ContainsFunc(p.Record.ISRIDs(), isRunning)
	})
}

// coordinatorFindings says which clients cannot work after a failover.
func coordinatorFindings(image *meta.Image) (notes []note.Note) {
	for _, o := range missingCoordinators(image) {
		notes = append(notes, note.Blocker.Of(status.FindingUnfinished).For(fmt.Sprintf(
			"The failover is not complete: %s. See `%s`, start the missing node, and repeat the command.", o.detail, o.fix))...)
	}
	return notes
}

// partlyFailedBack finds the topics of which a failback has taken only some partitions. It has truncated
// those, while the others still have their parts of the same transactions.
func partlyFailedBack(image *meta.Image, mirror string, topics []string) []obstacle {
	var names []string
	for t := range image.TopicsByName() {
		if host.Selects(topics, t.Record.Name) && isPartlyFailedBack(image, mirror, t.ID) {
			names = append(names, t.Record.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []obstacle{{area: verdict.ExactlyOnce, fix: "tidemark mirror failback " + mirror,
		detail: phrase.Names(names) + ": only some partitions have been failed back, so no consistent point exists"}}
}

func isPartlyFailedBack(image *meta.Image, mirror string, topic types.TopicID) bool {
	var mirrored, promoted []string // generations
	for p := range image.PartitionsOf(topic) {
		switch rec := p.Record; {
		case rec == nil:
		case rec.IsMirror() && rec.Mirror.Name == mirror:
			mirrored = append(mirrored, rec.Mirror.StartID)
		case len(rec.Promotions) > 0:
			promoted = append(promoted, rec.Promotions[len(rec.Promotions)-1].StartID)
		default:
			promoted = append(promoted, "")
		}
	}
	isLeftOut := func(generation string) bool { return !slices.Contains(mirrored, generation) }
	return len(mirrored) > 0 && slices.ContainsFunc(slices.Compact(promoted), isLeftOut)
}
