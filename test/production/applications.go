//go:build kafka

package production

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
	"tidemark/test/fixture/streams"
)

// StartApplications starts the profile's applications at either cluster: Streams, with empty local state, and the
// producers of its input and of Events.
func (s *Site) StartApplications(bootstrap string) {
	feed := func(topic string, perSecond int, opts ...kgo.Opt) {
		opts = append(opts, s.ClientOptions(App)...)
		s.stopFeeds = append(s.stopFeeds, streams.FeedWords(s.t, bootstrap, topic, perSecond, opts...))
	}
	if s.isAged() {
		feed(Events, 20, kgo.ProducerBatchCompression(kgo.NoCompression()))
	}
	if s.Shape {
		feed(Streams.Input, 50)
		s.killStreams = Streams.Start(s.t, bootstrap, s.clientProperties(App), "session.timeout.ms=20000")
	}
}

// StopInput stops the producers. Streams keeps running.
func (s *Site) StopInput() {
	for _, stop := range s.stopFeeds {
		stop()
	}
	s.stopFeeds = nil
}

// KillApplications ends all applications, and leaves their transactions open.
func (s *Site) KillApplications() {
	s.killStreams()
	s.StopInput()
}

// AwaitOutput waits until Streams commits more output.
func (s *Site) AwaitOutput(bootstrap string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), process.Timeout)
	defer cancel()
	cl := s.Client(bootstrap, kgo.ConsumeTopics(Streams.Output), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer cl.Close()
	for cl.PollFetches(ctx).NumRecords() == 0 {
		must.NoError(s.t, ctx.Err())
	}
}

// RequireExact stops the input, and requires that Streams counts each of its records once. It returns their number.
func (s *Site) RequireExact(bootstrap string) int {
	s.t.Helper()
	s.StopInput()
	ctx, cancel := context.WithTimeout(s.t.Context(), process.Timeout)
	defer cancel()
	return Streams.RequireExact(ctx, s.t, bootstrap, s.ClientOptions(App)...)
}
