//go:build kafka

package life

import (
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/site"
)

const (
	mirror = site.Mirror
	// recreated is the topic that Kafka loses at the start.
	recreated = "audit"
	// exitUnmet is the exit code of a command whose condition does not hold.
	exitUnmet = 3
)

type life struct {
	t        *testing.T
	security *security
	source   *site.Kafka
	kafka    string
	// nodes are the running ones. Commands go to the last.
	nodes []*node
	// beforeDeletion is a time at which the recreated topic had its first records.
	beforeDeletion string
	drills         int
}

// TestLife takes a secured standby of a busy Kafka through the procedures of docs/cluster.md and docs/security.md.
func TestLife(t *testing.T) {
	l := &life{t: t, security: newSecurity(t)}
	l.source = site.StartKafka(t, site.KafkaOptions{Options: l.security.kafkaOptions()})
	l.kafka = l.source.Client[0]
	l.createTopics(orders, payments, recreated)
	stopTraffic := l.startTraffic()
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"one node", l.startOne}, {"a recreated topic", l.recreateTopic}, {"three nodes", l.grow}, {"a new CA", l.renewCA},
		{"a restored snapshot", l.restoreSnapshot}, {"new addresses", l.changeAddresses}, {"new machines", l.changeMachines},
	} {
		began := time.Now()
		step.run()
		l.checkAndDrill()
		t.Logf("%s: %s", step.name, time.Since(began).Round(time.Second))
	}
	l.retireFirstNode()
	l.checkAndDrill()
	stopTraffic()
	l.failOver()
}

func (l *life) operator() *node { return l.nodes[len(l.nodes)-1] }

func (l *life) run(args ...string) string {
	l.t.Helper()
	return l.operator().Run(args...)
}

func (l *life) createTopics(names ...string) {
	await.NoErrorEvery(l.t, time.Second, timeout, "Kafka creates the topics", func() error {
		created, err := kclient.Admin(l.t, l.kafka, l.security.client()...).CreateTopics(l.t.Context(), 3, 1, nil, names...)
		return errors.Join(err, created.Error())
	})
}

func (l *life) addNode(id int, ca *authtest.Identity) *node {
	n := newNode(l.t, id)
	l.security.secure(n, ca)
	n.settings["mirror.history.ms"] = "30000" // instead of a day
	l.nodes = append(l.nodes, n)
	return n
}

// checkAndDrill requires that the first check which passes is followed by a drill that has the data and takes writes.
func (l *life) checkAndDrill() {
	l.t.Helper()
	atKafka := len(l.contents(l.kafka, kclient.Stable, orders))
	l.run("mirror", "wait", mirror, "--max-lag", "1000", "--timeout", timeout.String())
	l.operator().eventually("mirror", "check", mirror)
	l.drills++
	name := fmt.Sprint("d", l.drills)
	l.run("mirror", "drill", mirror, name)
	fork := "drill." + name + "." + orders
	l.produce(l.operator().Addr, fork)
	if got := len(l.contents(l.operator().Addr, kclient.Stable, fork)); got < atKafka-1000 {
		l.t.Fatalf("the drill has %d records, and Kafka had %d before it", got, atKafka)
	}
	l.run("mirror", "drill", "delete", name, "--yes")
}

func (l *life) startOne() {
	l.produce(l.kafka, recreated)
	n := l.addNode(1, l.security.old)
	maps.DeleteFunc(n.settings, func(key, _ string) bool { return strings.HasPrefix(key, "metadata.") && key != "metadata.host" })
	n.start()
	n.awaitInSync()
	l.run("mirror", "create", mirror, "--source", l.kafka, "--source-config", l.security.clientFile)
}

func (l *life) recreateTopic() {
	l.beforeDeletion = time.Now().UTC().Format(time.RFC3339Nano)
	l.operator().eventually("mirror", "restore", mirror, "--at", l.beforeDeletion, "--topic", recreated, "--prefix", "old.", "--dry-run")
	_, err := kclient.Admin(l.t, l.kafka, l.security.client()...).DeleteTopic(l.t.Context(), recreated)
	must.NoError(l.t, err)
	l.createTopics(recreated)
	await.NoErrorEvery(l.t, time.Second, timeout, "the old topic is set aside", func() error {
		if events := l.run("events", "--kind", "TOPIC_SET_ASIDE"); !strings.Contains(events, recreated) {
			return errors.New(events)
		}
		return nil
	})
}

func (l *life) grow() {
	first := l.nodes[0]
	l.security.secure(first, l.security.old)
	l.addNode(2, l.security.old)
	l.addNode(3, l.security.old)
	setSeeds(l.nodes...)
	first.restart()
	l.nodes[1].start()
	l.nodes[2].start()
	awaitWhole(l.nodes...)
	l.run("cluster", "rebalance", "--throttle", "50MiB", "--yes")
}

