package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/cli/cmdenv"
	"tidemark/internal/console"
	"tidemark/internal/core/meta"
)

// toSourceFlags are the options of `mirror restore` that apply only with --to-source.
type toSourceFlags struct {
	adminFlag
	Replace            []string `help:"Delete this topic at the source and recreate it as it was; repeatable. Newer records go to the vault." placeholder:"TOPIC"`
	Group              []string `help:"Restore only the offsets of this group at the source; repeatable." sep:"none"`
	ACLs               bool     `name:"acls" help:"Restore only the source's ACLs: add those removed since, and remove those added."`
	KeepNewACLs        bool     `name:"keep-new-acls" help:"With --acls: remove nothing."`
	FenceACL           bool     `name:"fence-acl" help:"With --replace: stop the producers with a DENY ACL meanwhile. Needs a super user."`
	ReplicationFactor  int16    `help:"Replicas of the topics at the source. Default: the original's." placeholder:"N"`
	KeepBrokerSettings bool     `help:"Change no broker setting at the source. Transactions are then slower."`
	Plan               string   `help:"Plan id from --to-source --dry-run. Default: show a preview and use its plan."`
	Status             bool     `help:"Show the progress or result of the last restore at the source."`
	Abort              bool     `help:"End the restore at the source. A deleted topic does not come back."`
	Force              bool     `help:"With --abort: do not contact the source, and list what is left changed."`
}

func (c *mirrorRestoreCmd) sourceRequest() (r status.SourceRestoreRequest, err error) {
	r = status.SourceRestoreRequest{At: c.At, Topics: c.Topic, Prefix: c.Prefix, Replace: c.Replace, Groups: c.Group, ACLs: c.ACLs, KeepNewACLs: c.KeepNewACLs,
		FenceACL: c.FenceACL, ReplicationFactor: c.ReplicationFactor, KeepBrokerSettings: c.KeepBrokerSettings, Plan: c.Plan}
	switch {
	case c.Discard:
		return r, fmt.Errorf("%w: --discard applies only to copies on the standby", cmdenv.ErrUsage)
	case c.Force && !c.Abort:
		return r, fmt.Errorf("%w: --force applies only with --abort", cmdenv.ErrUsage)
	case (c.Abort || c.Status) && (!reflect.ValueOf(r).IsZero() || c.DryRun || c.Abort == c.Status):
		return r, fmt.Errorf("%w: --abort and --status apply to the whole restore and take none of its options", cmdenv.ErrUsage)
	case !c.Abort && !c.Status && c.At == "":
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
		err = cmdenv.Confirm(s, c.Yes, "This aborts the restore. A topic that it has deleted at the source stays missing or incomplete.", c.Name)
		if err == nil {
			_, err = cl.AbortSourceRestore(ctx, c.Name, status.ReturnAbort{AdminConfig: r.AdminConfig, Force: c.Force})
		}
	default:
		if r.Plan == "" || c.DryRun || !c.Yes {
			if err := c.confirmSourcePlan(ctx, s, cl, &r); err != nil || c.DryRun {
				return err
			}
		}
		_, err = cl.StartSourceRestore(ctx, c.Name, r)
	}
	if err != nil {
		return err
	}
	return c.followSourceRestore(ctx, s, cl)
}

// confirmSourcePlan shows the preview, and sets the request to its plan and time.
func (c *mirrorRestoreCmd) confirmSourcePlan(ctx context.Context, s cmdenv.Streams, cl *console.Client, r *status.SourceRestoreRequest) error {
	p, err := cl.PreviewSourceRestore(ctx, c.Name, *r)
	if err != nil {
		return err
	}
	r.At = time.UnixMilli(int64(p.At)).UTC().Format(time.RFC3339Nano)
	switch err := c.printSourcePlan(s, p, r.At); {
	case err != nil:
		return err
	case len(p.Blockers) > 0:
		return errors.New("the restore is blocked; nothing was changed")
	case r.Plan != "" && r.Plan != p.Plan:
		return fmt.Errorf("plan %q is out of date, the current plan is %s: review it and pass the new id with --plan", r.Plan, p.Plan)
	}
	warning := fmt.Sprintf("This writes to cluster %s as plan %s describes.", cmdenv.Escape(p.ClusterID), p.Plan)
	if r.Plan = p.Plan; len(c.Replace) > 0 {
		warning += " It deletes and recreates " + strings.Join(c.Replace, ", ") + " there."
	}
	return cmdenv.Confirm(s, c.Yes || c.DryRun, warning, c.Name)
}

