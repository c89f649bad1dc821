package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
	"tidemark/internal/protocol/source"
)

// toSourceFlags are the options of `mirror restore` that apply only with --to-source.
type toSourceFlags struct {
	adminFlag
	acceptFlag
	Replace            []string `help:"Delete this topic, or those that match an RE2 pattern, at the source and recreate it as it was; repeatable. Newer records go to the vault." placeholder:"TOPIC"`
	Renumber           []string `help:"Write only the committed records of this topic, at new offsets, and translate its groups; repeatable, or '*'." placeholder:"TOPIC"`
	Group              []string `help:"Restore only the offsets of this group at the source; repeatable." sep:"none"`
	ACLs               bool     `name:"acls" help:"Restore only the source's ACLs: add those removed since, and remove those added."`
	Finish             bool     `help:"Give restored topics their retention and compaction back. --topic selects some of them."`
	KeepNewACLs        bool     `name:"keep-new-acls" help:"With --acls: remove nothing."`
	FenceACL           bool     `name:"fence-acl" help:"With --replace: stop the producers with a DENY ACL meanwhile. Needs a super user."`
	SkipFence          bool     `name:"no-fence" help:"With --replace: continue although Kafka forbids the settings that stop the producers. You must have stopped them."`
	ReplicationFactor  int16    `help:"Replicas of the topics at the source. Default: the original's." placeholder:"N"`
	KeepBrokerSettings bool     `help:"Change no broker setting at the source. Transactions are then slower."`
	Plan               string   `help:"Plan id from --to-source --dry-run. Default: show a preview and use its plan."`
	Status             bool     `help:"Show the progress or result of the last restore at the source."`
	Abort              bool     `help:"End the restore at the source, and put back what it has changed."`
	Force              bool     `help:"With --abort: do not contact the source, and list what is left changed."`
}

func (c *mirrorRestoreCmd) sourceRequest() (r status.SourceRestoreRequest, err error) {
	r = status.SourceRestoreRequest{At: c.At, Topics: c.Topic, Prefix: c.Prefix, Replace: c.Replace, Groups: c.Group, ACLs: c.ACLs, KeepNewACLs: c.KeepNewACLs,
		Renumber: c.Renumber, FenceACL: c.FenceACL, SkipFence: c.SkipFence, ReplicationFactor: c.ReplicationFactor,
		KeepBrokerSettings: c.KeepBrokerSettings, Finish: c.Finish, Accept: c.Accept, Plan: c.Plan}
	r.Archive, r.AcceptHoles = c.Archive, c.AcceptHoles
	switch {
	case c.Discard:
		return r, fmt.Errorf("%w: --discard applies only to copies on the standby", cmdenv.ErrUsage)
	case c.Force && !c.Abort:
		return r, fmt.Errorf("%w: --force applies only with --abort", cmdenv.ErrUsage)
	case (c.Abort || c.Status) && (!reflect.ValueOf(r).IsZero() || c.DryRun || c.Abort == c.Status):
		return r, fmt.Errorf("%w: --abort and --status apply to the whole restore and take none of its options", cmdenv.ErrUsage)
	case !c.Abort && !c.Status && !c.Finish && c.At == "":
		return r, fmt.Errorf("%w: --at is required; `tidemark mirror history %s` shows the available times", cmdenv.ErrUsage, c.Name)
	}
	r.AdminConfig, err = c.adminProperties()
	return r, err
}

// restoreSource runs `mirror restore --to-source`.
func (c *mirrorRestoreCmd) restoreSource(ctx context.Context, s cmdenv.Streams) error {
	r, invalid := c.sourceRequest()
	cl, err := c.Client()
	if err = cmp.Or(invalid, err, cmdenv.Askable(s, c.Yes || c.DryRun || c.Status)); err != nil {
		return err
	}
	switch {
	case c.Status:
		st, err := cl.SourceRestoreStatus(ctx, c.Name)
		if err != nil {
			return err
		}
		return c.printSourceRestore(s, st)
	case c.Abort:
		err = cmdenv.Confirm(s, c.Yes, "This aborts the restore, and puts back what it has changed. Topics that it has created at the source are deleted.", c.Name)
		if err == nil {
			_, err = cl.AbortSourceRestore(ctx, c.Name, status.ReturnAbort{AdminConfig: r.AdminConfig, Force: c.Force})
		}
	default:
		if r.Plan == "" || c.DryRun || !c.Yes {
			if err := c.confirmSourcePlan(ctx, s, cl, &r); err != nil || c.DryRun {
				return err
			}
		}
		_, err = withPlanningProgress(ctx, s, cl, cl.StartSourceRestore, c.Name, r)
	}
	if err != nil {
		return err
	}
	return c.followSourceRestore(ctx, s, cl)
}

