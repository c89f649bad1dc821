package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

func printLines(s cmdenv.Streams, prefix string, lines ...string) {
	for _, line := range lines {
		fmt.Fprint(s.Err, cmdenv.Wrap(prefix, line))
	}
}

// printPlan uses standard output only if the plan is the command's result. Where topics need a
// choice, the tables and notes are those of the recommended plan.
func (c *mirrorReturnCmd) printPlan(s cmdenv.Streams, whole status.ReturnPlan) error {
	p, isResult := whole, c.DryRun || len(whole.Blockers) > 0
	if whole.Recommendation != nil && !isStructured(c.Target) && isResult {
		p = *whole.Recommendation
	}
	notes := withAdminStep(slices.Clone(p.Findings), c.options())
	start := func(plan string) command {
		return c.unremembered(commandLine("mirror", "return", c.Name, "--plan", plan).flag("--admin-config", c.AdminConfig))
	}
	for i, n := range notes {
		if n.Code == returnapi.Reordered && p.PlanInOrder != "" {
			notes[i] = n.Asks("A preview with -o wide has a plan that leaves their tails in the vault.")
			notes = append(notes, note.Detail.Of(n.Code).Asks("This other plan delivers no record after a newer one of its key.",
				start(p.PlanInOrder).String()))
		}
	}
	if c.IsBrief() {
		notes = withoutRepeatedTopics(notes)
	}
	if r := whole.Recommendation; r != nil && r.Plan != "" && isResult {
		notes = append(notes, startStep("Accept this recommended plan, and start the return.", start(r.Plan)))
	} else if c.DryRun && p.Plan != "" {
		notes = append(notes, startStep("Start the return.", start(p.Plan)))
	}
	notes = note.Cover(notes, note.Detail, removedBlockers(whole)...)
	err := c.Report(s, notes, resultIf(isResult, whole), func() cmdenv.Table { return returnTopicsTable(p) })
	if !c.IsBrief() {
		err = cmp.Or(err, printTables(s, c.Target, returnTables(p)...))
		printDifference(s, p.Difference)
	}
	if !c.IsBrief() {
		printGrants(s, p.Grants, notes)
	}
	return err
}

// removedBlockers returns what blocks the requested plan, except the choice of modes, which the recommendation has made.
func removedBlockers(requested status.ReturnPlan) []string {
	choices := slices.DeleteFunc(slices.Clone(requested.Findings), func(n note.Note) bool { return n.Code != "choose-mode" })
	return slices.DeleteFunc(slices.Clone(requested.Blockers), func(blocker string) bool {
		return slices.Contains(note.Messages(choices), blocker)
	})
}

// withoutRepeatedTopics refers to the rebuilt topics, or to all that the outcome names, where a finding would list them.
func withoutRepeatedTopics(notes []note.Note) []note.Note {
	var named, rebuilt []string
	for _, n := range notes {
		if n.Severity == note.Outcome {
			named = append(named, n.Subjects...)
		}
		if n.Severity == note.Outcome && n.Code == meta.ModeRebuild {
			rebuilt = append(rebuilt, n.Subjects...)
		}
	}
	slices.Sort(named)
	slices.Sort(rebuilt)
	named = slices.Compact(named)
	for i, n := range notes {
		switch {
		case n.Severity == note.Outcome, n.Severity == note.Blocker, len(n.Subjects) < 2:
		case slices.Equal(n.Subjects, rebuilt):
			notes[i].Subjects = []string{"the rebuilt topics"}
		case slices.Equal(n.Subjects, named):
			notes[i].Subjects = []string{"the topics above"}
		}
	}
	return notes
}

// options returns this command without its action and its --admin-config.
func (c *mirrorReturnCmd) options() command {
	line := commandLine("mirror", "return", c.Name).flag("--topic", c.Topic...).flag("--append", c.Append...).
		flag("--rebuild", c.Rebuild...).flag("--deliver", c.Deliver...).
		flag("--renumber", c.Renumber...).flag("--allow-expiry", c.AllowExpiry...).flag("--accept", c.Accept...).
		flag("--to", c.To...).toggle("--no-deliver", c.NoDeliver).toggle("--any-order", c.AnyOrder).toggle("--no-carry", c.NoCarry).
		flag("--carry", c.Carry...).toggle("--keep-broker-settings", c.KeepBrokerSettings).toggle("--move-clients",
		c.MoveClients).toggle("--no-fence", c.SkipFence).flag("--plan", c.Plan)
	if c.ReplicationFactor != 0 {
		line = line.flag("--replication-factor", fmt.Sprint(c.ReplicationFactor))
	}
	return c.unremembered(line)
}

