package sourcerestore

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/protocol/source"
)

// finish gives the topics their final settings or, for an abort, the earlier ones.
func (d *driver) finish(ctx context.Context, stage writeback.Stage) error {
	topics := d.Ret.ToSource.Finish
	if len(topics) == 0 {
		return nil
	}
	view, err := kafkastate.ReadView(ctx, d.Kafka, planrecord.UnfinishedNames(topics))
	if err != nil {
		return err
	}
	values, stale := source.ConfigValues{}, map[string][]string{}
	for _, t := range topics {
		if at := view.Topics[t.Name]; at == nil || at.ID != t.KafkaID {
			return halts.Outdatedf("topic %s has been deleted at the source; abort, and preview again", t.Name)
		}
		values[t.Name] = map[string]*string{}
		for _, s := range t.Settings {
			if writeback.IsStale(s) {
				stale[t.Name] = append(stale[t.Name], s.Key)
			} else {
				values[t.Name][s.Key] = writeback.Value(s, stage)
			}
		}
	}
	refused, err := kafkaadmin.ClearStale(ctx, d.Kafka, view.Brokers, stale)
	if len(refused) > 0 {
		return halts.Errorf(meta.HaltRefused, "the source refuses to change the settings of %s", phrase.Names(refused))
	}
	if err != nil {
		return err
	}
	return kafkaadmin.ApplyFinal(ctx, d.Kafka, view.Brokers, values)
}
