package planning

import (
	"context"
	"slices"

	"tidemark/internal/core/group/streams"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/protocol/source"
)

// compareStreamsGroups finds the moving streams groups whose members Kafka would reject.
func (g *gatherer) compareStreamsGroups(ctx context.Context) error {
	groups := &g.facts.Groups
	moving := slices.DeleteFunc(slices.Clone(groups.Moving), func(l planrecord.LocalGroup) bool { return l.Topology == "" })
	if len(moving) == 0 {
		return nil
	}
	var isServed bool
	err := halts.Await(ctx, func() (err error) {
		isServed, err = g.kafka.ServesStreamsGroups(ctx, moving[0].Name)
		return err
	})
	if err != nil {
		return err
	}
	if !isServed {
		for _, local := range moving {
			groups.UnservedStreams = append(groups.UnservedStreams, local.Name)
		}
		return nil
	}
	atKafka := make([]*source.Topology, len(moving))
	err = source.Overlap(ctx, len(moving), source.RequestsAtOnce, func(i int) error {
		if !planrecord.Has(groups.AtKafka, moving[i].Name) {
			return nil
		}
		return halts.Await(ctx, func() (err error) {
			atKafka[i], err = g.kafka.StreamsTopology(ctx, moving[i].Name)
			return err
		})
	})
	for i, local := range moving {
		if atKafka[i] != nil && fingerprintOf(atKafka[i]) != local.Topology {
			groups.ChangedStreams = append(groups.ChangedStreams, local.Name)
		}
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
