package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/archive"
)

// comparison collects this cluster's state before and after a rebuild.
type comparison struct {
	*rebuild
	image         *meta.Image
	before, after outcome.State
	facts         outcome.Facts
	out           *status.Rebuild
}

func emptyState() outcome.State {
	return outcome.State{Topics: map[string]outcome.Topic{}, Offsets: map[outcome.Position]types.Offset{},
		ACLs: map[acl.Binding]bool{}, Quotas: map[meta.QuotaKey]string{}, GroupSettings: map[meta.GroupKey]string{}}
}

func (r *rebuild) preview(ctx context.Context, p *plan, leftOut []string) (status.Rebuild, error) {
	if r.CheckObjects && len(p.topics) > 0 {
		if err := r.checkObjects(ctx, p); err != nil {
			return status.Rebuild{}, fmt.Errorf("%w: %w", status.ErrState, err)
		}
	}
	out := r.report(p, leftOut, archive.Progress{})
	c := comparison{rebuild: r, image: r.d.Node.Image(), before: emptyState(), after: emptyState(), out: &out}
	// the command asks, and does not block
	c.facts = outcome.Facts{Logs: map[types.TopicPartition]outcome.Log{}, ExpireAnyway: true}
	c.addTopics(p)
	if r.RestoreRetention {
		c.addRetention(ctx)
	}
	if len(p.topics) > 0 && !r.hasBegun(c.image) {
		c.addMetadata()
	}
	out.Difference = new(outcome.Diff(c.before, c.after, c.facts))
	return out, nil
}

// checkObjects gives a plan the holes and the sizes that the bucket has, and names the complete times.
func (r *rebuild) checkObjects(ctx context.Context, p *plan) error {
	var ids []catalog.PartitionID
	for _, request := range p.downloads {
		ids = append(ids, request.Partitions...)
	}
	holes, sizes, err := r.index.Inventory(ctx, r.point, ids)
	if err != nil {
		return err
	}
	r.addHoles(p, holes)
	for _, t := range p.topics {
		for n := range t.Partitions {
			t.partitions[n].Bytes = sizes[catalog.PartitionID{Topic: t.ID, Number: n}]
		}
	}
	oldest, err := r.index.OldestComplete(ctx)
	if err != nil || oldest == 0 {
		return err
	}
	newest, err := r.index.NewestComplete(ctx, archive.Newest)
	p.Message = append(p.Message, fmt.Sprintf("The archive's oldest restore point is %s, and its newest %s.",
		status.TimeText(oldest), status.TimeText(max(oldest, newest))))
	return err
}

func (c *comparison) topicState(configs map[string]string, partitions int32) outcome.Topic {
	t := outcome.Topic{
		Own: configs, Defaults: map[string]string{}, Starts: make([]types.Offset, partitions),
		Ends: make([]types.Offset, partitions),
	}
	for key := range configs {
		t.Defaults[key] = c.d.Config.TopicText(nil, key)
	}
	return t
}

// addTopics compares the new topics' final settings with this cluster's defaults. Their offsets
// stay 0, because a log start costs no padding here.
func (c *comparison) addTopics(p *plan) {
	nodes := len(control.Members(c.image))
	for _, t := range p.topics {
		next := c.topicState(t.Configs, t.Partitions)
		next.Replicas = int16(min(t.ReplicationFactor, nodes))
		c.before.Topics[t.Name], c.after.Topics[t.Name] = outcome.Topic{Defaults: next.Defaults}, next
		for n, part := range t.partitions {
			c.facts.Logs[types.TopicPartition{Topic: t.Name, Partition: int32(n)}] = outcome.Log{Bytes: part.Bytes}
		}
	}
	for _, g := range p.Groups {
		for _, o := range g.Offsets {
			c.after.Offsets[outcome.Position{Group: g.Group, TopicPartition: types.TopicPartition{Topic: o.Topic,
				Partition: o.Partition}}] = o.Offset
		}
	}
	if c.RestoreRetention && len(p.topics) > 0 {
		c.out.Warnings = append(c.out.Warnings,
			"What retention deletes of a topic is known only after its download. To see it first, "+
				"rebuild without --restore-retention.")
	}
}

// addMetadata follows restoreMetadata, and warns of what this cluster keeps although the lost one differed.
func (c *comparison) addMetadata() {
	var kept []string
	for _, a := range c.point.Cluster.ACLs {
		c.after.ACLs[a.Binding] = true
	}
	for e := range c.image.ACLs().All() {
		if e.Record == nil {
			continue
		}
		b := e.Record.Binding()
		if !c.after.ACLs[b] {
			kept = append(kept, "ACL "+b.String())
		}
		c.before.ACLs[b], c.after.ACLs[b] = true, true
	}
	for _, archived := range c.point.Cluster.Entities {
		entity := entityOf(archived)
		switch here, exists := c.image.EntityConfigEntry(entity); {
		case !exists:
			c.addEntity(entity, archived.Configs)
		case here.Record != nil && maps.Equal(here.Record.Configs, archived.Configs):
		case entity.Group != "":
			kept = append(kept, fmt.Sprintf("the settings of group %q", entity.Group))
		default:
			kept = append(kept, "the quotas of "+entity.Clients())
		}
	}
	for _, m := range c.point.Cluster.Mirrors {
		if here, exists := c.image.Mirror(m.Name); exists && !slices.Equal(here.Record.Bootstrap, m.Bootstrap) {
			kept = append(kept, "mirror "+m.Name)
		}
	}
	if len(kept) > 0 {
		c.out.Warnings = append(c.out.Warnings, "This cluster keeps what it has, although the lost one differed: "+
			phrase.Names(kept)+".")
	}
}

func (c *comparison) addEntity(e meta.Entity, configs map[string]string) {
	for key, value := range configs {
		if e.Group != "" {
			c.after.GroupSettings[meta.GroupKey{Group: e.Group, Key: key}] = value
		} else {
			c.after.Quotas[meta.QuotaKey{User: e.User, Client: e.Client, Key: key}] = value
		}
	}
}
