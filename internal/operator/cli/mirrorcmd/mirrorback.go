package mirrorcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

// The verbs that change sides: preview, failback, switchover, and what takes them back.

type mirrorPreviewCmd struct {
	named
	Topic    []string `help:"Only this topic; repeatable. Default: all that match the mirror's filters."`
	Rollback bool     `help:"Undo this cluster's failover. Records written here since then move to the vault."`
	Failover bool     `help:"Preview a consistent failover instead of a failback."`
}

func (c *mirrorPreviewCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	p, err := cl.Preview(ctx, c.Name, status.PreviewRequest{Topics: c.Topic, Rollback: c.Rollback, Failover: c.Failover})
	if err != nil {
		return err
	}
	if c.Failover {
		return c.printPreview(s, p)
	}
	return c.printPreview(s, p, failbackNotes(p, c.Rollback, c.Topic, true)...)
}

// failbackNotes returns the outcome of a failback, and for a dry run its command.
func failbackNotes(p status.Preview, rollback bool, topics []string, dryRun bool) []note.Note {
	notes := note.Outcome.Of("failback").For("A failback makes the topics read-only here, and mirrors them from the source.")
	if !dryRun || p.Plan == "" {
		return notes
	}
	start := commandLine("mirror", "failback", p.Mirror).flag("--plan", p.Plan).toggle("--rollback", rollback).
		flag("--topic", topics...)
	if len(p.KeptRights) > 0 {
		return append(notes, startStep("Remove the rights that were revoked, stop the producers here, and start it.",
			start.flag("--accept", status.KeptRights)))
	}
	return append(notes, startStep("Stop the producers here, and start it.", start))
}

// printPreview prints a failback or a consistent failover, after the command's own notes.
func (n named) printPreview(s cmdenv.Streams, p status.Preview, notes ...note.Note) error {
	notes = append(notes, p.Findings...)
	if p.Plan != "" {
		notes = append(notes, note.Outcome.Of("plan").Says("This is plan %s", p.Plan))
	}
	return n.Report(s, notes, p, func() cmdenv.Table { return previewTable(p, n.Output == "wide") })
}

func previewTable(p status.Preview, wide bool) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "RELATION", "END", "TRUNCATE-TO", "RECORDS", "BYTES", "GROUPS-MOVED-BACK", "REJECTED", "OLDEST", "NEWEST", "VAULT", "TRUNCATIONS", "PRODUCERS", "MARKERS"},
		WideFrom: 9, Limit: previewRows}
	list, seen := slices.Clone(p.Partitions), map[core.Reason]bool{}
	if len(list) > previewRows {
		slices.SortStableFunc(list, func(a, b status.PartitionPlan) int {
			return cmp.Or(cmp.Compare(min(len(b.Refused), 1), min(len(a.Refused), 1)), cmp.Compare(b.Records, a.Records))
		})
	}
	for _, pp := range list {
		if code, _ := core.ReasonOf(pp.Refused); !wide && seen[code] {
			pp.Refused = string(code) // an earlier row has the details
		} else {
			seen[code] = true
		}
		groups := make([]string, len(pp.Groups))
		for i, g := range pp.Groups {
			groups[i] = fmt.Sprintf("%s@%d", g.Group, g.Offset)
		}
		cuts := make([]string, len(pp.Cuts))
		for i, cut := range pp.Cuts {
			cuts[i] = fmt.Sprintf("%s %d-%d epochs %d-%d", cut.Cause, cut.From, cut.To-1, cut.First, cut.Last)
		}
		out.Rows = append(out.Rows, []string{pp.Topic, fmt.Sprint(pp.Partition), cmdenv.OrDash(pp.Relation), fmt.Sprint(pp.LogEnd), fmt.Sprint(pp.CutAt), fmt.Sprint(pp.Records - pp.Markers),
			cmdenv.BytesText(pp.Bytes), cmdenv.OrDash(strings.Join(groups, " ")), cmdenv.OrDash(pp.Refused), cmdenv.MillisText(int64(pp.MinTimestamp)), cmdenv.MillisText(int64(pp.MaxTimestamp)),
			brokerText(pp.Node), cmdenv.OrDash(strings.Join(cuts, "; ")), fmt.Sprint(pp.Producers), fmt.Sprint(pp.Markers)})
	}
	return out
}

func brokerText(id types.BrokerID) string {
	if id < 0 {
		return "-"
	}
	return fmt.Sprintf("broker %d", id)
}

