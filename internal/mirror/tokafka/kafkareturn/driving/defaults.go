package driving

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// carryDefaults sets the plan's defaults on Kafka's brokers, and then removes the topic settings that have stood in for
// them, so the values in force never change. If Kafka rejects either step, the topics keep those settings.
func (d *returnDriver) carryDefaults(ctx context.Context) (carried bool, err error) {
	if len(d.ret.Defaults) == 0 {
		return false, nil
	}
	view, err := kafkastate.ReadView(ctx, d.kafka, tasks.TopicsOf(d.parts))
	if err != nil {
		return false, err
	}
	overridden, err := d.isOverridden(ctx, view)
	if err != nil {
		return false, err
	}
	removed := source.ConfigValues{}
	for _, t := range d.ret.Topics {
		at := view.Topics[t.Name]
		if at == nil || at.ID != t.KafkaID {
			continue
		}
		if overridden || slices.ContainsFunc(at.Partitions, func(p source.Partition) bool { return p.HasOffline }) {
			d.shown.remarks.add("The returned topics keep the changed defaults as their own settings, " +
				"because one of Kafka's brokers is down or has other values of its own.")
			return false, nil
		}
		removed[t.Name] = map[string]*string{}
		for _, key := range t.Defaulted {
			removed[t.Name][key] = nil
		}
	}
	err = d.configure(ctx, view, source.ConfigValues{source.AllBrokers: writeback.Values(d.ret.Defaults, writeback.After)})
	if err == nil {
		err = d.configure(ctx, view, removed)
	}
	if !kafkaadmin.IsRefusal(err) {
		return err == nil, err
	}
	d.shown.remarks.add(fmt.Sprintf("The returned topics have the changed defaults as their own settings, "+
		"because Kafka rejects the change: %v.", err))
	return false, d.restoreSettings(ctx)
}

// isOverridden reports whether a running broker has a value of its own for one of the plan's defaults, or hides that.
func (d *returnDriver) isOverridden(ctx context.Context, view kafkastate.View) (bool, error) {
	for _, s := range d.ret.Defaults {
		for _, broker := range view.Brokers {
			_, own, err := d.kafka.BrokerConfig(ctx, broker.ID, s.Key)
			if own || kafkaadmin.IsRefusal(err) {
				return true, nil
			}
			if err != nil {
				return false, err
			}
		}
	}
	return false, nil
}
