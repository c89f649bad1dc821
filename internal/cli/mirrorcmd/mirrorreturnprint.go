package mirrorcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/broker/mirror/situation"
	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/cli/cmdenv"
	"tidemark/internal/console"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/verdict"
	"tidemark/internal/core/writeback"
	"tidemark/internal/source"
)

func printLines(s cmdenv.Streams, prefix string, lines ...string) {
	for _, line := range lines {
		fmt.Fprint(s.Err, cmdenv.Wrap(prefix, line))
	}
}

// printPlan uses standard output only if the plan is the command's result. Where topics need a
// choice, the tables and notes are those of the recommended plan.
func (c *mirrorReturnCmd) printPlan(s cmdenv.Streams, whole status.ReturnPlan) (err error) {
	p, wide := whole, c.Output == "wide"
	if whole.Recommendation != nil && !isStructured(c.Target) {
		p = *whole.Recommendation
	}
	if c.DryRun || len(whole.Blockers) > 0 {
		err = c.Print(s.Out, whole, func() cmdenv.Table { return returnTopicsTable(p) })
	} else {
		err = returnTopicsTable(p).Write(s.Err, wide)
	}
	restarts := cmdenv.Table{Columns: []string{"NEEDS-RESTART", "HOST", "SOFTWARE", "REASON"}} // every one is a task for the operator
	for _, r := range p.Restarts {
		restarts.Rows = append(restarts.Rows, []string{r.ClientID, r.Host, cmdenv.OrDash(r.Software), r.Reason})
	}
	differences := cmdenv.Table{Columns: []string{"DIFFERS", "ONLY-AT", "NAME", "AFTERWARDS"}, Limit: previewRows}
	for _, d := range p.Differences {
		differences.Rows = append(differences.Rows, []string{d.Kind, d.OnlyAt, d.Name, d.Effect})
	}
	tables, notes, detailed := []cmdenv.Table{returnSettingsTable(p), differences, restarts}, p.Message, isDetailed(c.Target) || p.Difference == nil
	if !detailed {
		tables, notes = tables[1:], notes[:len(notes)-p.Routine]
	}
	for _, t := range tables {
		if len(t.Rows) > 0 {
			fmt.Fprintln(s.Err)
			err = cmp.Or(err, t.Write(s.Err, wide))
		}
	}
	err = cmp.Or(err, printHanging(s, p.Hanging, wide))
	fmt.Fprintln(s.Err)
	printDifference(s, p.Difference, detailed)
	printLines(s, "- ", notes...)
	if !detailed {
		printLines(s, "- ", "-o wide also shows the temporary settings and explains the modes.")
	}
	blockers := slices.Concat(whole.Blockers, slices.DeleteFunc(slices.Clone(p.Blockers), func(b string) bool { return slices.Contains(whole.Blockers, b) }))
	printLines(s, "BLOCKED: ", blockers...)
	printGrants(s, p.Grants)
	printUsers(s, p.Users, isDetailed(c.Target))
	c.printPlanID(s, whole)
	return err
}

// printUsers names the users to create at Kafka, with the commands for those that use SCRAM.
func printUsers(s cmdenv.Streams, users []status.MissingUser, all bool) {
	var commands, others []string
	for _, u := range users {
		commands = append(commands, u.Commands...)
		if len(u.Commands) == 0 {
			others = append(others, u.Name)
		}
	}
	if hidden := len(commands) - changesShown; hidden > 1 && !all {
		commands = append(commands[:changesShown], fmt.Sprintf("… and %d more; -o wide shows all", hidden))
	}
	if len(commands) > 0 {
		fmt.Fprintln(s.Err, "Create these users at Kafka, with their present passwords:")
	}
	for _, command := range commands {
		fmt.Fprintln(s.Err, "  "+cmdenv.Escape(command))
	}
	names := verdict.Names(others)
	if all {
		names = strings.Join(others, ", ")
	}
	if len(others) > 0 {
		printLines(s, "", "ACLs or quotas name these users. Make sure that they can authenticate at Kafka, which has no SCRAM credential for them: "+names+".")
	}
}

// printPlanID ends a preview with its id, and with the command that runs it unless this one does.
func (c *mirrorReturnCmd) printPlanID(s cmdenv.Streams, p status.ReturnPlan) {
	intro := "To start it:"
	if r := p.Recommendation; r != nil && r.Plan != "" {
		fmt.Fprintf(s.Err, "recommended plan %s\n", r.Plan)
		if groups := groupsLeftShort(*r); groups != "" {
			printLines(s, "", "With the recommended modes, these groups skip some records: "+groups+". The notes above say how to deliver them.")
		}
		p.Plan, intro = r.Plan, "To accept the recommended modes:"
	} else if p.Plan == "" {
		return
	} else if fmt.Fprintf(s.Err, "plan %s\n", p.Plan); !c.DryRun {
		return
	}
	command := c.runnable(fmt.Sprintf("tidemark mirror return %s --plan %s", c.Name, p.Plan))
	for _, file := range [][2]string{{"--admin-config", c.AdminConfig}, {"--source-config", c.SourceConfig}} {
		if file[1] != "" {
			command += " " + file[0] + " " + source.ShellWord(file[1])
		}
	}
	if c.CopyOnly {
		command += " --copy-only"
	}
	if c.Timeout > 0 {
		command += " --timeout " + c.Timeout.String()
	}
	fmt.Fprintln(s.Err, intro, cmdenv.Escape(command))
}

