package mirrorcmd

import (
	"context"
	"fmt"
	"reflect"

	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

type mirrorRestoreCmd struct {
	named
	At            string   `help:"The time to restore: RFC 3339 with a zone, or a duration before now such as 90m." placeholder:"TIME"`
	Topic         []string `help:"A topic to restore, or an RE2 pattern such as 'orders.*'; repeatable. Default: all." placeholder:"TOPIC"`
	Prefix        string   `help:"The prefix of the restored topics and groups, such as old." placeholder:"PREFIX"`
	Archive       string   `help:"Read this archive instead of the history, such as that of a standby which this one replaces." placeholder:"ID"`
	AcceptHoles   bool     `help:"Leave out the records of objects that the archive has lost, and list their offsets."`
	NoConsistent  bool     `help:"Keep the records after the last consistent point, although transactions may then not be whole."`
	ToSource      bool     `help:"Restore at the source instead of here. Needs one of --prefix, --replace, --group, --acls and --finish."`
	Discard       bool     `help:"Delete the topics that were restored here under --prefix."`
	DryRun        bool     `help:"Show what would be done, and change nothing."`
	Yes           bool     `short:"y" help:"Do not ask for confirmation."`
	toSourceFlags `group:"With --to-source:"`
}

func (c *mirrorRestoreCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	switch {
	case c.NoConsistent && (c.ToSource || c.Discard):
		return fmt.Errorf("%w: --no-consistent applies only to a restore on this cluster", cmdenv.ErrUsage)
	case c.ToSource:
		return c.restoreSource(ctx, s)
	case !reflect.ValueOf(c.toSourceFlags).IsZero():
		return fmt.Errorf("%w: --replace, --group, --acls, --finish and their options change the source, and need --to-source", cmdenv.ErrUsage)
	case c.Discard && (c.At != "" || len(c.Topic) > 0 || c.Archive != "" || c.AcceptHoles):
		return fmt.Errorf("%w: --discard takes only --prefix; use `tidemark topic delete` for a single topic", cmdenv.ErrUsage)
	case c.Prefix == "":
		return fmt.Errorf("%w: --prefix is required, as in `--prefix old.`", cmdenv.ErrUsage)
	case c.At == "" && !c.Discard:
		return fmt.Errorf("%w: --at is required; `tidemark mirror history %s` shows the available times", cmdenv.ErrUsage, c.Name)
	}
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if c.Discard {
		return c.confirmed(s, c.DryRun, c.Yes, c.Prefix, func(dryRun bool) (console.Done, error) { return cl.DiscardRestore(ctx, c.Name, c.Prefix, dryRun) })
	}
	done, err := cl.Restore(ctx, c.Name, status.RestoreRequest{At: c.At, Topics: c.Topic, Prefix: c.Prefix, DryRun: c.DryRun,
		Archive: c.Archive, AcceptHoles: c.AcceptHoles, NoConsistent: c.NoConsistent})
	if err != nil {
		return err
	}
	err = c.Report(s, done.Findings, done, func() cmdenv.Table {
		return restoreTable(done)
	})
	for _, g := range done.Groups {
		if g.Fault != "" && err == nil {
			err = fmt.Errorf("the topics were restored, but not the offsets of group %q: %s", g.Group, g.Fault)
		}
	}
	if err != nil || c.DryRun {
		return err
	}
	return checkComplete("restore", done.Findings)
}

func restoreTable(r status.Restore) cmdenv.Table {
	t := cmdenv.Table{Columns: []string{"TOPIC", "COPY OF", "PARTITIONS", "OFFSETS"}}
	for _, topic := range r.Topics {
		offsets := int64(0)
		for _, p := range topic.Partitions {
			offsets += int64(p.End - p.Start)
		}
		t.Rows = append(t.Rows, []string{topic.Topic, topic.Of, fmt.Sprint(len(topic.Partitions)), fmt.Sprint(offsets)})
	}
	return t
}
