package asguest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkaadmin/guestreplicas"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

const (
	// rehearsalTime bounds a takeover and hand-back of empty partitions, which usually take a second or two.
	rehearsalTime = 30 * time.Second
	// rehearsedEpoch is above what the guest's election reaches, so that it has to raise the leader epoch too.
	rehearsedEpoch = 4
)

// rehearsalStem returns the topic whose name begins that of a return's rehearsal, or "" if none is due.
func rehearsalStem(ret *meta.Return) string {
	for i := 0; i < len(ret.Topics) && !ret.Prepared; i++ {
		if name := ret.Topics[i].Name; !outcome.Accepted(ret.Accepted).Has(outcome.Unrehearsed, name) {
			return name
		}
	}
	return ""
}

func (d *Return) rehearsal() kafkaadmin.GuestRehearsal {
	return kafkaadmin.GuestRehearsal{Kafka: d.Kafka, ID: d.Ret.ID}
}

// rehearseTakeover has the guest that is running take a temporary topic through its steps, unless the real takeover has begun.
// Nothing is stored, so a guest that replaces it in time rehearses too.
func (d *Return) rehearseTakeover(ctx context.Context) error {
	guest := d.desk.newest().BrokerEpoch
	if d.Mirror.Return.Prepared || d.rehearsedBy == guest {
		return nil
	}
	d.rehearsedBy = 0
	if err := d.removeLeftRehearsals(ctx); err != nil {
		return err
	}
	at, err := d.Kafka.Assignments(ctx, tasks.TopicsOf(d.Parts))
	stem := rehearsalStem(d.Mirror.Return)
	if err != nil || stem == "" || hasTakeoverBegun(at) {
		return err
	}
	before, err := d.Kafka.Metadata(ctx, []string{})
	if err != nil {
		return err
	}
	topic, err := d.createRehearsal(ctx, stem, before)
	if err != nil {
		return err
	}
	failure := d.takeAndHandBack(ctx, topic)
	if err := d.removeOwnRehearsal(ctx); err != nil {
		return err
	}
	if failure != nil {
		return d.explain(ctx, failure, guest, before.Brokers)
	}
	d.rehearsedBy = guest
	return nil
}

// hasTakeoverBegun ignores a new partition that Kafka has only placed on the guest.
func hasTakeoverBegun(at source.Assignments) bool {
	for _, l := range at.Partitions {
		if l.Epoch > 0 && l.Leader == takeover.Guest || guestreplicas.StateOf(l).IsTaken() {
			return true
		}
	}
	return false
}

// createRehearsal returns the first orders for the topic.
func (d *Return) createRehearsal(ctx context.Context, stem string, md *source.Metadata) (orders takeover.TopicOrders, _ error) {
	topic, err := d.rehearsal().Topic(ctx, stem, md.Brokers)
	if err != nil {
		return orders, err
	}
	denied, err := d.rehearsal().Check(ctx, md.Controller, topic)
	if len(denied) > 0 {
		return orders, cannotRehearse(fmt.Errorf("the user (see --admin-config) lacks %s on topic %s", denied[0], topic.Name))
	}
	if err == nil {
		created := d.Kafka.CreateTopics(ctx, md.Controller, []source.NewTopic{topic}, false)[0]
		orders.Name, orders.KafkaID, err = topic.Name, created.ID, created.Err
	}
	// A policy that expects a partition count throws an exception. Before Kafka 4.2.1, each attempt makes the controller resign.
	code := source.CodeOf(err)
	if kafkaadmin.IsRefusal(err) || code == errcode.UnknownServerError || code == errcode.InvalidReplicationFactor {
		return orders, cannotRehearse(err)
	}
	orders.Partitions = slices.Repeat([]takeover.Order{{Goal: takeover.Take, Epoch: rehearsedEpoch}}, len(topic.Placement))
	return orders, err
}

