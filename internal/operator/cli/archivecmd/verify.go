package archivecmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/restore"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/storage/archive"
)

type verifyCmd struct {
	location
	At          string `help:"An RFC 3339 time, or a duration before now such as 72h. Default: the newest state." placeholder:"TIME"`
	MetricsFile string `help:"After a success, write its time to this file, for the textfile collector of the node exporter." placeholder:"FILE"`
}

func (c *verifyCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	at, fault := restore.ParseTime(c.At, types.Millis(time.Now().UnixMilli()))
	if c.At == "" {
		at = archive.Newest
	} else if fault != "" {
		return fmt.Errorf("%w: the time %q %s", cmdenv.ErrUsage, c.At, fault)
	}
	b, err := c.open()
	if err != nil {
		return err
	}
	ix, err := archive.Choose(ctx, b, c.Archive, "")
	if err != nil {
		return err
	}
	progress := cmdenv.NewProgress(s, "verify")
	v, err := ix.Verify(ctx, at, progress.At)
	progress.End()
	if err != nil {
		return err
	}
	if c.Output == "table" {
		printVerification(s.Out, v)
	} else if err := (cmdenv.Target{Output: c.Output}).Print(s.Out, v, nil); err != nil {
		return err
	}
	if !v.Restorable {
		return fmt.Errorf("%w: the archive cannot restore everything to that time", cmdenv.ErrUnmet)
	}
	if c.MetricsFile != "" {
		return writeVerifiedMetric(c.MetricsFile, v.Archive, time.Now())
	}
	return nil
}

const gapsShown = 10

func printVerification(w io.Writer, v archive.Verification) {
	say := func(format string, args ...any) { printLines(w, "", fmt.Sprintf(format, args...)) }
	if v.To > 0 {
		say("Archive %s reaches from %s to %s.", v.Archive, status.TimeText(v.From), status.TimeText(v.To))
	}
	if v.OldestComplete > 0 && v.NewestComplete > 0 && (v.OldestComplete != v.From || v.NewestComplete != v.To) {
		say("Its oldest restore point is %s, and its newest %s.", status.TimeText(v.OldestComplete),
			status.TimeText(v.NewestComplete))
	}
	if hidden := len(v.Gaps) - gapsShown; hidden > 0 {
		say("Not shown: %s. --output json lists all.", phrase.Count(hidden, "earlier gap"))
	}
	for _, g := range v.Gaps[max(len(v.Gaps)-gapsShown, 0):] {
		say("Gap from %s to %s", status.TimeText(g.From), status.TimeText(g.To))
	}
	for _, f := range v.Faults {
		fmt.Fprintln(w, "DAMAGED:", cmdenv.Escape(f.Error()))
		if len(f.Partitions) > 0 {
			printLines(w, "    ", fmt.Sprintf("It affects %s, from %s on. --accept-holes restores all but at most %s.",
				phrase.Names(f.Partitions), status.TimeText(f.Since), phrase.Count(f.Offsets, "record")))
		}
	}
	if len(v.Missing) > 0 {
		say("Not in the archive at that time: %s.", phrase.Names(v.Missing))
	}
	if len(v.Behind) > 0 {
		say("Only an earlier state is in the archive, from %s at the oldest: %s.", status.TimeText(v.Reached), phrase.Names(v.Behind))
	}
	if v.GroupsMissing {
		say("The groups of some coordinators are not in the archive at that time.")
	}
	if len(v.Missing)+len(v.Behind) == 0 && !v.GroupsMissing {
		printLines(w, "INCOMPLETE: ", v.Shortfalls...)
	}
	printLines(w, "WARNING: ", v.Caveats...)
	switch {
	case v.At == 0:
		say("The archive has no state at or before that time.")
	case v.Restorable:
		say("Restorable to %s: %s, %s and %s (%s).", status.TimeText(v.At), phrase.Count(v.Topics, "topic"),
			phrase.Count(v.Groups, "group"), phrase.Count(v.Records, "record"), cmdenv.BytesText(v.Bytes))
	case v.Topics == 0:
		say("The cluster had no topics at %s.", status.TimeText(v.At))
	}
}
