package mirrorcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

// MirrorCmd is `tidemark mirror …`.
type MirrorCmd struct {
	Create     mirrorCreateCmd     `cmd:"" help:"Create a mirror of a source cluster, and start it."`
	Start      mirrorStartCmd      `cmd:"" help:"Start a mirror."`
	Pause      mirrorPauseCmd      `cmd:"" help:"Pause mirroring. Topics stay read-only."`
	Resume     mirrorResumeCmd     `cmd:"" help:"Resume a paused mirror, or retry failed partitions."`
	Preview    mirrorPreviewCmd    `cmd:"" help:"Show what a failback would truncate, and its plan id."`
	Failback   mirrorFailbackCmd   `cmd:"" help:"Make this cluster a mirror again; records that only it has move to the vault. With --rollback, undo its own failover."`
	Switchover mirrorSwitchoverCmd `cmd:"" help:"Take over without data loss: stop writes at the source, catch up and become the primary."`
	Return     mirrorReturnCmd     `cmd:"" help:"Copy new records and group offsets to Apache Kafka, and become its standby again."`
	Translate  mirrorTranslateCmd  `cmd:"" help:"Translate offsets that are stored outside Kafka, after a return or a restore."`
	SaveTail   mirrorSaveTailCmd   `cmd:"" name:"save-tail" help:"After a failover, save the records that only Apache Kafka has in the vault."`
	Clients    mirrorClientsCmd    `cmd:"" help:"Show which groups and producers have arrived here, and which still use the source."`
	Fence      mirrorFenceCmd      `cmd:"" help:"After a failover, stop writes to the same topics at Apache Kafka with ACLs."`
	Unfence    mirrorUnfenceCmd    `cmd:"" help:"Remove the fence from Apache Kafka."`
	Route      mirrorRouteCmd      `cmd:"" help:"Run the route hook again, to move the clients' broker addresses to the primary."`
	Abandon    mirrorAbandonCmd    `cmd:"" help:"Undo a failback that has not yet copied any records."`
	AcceptGap  mirrorAcceptGapCmd  `cmd:"" name:"accept-gap" help:"Skip records the source has deleted and resume mirroring."`

	DropKept       mirrorDropKeptCmd       `cmd:"" name:"drop-kept" help:"Delete the copies of topics that the source has deleted."`
	AcceptRemovals mirrorAcceptRemovalsCmd `cmd:"" name:"accept-removals" help:"Copy removals that were held because the source appeared to have lost its state."`

	Transactions mirrorTransactionsCmd `cmd:"" help:"List the transactions that a failover keeps open or aborts, and replay aborted ones."`
	Positions    mirrorPositionsCmd    `cmd:"" help:"After a failover, show the highest offsets from which consumers can safely resume."`

	Drill     mirrorDrillCmd     `cmd:"" help:"Rehearse a failover on a disposable, writable fork."`
	History   mirrorHistoryCmd   `cmd:"" help:"List destructive changes at the source, and how far back a restore can go."`
	Restore   mirrorRestoreCmd   `cmd:"" help:"Restore topics, group offsets or ACLs as they were at an earlier time."`
	Reopen    mirrorReopenCmd    `cmd:"" help:"Lift the write fence that a switchover left on this cluster."`
	Failover  mirrorFailoverCmd  `cmd:"" help:"Make the mirrored topics writable here. Works without the source."`
	Status    mirrorStatusCmd    `cmd:"" help:"Show what is happening, what is at risk and what to do next, and each partition's lag."`
	Check     mirrorCheckCmd     `cmd:"" help:"Check whether applications would work here if the source died now."`
	Refetch   mirrorRefetchCmd   `cmd:"" help:"Restore old records that the source has and the standby has lost."`
	Describe  mirrorDescribeCmd  `cmd:"" help:"Show a mirror's settings, the health of each sync, and group offsets."`
	Verify    mirrorVerifyCmd    `cmd:"" help:"Compare the mirror with its source, batch by batch."`
	Groups    mirrorGroupsCmd    `cmd:"" help:"Compare group offsets with the source's and explain differences."`
	Wait      mirrorWaitCmd      `cmd:"" help:"Wait until a mirror is caught up, mirroring or stopped."`
	Alter     mirrorAlterCmd     `cmd:"" help:"Change a mirror's filters, source connection or settings."`
	ImportMM2 mirrorImportMM2Cmd `cmd:"" name:"import-mm2" help:"Create a mirror from a MirrorMaker 2 configuration."`
	Delete    mirrorDeleteCmd    `cmd:"" help:"Delete a mirror that was failed over or never started. Its topics remain."`
	List      mirrorListCmd      `cmd:"" help:"List mirrors."`
}

