//go:build vm

package vm_test

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/authtest"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/seaweed"
)

// site is a guest with its source and bucket.
type site struct {
	*machine
	source   source
	producer *kgo.Client
	// written has the partition, offset and value of each record that the source has acknowledged.
	written []string
}

// year keeps mirror check from reporting that a certificate expires soon.
const year = 365 * 24 * time.Hour

func newCA(t *testing.T, name string) *authtest.Identity {
	return authtest.NewCAWith(t, func(c *x509.Certificate) { c.Subject.CommonName, c.NotAfter = name, time.Now().Add(year) })
}

func newSite(t *testing.T, kind string, start func(t *testing.T, keystore string) source) *site {
	files := t.TempDir()
	run(t, "testdata/build-"+kind, files)
	ca, sourceCA := newCA(t, "standby"), newCA(t, "source")
	node := ca.Issue("node", year,
		"n1.example", "kafka-1.example", "kafka-2.example", "kafka-3.example")
	broker := sourceCA.Issue("kafka", year,
		"east-1.example", "east-2.example", "east-3.example", "kafka-1.example", "kafka-2.example", "kafka-3.example")
	for name, text := range map[string]string{
		"ca": ca.CertPEM(), "source-ca": sourceCA.CertPEM(), "node": node.KeyPEM() + node.CertPEM(),
		"client-ca": ca.CertPEM() + sourceCA.CertPEM(),
	} {
		must.NoError(t, os.WriteFile(files+"/"+name+".pem", []byte(text), 0o600))
	}
	store := seaweed.Start(t)
	store.CreateBucket(seaweed.Versioned)
	s := &site{source: start(t, authtest.File(t, broker.KeyPEM()+broker.CertPEM()))}
	run(t, "testdata/fill-source", s.source.admin)
	s.producer = kclient.New(t, s.source.admin, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	must.NoError(t, s.write(t.Context(), 300))
	s.machine = boot(t, files, map[int]string{
		9092: s.source.routed, 9094: s.source.mirror, 9000: strings.TrimPrefix(store.Endpoint, "http://"),
	})
	return s
}

func (s *site) write(ctx context.Context, count int) error {
	var records []*kgo.Record
	for range count {
		records = append(records, &kgo.Record{Topic: "orders", Value: []byte(rand.Text())})
	}
	err := s.producer.ProduceSync(ctx, records...).FirstErr()
	for _, r := range records {
		s.written = append(s.written, fmt.Sprintf("%d:%d:%s", r.Partition, r.Offset, r.Value))
	}
	return err
}

// whileWriting writes to the source every second during action.
func (s *site) whileWriting(action func()) {
	done := make(chan struct{})
	var writing sync.WaitGroup
	defer writing.Wait()
	defer close(done)
	writing.Go(func() {
		for {
			err := s.write(s.t.Context(), 30)
			if err != nil {
				s.t.Error(err)
			}
			select {
			case <-done:
				return
			case <-time.After(time.Second):
			}
		}
	})
	action()
}

// expectRecords has a client in the guest read the topic from a bootstrap host.
func (s *site) expectRecords(host string) {
	s.t.Helper()
	got := strings.Fields(s.do("read_orders " + host))
	slices.Sort(got)
	slices.Sort(s.written)
	if !slices.Equal(got, s.written) {
		s.t.Fatalf("the %d records at %s are not the %d that were written", len(got), host, len(s.written))
	}
	s.t.Logf("%s has all %d records at their offsets", host, len(got))
}

func (s *site) failOver() {
	s.do("commit_at_source")
	s.source.crash()
	s.do("fail_over")
	s.expectRecords("kafka-1.example")
	s.do("continue_group")
}
