package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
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

	Consistent   bool   `xor:"point" help:"Fail over at a point where every transaction is whole, and move later records to the vault. This is the default if the topics have transactions."`
	NoConsistent bool   `xor:"point,plan" help:"Fail over at the log ends, even if that leaves transactions partly committed."`
	Plan         string `xor:"plan" help:"Require the consistent point with this plan id, from --dry-run."`

	GroupsAhead string `enum:",reread,skip" default:"" placeholder:"reread|skip" help:"If groups would have to reread more than a minute to write missing output again: set them back (reread), or leave them ahead (skip). Without it, such a failover changes nothing."`
}

func (c *mirrorFailoverCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	c.Consistent = c.Consistent || c.Plan != ""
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
		st, err = c.withProgress(ctx, s, cl, st)
		if err != nil {
			return err
		}
		if err := c.explain(ctx, s, cl, st); err != nil {
			return err
		}
		if c.DryRun {
			fmt.Fprintln(s.Err, "This was a dry run, and nothing was changed.")
			return nil
		}
	}
	if err := c.confirm(ctx, s, cl, st.Situation); err != nil {
		return err
	}
	st, err = c.order(ctx, s, cl, st.StartsOf(c.Topic))
	if rejected, ok := errors.AsType[*console.ResponseError](err); ok && len(rejected.Findings) > 0 {
		return errors.Join(c.Report(s, rejected.Findings, nil, nil), errGroupsAhead)
	}
	if err != nil {
		return err
	}
	notes := slices.Concat(st.Findings, openTransactions(ctx, cl, c.Name, c.Topic))
	if endsOnFollower(st) && unpromoted(st, nil) == 0 && !note.Has(st.Findings, status.FindingUnfinished) {
		return c.handToFollower(ctx, s, cl, st, notes)
	}
	if err := c.Report(s, notes, st, func() cmdenv.Table {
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
	return undone(st, notes)
}

var errGroupsAhead = errors.New("groups are ahead of what was copied, and the failover has not begun: run one of the two commands above")

// recheckTimeout bounds how long a confirmed failover waits for the status.
const recheckTimeout = 5 * time.Second

// confirm asks the operator, and fails if the preview no longer holds by then. A node that is slow to report does not
// prevent the failover.
func (c *mirrorFailoverCmd) confirm(ctx context.Context, s cmdenv.Streams, cl *console.Client,
	previewed *status.Situation) error {
	if err := cmdenv.Confirm(s, c.Yes, c.warning(), c.Name); err != nil || c.Yes {
		return err
	}
	ctx, cancel := clock.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	if now, err := cl.Status(ctx, c.Name); err == nil && isOutdated(previewed, now.Situation) {
		return fmt.Errorf("the preview is out of date, and nothing was changed. The situation is different now: %s. "+
			"Run the command again", now.Situation.Happening)
	}
	return nil
}

// isOutdated reports whether the reason for a failover, or its cost, has changed since its preview. A lag that comes
// and goes is no such change. The console has the same rule.
func isOutdated(previewed, now *status.Situation) bool {
	if previewed == nil || now == nil {
		return false
	}
	for _, state := range []string{status.SituationSourceDown, status.SituationSourceDegraded, status.SituationPaused} {
		if (previewed.State == state) != (now.State == state) {
			return true
		}
	}
	isLossless := func(s *status.Situation) bool { return s.FailoverPrice != nil && s.FailoverPrice.Lossless }
	return isLossless(previewed) && !isLossless(now)
}

// order sends a failover, one order for each start that its topics are in.
func (c *mirrorFailoverCmd) order(ctx context.Context, s cmdenv.Streams, cl *console.Client, orders []status.FailoverOrder) (all status.Status, err error) {
	if len(orders) > 1 && !c.NoConsistent {
		if p, err := c.preview(ctx, cl); err != nil || p.Plan != "" {
			return all, errors.Join(err, fmt.Errorf("%w: the topics are in different mirror generations (startId in mirror "+
				"status -o json): for a consistent failover, select topics of one generation or the whole mirror", cmdenv.ErrUsage))
		}
	}
	for i, o := range orders {
		st, err := cl.FailoverOf(ctx, c.Name, console.FailoverRequest{
			Topics: o.Topics, Consistent: c.Consistent, Plan: c.Plan, StartID: o.StartID, Abridged: c.Output == "table", Usable: sayUsable(s),
			NoConsistent: c.NoConsistent, GroupsAhead: status.GroupsAhead(c.GroupsAhead),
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

// preview has a plan only if the failover would use a consistent point.
func (c *mirrorFailoverCmd) preview(ctx context.Context, cl *console.Client) (status.Preview, error) {
	request := status.PreviewRequest{Topics: c.Topic, Failover: true, GroupsAhead: status.GroupsAhead(c.GroupsAhead)}
	if c.Consistent {
		return cl.Preview(ctx, c.Name, request)
	}
	if !c.NoConsistent {
		request.Point = status.PointIfDefault
		return cl.Preview(ctx, c.Name, request)
	}
	request.Point = status.PointNone
	p, err := cl.Preview(ctx, c.Name, request)
	if err != nil { // a failover to the log ends must not depend on its preview
		return status.Preview{Findings: note.Warning.Of("").For("The node cannot preview which groups would be set back.")}, nil
	}
	return p, nil
}

// explain shows what the failover would lose. It fails if the failover would be rejected.
func (c *mirrorFailoverCmd) explain(ctx context.Context, s cmdenv.Streams, cl *console.Client, st status.Status) error {
	notes := briefing.FailoverPlan(st)
	if len(c.Topic) > 0 {
		notes = append(notes, note.Notice.Of("").Says("Except for the table, these counts cover the whole mirror."))
	}
	start := commandLine("mirror", "failover", c.Name).flag("--topic", c.Topic...).toggle("--consistent", c.Consistent).
		toggle("--no-consistent", c.NoConsistent).flag("--groups-ahead", c.GroupsAhead)
	losses := func() cmdenv.Table { return lossTable(st, c.Topic, c.Output) }
	p, err := c.preview(ctx, cl)
	if err != nil { // whoever considers --no-consistent needs the losses too
		return errors.Join(c.Report(s, notes, nil, losses), err)
	}
	if p.Plan == "" {
		if groups := c.groupsAtRisk(st); len(groups) > 0 {
			notes = append(notes, note.Loss.Of("consistent").
				Says("Without a consistent point, these groups may repeat or skip records").About(groups...))
		}
		notes = slices.Concat(c.withStart(notes, start, p), p.Findings, openTransactions(ctx, cl, c.Name, c.Topic))
		st.Add(p.Findings)
		return cmp.Or(c.Report(s, notes, resultIf(c.DryRun, st), losses), c.unchosen(p))
	}
	c.Consistent = true
	plan := c.Plan
	if p.PlanNeeded { // a live source moves the point, so the plan is quoted only where it is required
		plan = p.Plan
	}
	start = start.flag("--plan", plan)
	err = cmp.Or(c.printPreview(s, p, c.withStart(notes, start, p)...), c.unchosen(p))
	if err != nil || c.DryRun || plan == c.Plan {
		return err
	}
	return fmt.Errorf("this consistent point needs its plan id, and nothing was changed: to accept it, run `%s`", start)
}

// unchosen fails if the previewed failover needs a choice about its groups. A dry run has shown both plans.
func (c *mirrorFailoverCmd) unchosen(p status.Preview) error {
	if c.DryRun || !note.Has(p.Findings, status.FindingGroupsChoice) {
		return nil
	}
	return errGroupsAhead
}

func (c *mirrorFailoverCmd) withStart(notes []note.Note, start command, p status.Preview) []note.Note {
	if !c.DryRun || note.Has(p.Findings, status.FindingGroupsChoice) {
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
func (c *mirrorFailoverCmd) warning() string {
	text := fmt.Sprintf("This makes the topics of mirror %s writable here and stops mirroring them. Make sure that nobody writes to the source any more.", c.Name)
	switch {
	case c.Consistent:
		return "This is a consistent failover, which keeps every transaction whole.\n" + text
	case c.NoConsistent:
		return "This failover can leave transactions partly committed, and cannot be made consistent afterwards.\n" + text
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
			p.Stale = false // the row is as of SOURCE-LAST-SEEN, however recent the failover is
			row = []string{p.Topic, fmt.Sprint(p.Partition), p.State, fmt.Sprint(pr.LastMirroredOffset), fmt.Sprint(pr.SrcEndLastSeen), cmdenv.MillisText(int64(pr.SrcEndSeenAt)),
				lossColumns(p)[0], lossColumns(p)[1], fmt.Sprint(pr.PromotedEpoch), fmt.Sprint(pr.LastMirroredEpoch), p.Reason}
		}
		out.Rows = append(out.Rows, row)
	}
	return out
}