type mirrorCreateCmd struct {
	cmdenv.Target
	cmdenv.Source
	Name    string            `arg:"" help:"The mirror's name."`
	Config  map[string]string `short:"c" help:"A mirror setting; repeatable." placeholder:"KEY=VALUE" mapsep:"none"`
	NoStart bool              `help:"Create the mirror without starting it."`
	DryRun  bool              `help:"Validate the options without creating the mirror or contacting the source."`
}

func (c *mirrorCreateCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	spec, err := c.Spec(c.Name, c.Config)
	if err != nil {
		return err
	}
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if c.DryRun {
		if err := nameIsFree(ctx, cl, c.Name); err != nil {
			return err
		}
		fmt.Fprintf(s.Err, "mirror %s would be created; nothing was changed\n", c.Name)
		return nil
	}
	st, err := cl.Create(ctx, spec)
	if err == nil && !c.NoStart {
		st, err = cl.Verb(ctx, c.Name, "start")
	}
	if err != nil {
		return err
	}
	return printStatus(c.Target, s, st)
}

// nameIsFree refuses the name of a mirror that there is.
func nameIsFree(ctx context.Context, cl *console.Client, name string) error {
	all, err := cl.Mirrors(ctx)
	if err == nil && slices.ContainsFunc(all, func(m status.Status) bool { return m.Mirror == name }) {
		err = fmt.Errorf("mirror %s exists: choose another name, or delete it first", name)
	}
	return err
}

// printStatus prints a mirror's situation, and then its partitions.
func printStatus(t cmdenv.Target, s cmdenv.Streams, st status.Status) error {
	if !isStructured(t) {
		printLead(s.Err, t, st)
	} else if st.Reason != "" || len(st.Partitions) == 0 {
		fmt.Fprintln(s.Err, headline(st))
	}
	return t.Print(s.Out, st, func() cmdenv.Table { return statusTable(st, t.Output) })
}

func isStructured(t cmdenv.Target) bool { return t.Output == "json" || t.Output == "yaml" }

func statusTable(st status.Status, output string) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "STATE", "SOURCE-END", "END-HERE", "LAG", "LAG-MS", "REASON", "SOURCE-EPOCH", "EPOCH-HERE", "SOURCE-START", "START-HERE",
		"LAG-BYTES", "VERIFIED-TO", "MAX-LOST-RECORDS", "MAX-LOST-MS", "SOURCE-LAST-SEEN"}, WideFrom: 8, Limit: statusRows}
	for _, p := range worstFirst(st, nil, statusRows) {
		lag := func(n int64) string { return countText(n, isLagStale(p)) }
		row := []string{p.Topic, fmt.Sprint(p.Partition), stateText(p), fmt.Sprint(p.SrcEnd), fmt.Sprint(p.End),
			lag(p.LagRecords), lag(p.LagMs), reasonText(st, p, output), fmt.Sprint(p.SrcEpoch), fmt.Sprint(p.Epoch),
			fmt.Sprint(p.SrcStart), fmt.Sprint(p.Start), lag(p.LagBytes), fmt.Sprint(p.VerifiedTo)}
		out.Rows = append(out.Rows, append(row, lossColumns(p)...))
	}
	if st.State == status.StateStopped && output != "wide" { // nothing is mirrored, so there is no lag
		out.Columns = []string{"TOPIC", "PARTITION", "STATE", "SOURCE-END", "END-HERE", "KNOWN-MISSING", "REASON"}
		for i, row := range out.Rows {
			out.Rows[i] = append(row[:5:5], row[14], row[7])
		}
		out.WideFrom = 0
	}
	return out
}

