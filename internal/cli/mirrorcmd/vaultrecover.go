package mirrorcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/cli/cmdenv"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/verdict"
	"tidemark/internal/replay"
)

// recover replays the tails that a mirror's last return deleted at Kafka, each to its own partition.
func (c *vaultReplayCmd) recover(ctx context.Context, s cmdenv.Streams) error {
	if c.ID != "" || c.Topic != "" || c.Partition >= 0 || c.Create || c.Again {
		return fmt.Errorf("%w: --return chooses the entries and their destinations; leave out the id, --topic, --partition, --create and --again", cmdenv.ErrUsage)
	}
	tails, err := c.unrecovered(ctx)
	if err != nil {
		return err
	}
	entries, _, err := vaultEntries(ctx, c.Target, s)
	if err != nil {
		return err
	}
	var records int64
	var topics []string
	for _, t := range tails {
		records, topics = records+t.Records, append(topics, t.Topic)
	}
	warning := fmt.Sprintf("This appends up to %s to %s at %s. Consumers will read them, and on a compacted topic they replace newer values.",
		verdict.Count(records, "record"), verdict.Names(topics), c.Bootstrap)
	if len(tails) == 0 {
		fmt.Fprintln(s.Err, "there is nothing to recover")
	} else if err := cmdenv.Confirm(s, c.Yes || c.DryRun, warning, c.Return); err != nil {
		return err
	}
	results := []replay.Result{}
	for _, t := range tails {
		at := slices.IndexFunc(entries, func(e nodeEntry) bool { return e.ID == t.Entry && e.Topic == t.Topic && e.Partition == t.Partition })
		if at < 0 {
			err = fmt.Errorf("no vault entry %q on any reachable node", t.Entry)
			break
		}
		one := *c
		one.Yes = true
		var out replay.Result
		if out, err = one.replay(ctx, s, entries[at]); err != nil {
			err = fmt.Errorf("%s-%d: %w", t.Topic, t.Partition, err)
			break
		}
		if results = append(results, out); out.Open > 0 {
			fmt.Fprintf(s.Err, "%s-%d: %d records of unfinished transactions were skipped; --open-transactions replays them\n", t.Topic, t.Partition, out.Open)
		}
	}
	return cmp.Or(err, c.Print(s.Out, results, func() cmdenv.Table { return replayTable(c.DryRun, results...) }))
}

// unrecovered lists the selected tails.
func (c *vaultReplayCmd) unrecovered(ctx context.Context) ([]status.SavedTail, error) {
	cl, err := c.Client()
	if err != nil {
		return nil, err
	}
	st, err := cl.ReturnStatus(ctx, c.Return)
	if err != nil {
		return nil, err
	}
	if st.Phase != meta.ReturnDone {
		return nil, fmt.Errorf("the last return of mirror %s is %s, not done; replay single entries by their ids", c.Return, st.Phase)
	}
	for _, topic := range c.Only {
		if !slices.ContainsFunc(st.Partitions, func(p status.ReturnProgress) bool { return p.Topic == topic }) {
			return nil, fmt.Errorf("%w: --only: the return did not include a topic %q", cmdenv.ErrUsage, topic)
		}
	}
	return slices.DeleteFunc(st.Unrecovered, func(t status.SavedTail) bool { return len(c.Only) > 0 && !slices.Contains(c.Only, t.Topic) }), nil
}
