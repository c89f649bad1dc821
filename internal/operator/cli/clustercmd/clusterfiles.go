package clustercmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/ids"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
	"tidemark/internal/metastore/backup"
	"tidemark/internal/metastore/embed"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/cli/nodecmd"
	"tidemark/internal/server"
	"tidemark/internal/storage/log/dirfiles"
	"tidemark/internal/storage/vfs"
)

type clusterBackupCmd struct {
	cmdenv.Target
	File  string `arg:"" help:"Backup file to write, or - for standard output." type:"path"`
	Force bool   `help:"Overwrite an existing file."`
}

func (c *clusterBackupCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	if _, err := os.Stat(c.File); err == nil && !c.Force && c.File != "-" {
		return fmt.Errorf("%s already exists; choose another name, or add --force", c.File)
	}
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if c.File == "-" {
		_, err = cl.Backup(ctx, cmdenv.Raw(s.Out))
		return err
	}
	var taken *backup.Backup
	err = writeWhole(c.File, func(w *bufio.Writer) (err error) {
		taken, err = cl.Backup(ctx, w)
		return err
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "%s: metadata of cluster %s at revision %d, %d keys, checked\n", c.File, taken.ClusterID, taken.Revision, taken.Keys)
	fmt.Fprintln(s.Err, "It holds the mirrors' credentials: keep it where only you can read it. It holds no records: those are in the nodes' log dirs.")
	return nil
}

// writeWhole writes a file that is there whole, synced and readable by its owner alone, or not at all.
func writeWhole(path string, write func(*bufio.Writer) error) error {
	tmp, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.tmp")
	if err != nil {
		return fmt.Errorf("%s can't be written: %w", path, errors.Unwrap(err)) // the name in err is a temporary one
	}
	defer os.Remove(tmp.Name()) // it is gone if all went well
	out := bufio.NewWriterSize(tmp, 1<<16)
	err = write(out)
	if err == nil {
		err = out.Flush()
	}
	if err = errors.Join(err, tmp.Sync(), tmp.Close()); err != nil {
		return err
	}
	if err := os.Rename(tmp.Name(), path); err != nil {
		return err
	}
	return vfs.OS().SyncDir(filepath.Dir(path))
}

// clusterRestoreCmd works on the metadata of nodes that are stopped.
type clusterRestoreCmd struct {
	nodecmd.Flags
	File    string `arg:"" optional:"" help:"Backup file to restore, or - for standard input." type:"path"`
	InPlace bool   `help:"Accept the existing metadata after it was restored from an etcd or disk snapshot."`
	salvageFlags
	Yes bool `short:"y" help:"Do not ask for confirmation."`
}

func (c *clusterRestoreCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	if given := c.given(c.File != "", c.InPlace); given != 1 {
		return fmt.Errorf("%w: name the backup, or use one of --in-place, --from-database and --from-folders", cmdenv.ErrUsage)
	}
	cfg, err := stoppedNode(&c.Flags)
	if err != nil {
		return err
	}
	taken, err := c.load(s, cfg)
	if err != nil {
		return err
	}
	where := "the metadata of " + cfg.Metadata
	if cfg.Metadata == "embedded" {
		where = "the metadata in " + server.MetadataDir(cfg)
	}
	warning := "This restore replaces " + where + ". All nodes of the cluster must be stopped: one left running would be a second cluster with the same id. " +
		"Later metadata changes are lost: newer topics are set aside in the log dirs, deleted ones come back empty, and each partition elects its most complete replica."
	if taken != nil {
		warning += fmt.Sprintf("\nThe backup is of cluster %s at revision %d, taken %s.", taken.ClusterID, taken.Revision, time.UnixMilli(int64(taken.TakenAt)).UTC().Format(time.RFC3339))
	}
	warning += c.warning()
	if err := cmdenv.Confirm(s, c.Yes, warning, "restore"); err != nil {
		return err
	}
	sum, moved, err := c.restore(ctx, cfg, taken)
	if err != nil {
		return err
	}
	tellRestored(s, cfg, sum, moved)
	return nil
}

// load returns what is to be restored, which is nil for --in-place. It gives up root's rights
// after reading a backup file, which only root may be able to read.
func (c *clusterRestoreCmd) load(s cmdenv.Streams, cfg *config.Broker) (taken *backup.Backup, err error) {
	if c.File != "" {
		if taken, err = readBackup(s.In, c.File); err != nil {
			return nil, err
		}
	}
	if err := becomeOwner(s, cfg); err != nil || c.InPlace {
		return nil, err
	}
	if taken == nil {
		if taken, err = c.salvage(s, cfg); err != nil {
			return nil, err
		}
	}
	return taken, sameCluster(cfg, taken.ClusterID)
}

func readBackup(in io.Reader, path string) (*backup.Backup, error) {
	if path != "-" {
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%w: there is no file %s: check the path", cmdenv.ErrUsage, path)
		} else if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	taken, err := backup.Read(in)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return taken, nil
}

// sameCluster refuses log dirs of another cluster: their partitions would be strays.
func sameCluster(cfg *config.Broker, id string) error {
	if cfg.ClusterID != "" && cfg.ClusterID != id {
		return fmt.Errorf("the backup is of cluster %s but cluster.id is %s", id, cfg.ClusterID)
	}
	for _, dir := range cfg.LogDirs {
		m, ok, err := dirfiles.ReadMetaProperties(vfs.OS(), dir)
		switch {
		case errors.Is(err, fs.ErrNotExist) || err == nil && !ok:
		case err != nil:
			return fmt.Errorf("log dir %s: %w", dir, err)
		case m.ClusterID != id:
			return fmt.Errorf("log dir %s belongs to cluster %s and the backup to %s; give the directories of a node of that cluster, or empty ones", dir, m.ClusterID, id)
		case m.NodeID != cfg.NodeID:
			return fmt.Errorf("log dir %s belongs to node %d and this is node %d; add --node-id %d", dir, m.NodeID, cfg.NodeID, m.NodeID)
		}
	}
	return nil
}

// restore puts a backup (nil: what is there) into the store that the settings
// name; moved is where a folder's earlier metadata lies now.
func (c *clusterRestoreCmd) restore(ctx context.Context, cfg *config.Broker, taken *backup.Backup) (sum backup.Summary, moved string, err error) {
	now := types.Millis(time.Now().UnixMilli())
	into := func(ctx context.Context, store metastore.Store) error {
		if taken != nil {
			sum, err = backup.Restore(ctx, store, taken, meta.SupportedFeatures(), ids.Fresh(), now)
			return err
		}
		sum, err = recoverStore(ctx, store, now)
		return err
	}
	if cfg.Metadata != "embedded" {
		store, err := server.DialStore(ctx, cfg, nil)
		if err != nil {
			return sum, "", err
		}
		defer store.Close()
		return sum, "", into(ctx, store)
	}
	o := server.EmbedOptions(cfg)
	if taken == nil {
		return sum, "", embed.Edit(ctx, o, into)
	}
	moved, err = embed.Replace(ctx, o, into)
	return sum, moved, err
}

// registrationsEnd is how long registrations may outlive the nodes that were stopped.
const registrationsEnd = time.Minute

// recoverStore marks the metadata of the store's cluster once no broker is registered any more.
func recoverStore(ctx context.Context, store metastore.Store, now types.Millis) (backup.Summary, error) {
	kv, _, err := store.Get(ctx, meta.DefaultClusterKey)
	if err != nil {
		return backup.Summary{}, err
	}
	if kv.ModRevision == 0 {
		return backup.Summary{}, errors.New("the metadata store holds no cluster")
	}
	until := time.Now().Add(registrationsEnd)
	for {
		sum, err := backup.Recover(ctx, store, string(kv.Value), ids.Fresh(), now)
		if !errors.Is(err, backup.ErrInUse) || time.Now().After(until) {
			return sum, err
		}
		if clock.Sleep(ctx, time.Second) != nil {
			return sum, errors.Join(err, ctx.Err())
		}
	}
}

func tellRestored(s cmdenv.Streams, cfg *config.Broker, sum backup.Summary, moved string) {
	fmt.Fprintf(s.Out, "restored cluster %s: %d topics, %d partitions\n", sum.ClusterID, sum.Topics, sum.Partitions)
	if moved != "" {
		fmt.Fprintf(s.Out, "the metadata that was there before: %s\n", moved)
	}
	for _, key := range sum.Unreadable {
		fmt.Fprintf(s.Err, "unreadable key, restored unchanged: %s\n", key)
	}
	if len(sum.Mirrors) > 0 {
		fmt.Fprintf(s.Out, "paused mirrors: %s; check each (tidemark mirror describe) before tidemark mirror resume\n", strings.Join(sum.Mirrors, ", "))
	}
	if cfg.Metadata == "embedded" {
		fmt.Fprintf(s.Out, "next: start node %d; then run tidemark cluster rejoin on each of the others, and start it with its seeds or --join to node %d's HTTP address\n", cfg.NodeID, cfg.NodeID)
	} else {
		fmt.Fprintln(s.Out, "next: start the nodes")
	}
	fmt.Fprintf(s.Out, "partitions have leaders once all nodes with replicas (%s) are up; if one is permanently lost: tidemark cluster recover\n", nodeList(sum.Nodes))
}

func nodeList(nodes []types.BrokerID) string {
	words := make([]string, len(nodes))
	for i, id := range nodes {
		words[i] = fmt.Sprint(id)
	}
	return cmp.Or(strings.Join(words, ", "), "none")
}
