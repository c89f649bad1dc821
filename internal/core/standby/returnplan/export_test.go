package returnplan

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/types"
)

const NewPartitionsMax = newPartitionsMax

// keeping is a way that only surveys the topics.
type keeping struct{ Way }

func (keeping) Question(_ *Planning, topic string) TargetQuestion {
	return TargetQuestion{Topic: topic}
}

// EarlierPlacements is earlierPlacements for one topic, which has an id at Kafka.
func EarlierPlacements(f *Facts, r returnapi.ReturnRequest, id types.TopicID) map[meta.RestoredOffset]types.Offset {
	p := newPlanning(f, r, &meta.Return{})
	p.way = keeping{}
	p.findTargets()
	p.Topics[0].Plan.KafkaID = id
	return earlierPlacements(p)
}
