//go:build kafka

package kafka_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// TestGuestRehearsal has brokers for which the name localhost is another loopback address than for the guest. A guest with
// that name passes its dry run, and no broker reaches it, as behind a firewall.
func TestGuestRehearsal(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		hostname, err := os.Hostname()
		must.NoError(t, err)
		hosts := authtest.File(t, "127.0.0.2 localhost\n127.0.0.1 "+hostname+"\n")
		c := startSharedKafka(t, cluster.Options{
			Version: v, Brokers: 2, Combined: true, Authorizer: true, Users: map[string]string{"admin": "admin-pw", "writer": "writer-pw"},
			JVM:   []string{"-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Djdk.net.hosts.file=" + hosts},
			Props: map[string]string{"create.topic.policy.class.name": "TopicPolicy"},
		})
		t.Run("unreachable", func(t *testing.T) { newGuestCase(t, c).brokersCannotReachGuest() })
		t.Run("crash", func(t *testing.T) { newGuestCase(t, c).rehearsalIsInterrupted() })
		t.Run("strictname", func(t *testing.T) { newGuestCase(t, c).policyForbidsRehearsal() })
		t.Run("counted", func(t *testing.T) { newGuestCase(t, c).policyFailsOnManualAssignment() })
		t.Run("rights", func(t *testing.T) { newGuestCase(t, c).userMayNotRehearse() })
	})
}

func (g *guestCase) unreachableAddress() string {
	_, port, err := net.SplitHostPort(ports.Address(g.t))
	must.NoError(g.t, err)
	return "--guest-address=" + net.JoinHostPort("localhost", port)
}

// rehearsed returns the partitions of the rehearsals' topics.
func (g *guestCase) rehearsed() (partitions []partitionAtKafka, _ error) {
	md, err := g.metadata()
	if err != nil {
		return nil, err
	}
	for _, topic := range md.Topics {
		if strings.Contains(*topic.Topic, mirrorconfig.RehearsalInfix) {
			partitions = append(partitions, topic.Partitions...)
		}
	}
	return partitions, nil
}

func (g *guestCase) awaitNoRehearsal() {
	g.t.Helper()
	eventually(g.t, time.Minute, "the rehearsal's topic is deleted", func() error {
		left, err := g.rehearsed()
		if len(left) > 0 {
			return fmt.Errorf("%+v", left)
		}
		return err
	})
}

// requireUntouched requires that the topic has never had another leader, and still has its tail.
func (g *guestCase) requireUntouched() {
	g.t.Helper()
	p := g.awaitPartition("it exists", func(partitionAtKafka) bool { return true })
	if p.Leader != 1 || p.LeaderEpoch != 0 || !slices.Equal(p.Replicas, []int32{1}) {
		g.t.Fatalf("the real topic has been changed to %+v", p)
	}
	g.requireCount("tail", 7)
}

func (g *guestCase) brokersCannotReachGuest() {
	g.diverge([]int32{1})
	address := g.unreachableAddress()
	g.awaitExit(g.startGuest("--dry-run", address), 0, "Only the return itself tries whether every broker reaches the guest")
	halted := g.startGuest(address)
	for _, text := range []string{"does not fetch from the guest", "has not taken over any topic", "--guest-address localhost:"} {
		g.awaitExit(halted, 1, text)
	}
	g.awaitReturn("it has halted", func(st status.ReturnStatus) bool { return st.HaltCode == meta.HaltRehearsal })
	g.requireUntouched()
	g.awaitNoRehearsal()

	g.follow()
	g.requireEqualFiles(g.topic)
	g.awaitNoRehearsal()
}

