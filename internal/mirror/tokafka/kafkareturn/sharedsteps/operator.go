package sharedsteps

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
)

// operatorInterval is how long a topic operator that Kafka gives no sign of gets to show itself.
const operatorInterval = 10 * time.Second

// probed returns the topics at Kafka that the operation will delete.
func (d *Steps) probed(ctx context.Context) (kafkastate.View, []meta.ReturnTopic, error) {
	topics := d.replacing(d.Ret.Topics)
	if len(topics) == 0 {
		return kafkastate.View{}, nil, nil
	}
	view, err := kafkastate.ReadView(ctx, d.Kafka, planrecord.NamesOf(topics))
	return view, slices.DeleteFunc(topics, func(t meta.ReturnTopic) bool { return view.Topics[t.Name] == nil }), err
}

// checkNoOperator halts before a deletion if somebody would revert the settings of the copy. Where no operator is
// likely, only the topics that retention is deleting from are worth the wait.
func (d *Steps) checkNoOperator(ctx context.Context) error {
	if err := d.EndProbe(ctx); err != nil {
		return err
	}
	view, topics, err := d.probed(ctx)
	topics = planrecord.ToRehearse(topics, d.Ret.Accepted)
	if err != nil || len(topics) == 0 {
		return err
	}
	isStrimzi, err := kafkaadmin.IsStrimzi(ctx, d.Kafka, view.Controller)
	if err != nil {
		return err
	}
	interval := kafkaadmin.StrimziInterval
	if !isStrimzi {
		interval = operatorInterval
		spans, err := view.Spans(ctx, d.Kafka, planrecord.NamesOf(topics))
		if err != nil {
			return err
		}
		topics = slices.DeleteFunc(topics, func(t meta.ReturnTopic) bool {
			return !slices.ContainsFunc(spans[t.Name].Starts, func(start types.Offset) bool { return start > 0 })
		})
	}
	if len(topics) == 0 {
		return nil
	}
	names, err := kafkaadmin.NewProbe(d.Kafka, view.Brokers, topics).Eligible(ctx)
	if err != nil || len(names) == 0 {
		return err
	}
	d.probeEnded = false
	if !slices.Equal(names, d.Ret.Probed) {
		if err := d.Update(ctx, func(ret *meta.Return) { ret.Probed = names }); err != nil {
			return err
		}
		return errors.New("the topics to probe have just been recorded") // the next driver continues
	}
	d.Progress.Wait(fmt.Errorf("checking for %s that no topic operator reverts the settings of the copy", interval), false)
	defer d.Progress.Wait(nil, false)
	reverted, err := d.probeOf(view, topics).Run(ctx, interval)
	if err == nil {
		err = d.EndProbe(ctx)
	}
	if err != nil || len(reverted) == 0 {
		return err
	}
	return halts.Errorf(meta.HaltSettings, "nothing was deleted, because somebody reverts the settings of %s at Kafka, "+
		"which could then delete records of the copy. Pause the topic operator and repeat the command, or add --accept %s",
		phrase.Names(reverted), outcome.Unrehearsed)
}

// probeOf returns the probe of those topics that the record lists.
func (d *Steps) probeOf(view kafkastate.View, topics []meta.ReturnTopic) kafkaadmin.Probe {
	topics = slices.DeleteFunc(topics, func(t meta.ReturnTopic) bool { return !planrecord.Has(d.Ret.Probed, t.Name) })
	return kafkaadmin.NewProbe(d.Kafka, view.Brokers, topics)
}

// EndProbe puts back what checkNoOperator has changed, also after an interruption. It leaves the same values
// alone if somebody else has set them at another time.
func (d *Steps) EndProbe(ctx context.Context) error {
	if len(d.Ret.Probed) == 0 || d.probeEnded {
		return nil
	}
	view, topics, err := d.probed(ctx)
	if err != nil {
		return err
	}
	left, err := d.probeOf(view, topics).End(ctx)
	if err != nil {
		return err
	}
	if len(left) > 0 {
		d.Progress.Remarks.Add("Kafka rejects the earlier values of these settings, so they stay lifted: " + phrase.Names(left) + ".")
	}
	d.probeEnded = true
	return nil
}
