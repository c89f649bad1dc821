//go:build kafka

package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/await"
)

// Client returns a client that is closed with the test. It keeps retrying a topic that the brokers do not know yet.
func Client(t testing.TB, bootstrap string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	all := append([]kgo.Opt{kgo.SeedBrokers(strings.Split(bootstrap, ",")...), kgo.MetadataMinAge(100 * time.Millisecond), kgo.UnknownTopicRetries(300)}, opts...)
	cl, err := kgo.NewClient(all...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// admin returns a super user's client, which the caller closes.
func (c *Cluster) admin() *kadm.Client {
	c.tb.Helper()
	adm, err := kadm.NewOptClient(kgo.SeedBrokers(c.AdminBootstrap()), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		c.tb.Fatal(err)
	}
	return adm
}

// awaitBrokers waits until all brokers have registered. It also records the
// cluster id, which a ZooKeeper cluster chooses itself.
func (c *Cluster) awaitBrokers() {
	c.tb.Helper()
	await.NoError(c.tb, startWait, "all brokers register", func() error {
		adm := c.admin() // a client caches the list of brokers
		defer adm.Close()
		md, err := adm.BrokerMetadata(c.tb.Context())
		if err != nil {
			return err
		}
		if len(md.Brokers) < c.opts.Brokers || md.Controller < 0 {
			return fmt.Errorf("%d brokers, controller %d", len(md.Brokers), md.Controller)
		}
		c.ClusterID = md.Cluster
		return nil
	})
}

// SetFetchQuota sets consumer_byte_rate for an entity of kind "user" or
// "client-id". Brokers apply it shortly after the call returns.
func (c *Cluster) SetFetchQuota(kind, name string, bytesPerSecond int) {
	c.tb.Helper()
	if c.opts.Version == V21 { // no AlterClientQuotas
		entity := map[string]string{"user": "users", "client-id": "clients"}[kind]
		out, err := c.java(smallJVM, "kafka.admin.ConfigCommand", "--zookeeper", c.zooKeeper, "--alter", "--entity-type", entity,
			"--entity-name", name, "--add-config", fmt.Sprint("consumer_byte_rate=", bytesPerSecond)).CombinedOutput()
		if err != nil {
			c.tb.Fatalf("set quota: %v\n%s", err, out)
		}
		return
	}
	adm := c.admin()
	defer adm.Close()
	results, err := adm.AlterClientQuotas(c.tb.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: kind, Name: &name}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: float64(bytesPerSecond)}},
	}})
	for _, r := range results {
		err = errors.Join(err, r.Err)
	}
	if err != nil {
		c.tb.Fatalf("set quota: %v", err)
	}
}
