package switchover

import (
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/mirror/peer"
)

// The partitions of a mirror can change while a switchover runs: a failback or topic
// discovery adds some, and a failover of single topics removes some.

// checkScope rejects the promotion if the mirror has a partition that was not fenced and drained,
// other than those of kept copies.
func (s *sides) checkScope() error {
	drained := make(map[meta.PartitionID]bool, len(s.list))
	for _, p := range s.list {
		drained[p.id] = true
	}
	image := s.svc.env.Node.Image()
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if p.Record != nil && (peer.Request{Mirror: s.name}).IsOf(t, p) && !drained[p.ID] && !(s.kept[p.ID] && sourceloss.IsOrphan(p.Record)) {
				return &core.Refusal{Reason: core.StaleRequest, Detail: fmt.Sprintf(
					"%s-%d joined the mirror during the switchover and was not drained; run the switchover again", t.Record.Name, p.ID.Number)}
			}
		}
	}
	return nil
}

// dropPromoted removes from a rollback the partitions that were failed over separately.
// Reopening them at the source would leave both clusters writable.
func (s *sides) dropPromoted() {
	image := s.svc.env.Node.Image()
	s.list = slices.DeleteFunc(s.list, func(p switched) bool {
		rec, _ := image.Partition(p.id.Topic, p.id.Number)
		return rec != nil && rec.IsOwn()
	})
}

func (s *sides) keptPlan() []string {
	if len(s.kept) == 0 {
		return nil
	}
	if len(s.list) > 0 {
		return []string{fmt.Sprintf("The kept copies of deleted topics (%s) would be set aside.",
			phrase.Count(len(s.kept), "partition"))}
	}
	return []string{fmt.Sprintf("The kept copies of deleted topics (%s) would become writable too; `tidemark mirror drop-kept %s` drops them.", phrase.Count(len(s.kept), "partition"), s.name)}
}

// leavesFences reports whether a partition that another mirror has taken over may still be fenced for this one.
// The attempt then stays unfinished, and FinishRollback covers those partitions.
func (s *sides) leavesFences() bool {
	if !s.mayMissFences {
		return false
	}
	source := s.link.Record().SourceClusterID
	for p := range s.svc.env.Node.Image().Partitions() {
		if mayBeClosed(p.Record, s.name, source) && p.Record.Mirror.Name != s.name {
			return true
		}
	}
	return false
}
