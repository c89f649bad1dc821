package readiness

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/archive"
)

const sampleTimeout = 3 * time.Second

// Objects samples the objects that this node has uploaded to the archive.
type Objects struct {
	Link   *host.Link
	audits host.Duty
}

// Probe fails if an object is gone, and then has the node upload what is lost. A bucket that does not
// respond is left to the uploads to report.
func (o *Objects) Probe(ctx context.Context) []verdict.Note {
	link := o.Link
	if link.ObjectArchive == nil {
		return nil
	}
	uploader := link.ObjectArchive.Uploader
	if n := uploader.LostPartitions(); n > 0 {
		return o.failure("objects of " + phrase.Count(n, "partition") + " are missing")
	}
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	damage, isLost := errors.AsType[archive.Damage](uploader.Sample(ctx))
	if !isLost {
		return nil
	}
	o.audits.Ask(link.Spawn, func() {
		if err := uploader.AuditNow(link.Ctx); err != nil && link.Ctx.Err() == nil {
			link.Logger.Warn("cannot check which of the archive's objects still exist", "err", err)
		}
	})
	return o.failure(damage.Error())
}

func (o *Objects) failure(what string) []verdict.Note {
	return []verdict.Note{{Area: verdict.Archive, Level: verdict.Fail, ID: "archive-objects",
		Detail: fmt.Sprintf("a rebuild would lack records of node %d: %s", o.Link.Node.NodeID(), what),
		Fix: "stop whatever deletes from the bucket, and wait while the node uploads its logs again; " +
			"`tidemark archive verify` shows what is lost of earlier states"}}
}
