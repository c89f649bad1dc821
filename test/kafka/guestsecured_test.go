//go:build kafka

package kafka_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/ports"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// TestGuestSecured returns to a Kafka whose nodes authenticate each other. Each protocol needs a cluster of its own.
func TestGuestSecured(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		for _, protocol := range []string{"SASL_SSL", "SSL"} {
			t.Run(protocol, func(t *testing.T) {
				secured := cluster.Secured{Protocol: protocol, CA: authtest.NewCA(t)}
				c := startSharedKafka(t, cluster.Options{
					Version: v, Brokers: 2, Combined: true, Authorizer: true, Secured: secured,
					FormatArgs: []string{"--add-scram", "SCRAM-SHA-512=[name=app,password=app-secret]"},
				})
				g := newGuestCase(t, c)
				g.addUsers(protocol)
				g.besideGuest(func(g *guestCase, address string) { g.requireOnlyBrokersFetch(secured, address) })
			})
		}
	})
}

// addUsers gives the standby Kafka's SCRAM users, whose passwords no mirror can read.
func (g *guestCase) addUsers(protocol string) {
	users := []kadm.UpsertSCRAM{{User: "app", Password: "app-secret", Mechanism: kadm.ScramSha512, Iterations: 4096}}
	if protocol == "SASL_SSL" {
		users = append(users, users[0])
		users[1].User, users[1].Password = cluster.BrokerUser, cluster.BrokerPassword
	}
	altered, err := g.admin(g.here).AlterUserSCRAMs(g.ctx, nil, users)
	must.NoError(g.t, err, altered.Error())
}

func (g *guestCase) requireOnlyBrokersFetch(secured cluster.Secured, address string) {
	const unassigned = 77 // a fetch in the name of a real replica would displace its connection
	broker := g.connectAs(secured, address, cluster.BrokerUser, cluster.BrokerPassword)
	if resp, err := g.fetchAsReplica(broker, unassigned); err != nil || len(resp.Topics) != 1 {
		g.t.Fatalf("the brokers' user gets %+v, %v", resp, err)
	}
	app := g.connectAs(secured, address, "app", "app-secret")
	_, err := kmsg.NewPtrApiVersionsRequest().RequestWith(g.ctx, app) // its login works
	must.NoError(g.t, err)
	for who, conn := range map[string]*kgo.Broker{
		"a user without ClusterAction": app, "a client without a login": g.connectAs(secured, address, "", ""),
	} {
		if resp, err := g.fetchAsReplica(conn, 1); err == nil {
			g.t.Errorf("%s gets %+v", who, resp)
		}
	}
	if secured.Protocol != "SSL" {
		g.requireNoOffsetsMidLogin(secured, address)
		g.requireOldHandshake(secured, address)
	}
}

// requireNoOffsetsMidLogin sends ListOffsets in place of SaslAuthenticate, which Kafka rejects with a well-formed response.
func (g *guestCase) requireNoOffsetsMidLogin(secured cluster.Secured, address string) {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(secured.CA.Cert)
	conn := client(g.t, address, kgo.DialTLSConfig(config), kgo.ClientID("adminclient-1")).SeedBrokers()[0]
	_, err := (&kmsg.SASLHandshakeRequest{Mechanism: "SCRAM-SHA-512"}).RequestWith(g.ctx, conn)
	must.NoError(g.t, err)
	req, part := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	part.Timestamp = -1
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: g.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{part}}}
	if resp, err := req.RequestWith(g.ctx, conn); err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0 {
		g.t.Errorf("a client that has not logged in gets %+v", resp)
	}
}

// requireOldHandshake logs in with version 0 of SaslHandshake, after which the SASL messages have no Kafka header.
func (g *guestCase) requireOldHandshake(secured cluster.Secured, address string) {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(secured.CA.Cert)
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.SASLHandshake.Int16(), 0)
	for password, isRight := range map[string]bool{"app-secret": true, "wrong": false} {
		login := kgo.SASL(scram.Auth{User: "app", Pass: password}.AsSha512Mechanism())
		conn := client(g.t, address, kgo.DialTLSConfig(config), kgo.MaxVersions(versions), login).SeedBrokers()[0]
		if _, err := kmsg.NewPtrListGroupsRequest().RequestWith(g.ctx, conn); (err == nil) != isRight {
			g.t.Errorf("with the password %s and the old handshake: %v", password, err)
		}
	}
}

