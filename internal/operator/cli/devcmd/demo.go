package devcmd

import (
	"context"
	"encoding/json"
	"io"

	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/demo"
)

// DemoCmd is `tidemark demo`.
type DemoCmd struct {
	Once bool   `help:"Exit after the demo instead of serving the web console with live traffic."`
	JSON bool   `help:"Print results as JSON, and the narration to standard error."`
	Dir  string `help:"Data directory for both nodes (default: a temporary one)." placeholder:"DIR"`
}

func (c *DemoCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	var story io.Writer = s.Out
	if c.JSON {
		story = s.Err
	}
	report, err := demo.Run(ctx, demo.Options{In: s.In, Out: story, Dir: c.Dir, Stay: !c.Once})
	if c.JSON {
		enc := json.NewEncoder(s.Out)
		enc.SetIndent("", "  ")
		if jsonErr := enc.Encode(report); jsonErr != nil {
			return jsonErr
		}
	}
	return err
}
