package clustercmd

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/broker/api"
	"tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/rebalance"
)

const rebalancePoll = 500 * time.Millisecond

// clusterRebalanceCmd is `tidemark cluster rebalance`.
type clusterRebalanceCmd struct {
	cmdenv.Target
	Topic             []string      `help:"Only this topic; repeatable (default: all except drills)." placeholder:"NAME" sep:"none"`
	ReplicationFactor *int          `short:"r" help:"Add replicas up to this number; none are removed (default: 3, or one per broker if there are fewer)." placeholder:"N"`
	Throttle          string        `help:"Bytes per second that each node may copy, such as 50MiB (default: unlimited)." placeholder:"SIZE"`
	Wait              time.Duration `help:"How long to wait for completion." default:"24h"`
	DryRun            bool          `help:"Print the plan without changing anything."`
	Yes               bool          `short:"y" help:"Do not ask for confirmation."`
}

func (c *clusterRebalanceCmd) options() (o rebalance.Options, rate int64, err error) {
	o = rebalance.Options{Topics: c.Topic, Ignore: func(topic string) bool {
		return strings.HasPrefix(topic, api.ViewPrefix) || strings.HasPrefix(topic, mirror.DrillPrefix)
	}}
	if c.ReplicationFactor != nil {
		if o.Factor = *c.ReplicationFactor; o.Factor < 1 {
			return o, 0, fmt.Errorf("%w: --replication-factor must be at least 1", cmdenv.ErrUsage)
		}
	}
	if c.Throttle == "" {
		return o, 0, nil
	}
	n, err := humanize.ParseBytes(strings.TrimSuffix(c.Throttle, "/s"))
	if err != nil || n == 0 || n > math.MaxInt64 {
		return o, 0, fmt.Errorf("%w: --throttle %q: want a positive number of bytes per second, such as 50MiB", cmdenv.ErrUsage, c.Throttle)
	}
	return o, int64(n), nil
}

func (c *clusterRebalanceCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	options, rate, err := c.options()
	if err != nil {
		return err
	}
	adm, closeClient, err := c.Admin(kgo.MetadataMinAge(rebalancePoll / 2))
	if err != nil {
		return err
	}
	defer closeClient()
	plan, err := rebalance.New(ctx, adm, options)
	if err != nil {
		return c.Reach(err)
	}
	if len(plan.Blocked) > 0 {
		fmt.Fprintf(s.Err, "warning: %s will be below min.insync.replicas until a new replica catches up: writes with acks=all fail, and new records are not readable\n", phrase.Names(plan.Blocked))
	}
	if len(plan.Throttled) > 0 && rate == 0 {
		fmt.Fprintf(s.Err, "warning: an earlier throttle remains on %s; a run with --throttle replaces it and then removes it\n", phrase.Names(plan.Throttled))
	}
	summary := fmt.Sprintf("%d partitions to rebalance, %s to copy", len(plan.Moves), cmdenv.BytesText(plan.Bytes))
	if c.DryRun {
		fmt.Fprintf(s.Err, "%s; nothing was changed\n", summary)
		return c.Print(s.Out, plan, func() cmdenv.Table { return moveTable(plan.Moves) })
	}
	result := "the cluster is balanced: no partition has to move"
	if len(plan.Moves) > 0 {
		if err := cmdenv.Confirm(s, c.Yes, summary+".", "rebalance"); err != nil {
			return err
		}
		result = fmt.Sprintf("rebalanced %d partitions and copied %s; their replicas are in sync", len(plan.Moves), cmdenv.BytesText(plan.Bytes))
	}
	if err := c.apply(ctx, s, plan, rate); err != nil {
		return fmt.Errorf("%w; reassignments that have started continue, with their throttle: run the same command again to finish", err)
	}
	if c.Output == "table" || c.Output == "wide" {
		_, err := fmt.Fprintln(s.Out, result)
		return err
	}
	return c.Print(s.Out, plan, nil)
}

func (c *clusterRebalanceCmd) apply(ctx context.Context, s cmdenv.Streams, plan *rebalance.Plan, rate int64) error {
	if rate > 0 {
		if err := plan.Throttle(ctx, rate); err != nil {
			return err
		}
	}
	if err := plan.Start(ctx); err != nil {
		return err
	}
	progress, deadline := cmdenv.NewProgress(s, fmt.Sprintf("rebalancing %d partitions", len(plan.Moves))), time.Now().Add(c.Wait)
	defer progress.End()
	var waitedFor []int32
	err := cmdenv.Watch(ctx, rebalancePoll, func() (bool, error) {
		left, copied, err := plan.Advance(ctx)
		if err != nil {
			return false, err
		}
		switch down := plan.Down(); {
		case len(down) == 0:
			waitedFor = nil
			progress.At(copied, plan.Bytes)
		case !slices.Equal(down, waitedFor):
			waitedFor = down
			progress.End()
			fmt.Fprintf(s.Err, "the rebalance cannot finish while these brokers are down: %v; "+
				"start them, or cancel it as docs/cluster.md describes\n", down)
		}
		if len(left) > 0 && time.Now().After(deadline) {
			return false, fmt.Errorf("%w: %d partitions are still moving, including %s-%d", cmdenv.ErrUnmet, len(left), left[0].Topic, left[0].Partition)
		}
		return len(left) == 0, nil
	})
	if err == nil {
		err = ctx.Err() // Watch treats an interrupt as success
	}
	if err == nil && rate > 0 {
		err = plan.Unthrottle(ctx)
		plan.Throttled = nil
	}
	return err
}

func moveTable(moves []rebalance.Move) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "FROM", "TO", "COPY"}}
	for _, m := range moves {
		out.Rows = append(out.Rows, []string{m.Topic, fmt.Sprint(m.Partition), fmt.Sprint(m.From), fmt.Sprint(m.To), cmdenv.BytesText(m.Bytes)})
	}
	return out
}
