package mirrorcmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"tidemark/internal/core/phrase"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

// printSituation prints what is happening, what is at risk and what to do next.
func printSituation(w io.Writer, t cmdenv.Target, s *status.Situation) {
	line := func(label, text string) { fmt.Fprint(w, cmdenv.Wrap(fmt.Sprintf("%-9s", label), text)) }
	line("Now:", s.Happening+".")
	line("At risk:", s.Risk)
	line("Next:", s.Next)
	printCommand(w, t.Runnable(s.Command))
	if p := s.Primary; p != nil {
		for _, a := range p.Addresses {
			line("Address:", fmt.Sprintf("%s (listener %s, protocol %s)", a.Bootstrap, a.Listener, a.Protocol))
		}
		written := "up to " + phrase.Count(p.Written, "record")
		if p.Written < 0 {
			written = "an unknown number of records"
		}
		clients := phrase.Count(p.Producers, "producer") + " and " + phrase.Count(p.Consumers, "consumer") + " connected and active"
		if p.SilentNodes > 0 {
			clients += ", not counting " + phrase.Count(p.SilentNodes, "node") + " that did not report"
		}
		line("Clients:", clients+"; "+written+" written since the failover")
	}
}

// printWaysBack shows only the recommended one unless all details are asked for.
func printWaysBack(w io.Writer, t cmdenv.Target, ways []status.WayBack) {
	if at := slices.IndexFunc(ways, func(way status.WayBack) bool { return way.Recommended }); at >= 0 && t.IsBrief() {
		ways = []status.WayBack{{Summary: ways[at].Summary + " -o wide shows other ways.", Steps: ways[at].Steps}}
	}
	for i, way := range ways {
		label := "Back:"
		if i > 0 {
			label = "Or:"
		}
		fmt.Fprint(w, cmdenv.Wrap(fmt.Sprintf("%-9s", label), way.Summary))
		for n, step := range way.Steps {
			fmt.Fprint(w, cmdenv.Wrap(fmt.Sprintf("%7d. ", n+1), step.Text))
			printCommand(w, t.Runnable(step.Command))
		}
	}
}

func printCauses(w io.Writer, t cmdenv.Target, causes []status.Cause) {
	for _, c := range causes {
		fmt.Fprint(w, cmdenv.Wrap(fmt.Sprintf("%-9s", strings.ToUpper(string(c.Level))), c.Subject+": "+t.Runnable(c.Detail)))
		if c.Fix != "" {
			printCommand(w, "fix: "+t.Runnable(c.Fix))
		}
	}
}

// printCommand keeps a command on one line, so that it can be pasted.
func printCommand(w io.Writer, command string) {
	if command != "" {
		fmt.Fprintf(w, "%9s%s\n", "", cmdenv.Escape(command))
	}
}

// printLead prints a status's situation, its causes and its verdict. An operation on selected topics
// sends no situation.
func printLead(w io.Writer, t cmdenv.Target, st status.Status) {
	if st.Situation == nil {
		if st.Reason != "" || len(st.Partitions) == 0 {
			fmt.Fprintln(w, headline(st))
		}
		printVerdict(w, t, st.Verdict, st.Readiness)
		return
	}
	printSituation(w, t, st.Situation)
	printCauses(w, t, st.Situation.Causes)
	printWaysBack(w, t, st.Situation.WaysBack)
	if st.Verdict != nil && len(st.Partitions) > 0 && st.Situation.ReturnStartedAt == 0 {
		fmt.Fprintln(w, verdictLine(st.Verdict)+verdictScope(st.Verdict, st.State == status.StateStopped))
	}
}
