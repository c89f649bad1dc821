package mirrorcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/restore"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

type mirrorHistoryCmd struct {
	named
	Topics bool   `help:"List how far back each topic's history reaches." xor:"mode"`
	Purge  string `help:"Erase this topic's history on every node." placeholder:"TOPIC" xor:"mode"`
	DryRun bool   `help:"With --purge, only show what would be erased."`
	Yes    bool   `short:"y" help:"Do not ask for confirmation."`
}

func (c *mirrorHistoryCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if c.Purge != "" {
		return c.confirmed(s, c.DryRun, c.Yes, c.Purge, func(dryRun bool) (console.Done, error) {
			return cl.PurgeHistory(ctx, c.Name, status.PurgeRequest{Topic: c.Purge, DryRun: dryRun})
		})
	}
	h, err := cl.MirrorHistory(ctx, c.Name)
	if err != nil {
		return err
	}
	if c.Output != "json" && c.Output != "yaml" {
		if printReach(s, h); !c.Topics {
			return c.printChanges(s.Out, h.Changes, mirrorconfig.AdminOption(h.Secured))
		}
	}
	return c.Print(s.Out, h, func() cmdenv.Table { return historyTopicsTable(h) })
}

// confirmed runs an operation as a dry run, asks for confirmation, and runs it again.
func (n named) confirmed(s cmdenv.Streams, dryRun, yes bool, word string, run func(dryRun bool) (console.Done, error)) error {
	if err := cmdenv.Askable(s, yes || dryRun); err != nil {
		return err
	}
	done, err := run(true)
	if err == nil && !dryRun {
		if err = cmdenv.Confirm(s, yes, cmdenv.Escape(strings.Join(done.Message, " ")), word); err == nil {
			done, err = run(false)
		}
	}
	if err != nil {
		return err
	}
	return n.Print(s.Out, done, func() cmdenv.Table { return cmdenv.Table{Columns: []string{strings.Join(done.Message, " ")}} })
}

func span(ms types.Millis) time.Duration { return time.Duration(ms) * time.Millisecond }

const gapsShown = 10

func printReach(s cmdenv.Streams, h status.History) {
	printLines(s, "", h.Incomplete...)
	if h.To == 0 {
		return
	}
	printLines(s, "", fmt.Sprintf("The history reaches back to %s (%s of %s). Precision: %s. Size: %s.",
		status.TimeText(h.From), span(h.To-h.From).Round(time.Second), span(h.WantedMs), span(h.PrecisionMs), cmdenv.BytesText(h.Bytes)))
	if hidden := len(h.Gaps) - gapsShown; hidden > 0 {
		printLines(s, "", fmt.Sprintf("Not shown: %s. --output json lists all.", phrase.Count(hidden, "earlier gap")))
	}
	for _, g := range h.Gaps[max(len(h.Gaps)-gapsShown, 0):] {
		printLines(s, "", "Gap "+restore.GapText(g))
	}
	for _, r := range h.Restores {
		printLines(s, "", fmt.Sprintf("Restored to %s (%s): %s", status.TimeText(r.At), r.State, phrase.Names(r.Topics)))
	}
}

// changesInFull is the number of changes that are printed with their commands.
const changesInFull = 20

// printChanges lists each change, and for the newest the commands that undo it. A table would wrap them.
func (c *mirrorHistoryCmd) printChanges(w io.Writer, changes []status.DestructiveChange, admin string) error {
	var text strings.Builder
	older := len(changes) - changesInFull
	for i, change := range changes {
		subject, unit := "ACLs", "ACL"
		if change.Topic != "" {
			subject, unit = "topic "+change.Topic, "record"
		} else if change.Group != "" {
			subject, unit = "group "+change.Group, "offset"
		}
		text.WriteString(cmdenv.Wrap(cmdenv.MillisText(int64(change.At))+"  ", fmt.Sprintf("%s: %s (%s)", subject, change.Detail, phrase.Count(change.Size, unit))))
		if change.RestoredTo > 0 {
			text.WriteString("  Restored at the source to " + status.TimeText(change.RestoredTo) + ".\n")
		}
		if i < older || change.RestoredTo > 0 {
			continue
		}
		if change.Topic == "" {
			text.WriteString("    " + cmdenv.Escape(c.Runnable(change.Command+admin)) + "\n")
			continue
		}
		replace := commandLine("mirror", "restore", c.Name).flag("--at", status.TimeText(change.Before)).toggle("--to-source", true).flag("--replace", change.Topic)
		text.WriteString("  To read a copy on this cluster:\n    " + cmdenv.Escape(c.Runnable(change.Command)) + "\n")
		text.WriteString("  To put it back at the source, after a preview:\n    " +
			cmdenv.Escape(c.Runnable(replace.String()+admin)) + "\n")
	}
	if older > 0 {
		fmt.Fprintf(&text, "Add -o json for the commands of the %s.\n", phrase.Count(older, "older change"))
	}
	_, err := io.WriteString(w, cmp.Or(text.String(), "No destructive changes. Bad writes are not listed: restore to a time before the first of them.\n"))
	return err
}

func historyTopicsTable(h status.History) cmdenv.Table {
	t := cmdenv.Table{Columns: []string{"TOPIC", "FROM", "CONFIGURED", "SIZE", "SHORTENED BY"}}
	for _, topic := range h.Topics {
		t.Rows = append(t.Rows, []string{topic.Topic, status.TimeText(topic.From), span(topic.WantedMs).String(), cmdenv.BytesText(topic.Bytes), cmdenv.OrDash(topic.Limit)})
	}
	return t
}