// sourcePlanTables returns the plan's main table first.
func sourcePlanTables(p status.SourceRestorePlan) (tables []cmdenv.Table) {
	topics := cmdenv.Table{Columns: []string{"TOPIC", "OF", "MODE", "PARTITIONS", "REPLICAS", "OFFSETS", "TO-VAULT"}}
	settings := status.ReturnPlan{Settings: p.Settings}
	for _, t := range p.Topics {
		topics.Rows = append(topics.Rows, []string{t.Topic, t.Of, t.Mode, fmt.Sprint(t.Partitions), fmt.Sprint(t.Replicas), fmt.Sprint(t.Offsets), fmt.Sprint(t.Newer)})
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
	for _, t := range []cmdenv.Table{topics, returnSettingsTable(settings), offsets, acls} {
		if len(t.Rows) > 0 {
			tables = append(tables, t)
		}
	}
	if len(tables) == 0 {
		return []cmdenv.Table{acls}
	}
	return tables
}

// printSourcePlan uses standard output only if the plan is the command's result.
func (c *mirrorRestoreCmd) printSourcePlan(s cmdenv.Streams, p status.SourceRestorePlan, at string) (err error) {
	for i, t := range sourcePlanTables(p) {
		if i == 0 && (c.DryRun || len(p.Blockers) > 0) {
			err = c.Print(s.Out, p, func() cmdenv.Table { return t })
		} else {
			err = cmp.Or(err, t.Write(s.Err, false))
		}
		fmt.Fprintln(s.Err)
	}
	printLines(s, "- ", p.Message...)
	printLines(s, "BLOCKED: ", p.Blockers...)
	if p.Plan != "" {
		fmt.Fprintf(s.Err, "plan %s, with --at %s\n", p.Plan, at)
	}
	return err
}

// followSourceRestore reports progress until the restore ends or needs the operator.
func (c *mirrorRestoreCmd) followSourceRestore(ctx context.Context, s cmdenv.Streams, cl *console.Client) error {
	var st, printed status.ReturnStatus
	var printedAt time.Time
	err := cmdenv.Watch(ctx, 100*time.Millisecond, func() (done bool, err error) {
		if st, err = cl.SourceRestoreStatus(ctx, c.Name); err != nil {
			return false, err
		} else if st.Halted != "" || st.Phase == meta.ReturnDone || st.Phase == meta.ReturnAborted {
			return true, nil
		}
		if st.Phase != printed.Phase || st.Waiting != printed.Waiting || time.Since(printedAt) > 10*time.Second {
			printed, printedAt = st, time.Now()
			printLines(s, "", sourceRestoreHeadline(st))
		}
		return false, nil
	})
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return fmt.Errorf("%w; the restore continues on the cluster: see `tidemark mirror restore %s --to-source --status`", err, c.Name)
	}
	switch err := c.printSourceRestore(s, st); {
	case err != nil:
		return err
	case st.Halted != "":
		return fmt.Errorf("the restore has halted; fix the cause and repeat the command, or run `tidemark mirror restore %s --to-source --abort`", c.Name)
	case st.Phase == meta.ReturnAborted && !c.Abort:
		return errors.New("the restore was aborted")
	}
	return nil
}

func sourceRestoreHeadline(st status.ReturnStatus) string {
	if len(st.Partitions) > 0 {
		return returnHeadline(st)
	}
	line := st.Phase
	if st.Halted != "" {
		line += "; HALTED: " + st.Halted
	} else if st.Waiting != "" {
		line += "; waiting: " + st.Waiting
	}
	return line
}

func (c *mirrorRestoreCmd) printSourceRestore(s cmdenv.Streams, st status.ReturnStatus) error {
	defer printLines(s, "", append([]string{sourceRestoreHeadline(st)}, st.Message...)...)
	return c.Print(s.Out, st, func() cmdenv.Table {
		if len(st.Partitions) == 0 {
			return cmdenv.Table{Columns: []string{"PLAN", "PHASE", "GROUPS"}, Rows: [][]string{{st.Plan, st.Phase, fmt.Sprint(st.Groups)}}}
		}
		out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "MODE", "COPIED", "VERIFIED", "END", "ERROR"}}
		for _, p := range st.Partitions {
			out.Rows = append(out.Rows, []string{p.Topic, fmt.Sprint(p.Partition), p.Mode, fmt.Sprint(p.Copied), fmt.Sprint(p.Verified), fmt.Sprint(p.End), cmdenv.OrDash(p.Error)})
		}
		return out
	})
}
