//go:build kafka

package production

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/operator/convert"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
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

// AwaitEndOfTransactions waits until Kafka's coordinators have ended the transactions of the killed applications.
func (s *Site) AwaitEndOfTransactions() {
	s.t.Helper()
	s.await("Kafka has no open transaction", func() error {
		open, err := s.admin.ListTransactions(s.t.Context(), nil, []string{"Ongoing", "PrepareCommit", "PrepareAbort"})
		if err == nil && len(open) > 0 {
			return fmt.Errorf("it has %v", open.TransactionalIDs())
		}
		return err
	})
}

// AdoptConverted starts the Kafka that the standby has become, and makes it the site's Kafka.
func (s *Site) AdoptConverted(nodes []convert.Output) {
	s.t.Helper()
	s.Kafka = cluster.StartConverted(s.t, nodes)
	s.admin = kclient.Admin(s.t, s.Kafka.Bootstrap(), s.ClientOptions(Admin)...)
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