// crashInRehearsal kills the standby and the guest while the guest leads the temporary topic alone.
func (g *guestCase) crashInRehearsal() {
	guest := g.startGuest(g.unreachableAddress())
	eventually(g.t, time.Minute, "the guest has taken the rehearsal's topic", func() error {
		partitions, err := g.rehearsed()
		if len(partitions) != 1 || !slices.Equal(partitions[0].ISR, []int32{guestBrokerID}) {
			return errors.Join(err, fmt.Errorf("%+v", partitions))
		}
		if !slices.Equal(partitions[0].Replicas[:3], []int32{guestBrokerID, 1, 2}) {
			g.t.Fatalf("it is not on every broker: %+v", partitions)
		}
		return nil
	})
	g.nodes[0].kill()
	guest.End(syscall.SIGKILL)
	g.nodes[0].start()
	g.nodes[0].waitReady()
	g.requireUntouched()
}

func (g *guestCase) rehearsalIsInterrupted() {
	g.diverge([]int32{1})
	g.crashInRehearsal()
	g.mirror("return", "--abort", "--yes")
	g.awaitNoRehearsal()
	g.requireUntouched()

	g.crashInRehearsal()
	g.follow()
	g.requireEqualFiles(g.topic)
	g.awaitNoRehearsal()
}

// policyForbidsRehearsal needs its name, for which TopicPolicy rejects the temporary topic.
func (g *guestCase) policyForbidsRehearsal() {
	g.diverge([]int32{1})
	g.awaitExit(g.startGuest("--dry-run"), 1, "add --accept unrehearsed")
	g.follow("--accept", "unrehearsed")
	g.requireEqualFiles(g.topic)
}

// policyFailsOnManualAssignment needs its name, for which TopicPolicy reads a replication factor that may be null.
func (g *guestCase) policyFailsOnManualAssignment() {
	g.diverge([]int32{1})
	g.awaitExit(g.startGuest("--dry-run"), 0, "Only the return itself tries")
	g.awaitExit(g.startGuest(), 1, "add --accept unrehearsed")
	g.requireUntouched()
	g.follow("--accept", "unrehearsed")
	g.requireEqualFiles(g.topic)
}

// userMayNotRehearse has a user with all rights on the returned topic, and none on other names.
func (g *guestCase) userMayNotRehearse() {
	users, kafka := returnCase{roundTrip: g.roundTrip}, g.admin(g.kafka)
	g.seed([]int32{1})
	g.mirror("create", "--source", g.cluster.Bootstrap(), "--source-config", users.properties("admin"),
		"--topics", g.topic, "--groups", g.name)
	g.failOver()
	g.put(g.here, 30, "stay")
	grant := func(rights *kadm.ACLBuilder, pattern kadm.ACLPattern) {
		_, err := kafka.CreateACLs(g.ctx, rights.Allow("User:writer").AllowHosts("*").ResourcePatternType(pattern))
		must.NoError(g.t, err)
	}
	grant(kadm.NewACLs().Clusters().Operations(kadm.OpAlter, kadm.OpDescribeConfigs), kadm.ACLPatternLiteral)
	grant(kadm.NewACLs().Topics(g.topic).Operations(kadm.OpAll), kadm.ACLPatternLiteral)
	g.flags = append(g.flags, users.as("writer"))
	prefix := g.topic + mirrorconfig.RehearsalInfix
	awaitGrants := func(want string) {
		eventually(g.t, time.Minute, "the preview asks for: "+want, func() error {
			var plan status.ReturnPlan
			args := slices.Concat([]string{"mirror", "return", "standby", "--dry-run", "-o", "json"}, g.flags)
			_, out, said := g.nodes[0].tidemark(args...)
			if json.Unmarshal([]byte(out), &plan) != nil || !strings.Contains(strings.Join(plan.Grants, "\n"), want) ||
				(len(plan.Blockers) == 0) != (want == "") {
				return errors.New(out + said)
			}
			return nil
		})
	}
	awaitGrants("--operation Create --operation Delete --topic " + prefix + " --resource-pattern-type prefixed")
	grant(kadm.NewACLs().Topics(prefix).Operations(kadm.OpCreate, kadm.OpDelete), kadm.ACLPatternPrefixed)
	awaitGrants("")
	g.follow()
	g.requireEqualFiles(g.topic)
	g.awaitNoRehearsal()
}
