package kafkareturn

import (
	"context"
	"time"

	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/broker/mirror/kafkaadmin"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/writeback"
	"tidemark/internal/source"
)

// settlePause lets a request that was cut off by an abort reach Kafka.
const settlePause = 2 * time.Second

// settle comes before an abort reads Kafka. The operation's last request may still be on its way,
// and brokers learn of a change later than the controller that has accepted it.
func (d *driver) settle(ctx context.Context) error {
	if !d.paused && !host.Sleep(ctx, settlePause) {
		return ctx.Err()
	}
	d.paused = true
	if d.ret.Prepared || len(d.ret.Topics) == 0 { // every creation and deletion has been seen
		return nil
	}
	names := d.rehearsal().Names(d.replacing(d.ret.Topics))
	for _, t := range d.ret.Topics {
		if t.Recreates() {
			names = append(names, t.Name)
		}
	}
	if err := kafkaadmin.AwaitTopicsKnown(ctx, d.kafka, names); err != nil {
		return err
	}
	return d.thawUnseen(ctx)
}

// thawUnseen lifts a freeze that no broker may show yet, by setting the limit that the topic appears to have.
func (d *driver) thawUnseen(ctx context.Context) error {
	if to := d.ret.ToSource; to == nil || !to.Replace || !to.Changed {
		return nil
	}
	view, err := viewKafka(ctx, d.kafka, topicsOf(d.parts))
	if err != nil {
		return err
	}
	configs, err := kafkaadmin.Describe(ctx, d.kafka, view.existing(topicsOf(d.parts)))
	if err != nil {
		return err
	}
	values := source.ConfigValues{}
	for _, t := range d.ret.Topics {
		earlier := earlierLimit(t)
		limit, set := configs[t.Name].Set[writeback.MaxBytes]
		unchanged := set == (earlier != nil) && (!set || limit == *earlier)
		if at := view.topics[t.Name]; at != nil && at.ID == t.Past.Saved.ID && unchanged {
			values[t.Name] = map[string]*string{writeback.MaxBytes: earlier}
		}
	}
	if err := d.configure(ctx, view, values); !kafkaadmin.IsRefusal(err) { // Kafka has then refused the freeze too
		return err
	}
	return nil
}

// earlierLimit returns the max.message.bytes that a topic had before its restore, or nil.
func earlierLimit(t meta.ReturnTopic) *string {
	return writeback.Values(t.Settings, writeback.Before)[writeback.MaxBytes]
}
