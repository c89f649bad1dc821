package mirrorcmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/cli/cmdenv"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/outcome"
)

// A return and a restore at the source show their plans and their progress alike.

// acceptFlag lets a plan with harmful differences proceed.
type acceptFlag struct {
	Accept []string `help:"Proceed despite this harmful difference, under the name that the preview prints; repeatable." placeholder:"HARM[:TOPIC]"`
}

// changesShown keeps a preview on one screen.
const changesShown = 10

// isDetailed reports whether a preview is to leave nothing out.
func isDetailed(t cmdenv.Target) bool { return t.Output == "wide" || isStructured(t) }

// printDifference states what changes at Kafka, harmful changes first, and what that takes.
func printDifference(s cmdenv.Streams, d *outcome.Difference, detailed bool) {
	if d == nil {
		return
	}
	lines := outcome.Summary(d.Changes)
	if hidden := len(lines) - changesShown; hidden > 1 && !detailed {
		lines = append(lines[:changesShown], fmt.Sprintf("… and %d more; -o wide shows all", hidden))
	}
	if len(lines) > 0 {
		fmt.Fprintln(s.Err, "Afterwards at Kafka:")
		printLines(s, "  ", lines...)
	}
	if c := d.Cost; c.Padding > 0 || c.DiskBytes > 0 {
		cost := fmt.Sprintf("It takes about %s and needs %s of disk space at Kafka", max(time.Second, (time.Duration(c.Ms)*time.Millisecond).Round(time.Second)), cmdenv.BytesText(c.DiskBytes))
		if c.Padding > 0 {
			cost += fmt.Sprintf(", including %d empty records that raise the log starts and are deleted as they are written", c.Padding)
		}
		if c.Endless {
			cost += ". That is without new writes; at their present rate it NEVER ENDS"
		}
		printLines(s, "", cost+".")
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

func printGrants(s cmdenv.Streams, commands []string) {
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
		if st, err = read(); err != nil {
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
	rank := func(p status.ReturnProgress) int { return 2*min(len(p.Error), 1) + min(len(p.OffsetMap), 1) }
	return rank(b) - rank(a)
}

// errorCell does not repeat the error that has halted the operation, which is printed above the table.
func errorCell(st status.ReturnStatus, p status.ReturnProgress) string {
	if p.Error != "" && strings.Contains(st.Halted, p.Error) {
		return "see above"
	}
	return cmdenv.OrDash(p.Error)
}
