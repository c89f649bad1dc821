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

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/storage/vault"
)

// recover replays the tails that a mirror's last return has left in the vault, each to its own partition.
func (c *vaultReplayCmd) recover(ctx context.Context, s cmdenv.Streams) error {
	if c.ID != "" || c.Topic != "" || c.Partition >= 0 || c.Create {
		return fmt.Errorf("%w: --return chooses the entries and their destinations; leave out the id, --topic, "+
			"--partition and --create", cmdenv.ErrUsage)
	}
	st, err := finishedReturn(ctx, c.Target, c.Return)
	if err != nil {
		return err
	}
	if err := checkTopics(&st, c.Only); err != nil {
		return err
	}
	if err := c.checkCluster(ctx, st); err != nil {
		return err
	}
	chosen := c.chooseRecords(s, &st)
	entries, _, err := vaultEntries(ctx, c.Target, s)
	if err != nil {
		return err
	}
	var records int64
	var topics []string
	var tails []status.SavedTail
	for _, r := range chosen {
		records += r.tail.Records
		topics = append(topics, r.tail.Topic)
		tails = append(tails, r.tail)
	}
	warning := fmt.Sprintf("This appends up to %s to %s at %s. Consumers will read them.",
		phrase.Count(records, "record"), phrase.Names(topics), c.Bootstrap)
	if c.WithOutput {
		warning += " Those that applications have written again will be there twice."
	}
	if c.AnyOrder {
		warning += " Unless a topic is compacted, they can follow newer records with the same key."
	}
	if len(tails) == 0 {
		fmt.Fprintln(s.Err, "no unmirrored record was found to replay")
	} else if err := cmdenv.Confirm(s, c.Yes || c.DryRun, warning, c.Return); err != nil {
		return err
	}
	list, missing := withEntries(chosen, entries)
	c.undecided = undecidedEntries(&st)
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
	incomplete := leftUncertain(st.Replayed, entries)
	if c.Waiting { // the results cover them
		incomplete = nil
	}
	return cmp.Or(err, checkSearched(&st), checkCertain(results...), c.checkEarlierCertain(incomplete), c.checkCopies(&st),
		checkTransactions(results...))
}

// leftUncertain returns the partly replayed tails of which more than exactly-once output is left.
func leftUncertain(tails []status.SavedTail, entries []nodeEntry) []status.SavedTail {
	isUncertain := map[string]bool{}
	for _, e := range entries {
		isUncertain[e.ID] = slices.ContainsFunc(e.Replays, func(r vault.Replay) bool { return r.Uncertain })
	}
	return slices.DeleteFunc(slices.Clone(tails), func(t status.SavedTail) bool {
		return len(t.RewrittenProducers) > 0 && !isUncertain[t.Entry]
	})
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
func withEntries(chosen []removedRecords, entries []nodeEntry) (list []removedRecords, missing error) {
	incomplete := map[types.TopicPartition]bool{}
	for _, r := range chosen {
		t := r.tail
		tp := types.TopicPartition{Topic: t.Topic, Partition: t.Partition}
		at := slices.IndexFunc(entries, func(e nodeEntry) bool { return e.ID == t.Entry && e.Topic == t.Topic && e.Partition == t.Partition })
		switch {
		case incomplete[tp]:
		case at < 0:
			incomplete[tp] = true
			missing = fmt.Errorf("%s: no vault entry %q on any reachable node", tp, t.Entry)
		default:
			r.entry = entries[at]
			list = append(list, r)
		}
	}
	return list, missing
}

// chooseRecords returns what the flags select, and names the topics of the records that keep waiting.
func (c *vaultReplayCmd) chooseRecords(s cmdenv.Streams, st *status.ReturnStatus) (chosen []removedRecords) {
	add := func(applies bool, purpose replay.Purpose, tails []status.SavedTail) {
		for _, t := range tails {
			if applies && c.selects(t.Topic) {
				chosen = append(chosen, removedRecords{tail: t, purpose: purpose})
			}
		}
	}
	switch {
	case c.Waiting:
		// Consumers have had the older records, and they may have been deleted on purpose.
		chosen = slices.DeleteFunc(waitingRecords(st, c.Only), func(r removedRecords) bool {
			return slices.ContainsFunc(st.ToReview, func(t status.SavedTail) bool { return t.Entry == r.tail.Entry })
		})
	default:
		add(c.Again, replay.ForReturn, st.Replayed)
		add(true, replay.ForReturn, st.Unrecovered)
		add(len(c.Only) > 0, replay.ForReturn, st.Withheld) // except for its transactions
	}
	isChosen := map[string]bool{}
	for _, r := range chosen {
		isChosen[r.tail.Entry] = true
	}
	var left []string
	for _, e := range situation.ReviewOf(st).Entries {
		if !isChosen[e.Entry] {
			left = append(left, e.Topic)
		}
	}
	if len(left) > 0 {
		printLines(s, "", fmt.Sprintf("Records of %s keep waiting in the vault. `%s` says why.",
			phrase.Names(left), c.Runnable("tidemark mirror return "+c.Return+" --status")))
	}
	printDebts(s, st, st.Review.Without(st.Owed))
	return chosen
}

// printDebts names the open entries that the command does not write.
func printDebts(s cmdenv.Streams, st *status.ReturnStatus, owed []status.OwedEntry) {
	for _, d := range situation.DebtsOf(st, owed) {
		printLines(s, "", d.Problem+" "+d.Next)
	}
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
