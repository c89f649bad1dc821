package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/archive"
)

var (
	opDownload = newOperation[archive.Request, archive.Progress]("archive-download", peer.OperationTimeout)
	opRelease  = newOperation[string, struct{}]("archive-release", peer.OperationTimeout)
)

// downloadWait is how long a node waits for its download before it reports the progress.
const downloadWait = time.Second

var errNoArchive = fmt.Errorf("archive.url is not set on this node: %w", status.ErrState)

func (s *Service) downloadHere(ctx context.Context, _ string, r archive.Request) (archive.Progress, error) {
	if s.d.Archive == nil {
		return archive.Progress{}, errNoArchive
	}
	return s.d.Archive.Downloads.Poll(ctx, r, downloadWait)
}

func (s *Service) releaseHere(_ context.Context, _, key string) (struct{}, error) {
	if s.d.Archive == nil {
		return struct{}{}, errNoArchive
	}
	return struct{}{}, s.d.Archive.Downloads.Release(key)
}

func (s *Service) pastOf(mirror string, r forkRequest) (host.Past, error) {
	switch {
	case len(r.SetAside) > 0:
		return s.d.SetAside.Forks(mirror, r.SetAside), nil
	case r.Download == "":
		return s.d.History.At(mirror, r.At)
	case s.d.Archive == nil:
		return nil, errNoArchive
	}
	return s.d.Archive.Downloads.Finished(r.Download)
}

// download has the nodes start or continue their downloads, and returns the progress of all.
func (s *Service) download(ctx context.Context, p *plan, acceptHoles bool) (archive.Progress, error) {
	nodes := slices.Sorted(maps.Keys(p.downloads))
	responses, faults := make([][]response[archive.Progress], len(nodes)), make([]error, len(nodes))
	interrupted := clock.Each(ctx, len(nodes), max(len(nodes), 1), func(i int) {
		request := p.downloads[nodes[i]]
		if acceptHoles {
			request.AcceptHoles, request.Ends = true, p.endsOn(nodes[i])
		}
		responses[i], faults[i] = opDownload.Ask(ctx, s.d.Peers, nodes[i:i+1], p.Mirror, request)
	})
	if err := errors.Join(append(faults, interrupted)...); err != nil {
		return archive.Progress{}, fmt.Errorf("cannot download from the archive: %w (%w)", err, status.ErrState)
	}
	all := archive.Progress{Done: true}
	for _, r := range slices.Concat(responses...) {
		all.Done, all.Bytes, all.Total = all.Done && r.Body.Done, all.Bytes+r.Body.Bytes, all.Total+r.Body.Total
		all.Holes = append(all.Holes, r.Body.Holes...)
	}
	if !all.Done {
		all.Holes = nil // they are reported once, at the end
	}
	return all, nil
}

func (p *plan) endsOn(node types.BrokerID) map[catalog.PartitionID]types.Offset {
	ends := map[catalog.PartitionID]types.Offset{}
	for _, t := range p.topics {
		for n, part := range t.partitions {
			if slices.Contains(part.holders, node) {
				ends[catalog.PartitionID{Topic: t.ID, Number: int32(n)}] = part.End
			}
		}
	}
	return ends
}

// release deletes the downloads once the topics have their own links to the files.
func (s *Service) release(ctx context.Context, p *plan) (warnings []string) {
	for _, node := range slices.Sorted(maps.Keys(p.downloads)) {
		if _, err := opRelease.Ask(ctx, s.d.Peers, []types.BrokerID{node}, p.Mirror, p.downloads[node].Key()); err != nil {
			warnings = append(warnings, fmt.Sprintf("A download stays on disk for another day: %v.", err))
		}
	}
	return warnings
}
