package browse

import (
	"context"
	"fmt"

	"tidemark/internal/broker/api"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Topic summarises a topic. Leaderless, UnderReplicated and ReadOnly count partitions.
type Topic struct {
	Name            string `json:"name"`
	Internal        bool   `json:"internal"`
	Mirror          string `json:"mirror,omitempty"`
	Partitions      int32  `json:"partitions"`
	Replicas        int    `json:"replicas"`
	Leaderless      int    `json:"leaderless"`
	UnderReplicated int    `json:"underReplicated"`
	ReadOnly        int    `json:"readOnly"`
}

// TopicDetail is a topic with its partitions and the settings in force.
type TopicDetail struct {
	Topic      Topic          `json:"topic"`
	Partitions []Assignment   `json:"partitions"`
	Settings   []TopicSetting `json:"settings"`
}

// Assignment is where a partition lives. Leader is -1 if it has none.
type Assignment struct {
	Partition int32             `json:"partition"`
	Leader    types.BrokerID    `json:"leader"`
	Epoch     types.LeaderEpoch `json:"epoch"`
	Replicas  []types.BrokerID  `json:"replicas"`
	InSync    []types.BrokerID  `json:"inSync"`
}

// TopicSetting is one setting; OnTopic is false if it is inherited.
type TopicSetting struct {
	Name    string `json:"name"`
	Value   string `json:"value"`
	OnTopic bool   `json:"onTopic"`
}

// LogOffsets describes a leader's log. End is the high watermark.
type LogOffsets struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Start     types.Offset `json:"start"`
	End       types.Offset `json:"end"`
	Bytes     int64        `json:"bytes"`
}

// Topics lists the cluster's topics by name.
func Topics(image *meta.Image) []Topic {
	list := []Topic{}
	for t := range image.TopicsByName() {
		list = append(list, summarizeTopic(image, t))
	}
	return list
}

func summarizeTopic(image *meta.Image, t *meta.Topic) Topic {
	out := Topic{Name: t.Record.Name, Internal: t.Record.Internal, Partitions: t.Record.Partitions}
	for p := range image.PartitionsOf(t.ID) {
		if leaderOf(image, p) == types.NoBroker {
			out.Leaderless++
		}
		r := p.Record
		if r == nil {
			continue
		}
		out.Replicas = max(out.Replicas, len(r.Replicas))
		if len(r.ISR) < len(r.Replicas) {
			out.UnderReplicated++
		}
		if !r.Writable || r.Fence != nil {
			out.ReadOnly++
		}
		if r.Mirror != nil {
			out.Mirror = r.Mirror.Name
		}
	}
	return out
}

func leaderOf(image *meta.Image, p *meta.Partition) types.BrokerID {
	if p.Record == nil || control.IsLeaderless(image, p) {
		return types.NoBroker
	}
	return p.Record.Leader
}

// Leader returns the broker that leads a partition.
func Leader(image *meta.Image, tp types.TopicPartition) (types.BrokerID, error) {
	t, ok := image.TopicByName(tp.Topic)
	if !ok {
		return types.NoBroker, fmt.Errorf("topic %q: %w", tp.Topic, ErrNotFound)
	}
	p, ok := image.PartitionEntry(t.ID, tp.Partition)
	if !ok {
		return types.NoBroker, fmt.Errorf("partition %s: %w", tp, ErrNotFound)
	}
	if id := leaderOf(image, p); id != types.NoBroker {
		return id, nil
	}
	return types.NoBroker, fmt.Errorf("%s is %w: it has no leader", tp, ErrUnavailable)
}

// DescribeTopic returns one topic in detail.
func DescribeTopic(ctx context.Context, node Node, name string) (TopicDetail, error) {
	image := node.Image()
	t, ok := image.TopicByName(name)
	if !ok {
		return TopicDetail{}, fmt.Errorf("topic %q: %w", name, ErrNotFound)
	}
	d := TopicDetail{Topic: summarizeTopic(image, t), Partitions: []Assignment{}, Settings: []TopicSetting{}}
	for p := range image.PartitionsOf(t.ID) {
		a := Assignment{Partition: p.ID.Number, Leader: leaderOf(image, p), Epoch: types.NoLeaderEpoch, Replicas: []types.BrokerID{}, InSync: []types.BrokerID{}}
		if r := p.Record; r != nil {
			a.Epoch, a.Replicas, a.InSync = r.LeaderEpoch, r.Replicas, append(a.InSync, r.ISRIDs()...)
		}
		d.Partitions = append(d.Partitions, a)
	}
	entries, err := node.Topics().DescribeConfigs(ctx, api.ConfigResource{Kind: api.ConfigTopic, Name: name}, nil)
	for _, e := range entries {
		if e.Value != nil {
			d.Settings = append(d.Settings, TopicSetting{Name: e.Name, Value: *e.Value, OnTopic: e.Source == api.SourceTopic})
		}
	}
	return d, err
}

// Offsets lists the logs that the node leads, of one topic or, if topic is empty, of all.
func Offsets(node Node, topic string) []LogOffsets {
	list := []LogOffsets{}
	for p := range node.Partitions() {
		tp := p.Name()
		if leader, _ := p.Leader(); leader != node.NodeID() || topic != "" && topic != tp.Topic {
			continue
		}
		if v, open := p.View(); open {
			list = append(list, LogOffsets{Topic: tp.Topic, Partition: tp.Partition, Start: v.LogStart, End: v.HighWatermark, Bytes: v.Size})
		}
	}
	return list
}