// unremembered adds the options that a plan id does not stand for.
func (c *mirrorReturnCmd) unremembered(line command) command {
	line = line.flag("--source-config", c.SourceConfig).toggle("--copy-only", c.CopyOnly)
	line = c.asGuest(line)
	if c.Timeout > 0 {
		line = line.flag("--timeout", c.Timeout.String())
	}
	return line
}

func returnTables(p status.ReturnPlan) []cmdenv.Table {
	restarts := cmdenv.Table{Columns: []string{"NEEDS-RESTART", "HOST", "SOFTWARE", "REASON"}}
	for _, r := range p.Restarts {
		restarts.Rows = append(restarts.Rows, []string{r.ClientID, r.Host, cmdenv.OrDash(r.Software), r.Reason})
	}
	differences := cmdenv.Table{Columns: []string{"DIFFERS", "ONLY-AT", "NAME", "AFTERWARDS"}, Limit: previewRows}
	for _, d := range p.Differences {
		differences.Rows = append(differences.Rows, []string{d.Kind, d.OnlyAt, d.Name, d.Effect})
	}
	hanging := cmdenv.Table{Columns: []string{"HANGING-IN", "PARTITION", "FIRST-OFFSET", "PRODUCER-ID",
		"TRANSACTIONAL-ID", "AT-COORDINATOR", "ACTION"}}
	for _, t := range p.Hanging {
		hanging.Rows = append(hanging.Rows, []string{t.Topic, fmt.Sprint(t.Partition), fmt.Sprint(t.FirstOffset),
			fmt.Sprint(t.Producer),
			cmdenv.OrDash(t.TransactionalID), cmdenv.OrDash(t.State), t.Action})
	}
	return []cmdenv.Table{returnSettingsTable(p), differences, restarts, hanging}
}

// returnTopicsTable lists every topic that is appended to or rebuilt, and the first of the others.
func returnTopicsTable(p status.ReturnPlan) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"TOPIC", "MODE", "PARTITIONS", "RECORDS", "BYTES", "ONLY-AT-KAFKA", "COMPACTED-OFFSETS", "DUE-TO-EXPIRE", "RECOMMENDED"}}
	if p.Resumes {
		out.WideFrom = 3 // the backlog is not measured again
	}
	var routine [][]string
	for _, t := range p.Topics {
		row := []string{t.Topic, modeText(cmp.Or(t.Mode, "CHOOSE"), t.Renumber), fmt.Sprint(t.Partitions),
			fmt.Sprint(t.Records), cmdenv.BytesText(t.Bytes), fmt.Sprint(t.TailRecords),
			fmt.Sprint(t.Gaps), fmt.Sprint(t.DueRecords), "-"}
		if t.Recommended != "" {
			row[len(row)-1] = t.Recommended + ", because " + t.Why
		}
		if !t.Renumber && (t.Mode == meta.ModeContinue || t.Mode == meta.ModeCreate) {
			routine = append(routine, row)
		} else {
			out.Rows = append(out.Rows, row)
		}
	}
	out.Limit, out.Rows = max(len(out.Rows), previewRows), append(out.Rows, routine...)
	return out
}

func returnSettingsTable(p status.ReturnPlan) cmdenv.Table {
	var order []meta.ReturnSetting
	where := map[meta.ReturnSetting][]string{}
	for _, t := range append([]status.ReturnTopicPlan{{Topic: "all brokers", Settings: p.Settings}}, p.Topics...) {
		for _, s := range t.Settings {
			if where[s] == nil && writeback.Changes(s) {
				order = append(order, s)
			}
			where[s] = append(where[s], t.Topic)
		}
	}
	out := cmdenv.Table{Columns: []string{"KAFKA-SETTING", "NOW", "DURING", "AFTER", "ON"}, Limit: statusRows}
	for _, s := range order {
		out.Rows = append(out.Rows, []string{s.Key, writeback.Text(s, writeback.Before), writeback.Text(s, writeback.During), writeback.Text(s, writeback.After), phrase.Names(where[s])})
	}
	return out
}

