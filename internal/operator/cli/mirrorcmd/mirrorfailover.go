package mirrorcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/report/catchup"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

type mirrorFailoverCmd struct {
	named
	Topic  []string `help:"Only this topic; repeatable. Default: all mirrored topics."`
	Yes    bool     `short:"y" help:"Do not ask for confirmation."`
	DryRun bool     `help:"Report potential data loss without failing over."`

	Consistent   bool   `xor:"point" help:"Fail over at a point where every transaction is whole. Later records move to the vault. The prompt proposes this if any group commits offsets in transactions."`
	NoConsistent bool   `xor:"point" help:"Fail over at the log ends without proposing a consistent failover. --yes alone does the same."`
	Plan         string `help:"With --consistent: require this plan id from a preview."`
}

func (c *mirrorFailoverCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if c.Plan != "" && !c.Consistent {
		return fmt.Errorf("%w: --plan applies only to a consistent failover: add --consistent", cmdenv.ErrUsage)
	}
	if err := cmdenv.Askable(s, c.Yes || c.DryRun); err != nil {
		return err
	}
	// The order names the start that is looked at here: what is asked for later is no other's.
	var st status.Status
	if c.Yes && !c.DryRun && len(c.Topic) == 0 {
		st.StartID, err = cl.StartID(ctx, c.Name)
	} else {
		st, err = cl.Status(ctx, c.Name)
	}
	if err != nil {
		return err
	}
	if c.DryRun || !c.Yes {
		if err := c.explain(ctx, s, cl, st); err != nil {
			return err
		}
		if c.DryRun {
			fmt.Fprintln(s.Err, "This was a dry run, and nothing was changed.")
			return nil
		}
	}
	if err := cmdenv.Confirm(s, c.Yes, c.warning(st), c.Name); err != nil {
		return err
	}
	st, err = c.order(ctx, s, cl, st.StartsOf(c.Topic))
	if err != nil {
		return err
	}
	notes := cmdenv.Findings(st.Findings, st, func(st status.Status) []note.Note { return briefing.Promotion(st, false) })
	if err := c.Report(s, append(notes, openTransactions(ctx, cl, c.Name, c.Topic)...), st, func() cmdenv.Table {
		return promotionTable(st)
	}); err != nil {
		return err
	}
	if len(st.Partitions)+st.OmittedPartitions == 0 {
		return errors.New("the mirror has no partition, so this cluster has nothing for clients")
	}
	if n := unpromoted(st, c.Topic); n > 0 {
		return fmt.Errorf("%d partitions are not writable: fix the causes named above, then run the command again", n)
	}
	if note.Has(st.Findings, status.FindingUnfinished) {
		return errors.New("the partitions are writable, but some applications cannot work yet: " +
			"fix the causes named above, then run the command again")
	}
	return nil
}

// order sends a failover, one order for each start that its topics are in.
func (c *mirrorFailoverCmd) order(ctx context.Context, s cmdenv.Streams, cl *console.Client, orders []status.FailoverOrder) (all status.Status, err error) {
	if c.Consistent && len(orders) > 1 {
		return all, fmt.Errorf("%w: the topics are in different mirror generations (startId in mirror status -o json): for a consistent failover, select topics of one generation or the whole mirror", cmdenv.ErrUsage)
	}
	for i, o := range orders {
		st, err := cl.FailoverOf(ctx, c.Name, console.FailoverRequest{
			Topics: o.Topics, Consistent: c.Consistent, Plan: c.Plan, StartID: o.StartID, Abridged: c.Output == "table", Usable: sayUsable(s),
		})
		if err != nil {
			return all, err
		}
		if i > 0 {
			st.Message, st.Partitions = append(all.Message, st.Message...), append(all.Partitions, st.Partitions...)
			st.Findings = append(all.Findings, st.Findings...)
			st.OmittedPartitions += all.OmittedPartitions
		}
		all = st
	}
	return all, nil
}

// sayUsable returns the function that reports the moment from which applications can work.
func sayUsable(s cmdenv.Streams) func() {
	return func() {
		fmt.Fprintln(s.Err, "Applications can work now. The remaining partitions are failing over, and any that a producer "+
			"waits for come first.")
	}
}

// withProgress reads the status again if the node needs a second one to tell how fast the lag closes.
func (c *mirrorFailoverCmd) withProgress(ctx context.Context, s cmdenv.Streams, cl *console.Client,
	st status.Status) (status.Status, error) {
	if st.Situation == nil || st.Situation.FailoverPrice == nil || !st.Situation.FailoverPrice.Measuring {
		return st, nil
	}
	fmt.Fprintln(s.Err, "The mirror is behind. Measuring its progress for a few seconds.")
	if err := clock.Sleep(ctx, time.Duration(catchup.MinPeriod)*time.Millisecond); err != nil {
		return st, err
	}
	return cl.Status(ctx, c.Name)
}