// connectAs has no certificate and no SASL for an empty user.
func (g *guestCase) connectAs(secured cluster.Secured, address, user, password string) *kgo.Broker {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(secured.CA.Cert)
	var opts []kgo.Opt
	switch {
	case user == "":
	case secured.Protocol == "SSL":
		id := secured.CA.Issue(user, time.Hour)
		certificate, err := tls.X509KeyPair([]byte(id.CertPEM()), []byte(id.KeyPEM()))
		must.NoError(g.t, err)
		config.Certificates = []tls.Certificate{certificate}
	default:
		opts = append(opts, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
	}
	return client(g.t, address, append(opts, kgo.DialTLSConfig(config))...).SeedBrokers()[0]
}

func (g *guestCase) fetchAsReplica(conn *kgo.Broker, replica int32) (*kmsg.FetchResponse, error) {
	md, err := g.metadata(g.topic)
	must.NoError(g.t, err)
	req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	part.CurrentLeaderEpoch, part.PartitionMaxBytes = md.Topics[0].Partitions[0].LeaderEpoch, 1<<20
	req.ReplicaID, req.ReplicaState.ID, req.MaxWaitMillis = replica, replica, 100
	req.Topics = []kmsg.FetchRequestTopic{{
		Topic: g.topic, TopicID: md.Topics[0].TopicID, Partitions: []kmsg.FetchRequestTopicPartition{part},
	}}
	ctx, cancel := context.WithTimeout(g.ctx, 15*time.Second)
	defer cancel()
	return req.RequestWith(ctx, conn)
}

// TestGuestRights gives the guest a user with only the documented rights, and a file that differs from the running broker.
func TestGuestRights(t *testing.T) {
	tier.Long(t)
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		secured := cluster.Secured{Protocol: "SSL", CA: authtest.NewCA(t)}
		c := startSharedKafka(t, cluster.Options{Version: v, Brokers: 1, Authorizer: true, Secured: secured, Props: map[string]string{
			"ssl.cipher.suites": "TLS_AES_256_GCM_SHA384,TLS_CHACHA20_POLY1305_SHA256", "ssl.keystore.filename": "kafka.jks",
		}})
		// withFile appends to a copy of the broker's file.
		withFile := func(g *guestCase, lines string) {
			own, err := os.ReadFile(c.Node(1).PropsFile())
			must.NoError(g.t, err)
			g.flags = []string{"--broker-config", authtest.File(g.t, string(own)+lines)}
		}
		t.Run("overridden", func(t *testing.T) {
			g := newGuestCase(t, c)
			withFile(g, "ssl.client.auth=none\nauthorizer.class.name=\n")
			g.diverge([]int32{1})
			address := ports.Address(t)
			guest := g.startCopy("--guest-address", address)
			g.requireOnlyBrokersFetch(secured, address)
			g.cutOver(guest)
		})
		limited := "ssl.keystore.location=" + secured.CA.Issue("limited", time.Hour, "127.0.0.1").JKS() + "\n"
		t.Run("missing", func(t *testing.T) {
			g := newGuestCase(t, c)
			g.diverge([]int32{1})
			withFile(g, limited)
			g.allow(kadm.NewACLs().Clusters().Operations(kadm.OpClusterAction, kadm.OpAlter, kadm.OpDescribeConfigs))
			g.awaitExit(g.startGuest("--dry-run"), 1,
				"lacks IdempotentWrite on the cluster, to use up producer ids; Describe on all topics")
			g.awaitExit(g.startGuest("--plan", "3f09ce0f0b0b"), 1, "lacks IdempotentWrite on the cluster")
			g.allow(kadm.NewACLs().Clusters().Operations(kadm.OpIdempotentWrite))
			g.allow(kadm.NewACLs().Topics("*").Operations(kadm.OpDescribe))
			g.awaitExit(g.startGuest("--dry-run"), 1, "lacks DescribeConfigs on "+g.topic)
		})
		t.Run("kept", func(t *testing.T) { // the user cannot describe the transactional id
			g := newGuestCase(t, c, "mirror.transaction.keep.ids=kept")
			withFile(g, limited)
			g.allow(kadm.NewACLs().Clusters().Operations(kadm.OpClusterAction, kadm.OpAlter, kadm.OpDescribeConfigs,
				kadm.OpIdempotentWrite))
			g.allow(kadm.NewACLs().Topics("*").Operations(kadm.OpDescribe, kadm.OpDescribeConfigs))
			g.keptTransaction()
		})
	})
}

// allow grants rights to the user "limited", and waits until the broker has them.
func (g *guestCase) allow(rights *kadm.ACLBuilder) {
	g.t.Helper()
	kafka := g.admin(g.kafka)
	created, err := kafka.CreateACLs(g.ctx, rights.Allow("User:limited").AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral))
	must.NoError(g.t, err)
	eventually(g.t, time.Minute, "the ACLs are in force", func() error {
		listed, err := kafka.DescribeACLs(g.ctx, rights)
		isMissing := func(r kadm.DescribeACLsResult) bool { return len(r.Described) == 0 }
		if err == nil && slices.ContainsFunc(listed, isMissing) {
			err = fmt.Errorf("created %+v, listed %+v", created, listed)
		}
		return err
	})
}
