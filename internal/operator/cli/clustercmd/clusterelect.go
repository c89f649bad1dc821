package clustercmd

import (
	"context"
	"fmt"

	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

// clusterElectCmd is `tidemark cluster elect`.
type clusterElectCmd struct {
	cmdenv.Target
	Topic     *string `help:"Only this topic (default: every leaderless partition)." placeholder:"NAME"`
	Partition *int32  `help:"Only this partition of --topic." placeholder:"N"`
	DryRun    bool    `help:"List the leaderless partitions and what they wait for, without electing."`
	Yes       bool    `short:"y" help:"Do not ask for confirmation."`
}

func (c *clusterElectCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	request := console.ElectRequest{Partition: c.Partition, DryRun: true}
	if c.Topic != nil {
		request.Topic = *c.Topic
	}
	if request.Topic == "" && (c.Topic != nil || c.Partition != nil) {
		return fmt.Errorf("%w: name a topic with --topic", cmdenv.ErrUsage)
	}
	client, err := c.Client()
	if err != nil {
		return err
	}
	result, err := client.Elect(ctx, request)
	if err != nil {
		return err
	}
	if c.DryRun || len(result.Leaderless) == 0 {
		return c.report(s, result)
	}
	warning := fmt.Sprintf("This elects the best running replica of %d leaderless partitions. Committed records that only the missing replicas have are lost.", len(result.Leaderless))
	if err := cmdenv.Confirm(s, c.Yes, warning, "elect"); err != nil {
		return err
	}
	request.DryRun = false
	if result, err = client.Elect(ctx, request); err != nil {
		return err
	}
	if err := c.report(s, result); err != nil || len(result.Leaderless) == 0 {
		return err
	}
	return fmt.Errorf("%w: %d partitions still have no leader", cmdenv.ErrUnmet, len(result.Leaderless))
}

func (c *clusterElectCmd) report(s cmdenv.Streams, result console.ElectResult) error {
	if len(result.Elected)+len(result.Leaderless) == 0 && (c.Output == "table" || c.Output == "wide") {
		_, err := fmt.Fprintln(s.Out, "every selected partition has a leader")
		return err
	}
	return c.Print(s.Out, result, func() cmdenv.Table {
		out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "LEADER", "STATUS"}}
		for _, e := range result.Elected {
			out.Rows = append(out.Rows, []string{e.Topic, fmt.Sprint(e.Partition), fmt.Sprint(e.Leader), "elected"})
		}
		for _, o := range result.Leaderless {
			out.Rows = append(out.Rows, []string{o.Topic, fmt.Sprint(o.Partition), "none", o.Reason})
		}
		return out
	})
}