// explain shows what the failover would lose, and proposes a consistent one where groups need it.
func (c *mirrorFailoverCmd) explain(ctx context.Context, s cmdenv.Streams, cl *console.Client, st status.Status) error {
	st, err := c.withProgress(ctx, s, cl, st)
	if err != nil {
		return err
	}
	notes := briefing.FailoverPlan(st)
	propose := len(c.groupsAtRisk(st)) > 0 && !c.Consistent && !c.NoConsistent && st.State != status.StateStopping
	if propose {
		notes = append(notes, note.Warning.Of("consistent").
			Says("These groups commit offsets in transactions and need a consistent failover").About(c.groupsAtRisk(st)...))
	}
	if len(c.Topic) > 0 {
		notes = append(notes, note.Notice.Of("").Says("Except for the table, these counts cover the whole mirror."))
	}
	start := commandLine("mirror", "failover", c.Name).flag("--topic", c.Topic...).toggle("--consistent",
		c.Consistent || propose).toggle("--no-consistent", c.NoConsistent)
	if c.Consistent || propose && !c.DryRun {
		p, err := cl.Preview(ctx, c.Name, status.PreviewRequest{Topics: c.Topic, Failover: true})
		if err == nil {
			if p.PlanNeeded && (propose || c.DryRun) {
				// a live source moves the point, so the plan is quoted only where it is required
				c.Plan = p.Plan
			}
			c.Consistent = true
			return c.printPreview(s, p, c.withStart(notes, start.flag("--plan", c.Plan))...)
		}
		if !propose || ctx.Err() != nil {
			return err
		}
		notes = append(notes, note.Warning.Of("no-point").Says("A consistent failover is not possible now: %v", err))
	} else if propose {
		notes = append(notes, note.Notice.Of("plain").Says("Add --consistent to preview it. The prompt proposes it, "+
			"but --yes without --consistent is a plain failover."))
	}
	notes = append(c.withStart(notes, start), openTransactions(ctx, cl, c.Name, c.Topic)...)
	return c.Report(s, notes, resultIf(c.DryRun, st), func() cmdenv.Table { return lossTable(st, c.Topic, c.Output) })
}

func (c *mirrorFailoverCmd) withStart(notes []note.Note, start command) []note.Note {
	if !c.DryRun {
		return notes
	}
	return append(notes, startStep("Make sure that nobody writes to the source, and fail over.", start))
}

// groupsAtRisk names the transactional groups of the selected topics, until those have failed over.
func (c *mirrorFailoverCmd) groupsAtRisk(st status.Status) (names []string) {
	if !slices.ContainsFunc(st.Partitions, func(p status.PartitionStatus) bool {
		return p.Promotion == nil && (len(c.Topic) == 0 || slices.Contains(c.Topic, p.Topic))
	}) {
		return nil
	}
	for _, name := range status.GroupsOn(st.TransactionalGroups, c.Topic) {
		names = append(names, phrase.Names([]string{name}))
	}
	return names
}

// warning says which kind of failover is being confirmed.
func (c *mirrorFailoverCmd) warning(st status.Status) string {
	text := fmt.Sprintf("This makes the topics of mirror %s writable here and stops mirroring them. Make sure that nobody writes to the source any more.", c.Name)
	switch groups := c.groupsAtRisk(st); {
	case c.Consistent:
		return "This is a consistent failover; for a plain one, cancel and use --no-consistent.\n" + text
	case len(groups) > 0:
		return "This is a plain failover, and --consistent cannot be added afterwards. These groups may repeat or skip records: " + strings.Join(groups, ", ") + "\n" + text
	}
	return text
}

// unpromoted counts the partitions of the topics (all if none are named) that aren't writable.
func unpromoted(st status.Status, topics []string) int {
	n := 0
	for _, p := range st.Partitions {
		if !p.IsWritable() && (len(topics) == 0 || slices.Contains(topics, p.Topic)) {
			n++
		}
	}
	return n
}

func promotionTable(st status.Status) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "STATE", "MIRRORED-TO", "SOURCE-END", "SOURCE-LAST-SEEN", "MAX-LOST-RECORDS", "MAX-LOST-MS", "PROMOTED-EPOCH", "LAST-MIRRORED-EPOCH", "REASON"}, WideFrom: 8, Limit: previewRows, Omitted: st.OmittedPartitions}
	for _, p := range worstFirst(st, nil, previewRows) {
		row := []string{p.Topic, fmt.Sprint(p.Partition), p.State, "-", "-", "-", "-", "-", "-", "-", p.Reason}
		if pr := p.Promotion; pr != nil {
			row = []string{p.Topic, fmt.Sprint(p.Partition), p.State, fmt.Sprint(pr.LastMirroredOffset), fmt.Sprint(pr.SrcEndLastSeen), cmdenv.MillisText(int64(pr.SrcEndSeenAt)),
				lossColumns(p)[0], lossColumns(p)[1], fmt.Sprint(pr.PromotedEpoch), fmt.Sprint(pr.LastMirroredEpoch), p.Reason}
		}
		out.Rows = append(out.Rows, row)
	}
	return out
}
