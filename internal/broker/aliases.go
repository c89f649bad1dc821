package broker

import (
	"tidemark/internal/broker/logdir"
	"tidemark/internal/broker/partition"
	"tidemark/internal/config"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore/backup"
	"tidemark/internal/vfs"
)

// Types of package partition that users of a Broker or a Virtual name.
type (
	Partition     = partition.Partition
	Owned         = partition.Owned
	Inline        = partition.Inline
	InlineOptions = partition.InlineOptions
	VirtualRules  = partition.Rules
	MirrorRules   = partition.MirrorRules
)

// NewInline calls partition.NewInline.
func NewInline(o InlineOptions) *Inline { return partition.NewInline(o) }

// BackupOfFolders calls logdir.BackupOfFolders.
func BackupOfFolders(fsys vfs.FS, cfg *config.Broker, now types.Millis) (*backup.Backup, []string, error) {
	return logdir.BackupOfFolders(fsys, cfg, now)
}
