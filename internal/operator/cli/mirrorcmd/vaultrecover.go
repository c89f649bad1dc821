package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/storage/vault"
)

// recover replays the tails that a mirror's last return deleted at Kafka, each to its own partition.
func (c *vaultReplayCmd) recover(ctx context.Context, s cmdenv.Streams) error {
	if c.ID != "" || c.Topic != "" || c.Partition >= 0 || c.Create || c.Again && c.Skipped {
		return fmt.Errorf("%w: --return chooses the entries and their destinations; leave out the id, --topic, "+
			"--partition and --create, and with --skipped also --again", cmdenv.ErrUsage)
	}
	st, err := c.unrecovered(ctx)
	if err != nil {
		return err
	}
	tails := c.chooseTails(s, &st)
	entries, _, err := vaultEntries(ctx, c.Target, s)
	if err != nil {
		return err
	}
	var records int64
	var topics []string
	for _, t := range tails {
		records, topics = records+t.Records, append(topics, t.Topic)
	}
	warning := fmt.Sprintf("This appends up to %s to %s at %s. Consumers will read them.",
		phrase.Count(records, "record"), phrase.Names(topics), c.Bootstrap)
	if len(tails) == 0 {
		fmt.Fprintln(s.Err, "no unmirrored record was found to replay")
	} else if err := cmdenv.Confirm(s, c.Yes || c.DryRun, warning, c.Return); err != nil {
		return err
	}
	list, missing := withEntries(tails, entries)
	for i := range list {
		list[i].purpose = replay.ForReturn
		if c.Skipped {
			list[i].purpose = replay.ForSkipped
		}
	}
	results, err := c.replayPartitions(ctx, s, list, tails)
	err = errors.Join(missing, err)
	for _, out := range results {
		if out.Open > 0 {
			fmt.Fprintf(s.Err, "%s-%d: %d records of unfinished transactions were skipped; --open-transactions replays them\n",
				out.Topic, out.Partition, out.Open)
		}
	}
	err = cmp.Or(err, c.Print(s.Out, results, func() cmdenv.Table { return replayTable(c.DryRun, results...) }))
	if len(results) > 0 {
		printLines(s, "", returnSummary(c.DryRun, results))
	}
	if err == nil && st.Unsearched != "" {
		err = fmt.Errorf("not every vault was searched: %s; repeat the command when all nodes are up and all entries readable",
			st.Unsearched)
	}
	incomplete := st.Replayed
	if c.Skipped {
		incomplete = leftIncomplete(&st, entries, func(r vault.Replay) bool { return r.Delivered && r.Partial })
	}
	return cmp.Or(err, checkCertain(results...), c.checkEarlierCertain(incomplete), c.checkCopies(&st))
}

// returnSummary explains the table's totals in words.
func returnSummary(dryRun bool, results []replay.Result) string {
	var written, present, aborted int64
	for _, r := range results {
		written += r.Replayed
		present += r.Present
		aborted += r.Aborted
	}
	verb := "Replayed"
	if dryRun {
		verb = "Would replay"
	}
	return fmt.Sprintf("%s %s. Kafka had %d already (PRESENT), and %d belong to aborted transactions.",
		verb, phrase.Count(written, "record"), present, aborted)
}

// withEntries finds the tails' vault entries. It leaves out a partition from the first entry on that is missing.
func withEntries(tails []status.SavedTail, entries []nodeEntry) (list []removedRecords, missing error) {
	incomplete := map[types.TopicPartition]bool{}
	for _, t := range tails {
		tp := types.TopicPartition{Topic: t.Topic, Partition: t.Partition}
		at := slices.IndexFunc(entries, func(e nodeEntry) bool { return e.ID == t.Entry && e.Topic == t.Topic && e.Partition == t.Partition })
		switch {
		case incomplete[tp]:
		case at < 0:
			incomplete[tp] = true
			missing = fmt.Errorf("%s: no vault entry %q on any reachable node", tp, t.Entry)
		default:
			list = append(list, removedRecords{tail: t, entry: entries[at]})
		}
	}
	return list, missing
}

// chooseTails returns the tails to write, and explains those that it leaves out.
func (c *vaultReplayCmd) chooseTails(s cmdenv.Streams, st *status.ReturnStatus) (tails []status.SavedTail) {
	if !c.Skipped {
		for _, note := range []string{situation.Review(st), situation.NotReplayed(st)} {
			if note != "" {
				printLines(s, "", note)
			}
		}
	}
	printDebts(s, st)
	if !c.Skipped {
		return st.Unrecovered
	}
	for _, t := range st.Skipped {
		if c.selects(t.Topic) {
			tails = append(tails, t)
		}
	}
	return tails
}

// printDebts names the open entries that the command does not write.
func printDebts(s cmdenv.Streams, st *status.ReturnStatus) {
	for _, d := range situation.Debts(st.Owed, situation.ReplayTarget(st.Bootstrap, st.Secured)) {
		printLines(s, "", d.Problem+" "+d.Next)
	}
}

// unrecovered returns the return's status with only the selected tails.
func (c *vaultReplayCmd) unrecovered(ctx context.Context) (st status.ReturnStatus, err error) {
	cl, err := c.Client()
	if err != nil {
		return st, err
	}
	if st, err = cl.ReturnStatus(ctx, c.Return); err != nil {
		return st, err
	}
	if st.Phase != meta.ReturnDone {
		return st, fmt.Errorf("the last return of mirror %s is %s, not done; replay single entries by their ids", c.Return, st.Phase)
	}
	for _, topic := range c.Only {
		isReturned := slices.ContainsFunc(st.Partitions, func(p status.ReturnProgress) bool { return p.Topic == topic })
		hasTail := slices.ContainsFunc(slices.Concat(st.Unrecovered, st.Withheld, st.Replayed), func(t status.SavedTail) bool {
			return t.Topic == topic
		})
		if !isReturned && !hasTail {
			return st, fmt.Errorf("%w: --only: the return did not include a topic %q", cmdenv.ErrUsage, topic)
		}
	}
	if c.Again {
		st.Unrecovered = append(st.Replayed, st.Unrecovered...)
	}
	if len(c.Only) > 0 { // naming a topic accepts the doubt about it
		unnamed := func(t status.SavedTail) bool { return !slices.Contains(c.Only, t.Topic) }
		st.Unrecovered, st.Withheld = slices.DeleteFunc(slices.Concat(st.Unrecovered, st.Withheld), unnamed), nil
	}
	return st, c.checkCluster(ctx, st)
}

// checkCluster fails unless --bootstrap leads to the Kafka cluster of the return.
func (c *vaultReplayCmd) checkCluster(ctx context.Context, st status.ReturnStatus) error {
	opts, err := c.ClientOptions()
	if err != nil {
		return err
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return fmt.Errorf("%w: --bootstrap: %w", cmdenv.ErrUsage, err)
	}
	defer client.Close()
	md, err := kadm.NewClient(client).BrokerMetadata(ctx)
	if err != nil {
		return fmt.Errorf("cannot connect to %s; for TLS or SASL, add --command-config: %w", c.Bootstrap, err)
	}
	if md.Cluster != st.ClusterID {
		went := "returned to"
		if c.Restore != "" {
			went = "were restored at"
		}
		return fmt.Errorf("%s is not the cluster that the topics %s; pass --bootstrap %s", c.Bootstrap, went,
			strings.Join(st.Bootstrap, ","))
	}
	return nil
}
