//go:build kafka && kubernetes

package kubernetes_test

import (
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/authtest"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

const (
	nodeIP        = "192.0.2.1"
	sourceAddress = nodeIP + ":9093"
	// year keeps mirror check from reporting that a certificate expires soon.
	year = 365 * 24 * time.Hour
)

func newCA(t *testing.T) *authtest.Identity {
	return authtest.NewCAWith(t, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(year) })
}

// source is an Apache Kafka beside the node. Pods reach it at sourceAddress, with TLS, SCRAM and ACLs.
type source struct {
	*cluster.Cluster
	ca *authtest.Identity
	// admin is a listener without security.
	admin string
}

func startSource(t *testing.T) *source {
	s := &source{ca: newCA(t)}
	own := s.ca.Issue("kafka", year, nodeIP)
	props := map[string]string{
		"ssl.keystore.type": "PEM", "ssl.keystore.location": authtest.File(t, own.KeyPEM()+own.CertPEM()),
		"sasl.enabled.mechanisms": "SCRAM-SHA-512", "broker.session.timeout.ms": "120000",
	}
	for _, listener := range []string{"client", "relayed0"} {
		key := "listener.name." + listener + ".scram-sha-512.sasl.jaas.config"
		props[key] = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
	}
	s.Cluster = cluster.Start(t, cluster.Options{Listener: "SASL_SSL", Authorizer: true, Relayed: []string{sourceAddress}, Props: props})
	s.admin = fmt.Sprint("127.0.0.1:", s.Node(1).Internal)
	relay := &process.Process{
		Bin: "socat", Args: []string{"TCP-LISTEN:9093,reuseaddr,fork", "TCP:" + s.Node(1).Relayed[0]}, LogFile: t.TempDir() + "/log",
	}
	must.NoError(t, relay.Start())
	t.Cleanup(func() { relay.End(syscall.SIGKILL) })
	run(t, "", "../vm/testdata/fill-source", s.admin)
	return s
}

// ledger has the partition, offset and value of each acknowledged record.
type ledger []string

func entry(r *kgo.Record) string { return fmt.Sprintf("%d:%d:%s", r.Partition, r.Offset, r.Value) }

// whileWriting writes to orders with acks=all before, during and after action.
func (l *ledger) whileWriting(t *testing.T, client *kgo.Client, action func()) {
	write := func() {
		var records []*kgo.Record
		for partition := range int32(3) {
			records = append(records, &kgo.Record{Topic: "orders", Partition: partition, Value: []byte(rand.Text())})
		}
		for _, result := range client.ProduceSync(t.Context(), records...) {
			if result.Err != nil {
				t.Errorf("a write failed: %v", result.Err)
				continue
			}
			*l = append(*l, entry(result.Record))
		}
	}
	done := make(chan struct{})
	var writing sync.WaitGroup
	defer writing.Wait()
	defer close(done)
	writing.Go(func() {
		for {
			write()
			select {
			case <-done:
				write()
				return
			case <-time.After(200 * time.Millisecond):
			}
		}
	})
	action()
}

// expectAt checks that a cluster has exactly the acknowledged records, at their offsets.
func (l ledger) expectAt(t *testing.T, bootstrap string, opts ...kgo.Opt) {
	t.Helper()
	records, err := kclient.Read(t.Context(), bootstrap, kclient.Written, []string{"orders"}, opts...)
	must.NoError(t, err)
	var got []string
	for _, r := range records {
		got = append(got, entry(r))
	}
	slices.Sort(got)
	if want := slices.Sorted(slices.Values(l)); !slices.Equal(got, want) {
		t.Fatalf("%s has\n%s\nbut these were acknowledged:\n%s", bootstrap, strings.Join(got, " "), strings.Join(want, " "))
	}
	t.Logf("%s has all %d records at their offsets", bootstrap, len(got))
}
