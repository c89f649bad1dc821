//go:build kafka

package clients

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

// testGuestStay has TestStay's cases for a Kafka with default socket buffers, which follows a guest at its own site.
func testGuestStay(t *testing.T, length time.Duration) {
	t.Run("Planned", func(t *testing.T) {
		s := startStay(t, true)
		s.move(s.standby.Endpoints, "switchover", s.operate("switchover"))
		s.stay(length)
		s.move(s.kafka.Endpoints, "return", s.followWhileAllChanges)
		s.judge(false)
		s.awaitStandby()
	})
	t.Run("Crash", func(t *testing.T) {
		s := startStay(t, true)
		s.kafka.Crash()
		s.move(s.standby.Endpoints, "failover", s.operate("failover"))
		s.stay(length)
		s.kafka.RestartAll()
		must.NoError(t, s.awaitISRs())
		s.move(s.kafka.Endpoints, "return", s.followWhileAllChanges)
		s.reviewWords()
		s.judge(true)
		s.waiveRest()
		s.awaitStandby()
	})
}

// secureBrokers has the brokers and controllers, and therefore the guest, authenticate each other by their certificates.
func (s *security) secureBrokers(o *cluster.Options) {
	o.Secured = cluster.Secured{Protocol: "SSL", CA: s.authority}
	maps.DeleteFunc(o.Props, func(key, _ string) bool { return strings.HasPrefix(key, "ssl.") })
	o.Props["listener.security.protocol.map"] = "CLIENT:SASL_SSL,INTERNAL:PLAINTEXT,DISTANT:PLAINTEXT,CONTROLLER:SSL,BROKERS:SSL"
	o.Props["super.users"] += ";User:" + cluster.BrokerUser
}

// followWhileAllChanges makes the team's changes and restarts Kafka's brokers in turn while Kafka follows the guest.
// It uses --copy-only for that, because a guest would cut over before the first broker is back.
func (s *stay) followWhileAllChanges() {
	flags := slices.Concat(s.fromKafka, []string{"--broker-config", s.kafka.Node(1).PropsFile(), "--wait", "3m"})
	guest := s.standby.StartGuest(append(flags, "--copy-only")...)
	s.awaitFollowing(guest, "the copy has begun", func(st status.ReturnStatus) bool {
		return st.Phase == meta.ReturnVerifying || st.Phase == meta.ReturnCopying && st.Copied > 0
	})
	must.NoError(s.t, s.team.duringCopy(s.standby.Direct()))
	s.note("the team has made its changes")
	for id := 1; id <= brokers; id++ {
		must.NoError(s.t, s.restartBroker(id))
	}
	s.awaitFollowing(guest, "Kafka has caught up", func(st status.ReturnStatus) bool { return st.CaughtUp })
	guest.End(syscall.SIGINT)
	s.t.Log(guest.Output())
	s.standby.ReturnAsGuest(flags...)
	s.requireSameOffsets()
}

// awaitFollowing waits for a status of the return, while its guest must keep running.
func (s *stay) awaitFollowing(guest *process.Process, what string, ok func(status.ReturnStatus) bool) {
	s.t.Helper()
	var shown string
	await.NoErrorEvery(s.t, time.Second, returnLimit, what, func() error {
		if !guest.Running() {
			s.t.Fatalf("the guest has ended with exit code %d", guest.ExitCode())
		}
		st, err := s.returnStatus()
		if err != nil || ok(st) {
			return err
		}
		if state := fmt.Sprintf("%s: %.300s %s", st.Phase, st.Waiting, st.Behind); state != shown {
			s.note(state + " " + st.Progress())
			shown = state
		}
		return fmt.Errorf("the return is %s", shown)
	})
	s.note(what)
}

// requireSameOffsets includes the exactly-once output, whose transactions are too many for a return as a client.
func (s *stay) requireSameOffsets() {
	st, err := s.returnStatus()
	must.NoError(s.t, err)
	if !slices.ContainsFunc(st.Partitions, func(p status.ReturnProgress) bool { return p.Topic == talliesTopic }) {
		s.t.Errorf("%s has not returned", talliesTopic)
	}
	for _, p := range st.Partitions {
		if p.Renumber {
			s.t.Errorf("%s-%d has other offsets at Kafka: %+v", p.Topic, p.Partition, p)
		}
	}
}
