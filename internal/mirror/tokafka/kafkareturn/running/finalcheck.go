package running

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
)

// AfterCheck runs a step once a check has found Kafka to be as the plan says. The step may then
// delete this cluster's own copies of the records.
func (d *Operation) AfterCheck(check func(context.Context) (notes []string, err error), next Step) Step {
	return func(ctx context.Context) error {
		if d.Ret.Checked {
			return next(ctx)
		}
		notes, err := check(ctx)
		if err != nil {
			return err
		}
		return d.Update(ctx, func(r *meta.Return) { r.Checked, r.Notes = true, slices.Concat(r.Notes, notes) })
	}
}

// Compare reads Kafka again and compares it with the state that the preview promised.
func (d *Operation) Compare(ctx context.Context, what kafkastate.Scope, commits []meta.RestoredOffset) (notes []string, err error) {
	var mismatches []string
	err = halts.Await(ctx, func() error {
		mismatches = nil
		got, err := kafkastate.Read(ctx, d.Kafka, what)
		if err != nil {
			return err
		}
		if what.Acls && got.ACLs == nil {
			notes = []string{"Kafka has acknowledged the changes, but the new ACLs keep this user from reading them back."}
		}
		mismatches = outcome.Compare(got.State, d.Ret, commits)
		if len(mismatches) > 0 {
			return fmt.Errorf("at the end, Kafka differs from the plan: %s",
				strings.Join(findings.FirstLines(mismatches, "and %d more"), "; "))
		}
		return nil
	})
	switch {
	case len(mismatches) == 0:
		return notes, err
	case d.Ret.IsUndoing():
		return nil, halts.Errorf(meta.HaltOutcome, "%w. Correct that and repeat --abort, or add --force", err)
	case d.AcceptsMismatch():
		return append(notes, fmt.Sprintf("You accepted that %v.", err)), nil
	}
	return nil, halts.Errorf(meta.HaltOutcome, "%w. Correct that and repeat the command, or repeat it with --accept %s",
		err, outcome.Mismatch)
}
