//go:build kafka

package kafka_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// TestTheStatusOfAKafkaThatIsPartlyDown checks what only Kafka can show: its metadata during a restart and without a
// controller, and what it tells a user who may not describe the cluster.
func TestTheStatusOfAKafkaThatIsPartlyDown(t *testing.T) {
	tier.Long(t)
	const controller = 100
	kafka := cluster.Start(t, cluster.Options{Brokers: 3, Authorizer: true, Users: map[string]string{"mirror": "pw"},
		Props: map[string]string{
			"broker.session.timeout.ms": "9000", "broker.heartbeat.interval.ms": "2000", "min.insync.replicas": "2",
			"offsets.topic.replication.factor": "3",
		}})
	ctx, cl := testContext(t, 20*time.Minute), client(t, kafka.AdminBootstrap())
	createTopic(ctx, t, cl, "orders", 6, 3)
	must.NoError(t, kadm.NewClient(cl).CommitAllOffsets(ctx, "billing", kadm.Offsets{"orders": {0: {Topic: "orders"}}}))
	createACLs(ctx, t, cl, "ALLOW User:mirror READ TOPIC LITERAL orders", "ALLOW User:mirror DESCRIBE_CONFIGS TOPIC LITERAL orders",
		"ALLOW User:mirror DESCRIBE GROUP LITERAL *")
	login := writeFile(t, "client.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="mirror" password="pw";`)
	limited := startStandby(t, kafka.Bootstrap(), "--source-config", login)
	n := startStandby(t, kafka.AdminBootstrap(), "--set", "mirror.acl.sync.ms=-1") // it enforces no ACLs
	await := func(n *node, state, happening string) {
		t.Helper()
		began := time.Now()
		eventually(t, 2*time.Minute, state+": "+happening, func() error {
			s, err := situationOf(n)
			if err != nil || s.State != state || !strings.Contains(s.Happening, happening) {
				return fmt.Errorf("%+v, %v", s, err)
			}
			return nil
		})
		_, out, said := n.tidemark("mirror", "status", "standby")
		t.Logf("after %s:\n%s%s", time.Since(began).Round(time.Second), said, out)
	}
	awaitInSync := func() {
		t.Helper()
		eventually(t, 2*time.Minute, "all replicas are in sync", func() error {
			topics, err := kadm.NewClient(cl).ListTopicsWithInternal(ctx)
			topics.EachPartition(func(p kadm.PartitionDetail) {
				if len(p.ISR) < 3 {
					err = fmt.Errorf("%+v", p)
				}
			})
			return err
		})
	}
	await(n, status.SituationHealthy, "6 partitions")

	states := recordStates(t, n)
	for id := 1; id <= 3; id++ {
		kafka.Stop(id)
		kafka.Restart(id)
		awaitInSync()
	}
	for state, s := range states() {
		if state != status.SituationHealthy {
			t.Errorf("during a rolling restart: %+v", s)
		}
	}

	states = recordStates(t, n)
	kafka.Signal(1, syscall.SIGSTOP, false)
	<-time.After(45 * time.Second) // the period under observation
	await(n, status.SituationHealthy, "")
	kafka.Signal(1, syscall.SIGCONT, false)
	if s, blamed := states()[status.SituationNotReady]; blamed {
		t.Errorf("while a broker was frozen: %+v", s)
	}
	awaitInSync()

	kafka.Stop(2)
	kafka.Stop(3)
	await(n, status.SituationSourceDegraded, "6 of 6 partitions and 5 internal partitions have rejected writes")
	await(limited, status.SituationSourceDegraded, "6 of 6 partitions have rejected writes")
	kafka.Restart(2)
	kafka.Restart(3)
	awaitInSync()
	_, err := kadm.NewClient(cl).ElectLeaders(ctx, kadm.ElectPreferredReplica, nil)
	must.NoError(t, err)
	await(n, status.SituationHealthy, "")

	kafka.Kill(controller)
	await(n, status.SituationSourceDegraded, "no controller has responded")
	await(limited, status.SituationSourceDegraded, "no controller has responded")
	kafka.Kill(2)
	await(n, status.SituationSourceDegraded, "have had no response from the leader (broker 2)")
	_, out, said := n.tidemark("mirror", "failover", "standby", "--dry-run")
	if t.Log(said, out); !strings.Contains(said+out, "that cannot be copied") {
		t.Error("the preview does not price the partitions apart")
	}
	kafka.Restart(controller)
	await(n, status.SituationHealthy, "")
}

func situationOf(n *node) (status.Situation, error) {
	var st struct{ Situation status.Situation }
	_, out, _ := n.tidemark("mirror", "status", "standby", "-o", "json")
	err := json.Unmarshal([]byte(out), &st)
	return st.Situation, err
}

// recordStates polls the situation until the result is called, which returns an example of each state.
func recordStates(t *testing.T, n *node) (stop func() map[string]status.Situation) {
	states, stopped, done := map[string]status.Situation{}, make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-stopped:
				return
			case <-t.Context().Done():
				return
			case <-time.After(300 * time.Millisecond):
			}
			if s, err := situationOf(n); err == nil {
				states[s.State] = s
			}
		}
	}()
	return func() map[string]status.Situation {
		close(stopped)
		<-done
		return states
	}
}
