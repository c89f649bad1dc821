//go:build deploy

package deploy_test

import (
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

func TestHelmChart(t *testing.T) {
	r := newRelease(t)
	r.apply("")
	r.startAll()
	awaitProtected(t, r.pods[0])
	requireClosedQuorum(t, podIP(0)+":"+r.ports["2379"], podIP(0)+":"+r.ports["2380"])
	source := mirrorSource(t, r.pods[2])
	t.Run("monitoring", func(t *testing.T) { monitor(t, r.pods, r.secrets["dr-tokens"]["read.token"]) })
	failOver(t, r.pods[1], source)
}

// TestChartTurnsOnQuorumTLS follows the procedure in docs/kubernetes.md.
func TestChartTurnsOnQuorumTLS(t *testing.T) {
	r := newRelease(t)
	r.apply("config: {metadata.plaintext: true}\n")
	r.startAll()
	source := mirrorSource(t, r.pods[2])
	r.apply("maintenance: true\n")
	var stopping sync.WaitGroup
	for _, n := range r.pods {
		stopping.Go(func() { _ = n.Stop() }) // the last ones have no quorum to deregister from
	}
	stopping.Wait()
	for i, command := range []string{"reset", "rejoin", "rejoin"} {
		r.pods[i].Run("cluster", command, r.localizer(i)("--config=/etc/tidemark/config/server-$(POD_INDEX).properties"), "--yes")
	}
	r.apply("")
	r.startAll()
	requireClosedQuorum(t, podIP(0)+":"+r.ports["2379"], podIP(0)+":"+r.ports["2380"])
	r.pods[0].Run("mirror", "resume", "standby")
	r.pods[0].Run("mirror", "wait", "standby")
	failOver(t, r.pods[1], source)
}

func TestChartRejectsBadValues(t *testing.T) {
	for values, want := range map[string]string{
		"config: {advertised.listeners: 'PLAINTEXT://a:1'}":                "use external.addresses",
		"external: {addresses: ['a:1', 'b:1', 'c:1']}":                     "without TLS or SASL",
		"external: {addresses: ['a:1'], allowPlaintext: true}":             "for each replica",
		"external: {addresses: [a, 'b:1', 'c:1'], allowPlaintext: true}":   "is not HOST:PORT",
		"external: {addresses: ['a:1', 'b:1', 'c:1'], type: ExternalName}": "LoadBalancer or NodePort",
		"mirrors: {dr: {topics: a}}":                                       "source must be set",
		"mirrors: {dr: {source: 'a:1', topic: a}}":                         "topic is unknown",
		"mirrors: {d.r: {source: 'a:1'}}":                                  "only letters",
		"stopWaitSeconds: 4000":                                            "from 0 to 3600",
	} {
		if out, err := exec.Command("helm", "template", "dr", chart, "-f", valuesFile(t, values)).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: want %q, got %v: %.300s", values, want, err, out)
		}
	}
}

