package sourcerestore

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/pace"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// leastLifeMs is how long restored records must outlive their staging if Kafka does not allow unlimited retention.
const leastLifeMs = types.Millis(3_600_000)

// keyCheck makes the measurement of a topic count its records without a key, if Kafka may compact it.
func keyCheck(settings []meta.ReturnSetting) *writeback.Retention {
	return &writeback.Retention{Compact: slices.ContainsFunc(settings, writeback.SuspendsCompaction), Ms: -1, Bytes: -1}
}

// admit changes the settings under which Kafka would reject a measured log, for the copy only.
func admit(t *meta.ReturnTopic, limits config.Topic, f *writeback.Forecast) {
	t.LargestBatch = max(t.LargestBatch, f.LargestBatch)
	raise := func(key string, limit int64) {
		if f.LargestBatch > max(limit, writeback.NumberDuring(t.Settings, key)) {
			t.Settings = writeback.WithDuring(t.Settings, key, strconv.FormatInt(f.LargestBatch, 10))
		}
	}
	raise(writeback.MaxBytes, int64(limits.MaxMessageBytes))
	raise(writeback.SegmentBytes, int64(limits.SegmentBytes))
	if f.Keyless == 0 {
		return
	}
	t.Settings = writeback.WithDuring(t.Settings, writeback.CleanupPolicy, "delete")
	during, own := writeback.Values(t.Settings, writeback.During), writeback.OwnValues(t)
	for _, key := range []string{writeback.RetentionMs, writeback.RetentionBytes} {
		if writeback.IsApplied(during[key], own[key]) { // the plan has not lifted it
			t.Settings = writeback.WithDuring(t.Settings, key, "-1")
		}
	}
}

// checkLifetime fails if the longest retention.ms that Kafka allows would delete restored records at once.
func checkLifetime(t *meta.ReturnTopic, firstAt, now types.Millis) error {
	limit := writeback.Retention{Ms: types.Millis(writeback.NumberDuring(t.Past.Final, writeback.RetentionMs))}
	if firstAt <= 0 || !limit.IsTooOld(firstAt, now+leastLifeMs) {
		return nil
	}
	return halts.Errorf(meta.HaltRefused,
		"nothing was changed, because Kafka allows topic %s only retention.ms=%d, under which its oldest "+
			"records would expire within an hour; abort, and have Kafka's policy relaxed or restore a copy here", t.Name,
		limit.Ms)
}

// chooseFillerRecords completes a restore's plan once its staged logs have been measured.
func (d *driver) chooseFillerRecords(ctx context.Context, topics []meta.ReturnTopic, measured tasks.Report) error {
	isSparse := func(r tasks.Result) bool { return r.Survey.Forecast.Sparse > 0 || r.Survey.Forecast.PlainSparse > 0 }
	if !slices.ContainsFunc(measured.Results, isSparse) {
		return nil
	}
	view, err := kafkastate.ReadView(ctx, d.Kafka, planrecord.NamesOf(topics))
	if err != nil {
		return err
	}
	forecasts := map[string][]writeback.Forecast{}
	for _, r := range measured.Results {
		forecasts[r.Topic] = append(forecasts[r.Topic], *r.Survey.Forecast)
	}
	surveys := surveysByTopic(measured)
	link, err := pace.LinkOf(ctx, d.Kafka, view, d.Ret)
	if err != nil {
		return err
	}
	return source.Overlap(ctx, len(topics), source.RequestsAtOnce, func(i int) error {
		isPlain := writeback.IsPlain(surveys[topics[i].Name])
		return pace.ChooseFillerRecords(ctx, d.Kafka, view, link, d.Ret.ID, &topics[i], forecasts[topics[i].Name], isPlain)
	})
}

func surveysByTopic(measured tasks.Report) map[string][]writeback.Survey {
	surveys := map[string][]writeback.Survey{}
	for _, r := range measured.Results {
		surveys[r.Topic] = append(surveys[r.Topic], *r.Survey)
	}
	return surveys
}

// warnOfFirstMarkers names the plain topics that get transaction markers, which the preview could not know.
func (d *driver) warnOfFirstMarkers(topics []meta.ReturnTopic, measured tasks.Report) {
	var names []string
	surveys := surveysByTopic(measured)
	for _, t := range topics {
		if writeback.GetsFirstMarkers(&t, surveys[t.Name]) {
			names = append(names, t.Name)
		}
	}
	if len(names) > 0 {
		d.Progress.Remarks.Add(fmt.Sprintf("The gaps of %s get transaction markers, although these topics have had none: %s. "+
			"A restore with --renumber writes none.", phrase.Names(names), writeback.MarkerEffects))
	}
}