type mirrorFailbackCmd struct {
	named
	Topic    []string `help:"Only this topic; repeatable. Default: all that match the mirror's filters."`
	Plan     string   `help:"Plan id from --dry-run. Default: show a preview and use its plan."`
	Rollback bool     `help:"Undo this cluster's failover. Records written here since then move to the vault."`
	Accept   []string `help:"Proceed despite this harm, under the name that the preview prints." enum:"kept-rights" placeholder:"HARM"`
	DryRun   bool     `help:"Show what would be truncated, without failing back."`
	Yes      bool     `short:"y" help:"Do not ask for confirmation."`
}

func (c *mirrorFailbackCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if err := cmdenv.Askable(s, c.Yes || c.DryRun); err != nil {
		return err
	}
	req := status.PreviewRequest{Topics: c.Topic, Rollback: c.Rollback}
	plan := c.Plan
	if plan == "" || c.DryRun || !c.Yes { // whoever is asked sees what it is about
		p, err := cl.Preview(ctx, c.Name, req)
		if err != nil {
			return err
		}
		if err := c.printPreview(s, p, failbackNotes(p, c.Rollback, c.Topic, c.DryRun)...); err != nil || c.DryRun {
			return err
		}
		if plan != "" && plan != p.Plan {
			return fmt.Errorf("plan %s is out of date, the current plan is %s: review the preview and pass the new id with --plan", plan, cmdenv.OrDash(p.Plan))
		}
		plan = p.Plan
	}
	warning := fmt.Sprintf("This makes the topics of mirror %s read-only here, moves the records in plan %s to the vault, and starts mirroring from the source.", c.Name, plan)
	if err := cmdenv.Confirm(s, c.Yes, warning, c.Name); err != nil {
		return err
	}
	p, err := cl.Failback(ctx, c.Name, status.FailbackRequest{PreviewRequest: req, Plan: plan, Accept: c.Accept})
	if err != nil {
		return err
	}
	return c.Report(s, p.Findings, p, nil)
}

type mirrorSwitchoverCmd struct {
	named
	adminFlag
	FenceACL  bool          `name:"fence-acl" xor:"fence" help:"Fence Kafka with a DENY ACL instead of topic settings, and continue if the route hook fails. Super users are not stopped."`
	SkipFence bool          `name:"no-fence" xor:"fence" help:"Do not fence Kafka, and continue if the route hook fails. You must have stopped Kafka's producers."`
	Timeout   time.Duration `help:"Roll back if the mirror has not caught up within this time." default:"1m"`
	Settle    time.Duration `help:"How long an Apache Kafka source's end offsets must stay unchanged." default:"3s"`
	Reverse   bool          `help:"Make the source a mirror of this cluster afterwards (Tidemark sources only)."`
	DryRun    bool          `help:"Describe the switchover without performing it."`
	Yes       bool          `short:"y" help:"Do not ask for confirmation."`
}

func (c *mirrorSwitchoverCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	req := status.SwitchoverRequest{TimeoutMs: types.Millis(c.Timeout.Milliseconds()), SettleMs: types.Millis(c.Settle.Milliseconds()),
		Reverse: c.Reverse}
	if err := cmdenv.Askable(s, c.Yes || c.DryRun); err != nil {
		return err
	}
	start, err := cl.StartID(ctx, c.Name)
	if err != nil {
		return err
	}
	req.StartID, req.FenceACL, req.SkipFence, req.Usable = start, c.FenceACL, c.SkipFence, sayUsable(s)
	if req.AdminConfig, err = c.adminProperties(); err != nil {
		return err
	}
	if c.DryRun || !c.Yes {
		if err := c.preview(ctx, s, cl, req); err != nil || c.DryRun {
			return err
		}
	}
	warning := fmt.Sprintf("This makes the topics of mirror %s writable here once everything is copied. "+
		"Ctrl-C before then cancels the switchover.", c.Name)
	if err := cmdenv.Confirm(s, c.Yes, warning, c.Name); err != nil {
		return err
	}
	st, err := cl.Switchover(ctx, c.Name, req)
	if err != nil {
		return err
	}
	if endsOnFollower(st) {
		return c.handToFollower(ctx, s, cl, st, c.withAdminFiles(st.Findings))
	}
	return cmp.Or(c.Report(s, c.withAdminFiles(st.Findings), st, func() cmdenv.Table { return promotionTable(st) }),
		undone(st, st.Findings))
}

