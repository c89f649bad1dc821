package mirrorcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/operator/cli/cmdenv"
)

type mirrorCheckCmd struct{ named }

func (c *mirrorCheckCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	check, err := cl.Check(ctx, c.Name)
	if err != nil {
		return err
	}
	if c.Output == "json" || c.Output == "yaml" {
		err = c.Print(s.Out, check, nil)
	} else {
		fmt.Fprintln(s.Out, readinessLine(check))
		fmt.Fprintln(s.Out, verdictLine(&check.Verdict)+verdictScope(&check.Verdict, check.FailedOver))
		printItems(s.Out, c.Target, check.Items)
	}
	if err == nil && !check.Ready && check.FailedOver {
		err = fmt.Errorf("%w: mirror %s has been failed over, and %s failed", cmdenv.ErrUnmet, c.Name,
			phrase.Count(len(check.Failures()), "item"))
	}
	if err == nil && !check.Ready {
		err = fmt.Errorf("%w: mirror %s is not ready for a failover: %s failed", cmdenv.ErrUnmet, c.Name, phrase.Count(len(check.Failures()), "item"))
	}
	return err
}

// readinessLine answers the check's question. The verdict concerns only the copy, which can be complete while an item fails.
func readinessLine(check verdict.Check) string {
	if check.FailedOver {
		return fmt.Sprintf("Mirror %s has been failed over, and copies nothing.", cmdenv.Escape(check.Mirror))
	}
	if check.Ready {
		return fmt.Sprintf("Mirror %s is ready for a failover.", cmdenv.Escape(check.Mirror))
	}
	return fmt.Sprintf("Mirror %s is NOT READY for a failover.", cmdenv.Escape(check.Mirror))
}

// printItems prints readiness items. A cause that several have in common is stated once.
func printItems(w io.Writer, t cmdenv.Target, items []verdict.Note) {
	for i, n := range items {
		if at := slices.IndexFunc(items[:i], func(o verdict.Note) bool { return o.Detail == n.Detail }); at >= 0 && n.Level == verdict.Fail {
			n.Detail, n.Fix = "the same as for "+string(items[at].Area), ""
		}
		label := strings.ToUpper(string(n.Level))
		if n.Accepted {
			label = "ACCEPTED"
		}
		printNote(w, t, label, n)
		if n.ID != "" {
			fmt.Fprintf(w, "%27s %s\n", "id:", cmdenv.Escape(n.ID))
		}
	}
}

func verdictLine(v *verdict.Verdict) string {
	line := "Verdict: " + string(v.State)
	if v.AsOf > 0 {
		line += " (as of " + cmdenv.MillisText(int64(v.AsOf)) + ")"
	}
	return line
}

// verdictScope explains a verdict that would otherwise read like a doubt about the failover.
func verdictScope(v *verdict.Verdict, failedOver bool) string {
	if !failedOver || v.State != verdict.Unknown {
		return ""
	}
	return ", because a mirror that has failed over no longer copies its source"
}

// printVerdict prints a verdict with its reasons, then the other readiness items that fail
// or that concern replication.
func printVerdict(w io.Writer, t cmdenv.Target, v *verdict.Verdict, readiness []verdict.Note) {
	if v == nil {
		return
	}
	fmt.Fprintln(w, verdictLine(v))
	for _, n := range v.Notes {
		printNote(w, t, string(n.Kind), n)
	}
	for _, n := range readiness {
		if (n.Level == verdict.Fail || n.Level == verdict.Warn && n.Area == verdict.Replication) && !slices.Contains(v.Notes, n) {
			printNote(w, t, strings.ToUpper(string(n.Level)), n)
		}
	}
}

func printNote(w io.Writer, t cmdenv.Target, label string, n verdict.Note) {
	fmt.Fprint(w, cmdenv.Wrap(fmt.Sprintf("%-8s %-18s ", label, n.Area), n.Detail))
	if n.Fix != "" && n.Level != verdict.Pass {
		fmt.Fprintf(w, "%27s %s\n", "fix:", cmdenv.Escape(t.Runnable(n.Fix))) // one line, to be pasted
	}
}
