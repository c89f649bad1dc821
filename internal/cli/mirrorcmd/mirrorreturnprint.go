package mirrorcmd

import (
	"cmp"
	"fmt"
	"strings"

	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/cli/cmdenv"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/verdict"
	"tidemark/internal/core/writeback"
)

func printLines(s cmdenv.Streams, prefix string, lines ...string) {
	for _, line := range lines {
		fmt.Fprint(s.Err, cmdenv.Wrap(prefix, line))
	}
}

// printPlan uses standard output only if the plan is the command's result.
func (c *mirrorReturnCmd) printPlan(s cmdenv.Streams, p status.ReturnPlan) (err error) {
	topics := cmdenv.Table{Columns: []string{"TOPIC", "MODE", "PARTITIONS", "RECORDS", "BYTES", "GAPS", "KAFKA-TAIL", "DUE"}}
	if p.Resumes {
		topics.WideFrom = 3 // the backlog is not measured again
	}
	for _, t := range p.Topics {
		topics.Rows = append(topics.Rows, []string{t.Topic, cmp.Or(t.Mode, "CHOOSE"), fmt.Sprint(t.Partitions), fmt.Sprint(t.Records),
			cmdenv.BytesText(t.Bytes), fmt.Sprint(t.Gaps), fmt.Sprint(t.TailRecords), fmt.Sprint(t.DueRecords)})
	}
	if c.DryRun || len(p.Blockers) > 0 {
		err = c.Print(s.Out, p, func() cmdenv.Table { return topics })
	} else {
		err = topics.Write(s.Err, false)
	}
	if settings := returnSettingsTable(p); len(settings.Rows) > 0 {
		fmt.Fprintln(s.Err)
		err = cmp.Or(err, settings.Write(s.Err, false))
	}
	if len(p.Restarts) > 0 {
		restarts := cmdenv.Table{Columns: []string{"NEEDS-RESTART", "HOST", "SOFTWARE", "REASON"}}
		for _, r := range p.Restarts {
			restarts.Rows = append(restarts.Rows, []string{r.ClientID, r.Host, cmdenv.OrDash(r.Software), r.Reason})
		}
		fmt.Fprintln(s.Err)
		err = cmp.Or(err, restarts.Write(s.Err, false))
	}
	fmt.Fprintln(s.Err)
	printLines(s, "- ", p.Message...)
	printLines(s, "BLOCKED: ", p.Blockers...)
	if p.Plan != "" {
		fmt.Fprintf(s.Err, "plan %s\n", p.Plan)
	}
	return err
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
	out := cmdenv.Table{Columns: []string{"KAFKA-SETTING", "NOW", "DURING", "AFTER", "ON"}}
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
		line += "; HALTED: " + st.Halted
	case st.CaughtUp && st.CopyOnly:
		line += "; caught up. To cut over, repeat the command without --copy-only, and stop the consumers or use --move-clients"
	case st.Waiting != "":
		line += "; waiting: " + st.Waiting
	}
	return line
}

func (c *mirrorReturnCmd) printReturn(s cmdenv.Streams, st status.ReturnStatus) error {
	defer printLines(s, "", append([]string{returnHeadline(st)}, st.Message...)...)
	return c.Print(s.Out, st, func() cmdenv.Table {
		out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "MODE", "BEGIN", "COPIED", "VERIFIED", "END", "OFFSET-MAP", "ERROR"}}
		for _, p := range st.Partitions {
			var shifts []string
			for _, m := range p.OffsetMap {
				shifts = append(shifts, fmt.Sprintf("%+d from %d", m.To-m.From, m.From))
			}
			out.Rows = append(out.Rows, []string{p.Topic, fmt.Sprint(p.Partition), p.Mode, fmt.Sprint(p.Begin), fmt.Sprint(p.Copied), fmt.Sprint(p.Verified),
				fmt.Sprint(p.End), cmp.Or(strings.Join(shifts, ", "), "equal"), cmdenv.OrDash(p.Error)})
		}
		return out
	})
}
