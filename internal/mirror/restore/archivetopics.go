package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/archive"
)

// archivedAt returns the state that a request names, and the mirror's topics in it. Without r.Archive, it reads
// this cluster's archive, and cause says why the history does not serve.
func (s *Service) archivedAt(
	ctx context.Context, mirror string, r status.RestoreRequest, cause outOfReach,
) (*archive.Point, types.Millis, []catalog.Topic, error) {
	now := s.d.Node.Now()
	at, fault := ParseTime(r.At, now)
	if at > now {
		fault = "is in the future"
	}
	switch {
	case s.d.Archive == nil:
		return nil, 0, nil, errNoArchive
	case fault != "":
		return nil, 0, nil, fmt.Errorf("%w: the time %q %s", mirrorconfig.ErrSpec, r.At, fault)
	}
	point, err := s.pointIn(ctx, r, at)
	if err != nil {
		return nil, 0, nil, errors.Join(cause.error, err)
	}
	if present, exists := s.d.Node.Image().Mirror(mirror); exists && point.Archive != s.d.Archive.ID {
		renameMirror(point, mirror, present.Record.SourceClusterID)
	}
	topics := topicsOfMirror(point, mirror, r)
	if cause.inGap { // the archive does not know the source either, but after a failover it does not need to
		topics = slices.DeleteFunc(topics, func(t catalog.Topic) bool { return !t.Writable })
	}
	var others []string
	for _, t := range point.Topics {
		if t.Mirror != "" && t.Mirror != mirror && (len(topics) == 0 || slices.Contains(r.Topics, t.Name)) {
			others = append(others, t.Mirror)
		}
	}
	switch {
	case len(topics) == 0 && cause.error != nil:
		err = cause.error
	case len(others) > 0:
		err = fmt.Errorf("%w: the archive has the topics under mirror %s; use that name, with --archive %s",
			mirrorconfig.ErrSpec, phrase.Names(slices.Compact(slices.Sorted(slices.Values(others)))), point.Archive)
	case len(topics) == 0:
		err = fmt.Errorf("%w: the archive has no topics of mirror %s at %s", mirrorconfig.ErrSpec, mirror, status.TimeText(at))
	}
	return point, at, topics, err
}

// pointIn reads the archive that a request names, or else this cluster's. If that begins too late, the error names the others.
func (s *Service) pointIn(ctx context.Context, r status.RestoreRequest, at types.Millis) (*archive.Point, error) {
	bucket, own := s.d.Archive.Bucket, s.d.Archive.ID
	if r.Archive != "" {
		ix, err := archive.Choose(ctx, bucket, r.Archive, "")
		if err != nil {
			return nil, fmt.Errorf("%w: %w", status.ErrState, err)
		}
		return s.pointAt(ctx, ix, at, r.NoConsistent)
	}
	ix, err := archive.List(ctx, bucket, own)
	if err != nil {
		return nil, err
	}
	point, err := s.pointAt(ctx, ix, at, r.NoConsistent)
	if from := ix.Listing.Beginning(); err == nil || from > 0 && at >= from {
		return point, err
	}
	others, errList := archive.IDs(ctx, bucket, own)
	if len(others) > 0 {
		err = fmt.Errorf("%w. --archive reads that of another cluster: %s", err, archive.Describe(ctx, bucket, others))
	}
	return nil, errors.Join(err, errList)
}

// renameMirror lets a mirror stand for the only archived one of the same source, as on a standby that has been replaced.
func renameMirror(point *archive.Point, mirror, sourceClusterID string) {
	var same []*catalog.Mirror
	for i, m := range point.Cluster.Mirrors {
		if m.Name == mirror {
			return
		}
		if m.SourceClusterID == sourceClusterID {
			same = append(same, &point.Cluster.Mirrors[i])
		}
	}
	if len(same) != 1 {
		return
	}
	for i, t := range point.Topics {
		if t.Mirror == same[0].Name {
			point.Topics[i].Mirror = mirror
		}
	}
	point.Choices[mirror] = point.Choices[same[0].Name]
	same[0].Name = mirror
}

// topicsOfMirror includes the topics of no mirror if the request names them, or if the cluster was the primary:
// after a failover or a rebuild, or without any mirror.
func topicsOfMirror(point *archive.Point, mirror string, r status.RestoreRequest) []catalog.Topic {
	var copied, failedOver bool
	for _, t := range point.Topics {
		if t.Mirror == mirror {
			copied, failedOver = true, failedOver || t.Writable
		}
	}
	mirrors := point.Cluster.Mirrors
	idle := !copied && slices.ContainsFunc(mirrors, func(m catalog.Mirror) bool { return m.Name == mirror })
	wasPrimary := failedOver || idle || len(mirrors) == 0 && r.Archive != ""
	return slices.DeleteFunc(slices.Clone(point.Topics), func(t catalog.Topic) bool {
		if t.Mirror == "" {
			return !wasPrimary && !slices.Contains(r.Topics, t.Name)
		}
		return t.Mirror != mirror
	})
}
