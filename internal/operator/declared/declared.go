// Package declared applies the mirrors that a node's configuration declares.
//
// A declaration is applied once, and again whenever it changes. An unchanged one changes nothing,
// so a restart never undoes what an operator did in an emergency, and a node that still has an
// old file cannot revert a newer one. Each node records a digest of what it has applied. A node that joins a
// cluster with an empty disk takes its declarations as applied.
package declared

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vfs"
)

// Applier applies declarations on one node.
type Applier struct {
	Mirrors *mirror.Mirrors
	Image   func() *meta.Image
	// BeforeCreate waits until the cluster has the nodes that new topics should be spread over.
	BeforeCreate func(context.Context) error
	// Dir holds the digests.
	Dir string
	Log *slog.Logger
}

const digestFile = "declared-mirrors.json"

func digestOf(spec mirrorconfig.Spec) (string, error) {
	encoded, err := json.Marshal(spec)
	return fmt.Sprintf("%x", sha256.Sum256(encoded)), err
}

// Inherit is for the first start of a node with an empty disk. If other nodes have been using the cluster, they have applied
// the declarations, and an operator may have altered or deleted those mirrors since. It then records them as applied.
func (a *Applier) Inherit(self types.BrokerID, specs []mirrorconfig.Spec) (err error) {
	if len(specs) == 0 || isFounding(a.Image(), self) {
		return nil
	}
	digests := map[string]string{}
	for _, spec := range specs {
		digests[spec.Name], err = digestOf(spec)
		if err != nil {
			return err
		}
	}
	return a.writeDigests(digests)
}

// isFounding reports whether a node is the first that has ever registered, or the cluster has no topic or mirror yet.
func isFounding(image *meta.Image, self types.BrokerID) bool {
	own, known := image.NodeEntry(self)
	isFirst := known && own.Record != nil && len(own.Record.Replaced) == 0
	for other := range image.Nodes() {
		isFirst = isFirst && own.CreateRevision <= other.CreateRevision
	}
	hasMirrors := len(slices.Collect(image.Mirrors())) > 0
	return isFirst || !hasMirrors && image.TopicCount() == 0
}

// Apply applies one declaration unless this node has done so before. It may be repeated after an error.
func (a *Applier) Apply(ctx context.Context, spec mirrorconfig.Spec) error {
	applied, err := a.readDigests()
	if err != nil {
		return err
	}
	digest, err := digestOf(spec)
	if err != nil {
		return err
	}
	log := a.Log.With("mirror", spec.Name)
	entry, exists := a.Image().Mirror(spec.Name)
	switch unchanged := applied[spec.Name] == digest; {
	case unchanged && !exists:
		log.Warn("the declared mirror was deleted, or only this node declares it, and is not recreated; " +
			"remove its declaration, or run tidemark mirror create")
		return nil
	case exists && entry.Record.Want == meta.WantStopped:
		if differs(entry.Record, spec) {
			log.Warn("the mirror has been failed over, so its declaration is not applied")
		}
		return nil
	case unchanged:
		if differs(entry.Record, spec) {
			log.Warn("the mirror was altered after its declaration was applied, and keeps those changes; copy them from tidemark mirror describe to the configuration")
		}
		return nil
	case exists:
		err = a.alter(ctx, log, entry.Record, spec)
	default:
		err = a.create(ctx, log, spec)
	}
	if err != nil {
		return err
	}
	applied[spec.Name] = digest
	return a.writeDigests(applied)
}

func (a *Applier) create(ctx context.Context, log *slog.Logger, spec mirrorconfig.Spec) error {
	if err := a.BeforeCreate(ctx); err != nil {
		return err
	}
	if err := a.Mirrors.Create(ctx, spec); errors.Is(err, status.ErrExists) {
		if entry, ok := a.Image().Mirror(spec.Name); ok && entry.Record.Want != meta.WantStopped {
			return a.alter(ctx, log, entry.Record, spec) // another node was faster
		}
		return err
	} else if err != nil {
		return err
	}
	log.Info("created the declared mirror")
	return a.Mirrors.Start(ctx, spec.Name)
}

func (a *Applier) alter(ctx context.Context, log *slog.Logger, stored *meta.MirrorRecord, spec mirrorconfig.Spec) error {
	if differs(stored, spec) {
		change := mirror.Alteration{Topics: &spec.Topics, Exclude: &spec.Exclude, Groups: &spec.Groups,
			Settings: mirrorconfig.WithoutStartPosition(spec.Settings)}
		for key := range mirrorconfig.WithoutStartPosition(stored.Settings) {
			if _, kept := change.Settings[key]; !kept {
				change.Unset = append(change.Unset, key)
			}
		}
		altered, err := a.Mirrors.Alter(ctx, spec.Name, change)
		if err != nil {
			return err
		}
		reconnected, err := a.Mirrors.Reconnect(ctx, spec)
		if err != nil {
			return err
		}
		log.Info("applied the changed declaration", "changes", append(altered.Changes, reconnected...))
		for _, w := range altered.Warnings {
			log.Warn(w)
		}
	} else if position := spec.Settings[config.StartPositionKey]; position != stored.Settings[config.StartPositionKey] {
		log.Warn("the declared start position is ignored: it applies only when a mirror is created", "position", position)
	}
	if stored.Want == meta.WantCreated {
		return a.Mirrors.Start(ctx, spec.Name)
	}
	return nil
}

func differs(stored *meta.MirrorRecord, spec mirrorconfig.Spec) bool {
	return !slices.Equal(stored.Bootstrap, spec.Bootstrap) || !maps.Equal(stored.ClientConfig, spec.ClientConfig) ||
		stored.Topics != spec.Topics || stored.Exclude != spec.Exclude || stored.Groups != spec.Groups ||
		!maps.Equal(mirrorconfig.WithoutStartPosition(stored.Settings), mirrorconfig.WithoutStartPosition(spec.Settings))
}

func (a *Applier) readDigests() (map[string]string, error) {
	path, digests := filepath.Join(a.Dir, digestFile), map[string]string{}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return digests, nil
	} else if err != nil {
		return nil, err
	}
	if json.Unmarshal(data, &digests) != nil || digests == nil {
		return nil, fmt.Errorf("%s is damaged; delete it to apply every declaration again", path)
	}
	return digests, nil
}

func (a *Applier) writeDigests(digests map[string]string) error {
	return vfs.WriteJSON(vfs.OS(), filepath.Join(a.Dir, digestFile), digests)
}