// renewCA restarts nothing until the old CA is gone. The restarts then show what the other nodes trust.
func (l *life) renewCA() {
	s := l.security
	for _, n := range l.nodes {
		n.install("ca.pem", s.old.CertPEM()+s.next.CertPEM())
	}
	l.awaitTrustStores(1)
	l.checkAndDrill()
	for _, n := range l.nodes {
		n.renew(s.next)
	}
	for _, n := range l.nodes {
		l.awaitIssuer(n.Addr, "next")
		l.awaitIssuer(n.HTTP, "next")
	}
	l.checkAndDrill()
	for _, n := range l.nodes {
		n.install("ca.pem", s.next.CertPEM())
	}
	l.awaitTrustStores(2)
	l.checkAndDrill()
	for _, n := range l.nodes[:2] {
		n.restart()
		awaitWhole(l.nodes...)
	}
}

func (l *life) awaitTrustStores(reloads int) {
	for _, n := range l.nodes {
		await.Within(l.t, timeout, "the quorum's members have the new trust store", func() bool {
			return strings.Count(n.Output(), "restarted with the new trust store") == reloads
		})
	}
}

func (l *life) awaitIssuer(address, name string) {
	await.NoErrorEvery(l.t, time.Second, timeout, address+" has the new certificate", func() error {
		c, err := tls.Dial("tcp", address, l.security.tls())
		if err != nil {
			return err
		}
		defer c.Close()
		if issuer := c.ConnectionState().PeerCertificates[0].Issuer.CommonName; issuer != name {
			return errors.New("its issuer is " + issuer)
		}
		return nil
	})
}

func (l *life) restoreSnapshot() {
	n := l.nodes[1]
	n.Kill()
	restore := snapshot(l.t, n.Dir)
	n.start()
	awaitWhole(l.nodes...)
	l.checkAndDrill()
	n.Kill()
	restore()
	member := advised(l.t, n.failToStart(), removeAndRejoin)[0]
	l.operator().eventually("cluster", "remove", member, "--yes")
	n.offline("rejoin")
	n.start()
	awaitWhole(l.nodes...)
}

func (l *life) changeAddresses() {
	for _, n := range l.nodes {
		n.stop()
		l.security.move(n, fmt.Sprint("127.0.2.", n.id), l.security.next)
		setSeeds(l.nodes...)
		n.start()
		awaitWhole(l.nodes...)
	}
}

// changeMachines replaces all nodes but the first, which alone has the recreated topic's old records.
func (l *life) changeMachines() {
	first, leaving := l.nodes[0], l.nodes[1:3]
	for id := 4; id <= 6; id++ {
		n := l.addNode(id, l.security.next)
		setSeeds(l.nodes...)
		n.start()
		awaitWhole(l.nodes...)
		if id < 6 {
			l.remove(leaving[id-4])
		}
	}
	await.NoErrorEvery(l.t, 2*time.Second, timeout, "only the copy keeps the first node", func() error {
		code, stdout, stderr := l.operator().Command("cluster", "decommission", fmt.Sprint(first.id), "--yes")
		if code != exitUnmet || !strings.Contains(stdout, "deleted topic "+recreated) ||
			!strings.Contains(stderr, "keep broker 1 running until") {
			l.t.Fatalf("decommission exits with %d:\n%s%s", code, stdout, stderr)
		}
		l.t.Log(stdout, stderr)
		if strings.Contains(stdout, "history") {
			return errors.New(stdout)
		}
		return nil
	})
}

func (l *life) remove(n *node) {
	// A leader that stops can have records that no follower has. It saves them when it returns, and they do not expire.
	n.eventually("vault", "purge", "--older-than", "1ms", "--yes")
	l.operator().eventually("cluster", "decommission", fmt.Sprint(n.id), "--yes")
	member := l.operator().memberOf(n)
	n.stop()
	l.operator().eventually("cluster", "remove", member, "--yes")
	l.operator().eventually("cluster", "forget", fmt.Sprint(n.id))
	var staying []*node
	for _, other := range l.nodes {
		if other != n {
			staying = append(staying, other)
		}
	}
	l.nodes = staying
}

// retireFirstNode restores the old topic, which then moves like any other, instead of waiting a week for its expiry.
func (l *life) retireFirstNode() {
	_, _, tooOld := l.operator().Command("mirror", "restore", mirror, "--at", l.beforeDeletion, "--topic", recreated, "--prefix", "old.")
	command := advised(l.t, tooOld, "comes back with `tidemark ([^`]+)`")[0]
	l.t.Log(l.run(strings.Fields(command)...))
	l.run("mirror", "drop-kept", mirror, "--topic", recreated, "--yes")
	l.remove(l.nodes[0])
}

func (l *life) failOver() {
	want, position := l.contents(l.kafka, kclient.Committed, orders, payments), l.committed(l.kafka)
	l.run("mirror", "wait", mirror)
	l.source.Crash()
	l.t.Log(l.run("mirror", "failover", mirror, "--yes"))
	standby := l.operator().Addr
	if got := l.contents(standby, kclient.Committed, orders, payments); !maps.Equal(got, want) {
		l.t.Errorf("the standby's %d records differ from Kafka's %d", len(got), len(want))
	}
	if got := l.committed(standby); got != position || position == 0 {
		l.t.Errorf("the group's offsets add up to %d, and to %d at Kafka", got, position)
	}
	if got := l.contents(standby, kclient.Committed, "old."+recreated); len(got) != len(batchOf(recreated, 0)) {
		l.t.Errorf("the restored topic has %d records", len(got))
	}
	l.produce(standby, orders)
	l.t.Logf("%d drills, and a failover with %d records", l.drills, len(want))
}
