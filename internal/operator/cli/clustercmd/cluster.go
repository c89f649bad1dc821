package clustercmd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
	"tidemark/internal/metastore/embed"
	"tidemark/internal/metastore/member"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/cli/nodecmd"
	"tidemark/internal/operator/console"
	"tidemark/internal/server"
)

// ClusterCmd is `tidemark cluster …`.
type ClusterCmd struct {
	Status       clusterStatusCmd       `cmd:"" help:"Show the brokers, the controller, the metadata quorum and feature levels."`
	Add          clusterAddCmd          `cmd:"" help:"Check that a node can join, and print its start command."`
	Rebalance    clusterRebalanceCmd    `cmd:"" help:"Add replicas, and spread replicas and leaders over all brokers. Uses --bootstrap."`
	Replace      clusterReplaceCmd      `cmd:"" help:"Release a permanently lost node's id for a new machine."`
	Remove       clusterRemoveCmd       `cmd:"" help:"Permanently remove a member from the metadata quorum."`
	Decommission clusterDecommissionCmd `cmd:"" help:"Move every replica off a broker, and wait until it is empty."`
	Forget       clusterForgetCmd       `cmd:"" help:"Free the id of a stopped node that has no replicas."`
	Upgrade      clusterUpgradeCmd      `cmd:"" help:"Finalize feature levels after all nodes have been upgraded."`
	Backup       clusterBackupCmd       `cmd:"" help:"Save a running cluster's metadata to a file."`
	Restore      clusterRestoreCmd      `cmd:"" help:"Restore metadata. All nodes must be stopped."`
	Recover      clusterRecoverCmd      `cmd:"" help:"After a restore or reset, elect leaders without waiting for lost replicas."`
	Elect        clusterElectCmd        `cmd:"" help:"Force an election of leaderless partitions without their missing replicas; records may be lost."`
	Reset        clusterResetCmd        `cmd:"" help:"After permanent quorum loss, make this stopped node the only metadata member."`
	Rejoin       clusterRejoinCmd       `cmd:"" help:"After a restore or reset on another node, set this stopped node's metadata aside so that it joins again."`
}

type clusterStatusCmd struct{ cmdenv.Target }

func (c *clusterStatusCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	_, st, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	if c.Output != "table" && c.Output != "wide" {
		return c.Print(s.Out, st, nil)
	}
	fmt.Fprintf(s.Out, "cluster %s, controller %d, %s\n\n", st.ClusterID, st.Controller, levelsText(st))
	if st.NotReady != "" {
		fmt.Fprintf(s.Out, "WARNING: node %d is not ready: %s.\n\n", st.NodeID, st.NotReady)
	}
	if len(st.Leaderless) > 0 {
		fmt.Fprintf(s.Out, "OFFLINE: %s.\nList the leaderless partitions with `tidemark cluster elect --dry-run`.\n\n", control.SummarizeOutages(st.Leaderless))
	}
	if st.SingleReplica > 0 && len(st.Brokers) > 1 {
		fmt.Fprintf(s.Out, "WARNING: %d partitions have only one replica; `tidemark cluster rebalance` adds more.\n\n", st.SingleReplica)
	}
	if err := brokerTable(st).Write(s.Out, c.Output == "wide"); err != nil {
		return err
	}
	fmt.Fprintln(s.Out)
	if r := st.Recovery; r.Waiting > 0 {
		fmt.Fprintf(s.Out, "%d partitions came from a backup and have no leader yet: they wait for nodes %s. Start those; if they are permanently lost: tidemark cluster recover\n\n", r.Waiting, nodeList(r.For))
	}
	for _, closed := range st.Closed {
		fmt.Fprintf(s.Out, "%s\n\n", closed.Message)
	}
	if len(st.Members) == 0 {
		fmt.Fprintln(s.Out, "The metadata is in an external etcd: etcdctl member list shows its members.")
		return nil
	}
	return memberTable(st).Write(s.Out, c.Output == "wide")
}

// levelsText tells the finalized feature levels, and where a higher one is supported.
func levelsText(st console.Cluster) string {
	var words []string
	for _, name := range slices.Sorted(maps.Keys(st.Levels)) {
		word := fmt.Sprintf("%s %d", name, st.Levels[name])
		if most := st.Supported[name].Max; most > st.Levels[name] {
			word += fmt.Sprintf(" (this node supports %d: tidemark cluster upgrade)", most)
		}
		words = append(words, word)
	}
	return strings.Join(words, ", ")
}

func brokerTable(st console.Cluster) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"BROKER", "ADDRESS", "RACK", "STATE", "HTTP", "SOFTWARE", "DIRECTORY"}, WideFrom: 5}
	for _, b := range st.Brokers {
		var addrs []string
		for _, e := range b.Endpoints {
			addrs = append(addrs, fmt.Sprintf("%s:%d", e.Host, e.Port))
		}
		state := "up"
		if b.Draining {
			state = "leaving"
		}
		out.Rows = append(out.Rows, []string{fmt.Sprint(b.ID), strings.Join(addrs, ","), cmdenv.OrDash(b.Rack), state, cmdenv.OrDash(b.HTTP), b.Software, b.DirectoryID})
	}
	for _, n := range st.Nodes {
		if slices.ContainsFunc(st.Brokers, func(b *meta.BrokerRecord) bool { return b.ID == n.ID }) {
			continue
		}
		state := "down"
		if len(n.Directories) == 0 {
			state = "awaits a new machine"
		}
		out.Rows = append(out.Rows, []string{fmt.Sprint(n.ID), "-", "-", state, "-", "-", cmdenv.OrDash(strings.Join(n.Directories, ","))})
	}
	return out
}

