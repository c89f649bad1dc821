package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/storage/vault"
)

// finishedReturn reads the status of a mirror's last return, whose review the vault's commands select entries by.
func finishedReturn(ctx context.Context, t cmdenv.Target, mirror string) (st status.ReturnStatus, err error) {
	cl, err := t.Client()
	if err != nil {
		return st, err
	}
	st, err = cl.ReturnStatus(ctx, mirror)
	if err == nil && st.Follower && st.Phase != meta.ReturnDone { // that has the place of the last return
		st, err = cl.ReturnWaiting(ctx, mirror)
	}
	if err == nil && st.Phase != meta.ReturnDone {
		err = fmt.Errorf("the last return of mirror %s is %s, not done; name single entries by their ids", mirror, st.Phase)
	}
	return st, err
}

// checkTopics rejects a selected topic that a return does not know, because it is probably mistyped.
func checkTopics(st *status.ReturnStatus, only []string) error {
	rows := situation.ReviewOf(st).Topics
	for _, topic := range only {
		isReturned := slices.ContainsFunc(st.Partitions, func(p status.ReturnProgress) bool { return p.Topic == topic })
		if !isReturned && !slices.ContainsFunc(rows, func(t status.ReviewTopic) bool { return t.Topic == topic }) {
			return fmt.Errorf("%w: --only: the return did not include a topic %q", cmdenv.ErrUsage, topic)
		}
	}
	return nil
}

// waitingRecords returns the waiting records of some topics, or of all, that a node has.
func waitingRecords(st *status.ReturnStatus, only []string) (list []removedRecords) {
	for _, e := range situation.ReviewOf(st).Entries {
		if e.Reason == returnapi.WaitsNoCopy || len(only) > 0 && !slices.Contains(only, e.Topic) {
			continue
		}
		list = append(list, removedRecords{tail: e.SavedTail, purpose: replay.ForReturn, withOutput: true})
	}
	return list
}

// undecidedEntries returns the entries of a return or a restore in which any transaction may be exactly-once output.
func undecidedEntries(st *status.ReturnStatus) map[string]bool {
	isUndecided := map[string]bool{}
	for _, t := range st.Withheld {
		isUndecided[t.Entry] = true
	}
	for _, e := range situation.ReviewOf(st).Entries {
		switch e.Reason {
		case returnapi.WaitsConsistent, returnapi.WaitsDeletedTopic:
			isUndecided[e.Entry] = true
		case returnapi.WaitsTransaction: // its transactions are known to be no output
			isUndecided[e.Entry] = false
		}
	}
	return isUndecided
}

func checkSearched(st *status.ReturnStatus) error {
	if st.Unsearched == "" {
		return nil
	}
	return fmt.Errorf("not every vault was searched: %s; repeat the command when all nodes are up and all entries readable",
		st.Unsearched)
}

// exportWaiting prints the records that wait after a return.
func (c *vaultExportCmd) exportWaiting(ctx context.Context, s cmdenv.Streams) error {
	if c.ID != "" || c.Restore != "" || c.ToTopic != "" || c.Format != "json" {
		return fmt.Errorf("%w: --return prints JSON; leave out the id, --restore, --format and --to-topic", cmdenv.ErrUsage)
	}
	st, err := finishedReturn(ctx, c.Target, c.Return)
	if err != nil {
		return err
	}
	if err := checkTopics(&st, c.Only); err != nil {
		return err
	}
	entries, _, err := vaultEntries(ctx, c.Target, s)
	if err != nil {
		return err
	}
	list, missing := withEntries(waitingRecords(&st, c.Only), entries)
	for _, r := range list {
		request := r.request()
		request.OpenTransactions = true // they wait too
		if err := exportRecords(ctx, s, request); err != nil {
			return err
		}
	}
	printUnselected(s, c.Target, &st, c.Only, "are left out")
	printDebts(s, &st, slices.DeleteFunc(st.Owed, func(e status.OwedEntry) bool { return e.Reason != status.OwedNoCopy }))
	return errors.Join(missing, checkSearched(&st))
}