// TestSecuredChart takes TLS, SASL and a source's credentials from Secrets, serves an external
// client, and restores a backup in maintenance mode.
func TestSecuredChart(t *testing.T) {
	r, ca := newRelease(t), authtest.NewCA(t)
	const login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"m\" password=\"p\""
	sourceClient := "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=" + login + ";\n"
	source := process.NewNode(t, r.pods[0].Bin).SetCommand("serve").Set("listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT",
		"sasl.enabled.mechanisms=PLAIN", "listener.name.plaintext.plain.sasl.jaas.config="+login+` user_m="p";`)
	source.StartReady()
	for _, topic := range []string{"shop.orders", "shop-other"} {
		source.Run("topic", "create", topic, "--command-config", authtest.File(t, sourceClient))
	}
	own := ca.Issue("dr", time.Hour, podIP(0), podIP(1), podIP(2))
	r.secrets["t"] = map[string]string{"tls.crt": own.CertPEM(), "tls.key": own.KeyPEM(), "ca.crt": ca.CertPEM()}
	r.secrets["s"] = map[string]string{"username": "broker", "password": "s3cr$t"}
	r.secrets["m"] = map[string]string{"client.properties": sourceClient}
	values := fmt.Sprintf(`tls: {secret: t}
sasl: {secret: s}
config: {super.users: "User:app", offsets.topic.num.partitions: 3}
external: {addresses: ["%s:9094", "%s:9094", "%s:9094"]}
mirrors: {standby: {source: [%q], secret: m, topics: 'shop\..*', config: {mirror.rpo.ms: 1000000}}}
`, podIP(0), podIP(1), podIP(2), source.Addr)
	r.apply(values)
	r.startAll()
	await.NoError(t, patience, "the declared mirror exists", func() error { _, err := r.pods[0].Try("mirror", "wait", "standby"); return err })
	if status := r.pods[0].Run("mirror", "status", "standby"); !strings.Contains(status, "shop.orders") || strings.Contains(status, "shop-other") {
		t.Fatalf("the filter was not applied as written:\n%s", status)
	}
	r.pods[1].Run("user", "add", "app", "--password-file", authtest.File(t, "app-secret"))
	code, out, said := r.pods[1].Command("mirror", "failover", "standby", "--yes")
	if code != 0 || !strings.Contains(out+said, "LEFT_BEHIND") {
		t.Fatalf("a failover that leaves shop-other behind exits with %d: %s%s", code, out, said)
	}
	writeFromOutside := func(offset int64) {
		t.Helper()
		client := newClient(t, podIP(2)+":"+r.ports["9094"], kgo.DialTLSConfig(&tls.Config{RootCAs: poolOf(ca)}), kgo.SASL(scram.Auth{User: "app", Pass: "app-secret"}.AsSha512Mechanism()))
		defer client.Close()
		record, err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "shop.orders"}).First()
		must.NoError(t, err)
		metadata, err := kadm.NewClient(client).BrokerMetadata(t.Context())
		must.NoError(t, err)
		if record.Offset != offset || len(metadata.Brokers) != 3 || fmt.Sprint(metadata.Brokers[0].Port) != r.ports["9094"] {
			t.Fatalf("offset %d, want %d; brokers %+v", record.Offset, offset, metadata.Brokers)
		}
	}
	writeFromOutside(0)
	r.restoreInMaintenance(values)
	writeFromOutside(1)
}

// restoreInMaintenance follows the procedure in docs/kubernetes.md.
func (r *release) restoreInMaintenance(values string) {
	t, template := r.t, r.set.Spec.Template
	code, backup, said := r.pods[0].Command("cluster", "backup", "-")
	if code != 0 {
		t.Fatal(said)
	}
	r.pods[0].Run("topic", "create", "after-the-backup")
	if r.apply(values + "maintenance: true\n"); !reflect.DeepEqual(r.set.Spec.Template, template) {
		t.Fatal("maintenance mode changes the pod template, which would start a rolling update")
	}
	must.NoError(t, r.terminate(0))
	must.NoError(t, r.get(1, httpGet{"/stopz", "HTTPS"})) // pod 0 will not come back, so the others must not wait for it
	var stopping sync.WaitGroup
	for _, n := range r.pods[1:] {
		stopping.Go(func() { _ = n.Stop() }) // the last ones have no quorum to deregister from
	}
	stopping.Wait()
	for i, n := range r.pods {
		n.MustStart()
		must.NoError(t, n.AwaitLog("maintenance mode"))
		config := r.localizer(i)("--config=/etc/tidemark/config/server-$(POD_INDEX).properties")
		if i > 0 {
			n.Run("cluster", "rejoin", config, "--yes")
			continue
		}
		restore := exec.Command(n.Bin, "cluster", "restore", "-", config, "--yes")
		restore.Env, restore.Stdin = append(os.Environ(), n.Env...), strings.NewReader(backup)
		output(t, restore)
	}
	r.apply(values)
	r.awaitReady(0, 1, 2)
	if topics := r.pods[2].Run("topic", "list"); !strings.Contains(topics, "shop.orders") || strings.Contains(topics, "after-the-backup") {
		t.Fatalf("after the restore:\n%s", topics)
	}
}

func newClient(t *testing.T, addr string, opts ...kgo.Opt) *kgo.Client {
	return kclient.New(t, addr, append(opts, kgo.RecordDeliveryTimeout(patience), kclient.Partitioned(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}