func memberTable(st console.Cluster) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"MEMBER", "NAME", "ROLE", "HEALTH", "PEER", "CLIENT"}, WideFrom: 4}
	for _, m := range st.Members {
		role := "voter"
		if m.Learner {
			role = "learner"
		}
		out.Rows = append(out.Rows, []string{m.ID, cmdenv.OrDash(m.Name), role, m.Health(), cmdenv.OrDash(m.Peer), cmdenv.OrDash(m.Client)})
	}
	return out
}

type clusterRemoveCmd struct {
	cmdenv.Target
	Member string `arg:"" help:"The member's id, as cluster status shows it."`
	Yes    bool   `short:"y" help:"Do not ask for confirmation."`
}

func (c *clusterRemoveCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	if err := cmdenv.Askable(s, c.Yes); err != nil {
		return err
	}
	cl, st, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(st.Members, func(m member.Info) bool { return m.ID == c.Member }) {
		return fmt.Errorf("the metadata quorum has no member %s: tidemark cluster status lists them", c.Member)
	}
	warning := "This takes member " + c.Member + " out of the metadata quorum. Its node can come back only after tidemark cluster rejoin."
	if err := cmdenv.Confirm(s, c.Yes, warning, c.Member); err != nil {
		return err
	}
	if err := cl.RemoveMember(ctx, c.Member); err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "removed member %s\n", c.Member)
	return nil
}

type clusterDecommissionCmd struct {
	cmdenv.Target
	Node int32         `arg:"" help:"The broker's id."`
	Yes  bool          `short:"y" help:"Do not ask for confirmation."`
	Wait time.Duration `help:"How long to wait until it is empty; 0 doesn't wait." default:"10m"`
}

// decommissionPoll is the time between two looks at a broker that is being emptied.
const decommissionPoll = time.Second

func (c *clusterDecommissionCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	if err := cmdenv.Askable(s, c.Yes); err != nil {
		return err
	}
	cl, err := c.Client()
	if err != nil {
		return err
	}
	held, err := cl.Decommission(ctx, c.Node, true)
	if err != nil {
		return err
	}
	warning := fmt.Sprintf("This moves every replica off broker %d (%d partitions).", c.Node, held.Left)
	if err := cmdenv.Confirm(s, c.Yes, warning, fmt.Sprint(c.Node)); err != nil {
		return err
	}
	limit := time.Now().Add(c.Wait)
	for last := -1; ; {
		d, err := cl.Decommission(ctx, c.Node, false)
		if err != nil {
			return err
		}
		if d.Left == 0 {
			return reportEmptied(s, c.Node, d)
		}
		if d.Left != last {
			last = d.Left
			fmt.Fprintf(s.Err, "broker %d still holds %d partitions\n", c.Node, d.Left)
		}
		if time.Now().After(limit) {
			return fmt.Errorf("%w: broker %d still holds %d partitions; the reassignments continue", cmdenv.ErrUnmet, c.Node, d.Left)
		}
		if err := clock.Sleep(ctx, decommissionPoll); err != nil {
			return err
		}
	}
}

// clusterResetCmd works on the folder of a node that is stopped.
type clusterResetCmd struct {
	nodecmd.Flags
	Yes bool `short:"y" help:"Do not ask for confirmation."`
}

func (c *clusterResetCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cfg, err := stoppedNode(&c.Flags)
	if err != nil {
		return err
	}
	if err := becomeOwner(s, cfg); err != nil {
		return err
	}
	dir := server.MetadataDir(cfg)
	if err := embed.CanReset(ctx, server.EmbedOptions(cfg)); err != nil {
		return err
	}
	warning := "This makes the metadata in " + dir + " the cluster's only copy. What the other members had and this one hadn't received is lost, " +
		"and they must never be started on their directories again."
	if err := cmdenv.Confirm(s, c.Yes, warning, fmt.Sprint(cfg.NodeID)); err != nil {
		return err
	}
	now := types.Millis(time.Now().UnixMilli())
	err = embed.Reset(ctx, server.EmbedOptions(cfg), func(ctx context.Context, store metastore.Store) error {
		// What the others had committed may be missing: who was in sync is not known any more.
		_, err := recoverStore(ctx, store, now)
		return err
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "%s is the only metadata member now: start the node, and run tidemark cluster rejoin on each of the others before starting it with its seeds or --join\n", dir)
	fmt.Fprintln(s.Out, "partitions have leaders once all nodes with replicas are up; if one is permanently lost: tidemark cluster recover")
	return nil
}
