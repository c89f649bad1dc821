package archivecmd

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

type rebuildCmd struct {
	cmdenv.Target
	Archive          string   `help:"The lost cluster's archive, if several clusters have written to the URL." placeholder:"ID"`
	At               string   `help:"An RFC 3339 time, or a duration before now such as 72h or 14d. Default: the newest state." placeholder:"TIME"`
	Topic            []string `help:"Rebuild only this topic, or those that an RE2 expression matches. Repeatable." sep:"none" placeholder:"TOPIC"`
	Exclude          []string `help:"Leave out this topic, or those that an RE2 expression matches. Repeatable." sep:"none" placeholder:"TOPIC"`
	RestoreRetention bool     `help:"Give the rebuilt topics their retention limits back. This deletes the records that have expired."`
	AcceptHoles      bool     `help:"Leave out the records of objects that the archive has lost, and list their offsets."`
	NoConsistent     bool     `help:"Keep the records after the last consistent point, although transactions may then not be whole."`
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
	request.NoConsistent = c.NoConsistent
	r, err := cl.Rebuild(ctx, request)
	if err != nil {
		return err
	}
	preview := r
	if c.RestoreRetention && !c.DryRun && !c.Yes {
		if err := c.Report(s, rebuildNotes(r), nil, nil); err != nil {
			return err
		}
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
	if err := c.Report(s, rebuildNotes(r), r, func() cmdenv.Table { return rebuildTable(r) }); err != nil {
		return err
	}
	if len(r.LeftOut) > 0 {
		return fmt.Errorf("the archive lacks a partition of %s at that time; "+
			"repeat the command with the --at of a restore point", phrase.Names(r.LeftOut))
	}
	if len(r.Holes) > 0 && !c.AcceptHoles {
		return fmt.Errorf("the rebuild would fail for lack of object %s; --accept-holes restores the other records",
			r.Holes[0].Object)
	}
	return nil
}

// rebuildNotes derives the findings again, because a result also has the warnings and the difference of its preview.
func rebuildNotes(r status.Rebuild) []note.Note {
	notes := briefing.Rebuild(r)
	if r.Difference == nil {
		return notes
	}
	notes = append(notes, note.Detail.Of("change").For(outcome.Summary(r.Difference.Changes)...)...)
	if bytes := r.Difference.Cost.DiskBytes; bytes > 0 {
		notes = append(notes, note.Outcome.Of("disk").Says("All replicas together need %s of disk space.",
			cmdenv.BytesText(bytes)))
	}
	if r.ExpiringBytes > 0 {
		notes = append(notes, note.Loss.Of("expiring-bytes").Says("Retention deletes up to %s of records.",
			cmdenv.BytesText(r.ExpiringBytes)))
	}
	return notes
}

func rebuildTable(r status.Rebuild) cmdenv.Table {
	t := cmdenv.Table{Columns: []string{"TOPIC", "PARTITIONS", "OFFSETS", "SIZE"}}
	for _, topic := range r.Topics {
		t.Rows = append(t.Rows, []string{topic.Topic, fmt.Sprint(topic.Partitions), fmt.Sprint(topic.Offsets), cmdenv.BytesText(topic.Bytes)})
	}
	return t
}
