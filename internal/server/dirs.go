package server

import (
	"context"
	"fmt"
	"path/filepath"

	"tidemark/internal/broker/logdir"
	"tidemark/internal/mirror/tokafka/ledger"
	"tidemark/internal/storage/vault"
)

// Directories that the node keeps in its first log directory.
const (
	metadataFolder = "metadata"
	vaultFolder    = "vault"
	eventsFolder   = "events"
	renumberedDir  = "renumbered"
	reportsFolder  = "verify"
)

// dirFailed takes every partition of a failed dir offline.
func (b *Broker) dirFailed(d *logdir.Dir, cause error) {
	b.logger.Error("log dir goes offline", "dir", d.Path, "err", cause)
	b.metrics.Log.OfflineDirs.Inc()
	if b.dirs.AllOffline() {
		b.fail(fmt.Errorf("every log dir is offline, the last one because of: %w", cause))
	}
	b.partitions.DirFailed(d, cause)
}

// openVault opens what takes the removed records, before any log is opened.
func (b *Broker) openVault(context.Context) error {
	dir := b.cfg.Vault.Dir
	if dir == "" {
		dir = filepath.Join(b.dirs.First().Path, vaultFolder)
	}
	v, err := vault.Open(vault.Options{
		FS: b.fs, Dir: dir, MaxBytes: b.cfg.Vault.MaxBytes, MaxAge: b.cfg.Vault.MaxAgeMs, Now: b.opts.Now, Logger: b.logger,
		StateOf:   func(e *vault.Entry) vault.State { return ledger.StateOf(b.Image(), !b.session.Lapsed(), e) },
		OnOffline: func(cause error) { b.dirs.VaultOffline(dir, cause) },
	})
	if err != nil {
		return err
	}
	b.vault = v
	return nil
}

func (b *Broker) openDirs(context.Context) error { return b.dirs.Open(sharesStore(b.cfg, b.opts)) }
