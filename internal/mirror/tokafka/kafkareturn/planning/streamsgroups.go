package planning

import (
	"context"

	"tidemark/internal/core/group/streams"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/protocol/source"
)

// compareStreamsGroups finds the moving streams groups whose members Kafka would reject.
func (g *gatherer) compareStreamsGroups(ctx context.Context) error {
	for _, local := range g.facts.Groups.Moving {
		if local.Topology == "" {
			continue
		}
		if err := halts.Await(ctx, func() error { return g.compareStreamsGroup(ctx, local) }); err != nil {
			return err
		}
	}
	return nil
}

func (g *gatherer) compareStreamsGroup(ctx context.Context, local planrecord.LocalGroup) error {
	groups := &g.facts.Groups
	isServed, err := g.kafka.ServesStreamsGroups(ctx, local.Name)
	switch {
	case err != nil:
		return err
	case !isServed:
		groups.UnservedStreams = append(groups.UnservedStreams, local.Name)
		return nil
	case !planrecord.Has(groups.AtKafka, local.Name):
		return nil
	}
	topology, err := g.kafka.StreamsTopology(ctx, local.Name)
	if topology != nil && fingerprintOf(topology) != local.Topology {
		groups.ChangedStreams = append(groups.ChangedStreams, local.Name)
	}
	return err
}

func fingerprintOf(described *source.Topology) string {
	internal := func(infos []source.InternalTopic) (topics []streams.InternalTopic) {
		for _, info := range infos {
			t := streams.InternalTopic{Name: info.Topic, ReplicationFactor: info.ReplicationFactor}
			for _, config := range info.Configs {
				t.Configs = append(t.Configs, streams.Pair{Key: config.Key, Value: config.Value})
			}
			topics = append(topics, t)
		}
		return topics
	}
	var t streams.Topology
	for _, s := range described.Subtopologies {
		t.Subtopologies = append(t.Subtopologies, streams.Subtopology{
			ID: s.SubtopologyID, Sources: s.SourceTopics, RepartitionSinks: s.RepartitionSinkTopics,
			Changelogs: internal(s.StateChangelogTopics), RepartitionSources: internal(s.RepartitionSourceTopics),
		})
	}
	return t.Fingerprint()
}
