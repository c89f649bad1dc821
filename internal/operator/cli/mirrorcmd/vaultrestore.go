package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/operator/cli/cmdenv"
)

// replayLanes is how many partitions are replayed at once.
const replayLanes = 8

// removedRecords are the part of a vault entry that the replay of a return or a restore covers.
type removedRecords struct {
	tail  status.SavedTail
	entry nodeEntry
	// purpose and withOutput are as in replay.Job.
	purpose    replay.Purpose
	withOutput bool
}

func (r removedRecords) request() replay.Request {
	job := replay.Job{
		Request: replay.Request{Entry: r.entry.Entry, Open: r.entry.open, Topic: r.tail.Topic, Partition: r.tail.Partition},
		Purpose: r.purpose, WithOutput: r.withOutput, Tails: []status.SavedTail{r.tail},
	}
	return job.Selection()
}

// removedBy returns the entries of a mirror's newest replacement of topics, in the order of their replay.
// It explains those that it leaves out.
func removedBy(
	ctx context.Context, t cmdenv.Target, s cmdenv.Streams, mirror string, only []string,
) (st status.ReturnStatus, list []removedRecords, err error) {
	cl, err := t.Client()
	if err == nil {
		st, err = cl.SourceRestoreStatus(ctx, mirror)
	}
	tails := slices.Concat(st.Replayed, st.Unrecovered)
	switch {
	case err != nil:
		return st, nil, err
	case st.Phase != meta.ReturnDone && st.Phase != meta.ReturnAborted:
		return st, nil, fmt.Errorf("the restore of mirror %s is in the phase %s; wait until it has ended", mirror, st.Phase)
	case st.Unsearched != "":
		return st, nil, fmt.Errorf("some of the restore's entries cannot be found: %s; "+
			"repeat the command when all nodes are up", st.Unsearched)
	case len(tails)+len(st.Withheld)+len(st.Rewritten)+len(st.ToReview) == 0:
		return st, nil,
			errors.New("no vault entry is known to belong to the last restore: it removed no record, was aborted or ran " +
				"before release 0.5.0, or its entries have been purged (see tidemark vault list)")
	}
	shown := st
	if len(only) > 0 { // a named topic's records are replayed, except its transactions
		tails = slices.DeleteFunc(append(tails, st.Withheld...), func(t status.SavedTail) bool {
			return !slices.Contains(only, t.Topic)
		})
		shown.Withheld = nil
	}
	printLines(s, "", situation.RestoreLeftOut(&shown)...)
	for _, topic := range only {
		if !slices.ContainsFunc(tails, func(t status.SavedTail) bool { return t.Topic == topic }) {
			return st, nil, fmt.Errorf("%w: --only: the restore has left nothing to replay of a topic %q", cmdenv.ErrUsage, topic)
		}
	}
	slices.SortStableFunc(tails, func(a, b status.SavedTail) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	entries, _, err := vaultEntries(ctx, t, s)
	for _, tail := range tails {
		at := slices.IndexFunc(entries, func(e nodeEntry) bool {
			return e.ID == tail.Entry && e.Topic == tail.Topic && e.Partition == tail.Partition
		})
		if at < 0 {
			return st, nil, cmp.Or(err, fmt.Errorf("no vault entry %q on any reachable node", tail.Entry))
		}
		list = append(list, removedRecords{tail: tail, entry: entries[at], purpose: replay.ForRestore})
	}
	return st, list, err
}

// exportRestore prints the records that the replay of a restore would write.
func (c *vaultExportCmd) exportRestore(ctx context.Context, s cmdenv.Streams) error {
	if c.ID != "" || c.ToTopic != "" || c.Format != "json" {
		return fmt.Errorf("%w: --restore prints JSON; leave out the id, --format and --to-topic", cmdenv.ErrUsage)
	}
	_, list, err := removedBy(ctx, c.Target, s, c.Restore, c.Only)
	for i := 0; i < len(list) && err == nil; i++ {
		err = exportRecords(ctx, s, list[i].request())
	}
	return err
}

// replayRestore writes the records that a restore has removed back to their partitions, apart from the excluded ones.
func (c *vaultReplayCmd) replayRestore(ctx context.Context, s cmdenv.Streams) (err error) {
	namesEntry := c.ID != "" || c.Return != "" || c.FromOffset != nil || c.ToOffset != nil
	if namesEntry || c.Topic != "" || c.Partition >= 0 || c.Create {
		return fmt.Errorf("%w: --restore chooses the entries and their destinations; "+
			"select records with --only and the --exclude options", cmdenv.ErrUsage)
	}
	c.exclude, err = c.exclusions()
	if err != nil {
		return err
	}
	st, list, err := removedBy(ctx, c.Target, s, c.Restore, c.Only)
	if err != nil {
		return err
	}
	if err := c.checkCluster(ctx, st); err != nil {
		return err
	}
	if err := c.checkExclusions(ctx, list); err != nil {
		return err
	}
	var tails []status.SavedTail
	var entries []nodeEntry
	for _, r := range list {
		tails = append(tails, r.tail)
		entries = append(entries, r.entry)
	}
	incomplete := leftIncomplete(&st, entries)
	if before := len(list); !c.Again {
		list = slices.DeleteFunc(list, func(r removedRecords) bool {
			return slices.ContainsFunc(st.Replayed, func(t status.SavedTail) bool { return t.Entry == r.tail.Entry })
		})
		if len(list) < before {
			fmt.Fprintf(s.Err,
				"%d of %d entries have been replayed already. With --again, the replay adds what their topics lack, "+
					"including records that were excluded earlier.\n", before-len(list), before)
			printDebts(s, &st, st.Owed)
		}
	}
	if err := c.confirmRestoreReplay(s, list); err != nil {
		return err
	}
	c.undecided = undecidedEntries(&st)
	results, err := c.replayPartitions(ctx, s, list, tails)
	err = cmp.Or(err, c.Print(s.Out, results, func() cmdenv.Table { return restoreReplayTable(c.DryRun, results) }))
	printLines(s, "", replaySummary(c.DryRun, results)...)
	return cmp.Or(err, checkCertain(results...), c.checkEarlierCertain(incomplete), c.checkCopies(&st),
		checkTransactions(results...))
}

// checkExclusions rejects a rule that matches nothing. It is probably mistyped, and bad records would be written.
func (c *vaultReplayCmd) checkExclusions(ctx context.Context, list []removedRecords) error {
	for i := 0; i < len(list) && len(c.exclude.Unmatched()) > 0; i++ {
		r := list[i].request()
		r.Exclude, r.OpenTransactions = c.exclude, c.OpenTransactions
		if _, err := replay.Count(ctx, r); err != nil {
			return err
		}
	}
	if unmatched := c.exclude.Unmatched(); len(unmatched) > 0 {
		return fmt.Errorf("nothing was written, because these exclusions match no record of the replay: %s; "+
			"compare them with `%s`",
			phrase.Names(unmatched),
			c.Runnable(commandLine("vault", "export").flag("--restore", c.Restore).flag("--only", c.Only...).String()))
	}
	return nil
}

func (c *vaultReplayCmd) confirmRestoreReplay(s cmdenv.Streams, list []removedRecords) error {
	var records int64
	var topics []string
	for _, r := range list {
		records, topics = records+r.tail.Records, append(topics, r.tail.Topic)
	}
	warning := fmt.Sprintf("This appends up to %s to %s at %s. Consumers will read them.",
		phrase.Count(records, "record"), phrase.Names(slices.Compact(topics)), c.Bootstrap)
	if !c.excludesAny() {
		warning += " No record is excluded, so any bad ones come back too."
	}
	return cmdenv.Confirm(s, c.Yes || c.DryRun || len(list) == 0, warning, c.Restore)
}

func restoreReplayTable(dryRun bool, results []replay.Result) cmdenv.Table {
	t := replayTable(dryRun, results...)
	t.Limit = previewRows
	at := slices.Index(t.Columns, "PRESENT")
	t.Columns = slices.Insert(t.Columns, at, "EXCLUDED")
	t.WideFrom = slices.Index(t.Columns, "CONTROL")
	for i, r := range results {
		t.Rows[i] = slices.Insert(t.Rows[i], at, fmt.Sprint(r.Excluded))
	}
	return t
}

// replaySummary counts what was written, and what was left out for each reason.
func replaySummary(dryRun bool, results []replay.Result) (lines []string) {
	sum := replay.Result{DryRun: dryRun}
	for _, r := range results {
		sum.Replayed, sum.Present, sum.Excluded = sum.Replayed+r.Replayed, sum.Present+r.Present, sum.Excluded+r.Excluded
		sum.Rewritten, sum.Older, sum.Open = sum.Rewritten+r.Rewritten, sum.Older+r.Older, sum.Open+r.Open
		sum.Aborted += r.Aborted
		sum.Overtaken, sum.Unchecked = sum.Overtaken+r.Overtaken, sum.Unchecked+r.Unchecked
		sum.Restamped = sum.Restamped || r.Restamped
		sum.Superseded, sum.Uncertain, sum.Repeated = sum.Superseded+r.Superseded, sum.Uncertain+r.Uncertain, sum.Repeated+r.Repeated
	}
	written, left := "Replayed ", "Left out "
	if dryRun {
		written, left = "Would replay ", "Would leave out "
	}
	lines = []string{written + phrase.Count(sum.Replayed, "record") + "."}
	add := func(n int64, why string) {
		if n > 0 {
			lines = append(lines, left+phrase.Count(n, "record")+why)
		}
	}
	add(sum.Excluded, " that you excluded, which the vault keeps.")
	add(sum.Present, " that had been replayed already.")
	add(sum.Rewritten, " of exactly-once output, which the vault keeps.")
	add(sum.Older, " from before the restored time or offsets.")
	add(sum.Aborted, " of aborted transactions.")
	add(sum.Open, " of unfinished transactions, which --open-transactions includes, afterwards with --again.")
	return append(lines, keyNotes(sum)...)
}
