package mirrorcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

type mirrorGroupsCmd struct {
	named
	Group    string `help:"Only this group." placeholder:"NAME"`
	Problems bool   `help:"Only offsets that differ, and those that were clamped."`
}

func (c *mirrorGroupsCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	list := []status.GroupSync{}
	err := c.EachNode(ctx, s, func(_ types.BrokerID, cl *console.Client) error {
		groups, err := cl.Groups(ctx, c.Name)
		list = append(list, groups...)
		return err
	})
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(g status.GroupSync) bool {
		return (c.Group != "" && g.Group != c.Group) || (c.Problems && g.Reason == "" && g.Clamped < 0)
	})
	slices.SortFunc(list, func(a, b status.GroupSync) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return c.Print(s.Out, list, func() cmdenv.Table { return groupTable(list) })
}

func groupTable(list []status.GroupSync) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"GROUP", "TOPIC", "PARTITION", "SOURCE", "STANDBY", "LOWERED-FROM", "AGE-MS", "REASON", "TYPE", "LOWERED-AT"}, WideFrom: 8}
	dash := func(n int64) string {
		if n < 0 {
			return "-"
		}
		return fmt.Sprint(n)
	}
	for _, g := range list {
		out.Rows = append(out.Rows, []string{g.Group, g.Topic, fmt.Sprint(g.Partition), dash(int64(g.Source)), dash(int64(g.Standby)), dash(int64(g.Clamped)), dash(g.AgeMs),
			cmdenv.OrDash(g.Reason), cmdenv.OrDash(g.Type), cmdenv.MillisText(int64(g.ClampedAt))})
	}
	return out
}
