package clustercmd

import (
	"fmt"

	"tidemark/internal/broker/logdir"
	"tidemark/internal/metastore/embed"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/cli/nodecmd"
	"tidemark/internal/server"
	"tidemark/internal/storage/vfs"
)

// clusterRejoinCmd prepares a stopped node to join a cluster that another node has restored or reset.
type clusterRejoinCmd struct {
	nodecmd.Flags
	Yes bool `short:"y" help:"Do not ask for confirmation."`
}

func (c *clusterRejoinCmd) Run(s cmdenv.Streams) error {
	cfg, err := stoppedNode(&c.Flags)
	if err != nil {
		return err
	}
	if cfg.Metadata != "embedded" || len(cfg.MetadataSeeds) == 0 && cfg.MetadataJoin == "" {
		return fmt.Errorf("%w: rejoin is for a node with embedded metadata and metadata.seeds or --join; pass the node's --config", cmdenv.ErrUsage)
	}
	if err := becomeOwner(s, cfg); err != nil {
		return err
	}
	if !logdir.WasUsed(vfs.OS(), cfg.LogDirs[0]) {
		return fmt.Errorf("no node has used %s: check --config or --data-dir; a new node joins without this command", cfg.LogDirs[0])
	}
	warning := "This sets aside the metadata in " + server.MetadataDir(cfg) + " and keeps the records. " +
		"Use it only after a restore or reset on another node, or after tidemark cluster remove of this node's member."
	if err := cmdenv.Confirm(s, c.Yes, warning, fmt.Sprint(cfg.NodeID)); err != nil {
		return err
	}
	moved, err := embed.SetAside(server.EmbedOptions(cfg))
	if err != nil {
		return err
	}
	if moved != "" {
		fmt.Fprintf(s.Out, "the metadata that was there before: %s\n", moved)
	}
	fmt.Fprintln(s.Out, "the node has no metadata now, and joins the cluster when it starts")
	return nil
}
