package readiness

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/report/verify"
	"tidemark/internal/protocol/wire"
)

// filesTimeout is below the time for which a check waits for a node. Both grow with the cluster.
const filesTimeout = 20 * time.Second

// FindDeletedFiles has the deleted segment files of a mirror's replicas on this node recorded as damage, which the
// partitions' statuses then report. Its notes are about the replicas for which that was not possible.
func FindDeletedFiles(ctx context.Context, node host.Node, mirror string) (notes []verdict.Note) {
	image, began := node.Image(), clock.Now(ctx)
	var failed []string
	var cause error
	skipped := 0
	for p := range image.Partitions() {
		if p.Record == nil || p.Record.Mirror == nil || p.Record.Mirror.Name != mirror {
			continue
		}
		part, held := node.Partition(p.ID.Topic, p.ID.Number)
		if !held {
			continue
		}
		if clock.Since(ctx, began) > host.ForSize(image, filesTimeout) {
			skipped++
			continue
		}
		_, err := verify.FindMissingFiles(ctx, part)
		if err != nil && !errors.Is(err, wire.ErrKafkaStorageError) { // an offline replica is reported as such
			failed = append(failed, part.Name().String())
			cause = err
		}
	}
	say := func(detail string) {
		notes = append(notes, verdict.Note{Area: verdict.Data, Level: verdict.Fail, Kind: verdict.Unproven,
			Detail: detail, Fix: "examine that node's disk, then repeat tidemark mirror check " + mirror})
	}
	if cause != nil {
		say(fmt.Sprintf("%s: node %d cannot confirm that the segment files exist: %s",
			phrase.Names(failed), node.NodeID(), phrase.Brief(cause.Error())))
	}
	if skipped > 0 {
		say(fmt.Sprintf("node %d ran out of time to list the files of %s",
			node.NodeID(), phrase.Count(skipped, "replica")))
	}
	return notes
}