func (c *mirrorSwitchoverCmd) preview(ctx context.Context, s cmdenv.Streams, cl *console.Client,
	req status.SwitchoverRequest) error {
	req.DryRun, req.Usable = true, nil
	st, err := cl.Switchover(ctx, c.Name, req)
	if err != nil {
		return err
	}
	return c.Report(s, c.withAdminFiles(st.Findings), resultIf(c.DryRun, st), nil)
}

// onTopics is a verb that says in words what it did.
type onTopics struct {
	named
	Topic  []string `help:"Only this topic; repeatable. Default: all affected topics."`
	DryRun bool     `help:"List the affected partitions without changing them."`
	Yes    bool     `short:"y" help:"Do not ask for confirmation."`
}

func (c onTopics) run(ctx context.Context, s cmdenv.Streams, verb, warning string) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if err := cmdenv.Askable(s, c.Yes || c.DryRun); err != nil {
		return err
	}
	orders := []status.FailoverOrder{{Topics: c.Topic}}
	if verb == "abandon" {
		st, err := cl.Status(ctx, c.Name)
		if err != nil {
			return err
		}
		orders = st.StartsOf(c.Topic)
	}
	if c.DryRun || !c.Yes {
		words, err := c.order(ctx, cl, verb, orders, true)
		if err != nil || c.DryRun {
			return printWords(s, c.DryRun, words, err)
		}
		if err := cmdenv.Confirm(s, c.Yes, strings.Join(append(words, warning), "\n"), c.Name); err != nil {
			return err
		}
	}
	words, err := c.order(ctx, cl, verb, orders, false)
	return printWords(s, false, words, err)
}

// order sends the verb's orders one after another, until one fails, and gives what was, or would be, done.
func (c onTopics) order(ctx context.Context, cl *console.Client, verb string, orders []status.FailoverOrder, dryRun bool) (words []string, err error) {
	for _, o := range orders {
		did, err := cl.OnTopics(ctx, c.Name, verb, console.TopicsRequest{Topics: o.Topics, DryRun: dryRun, StartID: o.StartID})
		if words = append(words, did...); err != nil {
			return words, err
		}
	}
	return words, nil
}

// printWords prints what a verb did, or would do, line by line.
func printWords(s cmdenv.Streams, dryRun bool, words []string, err error) error {
	for _, line := range words {
		fmt.Fprintln(s.Out, line)
	}
	if dryRun && err == nil {
		fmt.Fprintln(s.Err, "nothing was changed")
	}
	return err
}

type mirrorAbandonCmd struct{ onTopics }

func (c *mirrorAbandonCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	warning := fmt.Sprintf("This cancels the failback of mirror %s: its topics are restored, stop mirroring "+
		"and become writable here again. Their groups get their earlier offsets back.", c.Name)
	return c.run(ctx, s, "abandon", warning)
}

type mirrorAcceptGapCmd struct{ onTopics }

func (c *mirrorAcceptGapCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	warning := fmt.Sprintf("The source of mirror %s has deleted records that were never copied. This skips them: the local logs move to the vault, and mirroring resumes at the source's log start.", c.Name)
	return c.run(ctx, s, "accept-gap", warning)
}

type mirrorReopenCmd struct {
	cmdenv.Target
	Topic  []string `help:"Only this topic; repeatable. Default: all fenced topics."`
	DryRun bool     `help:"List the fenced partitions without reopening them."`
	Yes    bool     `short:"y" help:"Do not ask for confirmation."`
}

func (c *mirrorReopenCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if err := cmdenv.Askable(s, c.Yes || c.DryRun); err != nil {
		return err
	}
	if c.DryRun || !c.Yes {
		words, err := cl.Reopen(ctx, console.TopicsRequest{Topics: c.Topic, DryRun: true})
		if err != nil || c.DryRun {
			return printWords(s, c.DryRun, words, err)
		}
		warning := "This lifts a switchover's fence so that clients can write here again. If the other cluster has taken " +
			"over, there will be two primaries."
		if err := cmdenv.Confirm(s, c.Yes, strings.Join(append(words, warning), "\n"), "reopen"); err != nil {
			return err
		}
	}
	words, err := cl.Reopen(ctx, console.TopicsRequest{Topics: c.Topic})
	return printWords(s, false, words, err)
}
