package cli

import (
	"context"
	"encoding/json"
	"io"

	"tidemark/internal/demo"
)

// demoCmd is `tidemark demo`.
type demoCmd struct {
	Once bool   `help:"Exit after the demo instead of leaving the nodes running."`
	JSON bool   `help:"Print results as JSON, and the narration to standard error."`
	Dir  string `help:"Data directory for both nodes (default: a temporary one)." placeholder:"DIR"`
}

func (c *demoCmd) Run(ctx context.Context, s Streams) error {
	var story io.Writer = s.Out
	if c.JSON {
		story = s.Err
	}
	report, err := demo.Run(ctx, demo.Options{Out: story, Dir: c.Dir, Stay: !c.Once})
	if c.JSON {
		enc := json.NewEncoder(s.Out)
		enc.SetIndent("", "  ")
		if jsonErr := enc.Encode(report); jsonErr != nil {
			return jsonErr
		}
	}
	return err
}
