package control

import (
	"maps"

	"tidemark/internal/core/meta"
)

// SetSourceRetention records the source's retention limits that a standby overrides. It plans
// nothing if they are unchanged.
func SetSourceRetention(image *meta.Image, t *meta.Topic, values map[string]string, me Me) ([]meta.Plan, error) {
	if t.Fault != nil || maps.Equal(t.Record.SourceRetention, values) {
		return nil, nil
	}
	record := *t.Record
	record.SourceRetention = values
	return recordSource(image, t, record, me)
}

// SetOriginal records the source's topic.
func SetOriginal(image *meta.Image, t *meta.Topic, original *meta.OriginalTopic, me Me) ([]meta.Plan, error) {
	if t.Fault != nil {
		return nil, nil
	}
	record := *t.Record
	record.Original = original
	return recordSource(image, t, record, me)
}

func recordSource(image *meta.Image, t *meta.Topic, record meta.TopicRecord, me Me) ([]meta.Plan, error) {
	if err := me.registered(image); err != nil {
		return nil, err
	}
	key := image.Keys().Topic(t.ID)
	return []meta.Plan{{
		Why:  "record the source's settings of topic " + record.Name,
		If:   []meta.Compare{me.compare(image), meta.ModRevisionIs(key, t.ModRevision)},
		Then: []meta.Op{meta.Put(key, record.Encode())},
	}}, nil
}
