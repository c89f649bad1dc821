//go:build kafka

package production

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
)

// CrashWithTail disconnects the standby, and kills Kafka and its applications once they have written more.
// The site needs a Platform and its Shape.
func (s *Site) CrashWithTail() {
	s.t.Helper()
	const tail = 100
	written := func() (sum int64) {
		s.ends(s.admin, Streams.Input).Each(func(o kadm.ListedOffset) { sum += o.Offset })
		return sum
	}
	s.disconnected.Store(true)
	defer s.disconnected.Store(false)
	mirrored := written()
	s.await("Kafka has a tail", func() error {
		if written() < mirrored+tail {
			return errors.New("it is too short")
		}
		return nil
	})
	s.AwaitOutput(s.Kafka.Bootstrap())
	s.Kafka.KillAll()
	s.KillApplications()
}

// RestartKafka starts all brokers after a crash, and waits until every partition has a leader.
func (s *Site) RestartKafka() {
	s.t.Helper()
	s.Kafka.RestartAll()
	s.ends(s.admin)
}

// ReplaceKafka starts an empty Kafka with the same users and ACLs. The returned site has it in place of the lost
// one, and takes over the standby and the applications.
func (s *Site) ReplaceKafka(platform *Platform) *Site {
	s.t.Helper()
	next := &Site{Profile: s.Profile, Nodes: s.Nodes, t: s.t, standby: s.standby, ca: s.ca, declared: s.declared,
		stopFeeds: s.stopFeeds, killStreams: s.killStreams}
	next.Platform = platform
	next.startKafka()
	if next.Shape {
		next.grant()
	}
	next.startPlatform()
	return next
}
