package nodecmd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"tidemark/internal/broker/logdir"
	"tidemark/internal/config"
	"tidemark/internal/mirror/exposure"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/declared"
	"tidemark/internal/protocol/source"
	"tidemark/internal/server"
	"tidemark/internal/storage/vfs"
)

// declaredSpecs reads and validates the mirrors that the configuration declares.
func declaredSpecs(cfg *config.Broker) (specs []mirrorconfig.Spec, err error) {
	for _, d := range cfg.DeclaredMirrors() {
		if len(d.Source) == 0 {
			return nil, fmt.Errorf("%w: mirrors.%s.source must be set", cmdenv.ErrUsage, d.Name)
		}
		spec := mirrorconfig.Spec{Name: d.Name, Bootstrap: d.Source, Topics: d.Topics, Exclude: d.Exclude, Groups: d.Groups, Settings: d.Settings, Local: true}
		if d.SourceConfig != "" {
			file := cmdenv.ReadClientFile(d.SourceConfig)
			if _, err := file.Config(d.Source); err != nil {
				return nil, fmt.Errorf("%w: mirrors.%s.source.config: %w", cmdenv.ErrUsage, d.Name, err)
			}
			spec.ClientConfig = file.Props
		}
		if err := spec.Check(cfg.Mirror); err != nil {
			return nil, fmt.Errorf("%w: mirrors.%s: %w", cmdenv.ErrUsage, d.Name, err)
		}
		specs = append(specs, spec)
	}
	return specs, nil
}

// checkExposure rejects settings that are too open for the mirrors that a node is about to create.
// The node has not opened a port yet.
func checkExposure(ctx context.Context, cfg *config.Broker, specs []mirrorconfig.Spec) error {
	for _, spec := range specs {
		if !source.HasCredentials(spec.ClientConfig) {
			continue
		}
		self := exposure.Of(cfg, server.HasOpenMetadata(ctx, cfg))
		if err := exposure.Check(exposure.Need{Mirror: spec.Name}, self); err != nil {
			return fmt.Errorf("%w: %w", cmdenv.ErrUsage, err)
		}
	}
	return nil
}

// newDiskFile marks a directory whose first start has failed, which leaves it looking used.
const newDiskFile = "declared-mirrors.new"

// hasNewDisk reports whether a node has never served on its first log directory.
func hasNewDisk(cfg *config.Broker) bool {
	_, err := os.Stat(filepath.Join(cfg.LogDirs[0], newDiskFile))
	return err == nil || !logdir.WasUsed(vfs.OS(), cfg.LogDirs[0])
}

// markNewDisk follows a failed first start.
func markNewDisk(cfg *config.Broker) error {
	if !logdir.WasUsed(vfs.OS(), cfg.LogDirs[0]) {
		return nil
	}
	return vfs.WriteAtomic(vfs.OS(), filepath.Join(cfg.LogDirs[0], newDiskFile), nil)
}

// applyDeclared applies the declared mirrors, and retries those that fail until ctx ends.
// The node serves meanwhile: it may be the primary.
func (n *node) applyDeclared(ctx context.Context) {
	applier := declared.Applier{Mirrors: n.Broker.Mirrors(), Image: n.Broker.Image, BeforeCreate: n.awaitSeedNodes, Dir: n.cfg.LogDirs[0], Log: n.log}
	pending := n.declared
	if n.hasNewDisk {
		// It fails only when ctx ends.
		_ = retry(ctx, n.log, "cannot record the declared mirrors; retrying", func() (again bool, err error) {
			err = applier.Inherit(n.cfg.NodeID, pending)
			if err == nil {
				err = vfs.IgnoreAbsent(os.Remove(filepath.Join(applier.Dir, newDiskFile)))
			}
			return err != nil && ctx.Err() == nil, err
		})
	}
	for _, spec := range pending {
		n.warnOfOpenListeners(spec)
	}
	_ = retry(ctx, n.log, "cannot apply a declared mirror; retrying", func() (again bool, failure error) { // it fails only when ctx ends
		var failed []mirrorconfig.Spec
		for _, spec := range pending {
			if err := applier.Apply(ctx, spec); err != nil {
				failed, failure = append(failed, spec), fmt.Errorf("mirror %s: %w", spec.Name, err)
				continue
			}
			n.upcoming.Release(spec.Name)
		}
		pending = failed
		return len(failed) > 0 && ctx.Err() == nil, failure
	})
}
