package redirect

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/clients"
	"tidemark/internal/protocol/wire"
)

// firstMetadataByID is the version from which Metadata can name a topic by its id.
const firstMetadataByID = 12

// dropUnknownTopicIDs removes the topics that only the source had from a Java application's Metadata request. A consumer
// with a regular expression asks for the ids of its last assignment. It would fail on the error for one of them, and never
// request metadata again.
func (s *Service) dropUnknownTopicIDs(req *wire.Request) {
	if req.Version < firstMetadataByID || !isApplication(req) || !clients.Of(req).Client().IsJava() || !s.hasMovedAddresses() {
		return
	}
	msg, _ := req.Decode() // the handler reports a malformed request
	in, ok := msg.(*kmsg.MetadataRequest)
	if !ok || len(in.Topics) == 0 {
		return
	}
	image := s.Image()
	in.Topics = slices.DeleteFunc(in.Topics, func(t kmsg.MetadataRequestTopic) bool {
		_, exists := image.Topic(t.TopicID)
		return t.TopicID != [16]byte{} && !exists
	})
	req.Body = in.AppendTo(nil)
}
