package archivecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/cli/cmdenv"
	"tidemark/internal/core/outcome"
	"tidemark/internal/core/verdict"
)

type rebuildCmd struct {
	cmdenv.Target
	Archive          string   `help:"The lost cluster's archive, if several clusters have written to the URL." placeholder:"ID"`
	At               string   `help:"An RFC 3339 time, or a duration before now such as 72h or 14d. Default: the newest state." placeholder:"TIME"`
	Topic            []string `help:"Rebuild only this topic, or those that an RE2 expression matches. Repeatable." sep:"none" placeholder:"TOPIC"`
	Exclude          []string `help:"Leave out this topic, or those that an RE2 expression matches. Repeatable." sep:"none" placeholder:"TOPIC"`
	RestoreRetention bool     `help:"Give the rebuilt topics their retention limits back. This deletes the records that have expired."`
	AcceptHoles      bool     `help:"Leave out the records of objects that the archive has lost, and list their offsets."`
	DryRun           bool     `help:"Only show what would change, and check that the objects exist."`
	Yes              bool     `short:"y" help:"With --restore-retention: do not ask for confirmation."`
}

func (c *rebuildCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	request := status.RebuildRequest{Archive: c.Archive, At: c.At, Topics: c.Topic, Exclude: c.Exclude, RestoreRetention: c.RestoreRetention, DryRun: true}
	request.AcceptHoles, request.CheckObjects = c.AcceptHoles, c.DryRun
	r, err := cl.Rebuild(ctx, request)
	if err != nil {
		return err
	}
	preview := r
	if c.RestoreRetention && !c.DryRun && !c.Yes {
		printLines(s.Err, "", r.Message...)
		c.printDifference(s, r)
		printLines(s.Err, "WARNING: ", r.Warnings...)
		if err := cmdenv.Confirm(s, c.Yes, "This turns retention on for the rebuilt topics, and so deletes their records that have expired.", "delete"); err != nil {
			return err
		}
	}
	request.Archive, request.At, request.DryRun = r.Archive, status.TimeText(r.At), false
	progress := cmdenv.NewProgress(s, "rebuild to "+request.At)
	for err == nil && !r.Done && !c.DryRun {
		progress.At(r.Bytes, max(r.TotalBytes, r.Bytes))
		r, err = cl.Rebuild(ctx, request) // waits for a while
	}
	progress.End()
	if err != nil {
		return fmt.Errorf("%w. To resume, repeat the command with --at %s", err, request.At)
	}
	for _, warning := range preview.Warnings {
		if !slices.Contains(r.Warnings, warning) {
			r.Warnings = append(r.Warnings, warning)
		}
	}
	if c.Yes || !c.RestoreRetention { // otherwise it has been shown
		r.Difference, r.ExpiringBytes = preview.Difference, preview.ExpiringBytes
	}
	return c.print(s, r)
}

func (c *rebuildCmd) print(s cmdenv.Streams, r status.Rebuild) error {
	for _, line := range r.Message {
		printLines(s.Err, "", c.Runnable(line))
	}
	c.printDifference(s, r)
	printLines(s.Err, "WARNING: ", r.Warnings...)
	if len(r.Topics)+len(r.LeftOut) == 0 && (c.Output == "table" || c.Output == "wide") {
		return nil
	}
	if err := c.Print(s.Out, r, func() cmdenv.Table { return rebuildTable(r) }); err != nil {
		return err
	}
	if len(r.LeftOut) > 0 {
		return fmt.Errorf("the archive lacks a partition of %s at that time; repeat the command with the --at of a complete state", verdict.Names(r.LeftOut))
	}
	if len(r.Holes) > 0 && !c.AcceptHoles {
		return fmt.Errorf("the rebuild would fail for lack of object %s; --accept-holes restores the other records", r.Holes[0].Object)
	}
	return nil
}

// changesShown keeps a preview on one screen.
const changesShown = 10

// printDifference puts the largest losses first.
func (c *rebuildCmd) printDifference(s cmdenv.Streams, r status.Rebuild) {
	if r.Difference == nil {
		return
	}
	byLoss := func(a, b outcome.Change) int { return cmp.Compare(b.Offsets, a.Offsets) }
	lines := outcome.Summary(slices.SortedStableFunc(slices.Values(r.Difference.Changes), byLoss))
	if hidden := len(lines) - changesShown; hidden > 1 && c.Output == "table" {
		lines = append(lines[:changesShown], fmt.Sprintf("… and %d more; --dry-run -o wide shows all", hidden))
	}
	if len(lines) > 0 {
		fmt.Fprintln(s.Err, "Changes to this cluster, once retention is on:")
		printLines(s.Err, "  ", lines...)
	}
	if bytes := r.Difference.Cost.DiskBytes; bytes > 0 {
		fmt.Fprintf(s.Err, "All replicas together need %s of disk space.\n", cmdenv.BytesText(bytes))
	}
	if r.ExpiringBytes > 0 {
		fmt.Fprintf(s.Err, "Retention deletes up to %s of records.\n", cmdenv.BytesText(r.ExpiringBytes))
	}
}

func rebuildTable(r status.Rebuild) cmdenv.Table {
	t := cmdenv.Table{Columns: []string{"TOPIC", "PARTITIONS", "OFFSETS", "SIZE"}}
	for _, topic := range r.Topics {
		t.Rows = append(t.Rows, []string{topic.Topic, fmt.Sprint(topic.Partitions), fmt.Sprint(topic.Offsets), cmdenv.BytesText(topic.Bytes)})
	}
	return t
}