// confirmSourcePlan shows the preview, and sets the request to its plan and time.
func (c *mirrorRestoreCmd) confirmSourcePlan(ctx context.Context, s cmdenv.Streams, cl *console.Client, r *status.SourceRestoreRequest) error {
	p, err := withPlanningProgress(ctx, s, cl, cl.PreviewSourceRestore, c.Name, *r)
	if err != nil {
		return err
	}
	if !c.Finish {
		r.At = time.UnixMilli(int64(p.At)).UTC().Format(time.RFC3339Nano)
	}
	switch err := c.printSourcePlan(s, p, r.At); {
	case err != nil:
		return err
	case len(p.Blockers) > 0:
		return errors.New("the restore is blocked; nothing was changed, and -o wide shows all details")
	case r.Plan != "" && r.Plan != p.Plan:
		return fmt.Errorf("plan %q is out of date, the current plan is %s: review it and pass the new id with --plan", r.Plan, p.Plan)
	}
	warning := fmt.Sprintf("This writes to cluster %s as plan %s describes.", cmdenv.Escape(p.ClusterID), p.Plan)
	r.Plan = p.Plan
	if len(c.Replace) > 0 {
		var replaced []string
		for _, t := range p.Topics {
			replaced = append(replaced, t.Topic)
		}
		warning += " It deletes and recreates " + phrase.Names(replaced) + " there."
	}
	warning += renumberWarning(p.Topics, func(t status.SourceRestoreTopic) (string, bool) { return t.Topic, t.Renumber })
	return cmdenv.Confirm(s, c.Yes || c.DryRun, warning, c.Name)
}

// sourcePlanTables returns the plan's main table first.
func sourcePlanTables(p status.SourceRestorePlan) (tables []cmdenv.Table) {
	topics := cmdenv.Table{Columns: []string{"TOPIC", "OF", "MODE", "PARTITIONS", "REPLICAS", "OFFSETS", "TO-VAULT"}}
	settings := status.ReturnPlan{Settings: p.Settings}
	for _, t := range p.Topics {
		topics.Rows = append(topics.Rows, []string{t.Topic, t.Of, modeText(t.Mode, t.Renumber), fmt.Sprint(t.Partitions),
			fmt.Sprint(t.Replicas), fmt.Sprint(t.Offsets), fmt.Sprint(t.Newer)})
		settings.Topics = append(settings.Topics, status.ReturnTopicPlan{Topic: t.Topic, Settings: t.Settings})
	}
	offsets := cmdenv.Table{Columns: []string{"GROUP", "TOPIC", "PARTITION", "NOW", "AFTER"}}
	for _, o := range p.Offsets {
		now := "-"
		if o.Before >= 0 {
			now = fmt.Sprint(o.Before)
		}
		offsets.Rows = append(offsets.Rows, []string{o.Group, o.Topic, fmt.Sprint(o.Partition), now, fmt.Sprint(o.Offset)})
	}
	acls := cmdenv.Table{Columns: []string{"CHANGE", "ACL"}}
	for _, a := range p.AddACLs {
		acls.Rows = append(acls.Rows, []string{"add", a})
	}
	for _, a := range p.RemoveACLs {
		acls.Rows = append(acls.Rows, []string{"remove", a})
	}
	for _, t := range []cmdenv.Table{topics, offsets, acls, returnSettingsTable(settings)} {
		if len(t.Rows) > 0 {
			tables = append(tables, t)
		}
	}
	if len(tables) == 0 && p.At > 0 {
		return []cmdenv.Table{acls}
	}
	return tables
}

// printSourcePlan uses standard output only if the plan is the command's result.
func (c *mirrorRestoreCmd) printSourcePlan(s cmdenv.Streams, p status.SourceRestorePlan, at string) error {
	tables := sourcePlanTables(p)
	if c.Finish || len(tables) == 0 {
		tables = []cmdenv.Table{changesTable(p.Difference)}
	}
	anonymous := *c
	anonymous.AdminConfig = ""
	notes := withAdminStep(slices.Clone(p.Findings), anonymous.confirmation("", at))
	if len(p.Proposed) > 0 {
		whole := *c
		whole.Replace, whole.Topic, whole.Group = p.Proposed, nil, nil
		notes = append(notes, note.Fix.Of("whole").Asks("Restore the applications whole.",
			whole.confirmation("", at).toggle("--dry-run", true).String()))
	}
	if p.Plan != "" && c.DryRun && !p.Resumes {
		notes = append(notes, startStep("Start it.", c.confirmation(p.Plan, at)))
	}
	err := c.Report(s, notes, resultIf(c.DryRun || len(p.Blockers) > 0, p), func() cmdenv.Table { return tables[0] })
	if !c.IsBrief() {
		err = cmp.Or(err, printTables(s, c.Target, tables[1:]...))
		printDifference(s, p.Difference)
	}
	if !c.IsBrief() {
		printGrants(s, p.Grants, notes)
	}
	return err
}