func returnHeadline(st status.ReturnStatus) string {
	line := status.PhaseText(st.Phase) + ": " + st.Progress()
	if st.Phase == meta.ReturnMirroring {
		line += "; Kafka is ready for clients"
	}
	switch {
	case st.Halted != "":
		line = fmt.Sprintf("HALTED: %s (%s)", st.Halted, line)
	case st.CaughtUp && st.CopyOnly:
		line += "; caught up. To cut over, repeat the command without --copy-only, and stop the consumers or use --move-clients"
	case st.Behind != "" && st.Waiting != "":
		line += "; FALLING BEHIND: " + st.Behind + "; waiting: " + st.Waiting
	case st.Behind != "":
		line += "; FALLING BEHIND: " + st.Behind
	case st.Waiting != "":
		line += "; waiting: " + st.Waiting
	}
	return line
}

// situationAround returns what a mirror's situation adds to the findings of its return. now may be nil.
func situationAround(st status.ReturnStatus, now *status.Situation) []note.Note {
	if now == nil {
		return note.Outcome.Of("phase").For(returnHeadline(st))
	}
	done := st.Phase == meta.ReturnDone && now.Primary == nil
	now.Causes = slices.DeleteFunc(now.Causes, func(c status.Cause) bool {
		isFinding := c.Subject == "return" && (done || st.Halted != "") || c.Subject == "vault" && len(st.Owed) > 0
		return isFinding || done && c.Level != verdict.Fail
	})
	if done {
		return append(note.Outcome.Of("situation").For(now.Happening+"."), briefing.Causes(now.Causes)...)
	}
	if !st.Phase.HasEnded() {
		now.Risk = "" // the return states it
	}
	return briefing.Situation(now)
}

// printReview prints a return's outcome and its table, if it has one. It returns the findings that are left.
func (c *mirrorReturnCmd) printReview(s cmdenv.Streams, st status.ReturnStatus, notes []note.Note) ([]note.Note, error) {
	table := reviewTable(situation.ReviewOf(&st))
	if len(table.Rows) == 0 || isStructured(c.Target) {
		return notes, nil
	}
	outcomes := slices.DeleteFunc(slices.Clone(notes), func(n note.Note) bool { return n.Severity != note.Outcome })
	rest := slices.DeleteFunc(notes, func(n note.Note) bool { return n.Severity == note.Outcome })
	if err := c.Report(s, outcomes, st, nil); err != nil {
		return nil, err
	}
	w := s.Err
	if c.IsBrief() {
		w = s.Out
	}
	return rest, errors.Join(table.Write(w, !c.IsBrief()), writeComparisons(w, situation.ReviewOf(&st), c.IsBrief()))
}

// printReturn prints the situation, what is left to do, and on request each partition's progress.
func (c *mirrorReturnCmd) printReturn(
	ctx context.Context, s cmdenv.Streams, cl *console.Client, st status.ReturnStatus,
) (err error) {
	var m status.Status
	if !isStructured(c.Target) {
		m, err = cl.Status(ctx, c.Name)
	}
	if err != nil {
		return err
	}
	if st.Halted != "" && c.BrokerConfig != "" && situation.SuggestsResuming(m.Situation) {
		m.Situation.Command += " " + c.asGuest(nil).String()
	}
	notes := append(situationAround(st, m.Situation), st.Findings...)
	if c.Status && m.Verdict != nil && m.Verdict.State == verdict.Complete {
		notes = slices.DeleteFunc(notes, func(n note.Note) bool { return n.Severity == note.Later && n.Code == "wait" })
	}
	if !c.Status && c.IsBrief() {
		notes = withOneLaterStep(notes, &st)
	}
	notes, err = c.printReview(s, st, c.withAdminFiles(notes))
	if err != nil {
		return err
	}
	return c.Report(s, notes, st, func() cmdenv.Table {
		out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "MODE", "BEGIN", "COPIED", "VERIFIED", "END", "OFFSET-MAP", "ERROR"}, Limit: previewRows}
		for _, p := range slices.SortedStableFunc(slices.Values(st.Partitions), notableFirst) {
			offsets := "equal"
			if p.Renumber {
				offsets = fmt.Sprint("renumbered from ", p.RenumberedFrom)
			}
			out.Rows = append(out.Rows, []string{p.Topic, fmt.Sprint(p.Partition), p.Mode, fmt.Sprint(p.Begin), fmt.Sprint(p.Copied), fmt.Sprint(p.Verified),
				fmt.Sprint(p.End), offsets, errorCell(st, p)})
		}
		return out
	})
}
