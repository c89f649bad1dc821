package metasync

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
)

// topicFault is why one topic was not taken at the last look at the source.
type topicFault struct {
	topic string
	err   error
}

// topicRefusal says that a topic that is here is in a mirror's way. It holds as long as
// the topic's records say so.
type topicRefusal struct{ words string }

// Error gives the sentence.
func (e *topicRefusal) Error() string { return e.words }

// errAwaitsReturn is the state of every returned topic at the end of a healthy cutover.
var errAwaitsReturn error = &topicRefusal{"the topic is mirrored again when its return ends"}

// noteTopicFaults updates the health of the topic sync. It logs nothing while the topics only wait for their return.
func (syncer *Syncer) noteTopicFaults(image *meta.Image) {
	needsOperator := func(f topicFault) bool { return !errors.Is(f.err, errAwaitsReturn) }
	switch words := syncer.TopicsTrouble(image); {
	case words == "":
		syncer.link.Health.OK(host.SyncTopics)
	case slices.ContainsFunc(syncer.currentFaults(image), needsOperator):
		syncer.link.NoteFault(host.SyncTopics, errors.New(words))
	default:
		syncer.link.Health.Failed(host.SyncTopics, errors.New(words))
	}
}

// refusal judges a topic that is here by its records; nil if it is this mirror's, or was until its failover.
func (syncer *Syncer) refusal(image *meta.Image, here *meta.Topic) error {
	follows, promoted := syncer.follows(image, here.ID)
	switch isEarlier := promoted && syncer.isEarlier(image, here.ID); {
	case !isEarlier && (promoted || follows):
		return nil
	case image.IsReturning(here.Record.Name):
		return errAwaitsReturn
	case isEarlier:
		return &topicRefusal{fmt.Sprintf("the topic was failed over and is writable here; mirror it again with `tidemark mirror failback %s`, or skip it with --exclude", syncer.link.Name)}
	}
	return &topicRefusal{fmt.Sprintf("a topic of this name exists here and is not part of this mirror; run `tidemark mirror failback %s` to see what mirroring it would truncate, or skip it with --exclude", syncer.link.Name)}
}

// TopicsTrouble says what is in the way of the mirror's topics, as an image has them: a
// failback ends a refusal at once, and the next look at the source is seconds away. Empty if nothing is.
func (syncer *Syncer) TopicsTrouble(image *meta.Image) string {
	var words []string
	for _, f := range syncer.currentFaults(image) {
		words = append(words, f.topic+": "+f.err.Error())
	}
	return strings.Join(words, "; ")
}

// currentFaults returns the faults of the last discovery that still hold in an image.
func (syncer *Syncer) currentFaults(image *meta.Image) (faults []topicFault) {
	list := syncer.topicFaults.Load()
	if list == nil {
		return nil
	}
	for _, f := range *list {
		err := f.err
		if _, ok := errors.AsType[*topicRefusal](err); ok {
			here, found := image.TopicByName(f.topic)
			if !found {
				continue // it is made at the next look
			}
			err = syncer.refusal(image, here)
		}
		if err != nil {
			faults = append(faults, topicFault{f.topic, err})
		}
	}
	return faults
}

// Syncs gives the health of each sync by name, as an image has it.
func (syncer *Syncer) Syncs(image *meta.Image) []status.SyncHealth {
	list := syncer.link.Health.List()
	for i := range list {
		if list[i].Name == host.SyncTopics && list[i].Error != "" {
			list[i].Error = syncer.TopicsTrouble(image)
		}
	}
	return list
}
