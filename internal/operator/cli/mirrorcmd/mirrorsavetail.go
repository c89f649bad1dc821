package mirrorcmd

import (
	"context"
	"fmt"

	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

type mirrorSaveTailCmd struct {
	named
	Topic  []string `help:"Only this topic; repeatable. Default: all that were failed over."`
	DryRun bool     `help:"List the unmirrored records without saving them."`
}

func (c *mirrorSaveTailCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	saved, err := cl.SaveTail(ctx, c.Name, status.SaveTailRequest{Topics: c.Topic, DryRun: c.DryRun})
	if err != nil {
		return err
	}
	defer printLines(s, "", saved.Message...)
	return c.Print(s.Out, saved, func() cmdenv.Table {
		out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "FROM", "TO", "RECORDS", "VAULT-ENTRY"}}
		for _, t := range saved.Tails {
			out.Rows = append(out.Rows, []string{t.Topic, fmt.Sprint(t.Partition), fmt.Sprint(t.From), fmt.Sprint(t.To), fmt.Sprint(t.Records), cmdenv.OrDash(t.Entry)})
		}
		return out
	})
}