func cannotRehearse(cause error) error {
	return halts.Errorf(meta.HaltRehearsal, "no topic has gone offline, because the guest cannot rehearse: %w. "+
		"Change that at Kafka, or add --accept %s", cause, outcome.Unrehearsed)
}

// takeAndHandBack gives the orders that a returned topic gets, apart from Feed.
func (d *Return) takeAndHandBack(ctx context.Context, topic takeover.TopicOrders) error {
	ctx, cancel := clock.WithTimeout(ctx, rehearsalTime)
	defer cancel()
	defer d.desk.rehearse(nil)
	parts := make([]tasks.Part, len(topic.Partitions))
	for n := range parts {
		parts[n].TopicPartition = types.TopicPartition{Topic: topic.Name, Partition: int32(n)}
	}
	d.desk.rehearse(&topic)
	proofs, err := d.awaitProofs(ctx, parts, map[string]types.TopicID{topic.Name: topic.KafkaID})
	if err != nil {
		return fmt.Errorf("it has not taken over %s: %w", topic.Name, err)
	}
	handBack := takeover.TopicOrders{Name: topic.Name, KafkaID: topic.KafkaID}
	for _, p := range parts {
		handBack.Partitions = append(handBack.Partitions, takeover.Order{Goal: takeover.HandBack, Proof: proofs[p.TopicPartition]})
	}
	d.desk.rehearse(&handBack)
	err = d.await(ctx, func(r report) verdict {
		at, err := d.Kafka.Assignments(ctx, []string{topic.Name})
		var sum tally
		for _, p := range parts {
			l := at.Partitions[p.TopicPartition]
			isKafkas := guestreplicas.IsLedByKafka(l) && !slices.Contains(l.Replicas, takeover.Guest)
			isBack := l.Epoch > proofs[p.TopicPartition].Epoch && isKafkas
			sum.add(p.TopicPartition, isBack, r.topic(topic.Name, topic.KafkaID).Obstacles[p.Partition])
		}
		v := sum.verdict()
		v.obstacle = cmp.Or(err, v.obstacle)
		return v
	})
	if err != nil {
		return fmt.Errorf("it has not handed back %s: %w", topic.Name, err)
	}
	return nil
}

// explain halts the return, unless the guest or one of Kafka's brokers has started or stopped during the rehearsal.
func (d *Return) explain(ctx context.Context, failure error, guest types.BrokerEpoch, brokers []source.Broker) error {
	now, err := d.Kafka.Metadata(ctx, []string{})
	if err != nil {
		return err
	}
	hasStopped := func(b source.Broker) bool { return !slices.Contains(now.Brokers, b) }
	if !d.isGuestWorking(ctx) || d.desk.newest().BrokerEpoch != guest || slices.ContainsFunc(brokers, hasStopped) {
		return fmt.Errorf("the guest's rehearsal is repeated, because %v", failure)
	}
	return halts.Errorf(meta.HaltRehearsal, "no topic has gone offline. The guest has failed its rehearsal, because %v", failure)
}

func (d *Return) removeOwnRehearsal(ctx context.Context) error {
	return d.rehearsal().Remove(ctx, d.isOwnRehearsal)
}

func (d *Return) removeInterruptedRehearsal(ctx context.Context) error {
	if d.Mirror.Return.Prepared {
		return nil
	}
	return d.removeOwnRehearsal(ctx)
}

func (d *Return) isOwnRehearsal(topic string) bool {
	return strings.HasSuffix(topic, d.rehearsal().Ending())
}

// removeLeftRehearsals also deletes the topics of other returns, if the user may. Kafka admits one guest at a time, so none of
// them is in use.
func (d *Return) removeLeftRehearsals(ctx context.Context) error {
	err := d.rehearsal().Remove(ctx, func(topic string) bool { return !d.isOwnRehearsal(topic) })
	if err != nil && !kafkaadmin.IsRefusal(err) {
		return err
	}
	return d.removeOwnRehearsal(ctx)
}
