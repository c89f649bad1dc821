package guest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tidemark/internal/broker/ids"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkaadmin/guestreplicas"
	"tidemark/internal/protocol/kraft"
	"tidemark/internal/protocol/source"
)

// heartbeatInterval is half of a Kafka broker's default.
const heartbeatInterval = time.Second

// membership keeps the guest registered for as long as the standby wants it.
type membership struct {
	guest      *Guest
	controller *kraft.Controller
	// epoch is that of the registration, or 0.
	epoch       types.BrokerEpoch
	incarnation [16]byte
	// mayHaveOthers is set from a registration until the guest has left, and no other topic has a replica on it.
	mayHaveOthers bool
}

// registration describes one of the temporary brokers. Its directory stays the same, or Kafka would take its replicas for lost.
func (g *Guest) registration(id types.BrokerID, incarnation [16]byte) kraft.Registration {
	r := kraft.Registration{ID: id, Rack: g.site.rack, ClusterID: g.clusterID, Incarnation: incarnation}
	for _, e := range g.endpoints {
		r.Listeners = append(r.Listeners, kraft.Listener{Name: e.listener.Name, Protocol: e.protocol, Host: e.host, Port: e.port})
	}
	copy(r.Directory[:], fmt.Sprint("guest-", id))
	return r
}

func (m *membership) renew(ctx context.Context) (time.Duration, error) {
	if !m.guest.table.isWanted() {
		if m.epoch == 0 { // a pause after the unregistration, in which the standby moves the topics that it sees
			return heartbeatInterval, m.releaseOthers(ctx)
		}
		return heartbeatInterval, m.leave(ctx)
	}
	if m.epoch == 0 {
		if err := m.register(ctx); err != nil {
			m.guest.table.setBrokerEpoch(0)
			return 0, err
		}
	}
	isFenced, err := m.controller.Heartbeat(ctx, kraft.Identity{ID: takeover.Guest, Epoch: m.epoch})
	switch {
	case kraft.IsUnregistered(err): // perhaps by the standby, whose next orders say so
		m.forget()
		return heartbeatInterval, nil
	case err != nil:
		return 0, fmt.Errorf("the guest cannot reach Kafka's controller: %w", err)
	case isFenced:
		return ordersInterval, nil
	}
	m.guest.table.setBrokerEpoch(m.epoch)
	return heartbeatInterval, m.amend(ctx)
}

// amend claims the features of an upgraded controller. Kafka enables none that a registered broker lacks.
func (m *membership) amend(ctx context.Context) error {
	isOutdated, err := m.controller.HasNewFeatures(ctx)
	if err != nil || !isOutdated {
		return nil // the next heartbeat reports an unreachable controller
	}
	epoch, err := m.controller.Register(ctx, m.guest.registration(takeover.Guest, m.incarnation))
	if err != nil {
		return fmt.Errorf("the guest cannot amend its registration at Kafka: %w", err)
	}
	m.epoch = epoch // it is another one if the standby has just unregistered the guest
	return nil
}

func (m *membership) register(ctx context.Context) (err error) {
	if m.incarnation == [16]byte{} { // it lets a request whose response was lost be repeated
		m.incarnation = ids.Source(ids.System).FreshTopic()
	}
	m.epoch, err = m.controller.Register(ctx, m.guest.registration(takeover.Guest, m.incarnation))
	if source.CodeOf(err) == errcode.DuplicateBrokerRegistration {
		return errors.New("another guest is running, or Kafka has yet to notice its end")
	}
	if err != nil {
		return fmt.Errorf("the guest cannot register at Kafka: %w", err)
	}
	m.mayHaveOthers = true
	return nil
}

func (m *membership) forget() {
	m.epoch, m.incarnation = 0, [16]byte{}
	m.guest.table.setBrokerEpoch(0)
}

// leave unregisters the guest, unless another one has taken its place. Kafka rejects that if it would change 10,000
// partitions, and after the fence it changes none.
func (m *membership) leave(ctx context.Context) error {
	if m.epoch == 0 {
		return nil
	}
	err := m.controller.Fence(ctx, kraft.Identity{ID: takeover.Guest, Epoch: m.epoch})
	if err == nil {
		err = m.guest.kafka.UnregisterBroker(ctx, takeover.Guest)
	}
	if err != nil && !kraft.IsUnregistered(err) {
		return err
	}
	m.forget()
	return nil
}

// releaseOthers moves the partitions of other topics that Kafka has placed on the guest in its last moments. The standby does
// that only at the end of the return, and only for the topics that its user may describe.
func (m *membership) releaseOthers(ctx context.Context) error {
	if !m.mayHaveOthers {
		return nil
	}
	t := m.guest.table
	isPlanned := func(topic string) bool {
		t.mu.Lock()
		defer t.mu.Unlock()
		return t.isPlanned(topic) || kafkaadmin.IsGuestRehearsal(topic)
	}
	_, err := guestreplicas.GiveBack(ctx, m.guest.kafka, guestreplicas.Scope{Plan: &meta.Return{}, Skips: isPlanned})
	m.mayHaveOthers = err != nil
	return err
}
