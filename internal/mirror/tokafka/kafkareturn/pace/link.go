package pace

import (
	"context"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/protocol/source"
)

// LinkOf returns what an operation may do at Kafka, and the round trip that its requests have had.
func LinkOf(ctx context.Context, kafka source.Writer, view kafkastate.View, ret *meta.Return) (writeback.Link, error) {
	_, err := kafka.Upload(ctx, view.Controller, 0, 0)
	return writeback.Link{RoundTrip: kafka.RoundTrip(view.Controller).Seconds(), Markers: ret.Markers, Direct: ret.Direct,
		Pipelined: ret.Pipelined}, err
}

// ChooseFillerRecords sets Sparse for those of a topic's partitions that filler records make faster, if Kafka
// allows what they need. A plain topic gets them wherever it can. forecasts are by partition.
func ChooseFillerRecords(ctx context.Context, kafka source.Writer, view kafkastate.View, link writeback.Link,
	id string, t *meta.ReturnTopic, forecasts []writeback.Forecast, isPlain bool) error {
	canBePlain := func(f writeback.Forecast) bool { return isPlain && f.PlainSparse > 0 }
	isFaster := func(f writeback.Forecast) bool { return f.Sparse > 0 && link.CopySparse(f) < link.Copy(f.Work) }
	gains := func(f writeback.Forecast) bool { return canBePlain(f) || isFaster(f) }
	possible := t.Recreates() && !t.Renumber && !view.Tidemark && writeback.WithCleaning(t.Settings) != nil
	if !possible || !slices.ContainsFunc(forecasts, gains) {
		return nil
	}
	cleans, _, err := kafka.BrokerConfig(ctx, view.Controller, "log.cleaner.enable")
	if err == nil && cleans == "false" { // a user who may not read that gets the default
		return nil
	}
	mayTransact, err := kafka.MayTransact(ctx, planrecord.TransactionalPrefix+id)
	if err != nil {
		return err
	}
	if view.Topics[t.Name] != nil {
		err = kafka.AlterConfigs(ctx, source.ConfigValues{t.Name: writeback.CleaningValues()}, true)
	} else {
		topic := source.NewTopic{Name: t.Name, Partitions: int32(len(t.Partitions)), Replicas: t.Replicas,
			Configs: writeback.CleaningValues()}
		topic.Configs[writeback.CleanupPolicy] = new("compact")
		_, err = kafka.ValidateTopic(ctx, view.Controller, topic)
	}
	if kafkaadmin.IsRefusal(err) {
		return nil
	} else if err != nil {
		return err
	}
	for n, f := range forecasts {
		switch p := &t.Partitions[n]; {
		case canBePlain(f) && f.PlainSparse > p.Trim:
			p.Sparse = f.PlainSparse
			p.PlainFillers = true
		case mayTransact && isFaster(f) && f.Sparse > p.Trim:
			p.Sparse = f.Sparse
		}
	}
	return nil
}