// printUnselected says what happens to the waiting records of some topics, or of all, that --return does not select.
func printUnselected(s cmdenv.Streams, t cmdenv.Target, st *status.ReturnStatus, only []string, effect string) {
	var topics []string
	for _, e := range situation.ReviewOf(st).ByID {
		if len(only) == 0 || slices.Contains(only, e.Topic) {
			topics = append(topics, e.Topic)
		}
	}
	if len(topics) > 0 {
		printLines(s, "", fmt.Sprintf("Records of %s %s, because they are not of this return. `%s` names their entries.",
			phrase.Names(topics), effect, t.Runnable("tidemark mirror status "+st.Mirror)))
	}
}

// confirmationWait is how long the nodes get to notice that they have mirrored an entry again.
const confirmationWait = 5 * time.Second

// chooseIncident replaces --return by the ids of its entries. It returns how many records that waives, and the entries
// that have to stay.
func (c *vaultPurgeCmd) chooseIncident(ctx context.Context, s cmdenv.Streams) (waived int64, kept []string, err error) {
	if len(c.ID) > 0 || c.OlderThan > 0 || c.Replayed {
		return 0, nil, fmt.Errorf("%w: --return chooses the entries; only --topic can narrow them", cmdenv.ErrUsage)
	}
	var st status.ReturnStatus
	deadline := time.Now().Add(confirmationWait)
	err = cmdenv.Watch(ctx, followPoll, func() (done bool, err error) {
		st, err = finishedReturn(ctx, c.Target, c.Return)
		if err != nil {
			return false, err
		}
		all, _, err := vaultEntries(ctx, c.Target, s)
		c.ID, kept = c.sortOthers(situation.ReviewOf(&st), all)
		return len(kept) == 0 || time.Now().After(deadline), err
	})
	if err != nil || ctx.Err() != nil {
		return 0, nil, cmp.Or(err, ctx.Err())
	}
	for _, e := range situation.ReviewOf(&st).Entries {
		if c.Topic == "" || e.Topic == c.Topic {
			waived += e.Records
			if e.Reason != returnapi.WaitsNoCopy || !c.DryRun {
				c.ID = append(c.ID, e.Entry)
			}
		}
	}
	printUnselected(s, c.Target, &st, nil, "keep waiting")
	c.Topic = ""
	c.Force = true
	if st.Unsearched != "" {
		printLines(s, "", situation.Unsearched(&st))
	}
	return waived, kept, nil
}

// sortOthers divides an incident's entries without waiting records into those that the nodes let go, and the others.
func (c *vaultPurgeCmd) sortOthers(review *status.Review, all []nodeEntry) (removable, kept []string) {
	for _, e := range all {
		switch {
		case !planrecord.Has(review.Others, e.ID), c.Topic != "" && e.Topic != c.Topic:
		case planrecord.Has(review.Removable, e.ID), e.State == vault.StateReplayed: // one holder may know that before the others
			removable = append(removable, e.ID)
		default:
			kept = append(kept, e.ID)
		}
	}
	return removable, kept
}

// purgeIncident waives the records that wait after a return, and removes the other entries of its incident.
func (c *vaultPurgeCmd) purgeIncident(ctx context.Context, s cmdenv.Streams) error {
	waived, kept, err := c.chooseIncident(ctx, s)
	switch {
	case err != nil:
		return err
	case len(c.ID) > 0:
		if waived > 0 {
			fmt.Fprintf(s.Err, "the purge waives %s\n", phrase.Count(waived, "waiting record"))
		}
		err = c.purge(ctx, s)
	case len(kept) == 0:
		fmt.Fprintln(s.Err, "there is nothing to purge")
	}
	if err == nil && len(kept) > 0 && !c.DryRun {
		err = fmt.Errorf("these entries are kept until the standby has mirrored their records again: %s; "+
			"repeat the command after `%s`, or purge them by id with --force",
			phrase.Names(kept), c.Runnable("tidemark mirror wait "+c.Return))
	}
	return err
}

func reviewTable(r *status.Review) cmdenv.Table {
	t := cmdenv.Table{Columns: []string{"TOPIC", "DELIVERED", "WAITING", "WHY"}, Limit: previewRows}
	for _, row := range r.Topics {
		t.Rows = append(t.Rows, []string{row.Topic, fmt.Sprint(row.Delivered), fmt.Sprint(row.Waiting), cmdenv.OrDash(row.Why)})
	}
	return t
}
