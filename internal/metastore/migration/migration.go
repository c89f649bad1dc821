// Package migration brings the metadata of a stopped cluster from a feature level that this version no longer
// runs at to this version's own level.
//
// Every stored format of every release is still read, so nothing is converted. The migration is one conditional
// transaction, which raises tidemark.version and halts the operations that cannot be resumed. A crash leaves all of
// it or nothing, and of several nodes that start at once, one writes it. Kafka's features keep their levels.
package migration

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
)

// ErrOlderNode is matched if a node of an older version is still registered.
var ErrOlderNode = errors.New("an older version is still running")

// Levels returns the finalized levels after a migration, and whether there is one.
func Levels(finalized map[string]int16, supported meta.Features) (after map[string]int16, isDue bool) {
	own := supported[meta.FeatureMetadata]
	if finalized[meta.FeatureMetadata] >= own.Min {
		return finalized, false
	}
	after = map[string]int16{}
	maps.Copy(after, finalized)
	after[meta.FeatureMetadata] = own.Max
	return after, true
}

// Node is the starting node that migrates.
type Node struct {
	Store     metastore.Store
	ClusterID string
	ID        types.BrokerID
	// DirectoryID is that of a log directory which this process has locked.
	DirectoryID string
	Supported   meta.Features
	// SessionTimeout is how long a registration outlives a node that has crashed.
	SessionTimeout time.Duration
	Logger         *slog.Logger
}

const (
	pollEvery = 500 * time.Millisecond
	// electionTime covers an election in the store, after which it renews every lease.
	electionTime = 10 * time.Second
)

// Run returns once this node or another has migrated the metadata, or at once if that is not due. It waits for the
// registrations of stopped nodes to expire. If one does not, it writes nothing and fails with ErrOlderNode.
func Run(ctx context.Context, n Node) error {
	limit := 2*n.SessionTimeout + electionTime
	for began, hasLogged := clock.Now(ctx), false; ; {
		isLast := clock.Since(ctx, began) > limit
		err := n.try(ctx)
		mayPass := errors.Is(err, ErrOlderNode) || errors.Is(err, metastore.ErrRefused) ||
			errors.Is(err, metastore.ErrUnknownOutcome) || errors.Is(err, metastore.ErrUnavailable)
		if !mayPass || isLast {
			return err
		}
		if errors.Is(err, ErrOlderNode) && !hasLogged {
			n.Logger.Info("waiting for the registrations of the older version to expire before migrating the metadata",
				"timeout", limit)
			hasLogged = true
		}
		if stopped := clock.Sleep(ctx, pollEvery); stopped != nil {
			return errors.Join(err, stopped)
		}
	}
}

func (n Node) try(ctx context.Context) error {
	kvs, revision, err := n.Store.Range(ctx, meta.KeysOf(n.ClusterID).Root())
	if err != nil {
		return err
	}
	image, _ := meta.Load(n.ClusterID, kvs, revision)
	if f := image.FeatureEntry(); f != nil && f.Record == nil {
		return fmt.Errorf("cannot read the feature levels: %w", f.Fault)
	}
	before, written := image.FinalizedFeatures()
	after, isDue := Levels(before, n.Supported)
	if !isDue {
		return nil
	}
	keys, from := image.Keys(), before[meta.FeatureMetadata]
	plan := meta.Plan{
		Why:  "migrate the metadata",
		If:   []meta.Compare{meta.ModRevisionIs(keys.Features(), written)},
		Then: []meta.Op{meta.Put(keys.Features(), meta.FeaturesRecord{Levels: after}.Encode())},
	}
	if running := n.otherRegistrations(image); len(running) > 0 {
		return fmt.Errorf("%w on %s, so nothing was changed. This version must migrate the cluster from %s %d, "+
			"which needs a full stop: stop all nodes, and then start this version on each. "+
			"To postpone the upgrade, start the previous version on this node",
			ErrOlderNode, strings.Join(running, ", "), meta.FeatureMetadata, from)
	}
	for node := range image.Nodes() {
		if node.ID != n.ID {
			plan.If = append(plan.If, meta.Absent(keys.Broker(node.ID)))
		}
	}
	halted := haltOperations(&plan, keys, kvs)
	if _, err := metastore.Commit(ctx, n.Store, plan); err != nil {
		return err
	}
	n.Logger.Info("migrated the metadata; older versions can no longer start", "from", from, "to", after[meta.FeatureMetadata])
	for _, mirror := range halted {
		n.Logger.Warn("the migration has halted an unfinished return or restore; abort it and plan it again", "mirror", mirror)
	}
	return nil
}

// otherRegistrations names the nodes that may be running. The one that has left this node's directory is not.
func (n Node) otherRegistrations(image *meta.Image) (names []string) {
	for b := range image.Brokers() {
		if b.ID != n.ID || b.Record.DirectoryID != n.DirectoryID {
			names = append(names, fmt.Sprintf("node %d (%s)", b.ID, b.Record.Software))
		}
	}
	return names
}
