package asclient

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
	"tidemark/internal/mirror/tokafka/asclient/copytasks"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

const (
	// rollPause makes every segment older than the lag in writeback.CleaningValues.
	rollPause = 2 * time.Second
	// cleanerPatience is the wait after which the status suggests that Kafka's cleaner may not come.
	cleanerPatience = 2 * time.Minute
)

// SparseParts returns the partitions whose filler records are yet to be written or removed.
func (d *Copier) SparseParts() []tasks.Part {
	return slices.DeleteFunc(slices.Clone(d.Parts), func(p tasks.Part) bool {
		return d.Ret.Fillers == writeback.FillersRemoved || d.Ret.Topic(p.Topic).Partitions[p.Partition].Sparse == 0
	})
}

// CopySparse takes the next step with the filler records. Their verification is recorded before the cleaner may run,
// and nothing else is written to their topics until it is suspended again. The other topics are copied meanwhile.
func (d *Copier) CopySparse(ctx context.Context, parts []tasks.Part) (running.Change, error) {
	if d.Ret.Fillers == writeback.FillersWritten {
		return d.removeFillers(ctx, parts)
	}
	written, err := d.runInTurns(ctx, copytasks.Sparse, parts, d.partsBeside(parts))
	if err != nil {
		return nil, err
	}
	return func(r *meta.Return) {
		RecordResults(r, written)
		r.Fillers = writeback.FillersWritten
		for _, name := range tasks.TopicsOf(parts) {
			r.Topic(name).Settings = writeback.WithCleaning(r.Topic(name).Settings)
		}
	}, nil
}

// partsBeside returns the partitions of the topics that have none of the sparse parts.
func (d *Copier) partsBeside(sparse []tasks.Part) []tasks.Part {
	topics := tasks.TopicsOf(sparse)
	return slices.DeleteFunc(slices.Clone(d.Parts), func(p tasks.Part) bool { return slices.Contains(topics, p.Topic) })
}

func (d *Copier) removeFillers(ctx context.Context, parts []tasks.Part) (running.Change, error) {
	view, err := kafkastate.ReadView(ctx, d.Kafka, tasks.TopicsOf(parts))
	if err != nil {
		return nil, err
	}
	cleaning, suspended := source.ConfigValues{}, source.ConfigValues{}
	for _, name := range tasks.TopicsOf(parts) {
		if at := view.Topics[name]; at != nil && at.ID == d.Ret.Topic(name).KafkaID { // the task reports any other
			cleaning[name], suspended[name] = writeback.CleaningValues(), writeback.Values(d.Ret.Topic(name).Settings,
				writeback.During)
		}
	}
	if err := d.Configure(ctx, view, cleaning); err != nil {
		return nil, err
	}
	if err := d.copyFor(ctx, rollPause, d.partsBeside(parts)); err != nil {
		return nil, err
	}
	if err := d.awaitCleaner(ctx, parts); err != nil {
		return nil, err
	}
	if err := d.Configure(ctx, view, suspended); err != nil {
		return nil, err
	}
	host.Sleep(ctx, running.ApplyPause)
	d.Env.Logger.Info("placeholder records are removed at Kafka", "mirror", d.Mirror.Name, "partitions", len(parts))
	return func(r *meta.Return) {
		r.Fillers = writeback.FillersRemoved
		for _, p := range parts {
			if r.Topic(p.Topic).Partitions[p.Partition].PlainFillers {
				r.Records++ // the one that has closed the segment
			}
		}
	}, nil
}

func (d *Copier) awaitCleaner(ctx context.Context, parts []tasks.Part) error {
	for began := clock.Now(ctx); ; {
		found, err := d.runInTurns(ctx, copytasks.Clean, parts, d.partsBeside(parts))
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
		d.Progress.Wait(reason, false)
		if err := d.copyFor(ctx, min(running.ApplyPause+waited/20, time.Minute), d.partsBeside(parts)); err != nil {
			return err
		}
	}
}
