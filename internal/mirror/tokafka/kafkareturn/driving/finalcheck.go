package driving

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/mirror/tokafka/kafkareturn/findings"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/planrecord"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// afterCheck runs a step once Kafka has been found to be as the plan says. The step may then
// delete this cluster's own copies of the records.
func (d *driver) afterCheck(step func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if d.ret.Checked {
			return step(ctx)
		}
		if localstate.FeatureLevel(d.env) < meta.LevelCheckedPlans { // each attempt compares again
			if _, err := d.checkOutcome(ctx); err != nil {
				return err
			}
			return step(ctx)
		}
		return d.checkOnce(ctx)
	}
}

// checkOnce compares Kafka with the plan, and records that.
func (d *driver) checkOnce(ctx context.Context) (err error) {
	var stale []string
	if d.ret.ToSource != nil && d.ret.Undo == "" && len(d.ret.Topics) > 0 { // release 0.3.0 may have brought it this far
		stale, err = d.clearStaleOfOldPlan(ctx)
		if err != nil {
			return err
		}
	}
	notes, err := d.checkOutcome(ctx)
	if err != nil {
		return err
	}
	stale = slices.DeleteFunc(stale, func(note string) bool { return slices.Contains(d.ret.Notes, note) })
	return d.update(ctx, func(r *meta.Return) { r.Checked, r.Notes = true, slices.Concat(r.Notes, stale, notes) })
}

// checkOutcome reads Kafka again and compares it with the state that the preview promised. A
// return has read its group offsets back before it made Kafka the primary.
func (d *driver) checkOutcome(ctx context.Context) (notes []string, err error) {
	what := kafkastate.Scope{
		Topics: tasks.TopicsOf(d.parts), Configs: true, Acls: len(d.ret.ACLs) > 0, Quotas: len(d.ret.Quotas) > 0,
		GroupSettings: d.ret.GroupSettings,
	}
	var commits []meta.RestoredOffset
	if to := d.ret.ToSource; to != nil {
		commits, what.Acls = to.Offsets, len(to.AddACLs)+len(to.RemoveACLs) > 0
		what.Topics = slices.Compact(planrecord.Sorted(slices.Concat(what.Topics, planrecord.OffsetTopics(commits),
			planrecord.UnfinishedNames(to.Finish))))
		what.Configs = len(d.ret.Topics)+len(to.Finish) > 0
	}
	if groups := planrecord.GroupsOf(commits); len(groups) > 0 {
		what.Groups = func(name string) bool { return planrecord.Has(groups, name) }
	}
	var mismatches []string
	err = halts.Await(ctx, func() error {
		mismatches = nil
		got, err := kafkastate.Read(ctx, d.kafka, what)
		if err != nil {
			return err
		}
		if what.Acls && got.ACLs == nil {
			notes = []string{"Kafka has acknowledged the changes, but the new ACLs keep this user from reading them back."}
		}
		mismatches = outcome.Compare(got.State, d.ret, commits)
		if len(mismatches) > 0 {
			return fmt.Errorf("at the end, Kafka differs from the plan: %s",
				strings.Join(findings.FirstLines(mismatches, "and %d more"), "; "))
		}
		return nil
	})
	switch {
	case len(mismatches) == 0:
		return notes, err
	case d.ret.IsUndoing():
		return nil, halts.Errorf(meta.HaltOutcome, "%w. Correct that and repeat --abort, or add --force", err)
	case d.acceptsMismatch():
		return append(notes, fmt.Sprintf("You accepted that %v.", err)), nil
	}
	return nil, halts.Errorf(meta.HaltOutcome, "%w. Correct that and repeat the command, or repeat it with --accept %s",
		err, outcome.Mismatch)
}
