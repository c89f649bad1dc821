package replay

import (
	"context"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// Probe is what an entry alone shows about its replay.
type Probe struct {
	// HasTransactions is set if the replay would write records of transactions.
	HasTransactions bool
	// IsAtRisk is set if the replay may fail to write a selected record, or would leave out an unfinished transaction.
	IsAtRisk bool
	// IsOvertaken is set if the entry has transactions, and a delivery in order would leave out a record because of its key.
	// Job.Probe does not set this field.
	IsOvertaken bool `json:",omitempty"`
}

// Probe reads only the entry, and not the records of the Local log. oldest and newest bound the timestamps that the log accepts.
func (j *Job) Probe(ctx context.Context, oldest, newest types.Millis) (p Probe, err error) {
	r := j.Selection()
	fates, err := transactions(ctx, &r)
	if err != nil || len(fates) == 0 {
		return p, err
	}
	var out Result
	last := types.NoTimestamp
	err = eachSelected(ctx, &r, fates, &out, func(h *batch.Header, rec *batch.Record) error {
		const originBytes = 128 // at most, for the numbers and the timeline in the headers
		isTooLarge := sizeAlone(record(&r, origin{topic: r.Topic}, rec))+originBytes > r.Settings.maxBytes()
		isUntimely := !r.Settings.LogAppendTime && rec.Timestamp >= 0 && (rec.Timestamp < oldest || rec.Timestamp > newest)
		mayBeElsewhere := r.InOrder && r.siblings != nil && rec.Key != nil
		lacksKey := r.Settings.Compact && rec.Key == nil
		p.IsAtRisk = p.IsAtRisk || isTooLarge || isUntimely || mayBeElsewhere || lacksKey
		p.HasTransactions = p.HasTransactions || h.IsTransactional()
		last = max(last, rec.Timestamp)
		return nil
	})
	p.HasTransactions = p.HasTransactions || out.Open > 0
	if err != nil {
		return p, err
	}
	_, committed, _ := r.Local.Bounds()
	wouldExpire, err := r.wouldExpire(ctx, &localWriter{log: r.Local}, committed, last)
	p.IsAtRisk = p.IsAtRisk || out.Open > 0 || wouldExpire
	return p, err
}