// confirmation returns the command that carries out this preview.
func (c *mirrorRestoreCmd) confirmation(plan, at string) command {
	line := commandLine("mirror", "restore", c.Name, "--to-source").flag("--at", at).flag("--replace", c.Replace...).flag("--topic", c.Topic...).
		flag("--prefix", c.Prefix).flag("--group", c.Group...).toggle("--acls", c.ACLs).toggle("--keep-new-acls", c.KeepNewACLs).toggle("--finish", c.Finish).
		toggle("--fence-acl", c.FenceACL).toggle("--no-fence", c.SkipFence).
		toggle("--keep-broker-settings", c.KeepBrokerSettings).flag("--accept", c.Accept...).
		flag("--renumber", c.Renumber...).flag("--archive", c.Archive).toggle("--accept-holes", c.AcceptHoles)
	if c.ReplicationFactor != 0 {
		line = line.flag("--replication-factor", fmt.Sprint(c.ReplicationFactor))
	}
	return line.flag("--admin-config", c.AdminConfig).flag("--plan", plan)
}

// followSourceRestore reports progress until the restore ends or needs the operator.
func (c *mirrorRestoreCmd) followSourceRestore(ctx context.Context, s cmdenv.Streams, cl *console.Client) error {
	st, err := followOperation(ctx, s, func() (status.ReturnStatus, error) { return cl.SourceRestoreStatus(ctx, c.Name) }, sourceRestoreHeadline)
	if err != nil {
		return fmt.Errorf("%w; the restore continues on the cluster: see `%s`", err, c.command("--status"))
	}
	switch err := c.printSourceRestore(s, st); {
	case err != nil:
		return err
	case st.Halted != "" && st.Phase == meta.ReturnAborting:
		return errors.New("the abort has halted; fix the cause and repeat the command, or add --force to leave the topics incomplete")
	case st.Halted != "":
		return fmt.Errorf("the restore has halted; fix the cause and repeat the command, or run `%s`", c.command("--abort"))
	case len(st.Incomplete) > 0:
		return fmt.Errorf("the restore was aborted, but these topics are not as they were before: %s", phrase.Names(st.Incomplete))
	case st.Phase == meta.ReturnAborted && !c.Abort:
		return errors.New("the restore was aborted")
	}
	return checkComplete("restore", st.Findings)
}

// command returns another action on the restore, with this command's addresses and credentials.
func (c *mirrorRestoreCmd) command(action string) string {
	command := fmt.Sprintf("tidemark mirror restore %s --to-source %s", source.ShellWord(c.Name), action)
	if c.AdminConfig != "" && action != "--status" {
		command += " --admin-config " + source.ShellWord(c.AdminConfig)
	}
	return c.Runnable(command)
}

func sourceRestoreHeadline(st status.ReturnStatus) string {
	if len(st.Partitions) > 0 && st.Phase != meta.ReturnMirroring { // a return's would invite the clients before the replay
		return returnHeadline(st)
	}
	line := status.PhaseText(st.Phase)
	if st.Halted != "" {
		line = fmt.Sprintf("HALTED: %s (%s)", st.Halted, line)
	} else if st.Waiting != "" {
		line += "; waiting: " + st.Waiting
	}
	return line
}

// printSourceRestore prints the outcome, the next step and then each partition's progress.
func (c *mirrorRestoreCmd) printSourceRestore(s cmdenv.Streams, st status.ReturnStatus) error {
	notes := c.withAdminFiles(slices.Clone(st.Findings))
	switch {
	case st.Halted != "":
		notes = slices.Insert(notes, 0, note.Outcome.Of("progress").Says("The restore has HALTED in the phase %s.", st.Phase))
	case !st.Phase.HasEnded():
		notes = append(note.Outcome.Of("progress").For(sourceRestoreHeadline(st)), notes...)
	case len(st.Unfinished) > 0:
		notes = append(notes, note.Later.Of("finish").About(st.Unfinished...).
			Asks("Once the applications have read the restored records, turn retention and compaction back on for",
				c.command("--finish")))
	}
	return c.Report(s, notes, st, func() cmdenv.Table {
		out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "MODE", "COPIED", "VERIFIED", "END", "ERROR"}, Limit: previewRows}
		for _, p := range slices.SortedStableFunc(slices.Values(st.Partitions), notableFirst) {
			out.Rows = append(out.Rows, []string{p.Topic, fmt.Sprint(p.Partition), modeText(p.Mode, p.Renumber),
				fmt.Sprint(p.Copied), fmt.Sprint(p.Verified), fmt.Sprint(p.End), errorCell(st, p)})
		}
		return out
	})
}
