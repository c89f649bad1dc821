package failover

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/rewind"
	"tidemark/internal/mirror/status"
)

// Groups are set back before a failover is written to the mirror's record, because any leader may promote from then
// on. Lower offsets do no harm if the failover is rejected afterwards, so there is no state to recover.

// previewAtLogEnds reports what a failover without a consistent point would do to groups. Its result has no plan.
func (svc *Service) previewAtLogEnds(ctx context.Context, name string, o status.FailoverOrder) (status.Preview, error) {
	if _, exists := svc.env.Node.Image().Mirror(name); !exists {
		return status.Preview{}, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	findings := svc.rewinds.Preview(ctx, rewindScope(name, o))
	return status.Preview{
		Mirror: name, Partitions: []status.PartitionPlan{}, Findings: findings, Message: note.Messages(findings),
	}, nil
}

// rewindScope describes a failover at the log ends.
func rewindScope(name string, o status.FailoverOrder) rewind.Scope {
	scope := rewind.Scope{Mirror: name, Topics: o.Topics, GroupsAhead: o.GroupsAhead, Cutover: o.Cutover}
	if o.NoConsistent {
		scope.Flags = []string{"--no-consistent"}
	}
	return scope
}

// rewindScope describes a failover at the point.
func (c *consistent) rewindScope(name string, o status.FailoverOrder) rewind.Scope {
	scope := rewindScope(name, o)
	scope.Flags, scope.Ends = []string{"--consistent"}, map[string]map[int32]types.Offset{}
	if c.mayBegin(name, "") != nil {
		scope.Flags = []string{"--plan", c.id}
	}
	scope.Transactional = slices.Sorted(maps.Keys(c.groups.Offsets))
	for i := range c.facts {
		tp := c.facts[i].TopicPartition
		if scope.Ends[tp.Topic] == nil {
			scope.Ends[tp.Topic] = map[int32]types.Offset{}
		}
		scope.Ends[tp.Topic][tp.Partition] = c.cuts[i]
	}
	return scope
}

func checkChoice(choice status.GroupsAhead) error {
	if choice.IsValid() {
		return nil
	}
	return fmt.Errorf("groupsAhead is %q, and must be reread or skip: %w", choice, mirrorconfig.ErrSpec)
}
