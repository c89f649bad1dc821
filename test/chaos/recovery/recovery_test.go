//go:build chaos && linux

// Package recovery_test drops the packets of a mirroring cluster for a minute, and limits the time that it then needs.
package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/operator/console"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/tier"
	"tidemark/test/chaos/links"
	"tidemark/test/chaos/nodes"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

const (
	// outage ends 40 seconds before TCP's next retransmission.
	outage = time.Minute
	// limit is the time from the end of an outage until all replicas are in sync and a metadata write succeeds.
	limit = 10 * time.Second
	// sourceLimit is the time until the mirror has caught up. A connection to the source has its request timeout.
	sourceLimit = 45 * time.Second
	setUpLimit  = 2 * time.Minute
	source      = 4
	partitions  = 6
)

// way is a direction between two places.
type way struct{ from, to int }

func both(a, b int) []way { return []way{{a, b}, {b, a}} }

func TestRecoveryAfterAMinuteOfSilence(t *testing.T) {
	third, all := append(both(3, 1), both(3, 2)...), append(append(both(3, 1), both(3, 2)...), both(1, 2)...)
	quorum := links.Way{CutOther: true}
	for name, c := range map[string]struct {
		ways []way
		drop links.Way
	}{
		"one node":                         {third, links.Cut},
		"one node - incoming packets":      {[]way{{1, 3}, {2, 3}}, links.Cut},
		"one node - outgoing packets":      {[]way{{3, 1}, {3, 2}}, links.Cut},
		"one node - the quorum's traffic":  {third, quorum},
		"all nodes":                        {all, links.Cut},
		"all nodes - the quorum's traffic": {all, quorum},
		"the source":                       {append(append(both(1, source), both(2, source)...), both(3, source)...), links.Cut},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			for _, w := range c.ways {
				s.net.Set(w.from, w.to, c.drop)
			}
			for end := time.Now().Add(outage); time.Now().Before(end); time.Sleep(time.Second) {
				s.write(s.source)
			}
			s.net.Heal()
			healed := time.Now()
			await.NoErrorEvery(t, 200*time.Millisecond, setUpLimit, "the cluster is whole", s.whole)
			whole := time.Since(healed)
			await.NoErrorEvery(t, 200*time.Millisecond, setUpLimit, "the mirror has caught up", s.caughtUp)
			caughtUp := time.Since(healed)
			t.Logf("whole after %s, and caught up after %s", whole.Round(time.Millisecond), caughtUp.Round(time.Millisecond))
			if whole > limit || caughtUp > sourceLimit {
				t.Errorf("want at most %s and %s", limit, sourceLimit)
			}
			_, err := s.api().FailoverOf(t.Context(), "m", console.FailoverRequest{})
			must.NoError(t, err, s.caughtUp())
			s.write(s.standby)
		})
	}
}

// site is a standby of three nodes, and its source.
type site struct {
	t               *testing.T
	net             links.Network
	nodes           []*nodes.Node
	source, standby *kgo.Client
	rounds          int64
}

func start(t *testing.T) *site {
	s := &site{t: t, net: nodes.Network(t, source, false)}
	if !s.net.CanCutOther() {
		tier.NotPermitted(t, "dropping packets needs network namespaces")
	}
	root := t.TempDir()
	for id := 1; id <= source; id++ {
		join := ""
		if id > 1 && id < source {
			join = s.nodes[0].HTTP
		}
		n := nodes.New(t, root, id, s.net, join, "metadata.plaintext=true", "mirror.replication.factor=3", "offsets.topic.num.partitions=3")
		n.OwnEnd = func(n *nodes.Node, _ error) { t.Errorf("node %d has exited: %s", n.ID, n.LastLine()) }
		n.StartReady()
		s.nodes = append(s.nodes, n)
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("node %d:\n%s", id, n.LogEnd(8000))
			}
		})
	}
	connect := func(n *nodes.Node) *kgo.Client {
		return kclient.New(t, n.Addr, kgo.Dialer(s.net.Dial), kclient.Partitioned(), kgo.MetadataMinAge(100*time.Millisecond))
	}
	s.standby, s.source = connect(s.nodes[0]), connect(s.nodes[source-1])
	_, err := kadm.NewClient(s.source).CreateTopic(t.Context(), partitions, 1, nil, "orders")
	must.NoError(t, err)
	s.write(s.source)
	_, err = s.api().Create(t.Context(), mirrorconfig.Spec{Name: "m", Bootstrap: []string{s.nodes[source-1].Addr}})
	must.NoError(t, err)
	_, err = s.api().Verb(t.Context(), "m", "start")
	must.NoError(t, err)
	await.NoErrorEvery(t, 200*time.Millisecond, setUpLimit, "the standby is ready", func() error {
		return errors.Join(s.whole(), s.caughtUp())
	})
	return s
}

func (s *site) api() *console.Client {
	cl, err := console.NewClient("http://"+s.nodes[0].HTTP, console.Credentials{})
	must.NoError(s.t, err)
	return cl.Over(s.nodes[0].HTTPClient)
}

// write adds a record to each partition.
func (s *site) write(to *kgo.Client) {
	ctx, cancel := context.WithTimeout(s.t.Context(), setUpLimit)
	defer cancel()
	var records []*kgo.Record
	for p := range int32(partitions) {
		records = append(records, &kgo.Record{Topic: "orders", Partition: p})
	}
	must.NoError(s.t, to.ProduceSync(ctx, records...).FirstErr())
	s.rounds++
}

// whole first writes to the metadata store, so that the ISRs are not those from before the outage.
func (s *site) whole() error {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
	defer cancel()
	admin := kadm.NewClient(s.standby)
	change := []kadm.AlterConfig{{Name: "max.connections", Value: new(fmt.Sprint(1000 + time.Now().UnixMilli()%1_000_000))}}
	changed, err := admin.AlterBrokerConfigs(ctx, change)
	if err != nil || changed[0].Err != nil {
		return fmt.Errorf("the metadata write fails: %v, %v", err, changed)
	}
	for _, n := range s.nodes {
		err = errors.Join(err, n.Probe("/insyncz"), n.Probe("/stopz"))
	}
	if err != nil {
		return err
	}
	topics, err := admin.ListTopics(ctx, "orders")
	if err != nil || len(topics["orders"].Partitions) != partitions {
		return fmt.Errorf("the topic is not listed: %v", err)
	}
	for _, p := range topics["orders"].Partitions {
		if len(p.ISR) != 3 || p.Leader < 0 {
			return fmt.Errorf("partition %d has leader %d and ISR %v", p.Partition, p.Leader, p.ISR)
		}
	}
	return nil
}

func (s *site) caughtUp() error {
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
	defer cancel()
	ends, err := kadm.NewClient(s.standby).ListEndOffsets(ctx, "orders")
	for p := range int32(partitions) {
		if end, _ := ends.Lookup("orders", p); end.Offset != s.rounds {
			return fmt.Errorf("partition %d ends at %d, want %d: %v", p, end.Offset, s.rounds, err)
		}
	}
	return nil
}
