package mirrorcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

// A return and a restore at the source show their plans and their progress alike.

// acceptFlag lets a plan with harmful differences proceed.
type acceptFlag struct {
	Accept []string `help:"Proceed despite this harmful difference, under the name that the preview prints; repeatable." placeholder:"HARM[:TOPIC]"`
}

// startStep ends a dry run with the command that carries it out.
func startStep(action string, c command) note.Note {
	return note.Start.Of("start").Asks(action+" A preview with -o wide has all the details.", c.String())
}

// withAdminStep gives the step that asks for other credentials its command.
func withAdminStep(notes []note.Note, preview command) []note.Note {
	for i, n := range notes {
		if n.Code == returnapi.UseAdmin {
			notes[i].Commands = []string{preview.toggle("--dry-run", true).flag("--admin-config", mirrorconfig.AdminFile).
				String()}
		}
	}
	return notes
}

// resultIf returns the value for Target.Report.
func resultIf(isResult bool, value any) any {
	if isResult {
		return value
	}
	return nil
}

// printTables prints the tables that have rows to standard error.
func printTables(s cmdenv.Streams, t cmdenv.Target, tables ...cmdenv.Table) (err error) {
	for _, table := range tables {
		if len(table.Rows) > 0 {
			fmt.Fprintln(s.Err)
			err = cmp.Or(err, table.Write(s.Err, t.Output == "wide"))
		}
	}
	return err
}

// printDifference states what changes at Kafka, harmful changes first, and what that takes.
func printDifference(s cmdenv.Streams, d *outcome.Difference) {
	if d == nil {
		return
	}
	lines := outcome.Summary(d.Changes)
	if len(lines) > 0 {
		fmt.Fprintln(s.Err, "Afterwards at Kafka:")
		printLines(s, "  ", lines...)
	}
	if cost := briefing.Cost(d.Cost); cost != "" {
		printLines(s, "", cost)
	}
}

func changesTable(d *outcome.Difference) cmdenv.Table {
	table := cmdenv.Table{Columns: []string{"TOPIC", "AFTERWARDS"}, Limit: previewRows}
	if d != nil {
		for _, c := range d.Changes {
			table.Rows = append(table.Rows, []string{c.Topic, c.Text})
		}
	}
	return table
}

// printGrants prints the commands that no step has.
func printGrants(s cmdenv.Streams, commands []string, shown []note.Note) {
	commands = slices.DeleteFunc(slices.Clone(commands), func(command string) bool {
		return slices.ContainsFunc(shown, func(n note.Note) bool { return slices.Contains(n.Commands, command) })
	})
	if len(commands) > 0 {
		fmt.Fprintln(s.Err, "A Kafka administrator provides what is missing with:")
	}
	for _, command := range commands {
		fmt.Fprintln(s.Err, "  "+cmdenv.Escape(command))
	}
}

const (
	followPoll = 200 * time.Millisecond
	// unfenceWait is how long a halted cutover gets to lift its fence before it is reported.
	unfenceWait = 5 * time.Second
	repeatEvery = 10 * time.Second
)

// followOperation prints progress until an operation ends, halts, or has caught up without cutting over.
func followOperation(ctx context.Context, s cmdenv.Streams, read func() (status.ReturnStatus, error), headline func(status.ReturnStatus) string) (st status.ReturnStatus, err error) {
	var printed status.ReturnStatus
	var printedAt time.Time
	err = cmdenv.Watch(ctx, followPoll, func() (done bool, err error) {
		st, err = read()
		if err != nil {
			return false, err
		}
		unfencing := st.Phase == meta.ReturnDraining && (printed.Halted == "" || time.Since(printedAt) < unfenceWait)
		copied := st.CopyOnly && st.CaughtUp && st.Phase != meta.ReturnAborting
		if st.Halted != "" && !unfencing || st.Phase == meta.ReturnDone || st.Phase == meta.ReturnAborted || copied {
			return true, nil
		}
		if st.Phase != printed.Phase || st.Waiting != printed.Waiting || st.Halted != printed.Halted || time.Since(printedAt) > repeatEvery {
			printed, printedAt = st, time.Now()
			printLines(s, "", headline(st))
		}
		return false, nil
	})
	return st, cmp.Or(ctx.Err(), err)
}

// notableFirst orders the partitions with an error first, and then those with shifted offsets.
func notableFirst(a, b status.ReturnProgress) int {
	rank := func(p status.ReturnProgress) int { return 2*min(len(p.Error), 1) + map[bool]int{true: 1}[p.Renumber] }
	return rank(b) - rank(a)
}

// errorCell does not repeat the error that has halted the operation, which is printed above the table.
func errorCell(st status.ReturnStatus, p status.ReturnProgress) string {
	if p.Error != "" && strings.Contains(st.Halted, p.Error) {
		return "see above"
	}
	return cmdenv.OrDash(p.Error)
}
