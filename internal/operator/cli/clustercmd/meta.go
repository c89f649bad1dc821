package clustercmd

import (
	"context"

	"tidemark/internal/operator/cli/cmdenv"
)

// MetaCmd is `tidemark meta`.
type MetaCmd struct {
	cmdenv.Target
	Prefix string `arg:"" optional:"" help:"Only keys with this prefix, such as topics/ or partitions/."`
}

func (c *MetaCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if c.Output == "table" || c.Output == "wide" {
		return cl.MetaText(ctx, c.Prefix, s.Out)
	}
	m, err := cl.Meta(ctx, c.Prefix)
	if err != nil {
		return err
	}
	return c.Print(s.Out, m, nil)
}
