package asclient

import (
	"context"
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// Abort closes the copy, ends the elections and the rehearsal, and gives rebuilt topics their groups back.
func (d *Return) Abort(ctx context.Context, restored bool, undo running.UndoCutover) (running.Change, error) {
	if err := d.SettleReturn(ctx); err != nil {
		return nil, err
	}
	var closed tasks.Report
	var unclosed error
	if d.Ret.Prepared && !restored {
		closed, unclosed = d.RunCopy(ctx, tasks.Close, d.Parts)
	}
	if unclosed != nil && !halts.IsPermanent(unclosed) {
		return nil, unclosed
	}
	unordered, err := d.endElections(ctx, restored)
	if err != nil {
		return nil, err
	}
	putBack, err := d.PutBack(ctx, restored, undo)
	if err != nil {
		return nil, err
	}
	return func(r *meta.Return) {
		putBack(r)
		r.Notes = append(r.Notes, unordered...)
		if len(unordered) == 0 {
			ForgetOrders(r)
		}
		RecordResults(r, closed)
		if unclosed != nil {
			r.Notes = append(r.Notes, fmt.Sprintf("Padding or an open transaction may remain at Kafka: %v.", unclosed))
		}
	}, nil
}

// endElections restores Kafka's assignments. That can take its epochs above those here, which a later return must not find.
func (d *Return) endElections(ctx context.Context, restored bool) (notes []string, err error) {
	if restored { // Kafka may have been the primary since, and have other preferred leaders
		return nil, nil
	}
	outcome, notes, err := d.RestoreOrders(ctx)
	if err == nil {
		_, err = d.passKafka(ctx, outcome.Epochs)
	}
	return notes, err
}
