package driving

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// carryDefaults sets the plan's defaults on Kafka's brokers, removes the brokers' own values, and then the topic settings
// that have stood in for the defaults. So the returned topics' values never change. If Kafka rejects a step, the topics
// keep those settings.
func (d *returnDriver) carryDefaults(ctx context.Context) (carried bool, err error) {
	if len(d.Ret.Defaults) == 0 {
		return false, nil
	}
	view, err := kafkastate.ReadView(ctx, d.Kafka, tasks.TopicsOf(d.Parts))
	if err != nil {
		return false, err
	}
	own, replaceable, err := d.readOwnValues(ctx, view)
	if err != nil {
		return false, err
	}
	if !replaceable || hasOfflineReplica(view) {
		d.Progress.Remarks.Add("The returned topics keep the defaults as their own settings, " +
			"because one of Kafka's brokers is down, hides its values or keeps records longer.")
		return false, nil
	}
	affectsOthers, err := d.defaultsAffectOthers(ctx)
	if err != nil {
		return false, err
	}
	if affectsOthers {
		d.Progress.Remarks.Add("The returned topics keep the defaults as their own settings, because Kafka now has other topics.")
		return false, nil
	}
	removed := source.ConfigValues{}
	for _, t := range d.Ret.Topics {
		at := view.Topics[t.Name]
		if at == nil || at.ID != t.KafkaID {
			continue
		}
		removed[t.Name] = map[string]*string{}
		for _, key := range t.Defaulted {
			removed[t.Name][key] = nil
		}
	}
	err = d.Configure(ctx, view, source.ConfigValues{source.AllBrokers: writeback.Values(d.Ret.Defaults, writeback.After)})
	for i := 0; i < len(own) && err == nil; i++ {
		err = own[i].Remove(ctx, d.Kafka, d.Ret.Defaults[i].Key)
	}
	if err == nil {
		err = d.Configure(ctx, view, removed)
	}
	if !kafkaadmin.IsRefusal(err) {
		return err == nil, err
	}
	d.Progress.Remarks.Add(fmt.Sprintf("The returned topics have the defaults as their own settings, "+
		"because Kafka rejects the change, or a part of it. Check its brokers' values: %v.", err))
	return false, d.RestoreSettings(ctx)
}

// defaultsAffectOthers reports whether a default that only the lost source had would reach a topic that is not returned.
func (d *returnDriver) defaultsAffectOthers(ctx context.Context) (bool, error) {
	isSources := func(s meta.ReturnSetting) bool { return !slices.Contains(d.Mirror.CurrentStay().Defaults, s.Key) }
	if d.Ret.ClusterID == d.Mirror.SourceClusterID || !slices.ContainsFunc(d.Ret.Defaults, isSources) {
		return false, nil
	}
	return kafkaadmin.MayHaveOtherTopics(ctx, d.Kafka, slices.Sorted(slices.Values(tasks.TopicsOf(d.Parts))))
}

func hasOfflineReplica(view kafkastate.View) bool {
	for _, topic := range view.Topics {
		if topic != nil && slices.ContainsFunc(topic.Partitions, func(p source.Partition) bool { return p.HasOffline }) {
			return true
		}
	}
	return false
}

// readOwnValues returns the brokers' own values for each of the plan's defaults. They are not replaceable if Kafka hides
// them, or if a default would delete records sooner than a broker does.
func (d *returnDriver) readOwnValues(ctx context.Context, view kafkastate.View) (all []kafkaadmin.OwnValues, replaceable bool, err error) {
	for _, s := range d.Ret.Defaults {
		own, err := kafkaadmin.ReadOwnValues(ctx, d.Kafka, view.Brokers, s.Key)
		deletesSooner := false
		if err == nil {
			deletesSooner, err = kafkaadmin.DeletesSooner(ctx, d.Kafka, s.Key, s.After)
		}
		if kafkaadmin.IsRefusal(err) {
			return nil, false, nil
		}
		if err != nil || deletesSooner {
			return nil, false, err
		}
		all = append(all, own)
	}
	return all, true, nil
}
