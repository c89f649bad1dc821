package mirrorcmd

import (
	"context"
	"fmt"
	"strings"

	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

// mirrorDrillCmd is `tidemark mirror drill …`.
type mirrorDrillCmd struct {
	Make   mirrorDrillRunCmd    `cmd:"" name:"run" default:"withargs" help:"Fork mirrored topics and groups, and report a failover's duration and data loss. Mirroring continues."`
	List   mirrorDrillListCmd   `cmd:"" help:"List drills."`
	Delete mirrorDrillDeleteCmd `cmd:"" help:"Delete a drill's topics and offsets, or cancel a drill in progress."`
}

type mirrorDrillRunCmd struct {
	named
	Drill  string `arg:"" help:"The drill's name: its topics and groups begin with drill.NAME." name:"drill"`
	Topics string `help:"RE2 expression of the mirror's topics to fork (whole names; default: all)." placeholder:"RE"`
	Groups string `help:"RE2 expression of the groups whose offsets are copied (default: all)." placeholder:"RE"`
	DryRun bool   `help:"Report what would be forked and the potential data loss, without forking."`
}

func (c *mirrorDrillRunCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	report, err := cl.Drill(ctx, c.Name, status.DrillRequest{Drill: c.Drill, Topics: c.Topics, Groups: c.Groups, DryRun: c.DryRun})
	if err != nil {
		return err
	}
	for _, line := range report.Message {
		fmt.Fprintln(s.Err, c.Runnable(line))
	}
	printVerdict(s.Err, c.Target, report.Verdict, report.Readiness)
	if c.Output == "table" || c.Output == "wide" {
		for _, show := range []cmdenv.Table{drillStepTable(report), drillGroupTable(report)} {
			if len(show.Rows) == 0 {
				continue
			}
			if err := show.Write(s.Out, c.Output == "wide"); err != nil {
				return err
			}
			fmt.Fprintln(s.Out)
		}
	}
	if err := c.Print(s.Out, report, func() cmdenv.Table { return drillTable(report) }); err != nil {
		return err
	}
	if n := unproved(report); n > 0 {
		return fmt.Errorf("%d partitions or groups failed the drill: see the column ERROR", n)
	}
	return nil
}

// unproved counts what of a drill that was made doesn't work.
func unproved(r status.DrillReport) int {
	n := 0
	for _, p := range r.Partitions {
		if p.Fault != "" || !p.Proved && !r.DryRun {
			n++
		}
	}
	for _, g := range r.Groups {
		if g.Fault != "" {
			n++
		}
	}
	return n
}

func drillStepTable(r status.DrillReport) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"STEP", "MS", "PART-OF-FAILOVER"}}
	for _, st := range r.Steps {
		out.Rows = append(out.Rows, []string{st.Name, fmt.Sprintf("%.1f", st.Ms), fmt.Sprint(st.Failover)})
	}
	return out
}

func drillGroupTable(r status.DrillReport) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"GROUP", "OFFSETS", "LOWERED", "ERROR"}}
	for _, g := range r.Groups {
		out.Rows = append(out.Rows, []string{g.Group, fmt.Sprint(g.Offsets), fmt.Sprint(g.Clamped), cmdenv.OrDash(g.Fault)})
	}
	return out
}

func drillTable(r status.DrillReport) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "END", "MAX-LOST-RECORDS", "MAX-LOST-MS", "IN-SYNC", "WRITABLE", "ERROR", "START", "EPOCH", "LEADER", "FORK-OF"}, WideFrom: 8}
	for _, p := range r.Partitions {
		inSync := make([]string, len(p.InSync))
		for i, id := range p.InSync {
			inSync[i] = fmt.Sprint(id)
		}
		loss := lossColumns(status.PartitionStatus{Loss: p.Loss})
		out.Rows = append(out.Rows, []string{p.Topic, fmt.Sprint(p.Partition), fmt.Sprint(p.End), loss[0], loss[1], strings.Join(inSync, ","), fmt.Sprint(p.Proved),
			cmdenv.OrDash(p.Fault), fmt.Sprint(p.Start), fmt.Sprint(p.Epoch), fmt.Sprint(p.Leader), p.Of})
	}
	return out
}

type mirrorDrillListCmd struct{ cmdenv.Target }

func (c *mirrorDrillListCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	list, err := cl.Drills(ctx)
	if err != nil {
		return err
	}
	return printDrills(c.Target, s, list)
}

func printDrills(t cmdenv.Target, s cmdenv.Streams, list []status.Drill) error {
	err := t.Print(s.Out, list, func() cmdenv.Table {
		out := cmdenv.Table{Columns: []string{"DRILL", "MIRROR", "STATE", "STARTED", "TOPICS", "PARTITIONS", "OFFLINE", "TOPIC-NAMES"}, WideFrom: 7}
		for _, d := range list {
			out.Rows = append(out.Rows, []string{d.Drill, d.Mirror, d.State, cmdenv.MillisText(int64(d.At)), fmt.Sprint(len(d.Topics)), fmt.Sprint(d.Partitions), fmt.Sprint(d.Offline), strings.Join(d.Topics, " ")})
		}
		return out
	})
	if err != nil || t.Output == "json" || t.Output == "yaml" {
		return err
	}
	for _, d := range list {
		for _, fault := range d.Faults {
			fmt.Fprintln(s.Err, fault)
		}
		if d.Offline > len(d.Faults) {
			fmt.Fprintf(s.Err, "… and %d more partitions of drill %s\n", d.Offline-len(d.Faults), d.Drill)
		}
	}
	return nil
}

type mirrorDrillDeleteCmd struct {
	cmdenv.Target
	Drill  string `arg:"" help:"The drill's name."`
	DryRun bool   `help:"Show what would be deleted, without deleting it."`
	Yes    bool   `short:"y" help:"Do not ask for confirmation."`
}

func (c *mirrorDrillDeleteCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if err := cmdenv.Askable(s, c.Yes || c.DryRun); err != nil {
		return err
	}
	if !c.DryRun {
		if _, err := cl.DeleteDrill(ctx, c.Drill, true); err != nil {
			return err
		}
		if err := cmdenv.Confirm(s, c.Yes, "This deletes the topics of drill "+c.Drill+" and what was written to them. The mirror stays as it is.", c.Drill); err != nil {
			return err
		}
	}
	words, err := cl.DeleteDrill(ctx, c.Drill, c.DryRun)
	for _, line := range words {
		fmt.Fprintln(s.Out, line)
	}
	return err
}