// stateText explains STOPPED, which alone reads like a failure after a successful failover.
func stateText(p status.PartitionStatus) string {
	if p.State == meta.MirrorStopped && p.IsWritable() {
		return p.State + " (failed over, writable)"
	}
	return p.ShownState()
}

// headline is a mirror's state in one line.
func headline(st status.Status) string {
	line := fmt.Sprintf("mirror %s of cluster %s: %s", st.Mirror, cmdenv.OrDash(st.SourceClusterID), st.State)
	if st.Reason != "" {
		line += ": " + st.Reason
	}
	if st.FailingMs > 0 {
		line += fmt.Sprintf(" (for %s)", (time.Duration(st.FailingMs) * time.Millisecond).Round(time.Second))
	}
	return line
}

type named struct {
	cmdenv.Target
	Name string `arg:"" help:"The mirror's name."`
}

func (n named) verb(ctx context.Context, s cmdenv.Streams, verb string) error {
	cl, err := n.Client()
	if err != nil {
		return err
	}
	st, err := cl.Verb(ctx, n.Name, verb)
	if err != nil {
		return err
	}
	return n.Print(s.Out, st, func() cmdenv.Table { return cmdenv.Table{Columns: []string{headline(st)}} })
}

// changing is a verb that can be tried without changing anything.
type changing struct {
	named
	DryRun bool `help:"Only show the mirror that would be changed."`
}

func (n changing) verb(ctx context.Context, s cmdenv.Streams, verb string) error {
	if !n.DryRun {
		return n.named.verb(ctx, s, verb)
	}
	cl, err := n.Client()
	if err != nil {
		return err
	}
	st, err := cl.TryVerb(ctx, n.Name, verb)
	if err != nil {
		return err
	}
	for _, line := range st.Message {
		fmt.Fprintf(s.Err, "%s; nothing was changed\n", line)
	}
	return nil
}

type mirrorStartCmd struct{ changing }

func (c *mirrorStartCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	return c.verb(ctx, s, "start")
}

type mirrorPauseCmd struct{ changing }

func (c *mirrorPauseCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	return c.verb(ctx, s, "pause")
}

type mirrorResumeCmd struct{ changing }

func (c *mirrorResumeCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	return c.verb(ctx, s, "resume")
}

type mirrorStatusCmd struct {
	named
	Watch    bool          `short:"w" help:"Refresh until interrupted."`
	Interval time.Duration `help:"Refresh interval for --watch." default:"1s"`
}

func (c *mirrorStatusCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if !c.Watch {
		st, err := cl.Status(ctx, c.Name)
		if err != nil {
			return err
		}
		return printStatus(c.Target, s, st)
	}
	return cmdenv.Watch(ctx, c.Interval, func() (bool, error) {
		st, err := cl.Status(ctx, c.Name)
		if err != nil {
			return false, err
		}
		if s.OutTerminal && c.Output != "json" && c.Output != "yaml" {
			fmt.Fprint(cmdenv.Raw(s.Out), "\x1b[H\x1b[2J")
			fmt.Fprint(s.Out, headline(st), "  ", time.Now().Format(time.TimeOnly), "\n")
		}
		return false, printStatus(c.Target, s, st)
	})
}

type mirrorDescribeCmd struct{ named }

