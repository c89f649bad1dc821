// Package archived describes a node to the archive's uploader.
package archived

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"regexp"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/log"
)

// Observer reads what a node archives.
type Observer struct {
	Config   *config.Broker
	Excluded *regexp.Regexp
	Image    func() *meta.Image
	// Lapsed reports that the node's registration has ended, so that its image may be old.
	Lapsed func() bool
	// Log returns the log of a partition that is served here as its leader, or nil.
	Log     func(meta.PartitionID) *log.Log
	Offsets func(context.Context) (offsets map[int32]map[string][]group.OffsetEntry, hasMembers map[string]bool)
	// History may be nil.
	History *history.Store
	// Point waits briefly for a consistent point that has all records up to a time.
	Point func(ctx context.Context, origin string, since types.Millis) restorepoint.Point
	Now   func() types.Millis

	// groups are the offsets of the last observation, which were first read at groupsChanged.
	groups        map[int32]map[string][]catalog.Offset
	groupsChanged types.Millis
}

// inheritedKeys decide which records a topic accepts and keeps.
var inheritedKeys = []string{"cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms",
	"min.compaction.lag.ms", "max.compaction.lag.ms", "max.message.bytes", "message.timestamp.type"}

// Observe implements archive.UploaderOptions.Observe.
func (o *Observer) Observe(ctx context.Context) (archive.Observation, error) {
	if o.Lapsed() {
		return archive.Observation{}, errors.New("the node has lost contact with the metadata store")
	}
	offsets, hasMembers := o.Offsets(ctx) // before the logs, so that the offsets are not ahead of them
	image, sources := o.Image(), o.History.Present()
	seen := archive.Observation{Cluster: clusterOf(image, sources), Topics: map[types.TopicID]*catalog.Topic{}, HasMembers: hasMembers}
	seen.Cluster.Defaults = map[string]string{}
	for _, key := range inheritedKeys {
		seen.Cluster.Defaults[key] = o.Config.TopicText(nil, key)
	}
	for t := range image.TopicsByName() {
		first, _ := image.Partition(t.ID, 0)
		if first == nil || !t.Record.IsProduction() || o.Excluded.MatchString(t.Record.Name) {
			continue
		}
		seen.Topics[t.ID] = o.topicOf(t, first, sources)
		compact := o.Config.Topic(t.Record.Configs).Compact
		for p := range image.PartitionsOf(t.ID) {
			if p.Record == nil || p.Record.Leader != o.Config.NodeID {
				continue
			}
			led := archive.Led{
				ID: catalog.PartitionID(p.ID), Name: types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number},
				Log: o.Log(p.ID), Timelines: p.Record.Timelines, Compact: compact,
			}
			if at := sources.Source(p.ID); at != nil && p.Record.IsMirror() {
				led.Source = catalog.SourceRange{Known: true, Start: at.Start, End: at.End, Unreachable: at.Unreachable}
			}
			seen.Led = append(seen.Led, led)
		}
	}
	seen.Groups = groupsOf(image, seen.Topics, offsets)
	o.addPoints(ctx, &seen)
	return seen, ctx.Err()
}

// addPoints lets the mirrors copy the output that belongs to the observed offsets, so that a rebuild need not set them back.
func (o *Observer) addPoints(ctx context.Context, seen *archive.Observation) {
	if !reflect.DeepEqual(o.groups, seen.Groups) || o.Now() < o.groupsChanged {
		o.groups, o.groupsChanged = seen.Groups, o.Now()
	}
	seen.GroupsChanged, seen.Points = o.groupsChanged, map[string]restorepoint.Point{}
	for _, t := range seen.Topics {
		if _, found := seen.Points[t.Origin()]; !found && !t.Deleted {
			seen.Points[t.Origin()] = o.Point(ctx, t.Origin(), o.groupsChanged)
		}
	}
}

func (o *Observer) topicOf(t *meta.Topic, first *meta.PartitionRecord, sources *history.Past) *catalog.Topic {
	topic := &catalog.Topic{
		ID: t.ID, Name: t.Record.Name, Partitions: t.Record.Partitions, Replicas: len(first.Target()), MinISR: first.MinISR,
		Configs: o.Config.WithInherited(t.Record.Configs), Writable: !first.IsMirror(),
	}
	if first.Mirror != nil {
		topic.Mirror, topic.SourceID = first.Mirror.Name, first.Mirror.SourceTopicID
	}
	if first.IsMirror() {
		maps.Copy(topic.Configs, t.Record.SourceRetention)
		topic.Deleted, topic.Source = sourceloss.IsOrphan(first), (*catalog.SourceTopic)(sources.Original(t.ID))
	}
	for _, key := range slices.Sorted(maps.Keys(topic.Configs)) {
		_, own := t.Record.Configs[key]
		if _, overridden := t.Record.SourceRetention[key]; !own && !overridden {
			topic.Inherited = append(topic.Inherited, key)
		}
	}
	return topic
}

func clusterOf(image *meta.Image, sources *history.Past) *catalog.Cluster {
	c := &catalog.Cluster{ID: image.ClusterID(), Inherited: image.Inherited().Configs, InheritedFrom: image.Inherited().ClusterID}
	if t, ok := image.TopicByName(txnhistory.OffsetsTopic); ok {
		c.Coordinators = t.Record.Partitions
	}
	for e := range image.Mirrors() {
		r := e.Record
		m := catalog.Mirror{Name: r.Name, Bootstrap: r.Bootstrap, Topics: r.Topics, Exclude: r.Exclude, Groups: r.Groups, SourceClusterID: r.SourceClusterID,
			GroupsStale: sources.GroupsStale(r.Name)}
		if bindings, known := sources.SourceACLs(r.Name); known {
			m.SourceACLs = &bindings
		}
		if gap, open := sources.OpenGap(r.Name); open {
			m.Gap = &catalog.SourceGap{Cause: gap.Cause, Since: gap.From}
		} else if r.Want != meta.WantRunning {
			m.Gap = &catalog.SourceGap{Cause: history.GapPaused}
		}
		c.Mirrors = append(c.Mirrors, m)
	}
	for e := range image.ACLs().All() {
		if e.Record != nil {
			c.ACLs = append(c.ACLs, catalog.ACL{Binding: e.Record.Binding(), Mirror: e.Record.Mirror})
		}
	}
	for e := range image.EntityConfigs() {
		c.Entities = append(c.Entities, catalog.EntityConfig{Group: e.ID.Group, User: string(e.ID.User), Client: string(e.ID.Client), Configs: e.Record.Configs, Mirror: e.Record.Mirror})
	}
	return c
}

// groupsOf keeps the offsets in the archived topics, without those of an earlier topic of the same name.
func groupsOf(image *meta.Image, topics map[types.TopicID]*catalog.Topic, served map[int32]map[string][]group.OffsetEntry) map[int32]map[string][]catalog.Offset {
	all := map[int32]map[string][]catalog.Offset{}
	for number, groups := range served {
		all[number] = map[string][]catalog.Offset{}
		for name, entries := range groups {
			for _, e := range entries {
				t, exists := image.TopicByName(e.Topic)
				if !exists || topics[t.ID] == nil || e.Offset < 0 || !e.TopicID.IsZero() && e.TopicID != t.ID {
					continue
				}
				all[number][name] = append(all[number][name], catalog.Offset{Partition: catalog.PartitionID{Topic: t.ID, Number: e.Partition}, Offset: e.Offset, Metadata: e.Metadata})
			}
		}
	}
	return all
}
