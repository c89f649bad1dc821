package clustercmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/broker/logdir"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
	"tidemark/internal/metastore/backup"
	"tidemark/internal/metastore/embed"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/server"
	"tidemark/internal/storage/vfs"
)

// salvageFlags name what takes the place of a backup that nobody made.
type salvageFlags struct {
	FromDatabase bool `help:"Restore from this node's etcd database when its write-ahead log is damaged or lost."`
	FromFolders  bool `help:"Rebuild a single node's metadata from its log directories. Settings, ACLs, users and mirrors are lost."`
}

// given counts the ways that were asked for.
func (f salvageFlags) given(others ...bool) (n int) {
	for _, on := range append(others, f.FromDatabase, f.FromFolders) {
		if on {
			n++
		}
	}
	return n
}

// salvage builds a backup from what is left of the node.
func (f salvageFlags) salvage(s cmdenv.Streams, cfg *config.Broker) (*backup.Backup, error) {
	if cfg.Metadata != "embedded" {
		return nil, fmt.Errorf("%w: the metadata is in %s, not on this node: restore that etcd with its own tools, then use --in-place", cmdenv.ErrUsage, cfg.Metadata)
	}
	if f.FromDatabase {
		return fromDatabase(s, cfg)
	}
	return fromFolders(s, cfg)
}

func fromDatabase(s cmdenv.Streams, cfg *config.Broker) (*backup.Backup, error) {
	found, err := embed.Salvage(server.MetadataDir(cfg))
	if errors.Is(err, embed.ErrNoDatabase) {
		return nil, fmt.Errorf("%w; if this was the only node: tidemark cluster restore --from-folders", err)
	}
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(found.KVs, func(kv metastore.KV) bool { return kv.Key == meta.DefaultClusterKey })
	if at < 0 {
		return nil, fmt.Errorf("the database in %s holds no cluster; if this was the only node: tidemark cluster restore --from-folders", server.MetadataDir(cfg))
	}
	id := string(found.KVs[at].Value)
	root := meta.KeysOf(id).Root()
	below := slices.DeleteFunc(found.KVs, func(kv metastore.KV) bool { return !strings.HasPrefix(kv.Key, root) })
	taken, err := backup.Of(id, below, found.Revision)
	if err != nil {
		return nil, fmt.Errorf("the database in %s: %w; if this was the only node: tidemark cluster restore --from-folders", server.MetadataDir(cfg), err)
	}
	taken.TakenAt = types.Millis(found.At.UnixMilli())
	fmt.Fprintf(s.Err, "the database holds %d keys at revision %d, up to entry %d of the metadata's log\n", taken.Keys, found.Revision, found.Applied)
	return taken, nil
}

func fromFolders(s cmdenv.Streams, cfg *config.Broker) (*backup.Backup, error) {
	alone, err := embed.WasLone(server.MetadataDir(cfg))
	if err == nil && (!alone || cfg.MetadataJoin != "" || len(cfg.MetadataSeeds) > 1) {
		err = fmt.Errorf("the metadata in %s was one copy of several, and other nodes may hold partitions that this node does not: "+
			"make an intact member the only one (tidemark cluster reset), or restore from a database (--from-database)", server.MetadataDir(cfg))
	}
	if err != nil {
		return nil, err
	}
	taken, empty, err := logdir.BackupOfFolders(vfs.OS(), cfg, types.Millis(time.Now().UnixMilli()))
	if err != nil {
		return nil, err
	}
	for _, name := range empty {
		fmt.Fprintf(s.Err, "%s has no directory and begins empty\n", name)
	}
	return taken, nil
}

// warning says what a source that is no backup lacks.
func (f salvageFlags) warning() string {
	switch {
	case f.FromDatabase:
		return "\nThe database lags slightly behind its write-ahead log: the latest changes, such as a topic just created, may be missing."
	case f.FromFolders:
		return "\nThe log dirs hold only names, ids and records: topic settings, ACLs, users, quotas and mirrors are lost. " +
			"Topics are restored with unlimited retention, and mirrored topics become writable: set retention, cleanup.policy and security again before clients return."
	}
	return ""
}
