//go:build kafka

package kafka_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/copier"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/streams"
)

// requireOneScreen checks the length of a preview or a result.
func requireOneScreen(t testing.TB, output string) {
	t.Helper()
	if n := strings.Count(output, "\n"); n > 25 {
		t.Errorf("the output has %d lines:\n%s", n, output)
	}
}

// screens is an operator who pastes printed commands. The standby needs a token, and Kafka's writer can only read at first.
type screens struct {
	returnCase
	cluster *cluster.Cluster
	token   string
}

func (s screens) paste(code int, args []string, more ...string) string {
	s.t.Helper()
	line := strings.ReplaceAll(strings.Join(append(args, more...), " "), " admin.properties", " "+s.properties("writer"))
	got, out, said := s.nodes[0].tidemark(strings.Fields(line)...)
	s.t.Logf("\n$ tidemark %s\n%s%s", line, said, out)
	if got != code {
		s.t.Fatalf("it exits with %d", got)
	}
	if !strings.Contains(line, " --status") { // a review grows with its topics
		requireOneScreen(s.t, out)
	}
	return out + said
}

func (s screens) typed(line string) []string {
	return append(strings.Fields(line), "--token-file", s.token)
}

// await repeats a command until it advises another one.
func (s screens) await(line, advised string) (args []string) {
	eventually(s.t, 2*time.Minute, advised, func() error {
		_, out, said := s.nodes[0].tidemark(s.typed(line)...)
		args = printed(out+said, advised)
		if args == nil {
			return fmt.Errorf("%s%s", out, said)
		}
		return nil
	})
	return args
}

// unblock follows a preview with the mirror's user through one round of grants, and returns the command to repeat.
func (s screens) unblock(line, operation string) []string {
	blocked := s.paste(1, s.typed(line))
	if strings.Contains(blocked, "kafka-acls.sh") || strings.Count(blocked, "lacks permissions") != 1 {
		s.t.Error("the mirror's user must be one blocker, and get no grants")
	}
	preview := printed(blocked, operation)
	for _, m := range regexp.MustCompile(`kafka-acls\.sh (.*)`).FindAllStringSubmatch(s.paste(1, preview), -1) {
		args := strings.Fields(strings.Replace(m[1], "admin.properties", s.properties("admin"), 1))
		if out, err := s.cluster.Tool(s.ctx, "org.apache.kafka.tools.AclCommand", args...); err != nil {
			s.t.Fatalf("%s: %v\n%s", m[0], err, out)
		}
	}
	return preview
}

func TestEachScreenLeadsToTheNext(t *testing.T) {
	tier.Long(t)
	kafka := cluster.Start(t, cluster.Options{Authorizer: true, Users: map[string]string{"admin": "admin-pw", "mirror": "mirror-pw", "writer": "writer-pw"},
		Props: map[string]string{"group.initial.rebalance.delay.ms": "0"}})
	s := screens{returnCase: returnCase{roundTrip: newRoundTrip(t, kafka.AdminBootstrap(), 1), secured: kafka.Bootstrap()},
		cluster: kafka, token: authtest.File(t, strings.Repeat("secret", 6))}
	reader := func() *kadm.ACLBuilder {
		return kadm.NewACLs().Allow("User:mirror").ResourcePatternType(kadm.ACLPatternLiteral)
	}
	s.grant(reader().Topics("*").Operations(kadm.OpRead, kadm.OpDescribeConfigs))
	s.grant(reader().Clusters().Groups("*").TransactionalIDs("*").Operations(kadm.OpDescribe, kadm.OpDescribeConfigs))
	s.grant(kadm.NewACLs().Allow("User:writer").Topics("*").ResourcePatternType(kadm.ACLPatternLiteral).
		Operations(kadm.OpRead, kadm.OpDescribeConfigs))
	topics := []string{s.seed(s.kafka, "orders"), s.seed(s.kafka, "payments"),
		s.seed(s.kafka, "profiles", "cleanup.policy", "compact"), s.create(s.kafka, "settled")}
	settler := copier.Copier{Group: "settler", Input: "payments", Output: "settled", PerTransaction: 4}
	work := func(bootstrap string) {
		for _, topic := range topics[:3] {
			s.write(bootstrap, topic, 0, 21, "work")
		}
		defer settler.Start(t, []string{bootstrap}, kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(time.Second))()
		streams.AwaitProcessed(s.ctx, t, bootstrap, settler.Group, settler.Input)
		s.awaitStable(bootstrap, settler.Output)
	}
	work(s.kafka)
	s.commit(s.kafka, "billing", "orders", 31)
	s.follow(topics...)
	s.restartWith("http.token.file=" + s.token)
	s.await("mirror failover standby --dry-run", "This is plan")
	s.paste(0, s.typed("mirror wait standby"))
	kafka.Kill(1)
	failover := s.await("mirror status standby", "mirror failover")
	s.paste(0, printed(s.paste(0, failover, "--dry-run"), "mirror failover"), "--yes")
	kafka.Restart(1)
	work(s.kafka)
	work(s.here)
	s.commit(s.here, "billing", "orders", 52)

	preview := s.unblock("mirror return standby --dry-run --move-clients", "mirror return")
	producer := client(t, s.here, partitioned(), kgo.ClientID("checkout"))
	must.NoError(s.t, producer.ProduceSync(s.ctx, &kgo.Record{Topic: "payments", Value: []byte("last")}).FirstErr())
	start := printed(s.paste(1, preview), "mirror return")
	s.paste(0, start, "--yes", "--copy-only")
	producer.Close()
	result := s.paste(0, start, "--yes")
	if !strings.Contains(result, "restart these clients at Kafka: checkout.") {
		t.Error("the result does not name the client")
	}
	if !strings.Contains(result, "DELIVERED") {
		t.Error("the result does not name the delivered tail")
	}
	s.paste(0, printed(result, "mirror wait"))
	review := s.paste(0, printed(result, "mirror return"))
	s.paste(0, printed(strings.Replace(review, "--only TOPIC", "--only orders", 1), "vault replay"), "--yes")

	s.await("mirror restore standby --at 5s --to-source --replace orders --dry-run", "mirror restore")
	at := time.Now().UTC().Format(time.RFC3339Nano)
	s.write(s.kafka, "orders", 0, 12, "bad")
	preview = s.unblock("mirror restore standby --to-source --replace orders --dry-run --at "+at, "mirror restore")
	result = s.paste(0, printed(s.paste(0, preview), "mirror restore"), "--yes")
	s.paste(0, printed(result, "vault replay"), "--yes")
	s.commit(s.kafka, "billing", "orders", s.ends(s.kafka, "orders")["orders"][0].Offset)
	s.paste(0, printed(result, "mirror restore"), "--yes")
	s.paste(0, s.typed("vault list"))
}