// returnTopicsTable lists every topic that is appended to or rebuilt, and the first of the others.
func returnTopicsTable(p status.ReturnPlan) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"TOPIC", "MODE", "PARTITIONS", "RECORDS", "BYTES", "ONLY-AT-KAFKA", "COMPACTED-OFFSETS", "DUE-TO-EXPIRE", "RECOMMENDED"}}
	if p.Resumes {
		out.WideFrom = 3 // the backlog is not measured again
	}
	var routine [][]string
	for _, t := range p.Topics {
		row := []string{t.Topic, modeText(cmp.Or(t.Mode, "CHOOSE"), t.Renumber), fmt.Sprint(t.Partitions), fmt.Sprint(t.Records), cmdenv.BytesText(t.Bytes), fmt.Sprint(t.TailRecords),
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
		out.Rows = append(out.Rows, []string{s.Key, writeback.Text(s, writeback.Before), writeback.Text(s, writeback.During), writeback.Text(s, writeback.After), verdict.Names(where[s])})
	}
	return out
}

func returnHeadline(st status.ReturnStatus) string {
	line := fmt.Sprintf("%s: %d of %d offsets copied, %d verified", st.Phase, st.Copied, st.Total, st.Verified)
	if st.Phase == meta.ReturnMirroring {
		line += "; Kafka is ready for clients"
	}
	switch {
	case st.Halted != "":
		line = fmt.Sprintf("HALTED: %s (%s)", st.Halted, line)
	case st.CaughtUp && st.CopyOnly:
		line += "; caught up. To cut over, repeat the command without --copy-only, and stop the consumers or use --move-clients"
	case st.Behind != "":
		line += "; FALLING BEHIND: " + st.Behind
	case st.Waiting != "":
		line += "; waiting: " + st.Waiting
	}
	return line
}

// printReturnSituation prints the mirror's situation and returns it, with its commands as printed.
// The result is empty if the output is structured or the node is too old to send one.
func (c *mirrorReturnCmd) printReturnSituation(ctx context.Context, s cmdenv.Streams, cl *console.Client) (status.Situation, error) {
	if isStructured(c.Target) {
		return status.Situation{}, nil
	}
	m, err := cl.Status(ctx, c.Name)
	if err != nil || m.Situation == nil {
		return status.Situation{}, err
	}
	m.Situation.Command = c.runnable(m.Situation.Command)
	for i, cause := range m.Situation.Causes {
		m.Situation.Causes[i].Fix = c.runnable(cause.Fix)
	}
	printSituation(s.Err, c.Target, m.Situation)
	printCauses(s.Err, c.Target, m.Situation.Causes)
	return *m.Situation, nil
}

// printRemaining says what a finished return has left to do, unless the situation has said it.
func (c *mirrorReturnCmd) printRemaining(s cmdenv.Streams, st *status.ReturnStatus, shown status.Situation) {
	isShown := func(text string) bool {
		return shown.Risk == text || slices.ContainsFunc(shown.Causes, func(cause status.Cause) bool { return cause.Detail == text })
	}
	if rewritten := situation.NotReplayed(st); rewritten != "" && !isShown(rewritten) {
		printLines(s, "", rewritten)
	}
	if skipped, command := situation.Skipped(st); skipped != "" && !isShown(skipped) {
		printLines(s, "", skipped)
		printCommand(s.Err, c.runnable(command))
	}
	left, command := situation.Recovery(st)
	isOutdated := command == "" && shown.Primary != nil // a later failover may have left another tail
	if !isShown(left) && !isOutdated {
		printLines(s, "", left)
		printCommand(s.Err, c.runnable(command))
	}
	if problem, next, fix := situation.Stranded(st); problem != "" && !isShown(problem) {
		printLines(s, "", problem+" "+next)
		printCommand(s.Err, c.runnable(fix))
	}
}

// printReturn prints the situation, what is left to do, and then each partition's progress.
func (c *mirrorReturnCmd) printReturn(ctx context.Context, s cmdenv.Streams, cl *console.Client, st status.ReturnStatus) error {
	shown, err := c.printReturnSituation(ctx, s, cl)
	if err != nil {
		return err
	}
	if shown.State == "" {
		printLines(s, "", returnHeadline(st))
	}
	for _, line := range st.Message {
		printLines(s, "", c.Runnable(line))
	}
	if st.Phase == meta.ReturnDone && len(st.Bootstrap) > 0 { // an older node reports neither the addresses nor the tails
		c.printRemaining(s, &st, shown)
	}
	return c.Print(s.Out, st, func() cmdenv.Table {
		out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "MODE", "BEGIN", "COPIED", "VERIFIED", "END", "OFFSET-MAP", "ERROR"}, Limit: previewRows}
		for _, p := range slices.SortedStableFunc(slices.Values(st.Partitions), notableFirst) {
			var shifts []string
			if p.Renumber {
				shifts = append(shifts, fmt.Sprint("renumbered from ", p.RenumberedFrom))
			}
			for _, m := range p.OffsetMap {
				shifts = append(shifts, fmt.Sprintf("%+d from %d", m.To-m.From, m.From))
			}
			out.Rows = append(out.Rows, []string{p.Topic, fmt.Sprint(p.Partition), p.Mode, fmt.Sprint(p.Begin), fmt.Sprint(p.Copied), fmt.Sprint(p.Verified),
				fmt.Sprint(p.End), cmp.Or(strings.Join(shifts, ", "), "equal"), errorCell(st, p)})
		}
		return out
	})
}
