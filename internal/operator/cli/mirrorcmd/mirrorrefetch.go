package mirrorcmd

import (
	"cmp"
	"context"
	"fmt"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/refetch"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

type mirrorRefetchCmd struct {
	named
	Topic     []string `help:"Only this topic; repeatable. Default: all mirrored topics."`
	DryRun    bool     `help:"List the missing offsets without fetching them."`
	Compacted bool     `help:"Instead, compare compacted topics with the source and repair those that differ."`
}

func (c *mirrorRefetchCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	_, cluster, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	all, unreached := console.Refetched{Replicas: []refetch.Result{}}, 0
	for _, followers := range []bool{false, true} {
		left := len(cluster.Brokers)
		err := c.EachNode(ctx, s, func(_ types.BrokerID, cl *console.Client) error {
			done, err := cl.Refetch(ctx, c.Name, refetch.Request{Topics: c.Topic, Followers: followers, DryRun: c.DryRun, Compacted: c.Compacted})
			if err == nil {
				all.Replicas, left = append(all.Replicas, done.Replicas...), left-1
			}
			return err
		})
		if err != nil {
			return err
		}
		unreached = max(unreached, left)
	}
	out, failed, result := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "NODE", "FROM", "TO", "FETCHED", "RESULT"}}, 0, "restored"
	switch {
	case c.Compacted && c.DryRun:
		result = "would be compared"
	case c.Compacted:
		result = "comparison started"
	case c.DryRun:
		result = "missing"
	}
	for _, r := range all.Replicas {
		if r.Error != "" {
			failed++
		}
		out.Rows = append(out.Rows, []string{r.Topic, fmt.Sprint(r.Partition), fmt.Sprint(r.Node), fmt.Sprint(r.From), fmt.Sprint(r.To), cmdenv.BytesText(r.Bytes), cmp.Or(phrase.Brief(r.Error), result)})
	}
	if err := c.Print(s.Out, all, func() cmdenv.Table { return out }); err != nil {
		return err
	}
	if failed+unreached > 0 {
		return fmt.Errorf("%w: %s failed and %s did not respond; their logs are unchanged: run the command again", cmdenv.ErrUnmet, phrase.Count(failed, "replica"), phrase.Count(unreached, "node"))
	}
	switch {
	case c.Compacted && len(all.Replicas) == 0:
		fmt.Fprintln(s.Err, "No replica of a compacted topic has records to compare.")
	case c.Compacted && !c.DryRun:
		fmt.Fprintf(s.Err, "The comparisons run in the background. To wait for them, run: tidemark mirror wait %s\n", c.Name)
	case len(all.Replicas) == 0:
		fmt.Fprintln(s.Err, "No replica on a running node is missing records below its log start.")
	}
	return nil
}
