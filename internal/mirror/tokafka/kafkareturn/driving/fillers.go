package driving

import (
	"context"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

const (
	// rollPause makes every segment older than the lag in writeback.CleaningValues.
	rollPause = 2 * time.Second
	// cleanerPatience is the wait after which the status suggests that Kafka's cleaner may not come.
	cleanerPatience = 2 * time.Minute
)

// sparseParts returns the partitions whose filler records are yet to be written or removed.
func (d *copier) sparseParts() []tasks.Part {
	return slices.DeleteFunc(slices.Clone(d.parts), func(p tasks.Part) bool {
		return d.ret.Fillers == writeback.FillersRemoved || d.ret.Topic(p.Topic).Partitions[p.Partition].Sparse == 0
	})
}

// copySparse takes the next step with the filler records. Their verification is recorded before the cleaner may run,
// and nothing else is written until it is suspended again.
func (d *copier) copySparse(ctx context.Context, parts []tasks.Part) (change, error) {
	if d.ret.Fillers == writeback.FillersWritten {
		return d.removeFillers(ctx, parts)
	}
	written, err := d.run(ctx, tasks.Sparse, parts)
	if err != nil {
		return nil, err
	}
	return func(r *meta.Return) {
		recordResults(r, written)
		r.Fillers = writeback.FillersWritten
		for _, name := range tasks.TopicsOf(parts) {
			r.Topic(name).Settings = writeback.WithCleaning(r.Topic(name).Settings)
		}
	}, nil
}

func (d *copier) removeFillers(ctx context.Context, parts []tasks.Part) (change, error) {
	view, err := kafkastate.ReadView(ctx, d.kafka, tasks.TopicsOf(parts))
	if err != nil {
		return nil, err
	}
	cleaning, suspended := source.ConfigValues{}, source.ConfigValues{}
	for _, name := range tasks.TopicsOf(parts) {
		if at := view.Topics[name]; at != nil && at.ID == d.ret.Topic(name).KafkaID { // the task reports any other
			cleaning[name], suspended[name] = writeback.CleaningValues(), writeback.Values(d.ret.Topic(name).Settings,
				writeback.During)
		}
	}
	if err := d.configure(ctx, view, cleaning); err != nil {
		return nil, err
	}
	host.Sleep(ctx, rollPause)
	if err := d.awaitCleaner(ctx, parts); err != nil {
		return nil, err
	}
	if err := d.configure(ctx, view, suspended); err != nil {
		return nil, err
	}
	host.Sleep(ctx, applyPause)
	d.env.Logger.Info("placeholder records are removed at Kafka", "mirror", d.rec.Name, "partitions", len(parts))
	return func(r *meta.Return) {
		r.Fillers = writeback.FillersRemoved
		for _, p := range parts {
			if r.Topic(p.Topic).Partitions[p.Partition].PlainFillers {
				r.Records++ // the one that has closed the segment
			}
		}
	}, nil
}

func (d *copier) awaitCleaner(ctx context.Context, parts []tasks.Part) error {
	for began := clock.Now(ctx); ; {
		found, err := d.run(ctx, tasks.Clean, parts)
		left := slices.DeleteFunc(found.Results, func(r tasks.Result) bool { return r.Cleaned })
		if err != nil || len(left) == 0 {
			return err
		}
		waited := clock.Since(ctx, began)
		reason := fmt.Errorf("the cleaner at Kafka has yet to remove the placeholder records of %s",
			phrase.Count(len(left), "partition"))
		if waited > cleanerPatience {
			reason = fmt.Errorf("%w, such as %s; if it does not, abort and use --renumber", reason, left[0].TopicPartition)
		}
		d.shown.wait(reason, false)
		if !host.Sleep(ctx, min(applyPause+waited/20, time.Minute)) {
			return ctx.Err()
		}
	}
}
