package sourcerestore

import (
	"cmp"
	"context"
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// A restore freezes a topic before it deletes it, so that Kafka acknowledges no record that has not been saved.
// The size limit is set first and lifted last, so it marks every topic whose compression may have been changed.

// freeze makes the topics reject the batches of every client.
func (d *driver) freeze(ctx context.Context, view kafkastate.View, topics []meta.ReturnTopic) error {
	frozen := func(key, value string) source.ConfigValues {
		values := source.ConfigValues{}
		for _, t := range topics {
			values[t.Name] = map[string]*string{key: &value}
		}
		return values
	}
	if err := d.Configure(ctx, view, frozen(writeback.MaxBytes, writeback.FrozenBytes)); err != nil {
		return err
	}
	forbidden, err := d.configureAllowed(ctx, view, frozen(writeback.Compression, writeback.FrozenCompression))
	if len(forbidden) > 0 && d.Ret.ToSource.Fence == nil {
		d.Progress.Remarks.Add(fmt.Sprintf("Kafka does not allow %s=%s on %s. If a producer was running, "+
			"a record of ten bytes or less may have been lost just before the deletion.",
			writeback.Compression, writeback.FrozenCompression, phrase.Names(forbidden)))
	}
	return err
}

// thaw gives the saved topics that are still frozen their earlier settings back.
func (d *driver) thaw(ctx context.Context) error {
	view, err := kafkastate.ReadView(ctx, d.Kafka, tasks.TopicsOf(d.Parts))
	if err != nil {
		return err
	}
	configs, err := kafkaadmin.Describe(ctx, d.Kafka, view.Existing(tasks.TopicsOf(d.Parts)))
	limits, codecs := source.ConfigValues{}, source.ConfigValues{}
	for _, t := range d.Ret.Topics {
		if configs[t.Name].Set[writeback.MaxBytes] == writeback.FrozenBytes {
			earlier := writeback.Values(t.Settings, writeback.Before)
			limits[t.Name] = map[string]*string{writeback.MaxBytes: earlier[writeback.MaxBytes]}
			// A broker may not show the frozen compression yet.
			codecs[t.Name] = map[string]*string{writeback.Compression: earlier[writeback.Compression]}
		}
	}
	forbidden, failure := d.configureAllowed(ctx, view, codecs)
	if failure != nil {
		return failure
	}
	for _, name := range forbidden {
		if configs[name].Set[writeback.Compression] == writeback.FrozenCompression {
			d.Progress.Remarks.Add(fmt.Sprintf("Topic %s keeps %s=%s, because Kafka does not allow its earlier value.",
				name, writeback.Compression, writeback.FrozenCompression))
		}
	}
	return cmp.Or(err, d.Configure(ctx, view, limits))
}

// configureAllowed is configure, and returns the topics whose values Kafka's policy rejects.
func (d *driver) configureAllowed(
	ctx context.Context, view kafkastate.View, values source.ConfigValues,
) (forbidden []string, err error) {
	if err := d.Configure(ctx, view, values); !kafkaadmin.IsForbidden(err) {
		return nil, err
	}
	for _, name := range planrecord.NamesOf(d.Ret.Topics) {
		err := d.Configure(ctx, view, source.ConfigValues{name: values[name]})
		if kafkaadmin.IsForbidden(err) {
			forbidden = append(forbidden, name)
		} else if err != nil {
			return forbidden, err
		}
	}
	return forbidden, nil
}
