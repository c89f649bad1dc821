package mirrorcmd

import (
	"context"
	"fmt"

	"tidemark/internal/mirror"
	"tidemark/internal/operator/cli/cmdenv"
)

type mirrorAlterCmd struct {
	named
	Source       []string          `help:"Bootstrap addresses of the source cluster." placeholder:"HOST:PORT"`
	SourceConfig string            `help:"New Kafka client properties file for the source." type:"existingfile" placeholder:"FILE"`
	Topics       *string           `help:"RE2 expression of the topics to mirror; empty: all." placeholder:"RE"`
	Exclude      *string           `help:"RE2 expression of topics to exclude; empty: none." placeholder:"RE"`
	Groups       *string           `help:"RE2 expression of the groups whose offsets are mirrored; empty: all." placeholder:"RE"`
	Config       map[string]string `short:"c" help:"A mirror setting; repeatable." placeholder:"KEY=VALUE" mapsep:"none"`
	Unset        []string          `help:"Reset a mirror setting to the node's value; repeatable." placeholder:"KEY"`
	DryRun       bool              `help:"Show the changes without applying them."`
	Yes          bool              `short:"y" help:"Do not ask for confirmation."`
}

func (c *mirrorAlterCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	if err := cmdenv.Askable(s, c.Yes || c.DryRun); err != nil {
		return err
	}
	a := mirror.Alteration{Bootstrap: c.Source, Topics: c.Topics, Exclude: c.Exclude, Groups: c.Groups, Settings: c.Config, Unset: c.Unset, DryRun: true}
	if c.SourceConfig != "" {
		file := cmdenv.ReadClientFile(c.SourceConfig)
		if err := file.Err(); err != nil {
			return fmt.Errorf("%w: --source-config: %w", cmdenv.ErrUsage, err)
		}
		a.ClientConfig = file.Props
	}
	cl, err := c.Client()
	if err != nil {
		return err
	}
	// What it would do is said before it is asked for.
	plan, err := cl.Alter(ctx, c.Name, a)
	if err != nil {
		return err
	}
	for _, w := range plan.Warnings {
		fmt.Fprintln(s.Err, "warning:", w)
	}
	if c.DryRun || len(plan.Changes) == 0 {
		return c.Print(s.Out, plan, func() cmdenv.Table { return alteredTable("WOULD-CHANGE", plan) })
	}
	if !c.Yes {
		if err := alteredTable("CHANGES", plan).Write(s.Err, false); err != nil {
			return err
		}
	}
	if err := cmdenv.Confirm(s, c.Yes, "This changes mirror "+c.Name+" as shown.", c.Name); err != nil {
		return err
	}
	a.DryRun = false
	done, err := cl.Alter(ctx, c.Name, a)
	if err != nil {
		return err
	}
	return c.Print(s.Out, done, func() cmdenv.Table { return alteredTable("CHANGED", done) })
}

func alteredTable(head string, a mirror.Altered) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{head}}
	for _, line := range a.Changes {
		out.Rows = append(out.Rows, []string{line})
	}
	if len(a.Changes) == 0 {
		out.Rows = append(out.Rows, []string{"nothing"})
	}
	return out
}
