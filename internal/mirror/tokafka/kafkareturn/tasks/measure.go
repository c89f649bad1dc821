package tasks

import (
	"cmp"
	"errors"
	"slices"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/logcopy"
)

// measure surveys a local log alone. For an undo, it begins at Newer.From and must reach Newer.End.
func (v *Visit) measure() error {
	local, err := v.OpenLocal()
	if err == nil && v.Newer != nil && local.End < v.Newer.End {
		return halts.Outdatedf("the standby had not copied all of the deleted topic")
	}
	if err == nil && v.Marks.LastStable < local.End {
		err = errors.New("its temporary copy is not yet replicated, or has an open transaction")
	}
	if err != nil {
		return err
	}
	if v.Newer != nil {
		local.Start = min(max(local.Start, v.Newer.From), local.End)
	}
	v.Bounds, v.Rebuild, v.Final = nil, true, cmp.Or(v.Final, &writeback.Retention{Ms: -1, Bytes: -1})
	return v.surveyLog(local, false)
}

// count counts the committed records of a part's ranges.
func (v *Visit) count() error {
	local, err := v.OpenLocal()
	if err != nil || v.Bounds == nil {
		return cmp.Or(err, errors.New("the partition is missing at Kafka"))
	}
	v.Result.Counts = make([]writeback.Count, len(v.Ranges))
	for isLocal, l := range map[bool]logcopy.Log{true: local, false: v.KafkaLog(v.Bounds.Start, v.Bounds.High)} {
		ranges := slices.DeleteFunc(slices.Clone(v.Ranges), func(r writeback.Range) bool { return r.Local != isLocal })
		counts, err := logcopy.CountCommitted(l, ranges)
		if err != nil {
			return err
		}
		for i, r := range ranges {
			v.Result.Counts[slices.Index(v.Ranges, r)] = counts[i]
		}
	}
	return nil
}

func (v *Visit) findExpired() error {
	if v.Bounds == nil || v.Final == nil {
		return errors.New("the partition is missing at the source")
	}
	kafka, now := v.KafkaLog(v.Bounds.Start, v.Bounds.High), v.Env.Node.Now()
	kept, err := logcopy.ExpiredBelow(kafka, *v.Final, now)
	if err != nil {
		return err
	}
	v.Result.Expired, err = logcopy.RecordsEnd(kafka, kept)
	if err != nil {
		return err
	}
	v.Result.Displaced, err = logcopy.FillersDisplace(kafka, *v.Final, kept, now)
	return err
}

func (v *Visit) measureGrowth() error {
	local, err := v.OpenLocal()
	if err != nil {
		return err
	}
	f := &writeback.Forecast{}
	v.Result.Survey = &writeback.Survey{End: local.End, At: v.Env.Node.Now(), Forecast: f}
	f.Work, err = logcopy.MeasureWork(local, max(v.Newer.From, local.Start), logcopy.MergedBytes)
	return err
}

func (v *Visit) measureOlder() error {
	local, err := v.OpenLocal()
	if err != nil {
		return err
	}
	rest, err := local.Index.SizeFrom(min(max(local.Start, v.Newer.End), local.End))
	if err == nil {
		v.Result.Survey = &writeback.Survey{Start: local.Start, LogBytes: max(0, v.Marks.Size-rest)}
	}
	return err
}
