package route

import (
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/sourceloss"
)

// placement sorts a mirror's topics by the cluster that is their primary.
func placement(image *meta.Image, rec *meta.MirrorRecord) (atSource, here []string) {
	returned := rec.Return.Active() && rec.Return.Committed()
	for t := range image.TopicsByName() {
		p, _ := image.Partition(t.ID, 0)
		switch name := t.Record.Name; {
		case returned && rec.Return.Topic(name) != nil: // also one that was created here
			atSource = append(atSource, name)
		case p == nil || p.Mirror == nil || p.Mirror.Name != rec.Name:
		case returned && sourceloss.WasKeptTopic(image, rec, name):
		case p.IsMirror() && rec.Want != meta.WantStopped:
			atSource = append(atSource, name)
		default:
			here = append(here, name)
		}
	}
	return atSource, here
}

// staying returns the topics that keep the addresses here if others return to Kafka. A kept copy does not, because the
// source had deleted its topic. The return's plan checks whether clients have written to it since.
func staying(image *meta.Image, rec *meta.MirrorRecord, returning []string) []string {
	sorted := slices.Sorted(slices.Values(returning))
	_, here := placement(image, rec)
	return slices.DeleteFunc(here, func(topic string) bool {
		_, returns := slices.BinarySearch(sorted, topic)
		return returns || sourceloss.WasKeptTopic(image, rec, topic)
	})
}

// primary returns the side that the addresses belong to. While the topics are split between
// both, that is the side they were last moved to.
func primary(image *meta.Image, rec *meta.MirrorRecord) string {
	atSource, here := placement(image, rec)
	switch {
	case len(atSource) > 0 && len(here) > 0:
		return lastSide(rec.Route)
	case len(here) > 0, len(atSource) == 0 && rec.Want == meta.WantStopped:
		return meta.RouteStandby
	}
	return meta.RouteSource
}

// HaveLeftSource reports whether the hook has moved the addresses to the standby, so that no client uses the source side.
func (s *Service) HaveLeftSource(rec *meta.MirrorRecord) bool {
	return rec.Route != nil && rec.Route.Target == meta.RouteStandby && rec.Route.State == meta.RouteDone
}

// lastSide returns the side that the addresses were last sent to.
func lastSide(r *meta.Route) string {
	switch {
	case r == nil:
		return meta.RouteSource
	case r.Target == meta.RouteCut:
		return r.Previous
	}
	return r.Target
}

// obstacle says why an operation may not move the addresses, or "". returning lists the topics
// of a return to Kafka; without any, the whole mirror is being promoted.
func obstacle(image *meta.Image, rec *meta.MirrorRecord, returning []string) string {
	for other := range image.Mirrors() {
		if other.ID == rec.Name || other.Record.SourceClusterID != rec.SourceClusterID {
			continue
		}
		atSource, _ := placement(image, other.Record)
		if len(returning) == 0 && len(atSource) > 0 || len(returning) > 0 && len(staying(image, other.Record, nil)) > 0 {
			return fmt.Sprintf("mirror %s has the same source, and its topics stay where they are", other.ID)
		}
	}
	if len(returning) == 0 {
		return ""
	}
	if here := staying(image, rec, returning); len(here) > 0 {
		return "these topics stay here: " + phrase.Names(here)
	}
	return ""
}

// switchoverObstacle is obstacle for a source that keeps running. A route moves whole connections,
// so it would take the clients of the source's other topics away from them.
func switchoverObstacle(image *meta.Image, rec *meta.MirrorRecord) string {
	why := obstacle(image, rec, nil)
	if others := image.OnlyAtSource(rec); why == "" && len(others) > 0 {
		return "these topics are not mirrored, and their clients must keep reaching the source: " + phrase.Names(others)
	}
	return why
}

// promotionObstacle says why a mirror's last promotion has left the addresses alone, or "".
func promotionObstacle(image *meta.Image, rec *meta.MirrorRecord) string {
	if rec.SwitchedOver != "" && rec.SwitchedOver == rec.StartID {
		return switchoverObstacle(image, rec)
	}
	return obstacle(image, rec, nil)
}

// isCuttingOver reports whether a return is at work between its fence and Kafka's opening.
func isCuttingOver(r *meta.Return) bool {
	return r.Active() && r.Halted == "" && (r.Phase == meta.ReturnDraining || r.Phase == meta.ReturnRestoring)
}