func (c *mirrorDescribeCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	d, err := cl.Describe(ctx, c.Name)
	if err != nil {
		return err
	}
	if c.Output == "table" || c.Output == "wide" {
		if d.Situation != nil {
			printSituation(s.Out, c.Target, d.Situation)
		}
		fmt.Fprintln(s.Out, headline(d.Status))
		fmt.Fprintf(s.Out, "source %s  topics %s  exclude %s  groups %s\n", strings.Join(d.Spec.Bootstrap, ","), cmdenv.OrDash(d.Spec.Topics), cmdenv.OrDash(d.Spec.Exclude), cmdenv.OrDash(d.Spec.Groups))
		if w := d.Switchover; w != nil && w.Message != "" {
			fmt.Fprintln(s.Out, w.Message)
		}
		if d.Verdict != nil {
			fmt.Fprintln(s.Out, verdictLine(d.Verdict))
		}
		printItems(s.Out, c.Target, slices.DeleteFunc(slices.Clone(d.Readiness), func(n verdict.Note) bool { return n.Level == verdict.Pass }))
		fmt.Fprintf(s.Out, "%s\n\n", replicationText(d.Replication))
		for _, show := range []cmdenv.Table{syncTable(d), groupTable(d.Groups)} {
			if err := show.Write(s.Out, c.Output == "wide"); err != nil {
				return err
			}
			fmt.Fprintln(s.Out)
		}
	}
	if !isStructured(c.Target) {
		d.Situation = nil // its causes were not printed, so the table needs the full reasons
	}
	return c.Print(s.Out, d, func() cmdenv.Table { return statusTable(d.Status, c.Output) })
}

func syncTable(d status.Description) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"SYNC", "LAST-SUCCESS", "AGE-MS", "DETAIL", "ERROR"}}
	for _, h := range d.Syncs {
		out.Rows = append(out.Rows, []string{h.Name, cmdenv.MillisText(int64(h.LastSuccess)), fmt.Sprint(h.AgeMs), h.Detail, h.Error})
	}
	return out
}

type mirrorDeleteCmd struct {
	changing
	Yes bool `short:"y" help:"Do not ask for confirmation."`
}

func (c *mirrorDeleteCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if c.DryRun {
		words, err := cl.TryDelete(ctx, c.Name)
		if len(words) > 0 {
			words[0] += "; nothing was changed"
			fmt.Fprintln(s.Err, strings.Join(words, "\n"))
		}
		return err
	}
	if err := cmdenv.Askable(s, c.Yes); err != nil {
		return err
	}
	words, err := cl.TryDelete(ctx, c.Name)
	if err != nil {
		return err
	}
	for _, consequence := range words[min(1, len(words)):] {
		fmt.Fprintln(s.Err, consequence)
	}
	warning := "This deletes the mirror " + c.Name + ", its history and the copies it has set aside. Its topics stay."
	if err := cmdenv.Confirm(s, c.Yes, warning, c.Name); err != nil {
		return err
	}
	if err := cl.Delete(ctx, c.Name); err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "deleted %s\n", c.Name)
	return nil
}

type mirrorListCmd struct{ cmdenv.Target }

func (c *mirrorListCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	mirrors, err := cl.Mirrors(ctx)
	if err != nil {
		return err
	}
	return c.Print(s.Out, mirrors, func() cmdenv.Table {
		out := cmdenv.Table{Columns: []string{"MIRROR", "STATE", "PARTITIONS", "LAG", "SOURCE-CLUSTER", "REASON"}}
		for _, m := range mirrors {
			lag := lagText(m)
			if whole, err := cl.Status(ctx, m.Mirror); err == nil { // only the leaders know the lag
				lag = lagText(whole)
			}
			out.Rows = append(out.Rows, []string{m.Mirror, m.State, fmt.Sprint(len(m.Partitions)), lag,
				cmdenv.OrDash(m.SourceClusterID), m.Reason})
		}
		return out
	})
}
