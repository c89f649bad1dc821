package tokafka

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	mirrors "tidemark/internal/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

// screens is a standby, 80 ms from a source of three brokers. Each broker is behind a relay.
type screens struct {
	t       *testing.T
	here    *node
	brokers []*node
	fronts  []*relay.Relay
}

// withScreens mirrors the topic orders, which has six partitions.
func withScreens(t *testing.T, replicas int16, test func(*testing.T, *screens)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Second) }) // for the data in flight
		s, n, store := &screens{t: t}, &network{listeners: map[string]*listener{}}, newStore(t)
		direct := func(ctx context.Context, to string) (net.Conn, error) {
			return n.dial(ctx, strings.Replace(to, ":920", ":930", 1), 0)
		}
		for _, id := range []string{"1", "2", "3"} {
			advertised, hidden := "127.0.0.1:920"+id, "127.0.0.1:930"+id
			settings := map[string]string{"node.id": id, "advertised.listeners": "PLAINTEXT://" + advertised}
			s.brokers = append(s.brokers, startMember(t, n, hidden, 0, settings, store, direct))
			door, err := n.listen(advertised)
			check(t, err)
			front := relay.StartOn(t, door, func(to string) (net.Conn, error) { return n.dial(context.Background(), to, 0) })
			front.RenameClients()
			front.Point(hidden)
			front.Intercept(quorumResponds(0))
			s.fronts = append(s.fronts, front)
		}
		await(t, "all brokers have registered", func() bool {
			_, registered := s.brokers[0].Image().Broker(3)
			return registered
		})
		_, err := s.brokers[0].admin.CreateTopic(t.Context(), 6, replicas, nil, "orders")
		check(t, err)
		s.brokers[0].produce("orders", "a")
		s.here = startNode(t, n, standbyAddress, 40*time.Millisecond, nil)
		check(t, s.here.Mirrors().Create(t.Context(), mirrorconfig.Spec{Name: mirror, Bootstrap: []string{"127.0.0.1:9201"}}))
		check(t, s.here.Mirrors().Start(t.Context(), mirror))
		awaitScreen(s.here, status.SituationHealthy, "6 partitions")
		time.Sleep(10 * time.Second)
		test(t, s)
	})
}

func screenOf(here *node) status.Status {
	here.t.Helper()
	st, err := here.Mirrors().StatusEverywhere(here.t.Context(), mirror)
	check(here.t, err)
	return st
}

// awaitScreen waits for a state whose headline has a text.
func awaitScreen(here *node, state, happening string) *status.Situation {
	here.t.Helper()
	for began := time.Now(); ; time.Sleep(250 * time.Millisecond) {
		s := screenOf(here).Situation
		if s.State == state && strings.Contains(s.Happening, happening) {
			return s
		}
		if time.Since(began) > 2*time.Minute {
			here.t.Fatalf("want %s with %q, got %+v", state, happening, *s)
		}
	}
}

// keepsScreen fails if the state is another one at any time during a period.
func keepsScreen(here *node, state string, period time.Duration) {
	here.t.Helper()
	for began := time.Now(); time.Since(began) < period; time.Sleep(250 * time.Millisecond) {
		if s := screenOf(here).Situation; s.State != state {
			here.t.Errorf("after %s, want %s, got %+v", time.Since(began), state, *s)
			return
		}
	}
}

// withhold keeps a relay from passing on the requests with these keys, or all, until the result is called.
func withhold(t *testing.T, front *relay.Relay, keys ...kmsg.Key) (release func()) {
	ctx, release := context.WithCancel(t.Context())
	front.Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
		if len(keys) == 0 || slices.Contains(keys, key) {
			<-ctx.Done()
		}
		return quorumResponds(0)(key, decode)
	})
	return release
}

// quorumResponds stands in for KRaft's controllers, because a store in memory has no quorum to describe.
func quorumResponds(code int16) relay.Interceptor {
	return func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
		if key != kmsg.DescribeQuorum {
			return relay.Treatment{}
		}
		request, _ := decode() // it has a version in any case
		return relay.Treatment{Response: &kmsg.DescribeQuorumResponse{Version: request.GetVersion(), ErrorCode: code}}
	}
}

func (s *screens) withholdAll(keys ...kmsg.Key) (release func()) {
	var releases []func()
	for _, front := range s.fronts {
		releases = append(releases, withhold(s.t, front, keys...))
	}
	return func() {
		for _, release := range releases {
			release()
		}
	}
}

func (s *screens) setMinInSync(value string) {
	await(s.t, "a running broker has taken the request", func() bool {
		change := []kadm.AlterConfig{{Name: "min.insync.replicas", Value: &value}}
		_, err := s.brokers[0].admin.AlterTopicConfigs(s.t.Context(), change, "orders")
		return err == nil
	})
}

func wantWords(t *testing.T, text string, words ...string) {
	t.Helper()
	for _, want := range words {
		if !strings.Contains(text, want) {
			t.Errorf("%q lacks %q", text, want)
		}
	}
}

func TestASilentLinkShowsWithinTenSeconds(t *testing.T) {
	withScreens(t, 3, func(t *testing.T, s *screens) {
		heal, began := s.withholdAll(), time.Now()
		got := awaitScreen(s.here, status.SituationSourceDown, "unavailable for")
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("it took %s", took)
		}
		wantWords(t, got.Next, "If only the link to it has failed")
		keepsScreen(s.here, status.SituationSourceDown, 3*time.Minute)
		if since := time.UnixMilli(int64(screenOf(s.here).Situation.Outages[0].Since)); since.Sub(began).Abs() > 3*time.Second {
			t.Errorf("the link failed at %s, and the status says %s", began, since)
		}
		heal()
		awaitScreen(s.here, status.SituationHealthy, "")
	})
}

func TestASilentLinkShowsSoonAfterAReturn(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.beginShortLived()
		p.failOver()
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		awaitScreen(p.here, status.SituationStandbyAgain, "is its standby")
		defer withhold(t, p.front)()
		time.Sleep(10 * time.Second)
		keepsScreen(p.here, status.SituationSourceDown, time.Minute)
	})
}

func TestPartitionsWithoutALeaderArePricedApart(t *testing.T) {
	withScreens(t, 1, func(t *testing.T, s *screens) {
		s.brokers[2].stop()
		early := awaitScreen(s.here, status.SituationSourceDegraded, "2 of 6 partitions have had no leader")
		if early.Level != verdict.Warn || early.Suggested != "" {
			t.Errorf("it may still be a restart: %+v", early)
		}
		keepsScreen(s.here, status.SituationSourceDegraded, 2*time.Minute)
		st := screenOf(s.here)
		if got := st.Situation; got.Level != verdict.Fail || got.Command != "tidemark mirror failover standby" {
			t.Errorf("%+v", got)
		}
		preview := fmt.Sprint(briefing.FailoverPlan(st))
		wantWords(t, preview, "had no leader for 12", "In the 2 partitions that cannot be copied",
			"In the other 4 partitions, a failover loses nothing")
		if strings.Contains(preview, "Fix the") || strings.Contains(preview, "of its own") {
			t.Error(preview)
		}
		outages := mirrors.Readiness(s.here.Mirrors())()[0].Outages
		if len(outages) != 1 || outages[0].Kind != status.OutageNoLeader || outages[0].Partitions != 2 || outages[0].Lasted < 120_000 {
			t.Errorf("the metrics have %+v", outages)
		}

		result, err := s.here.Mirrors().Failover(t.Context(), mirror, nil)
		check(t, err)
		wantWords(t, result.Situation.Risk, "may be missing in 2 partitions. The other 4 partitions have all")
		after := awaitScreen(s.here, status.SituationSourceBack, "Kafka is partly down: 2 of 6 partitions have had no leader")
		wantWords(t, after.Risk, "The 2 partitions that are not counted there yet may have records")
		s.brokers[2].start()
		awaitScreen(s.here, status.SituationSourceBack, "Kafka is available")
	})
}

func TestRejectedWritesShow(t *testing.T) {
	withScreens(t, 3, func(t *testing.T, s *screens) {
		s.setMinInSync("3")
		s.brokers[2].stop()
		got := awaitScreen(s.here, status.SituationSourceDegraded, "6 of 6 partitions have rejected writes")
		wantWords(t, got.Risk, "In the 6 partitions, a failover loses nothing", "acks=1")
		s.setMinInSync("2")
		awaitScreen(s.here, status.SituationHealthy, "")
	})
}

func TestAMissingControllerShows(t *testing.T) {
	withScreens(t, 3, func(t *testing.T, s *screens) {
		defer withhold(t, s.fronts[0], kmsg.DescribeQuorum)() // one broker alone is cut off from the controllers
		keepsScreen(s.here, status.SituationHealthy, time.Minute)
		elect, began := s.withholdAll(kmsg.DescribeQuorum), time.Now()
		awaitScreen(s.here, status.SituationSourceDegraded, "no controller has responded")
		if took := time.Since(began); took > 20*time.Second {
			t.Errorf("it took %s", took)
		}
		elect()
		awaitScreen(s.here, status.SituationHealthy, "")
	})
}

func TestADeniedProbeOfTheControllerIsRareAndNoAlarm(t *testing.T) {
	withScreens(t, 3, func(t *testing.T, s *screens) {
		var denials atomic.Int32
		for _, front := range s.fronts {
			front.Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
				if key == kmsg.DescribeQuorum {
					denials.Add(1)
				}
				return quorumResponds(kerr.ClusterAuthorizationFailed.Code)(key, decode)
			})
		}
		keepsScreen(s.here, status.SituationHealthy, 100*time.Second)
		if n := denials.Load(); n != 2 {
			t.Errorf("%d denials in 100 seconds", n)
		}
	})
}

func TestAnUnresponsiveLeaderShows(t *testing.T) {
	for broker := range 3 {
		t.Run(fmt.Sprint(broker+1), func(t *testing.T) {
			withScreens(t, 3, func(t *testing.T, s *screens) {
				thaw, began := withhold(t, s.fronts[broker]), time.Now()
				headline := fmt.Sprintf("2 of 6 partitions have had no response from the leader (broker %d)", broker+1)
				awaitScreen(s.here, status.SituationSourceDegraded, headline)
				if took := time.Since(began); took > 10*time.Second {
					t.Errorf("it took %s", took)
				}
				keepsScreen(s.here, status.SituationSourceDegraded, 2*time.Minute)
				if got := awaitScreen(s.here, status.SituationSourceDegraded, headline); strings.Contains(got.Next, "of its own") {
					t.Errorf("%+v", got)
				}
				thaw()
				awaitScreen(s.here, status.SituationHealthy, "")
			})
		})
	}
}

func TestARollingRestartOfTheSourceRaisesNoAlarm(t *testing.T) {
	withScreens(t, 3, func(_ *testing.T, s *screens) {
		s.setMinInSync("2")
		for _, b := range s.brokers {
			b.stop()
			keepsScreen(s.here, status.SituationHealthy, 30*time.Second)
			b.start()
			keepsScreen(s.here, status.SituationHealthy, 20*time.Second)
		}
	})
}

func TestTheAdviceEndsASplitBrain(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.kafka.produce("orders", "a")
		p.startMirror("orders")
		p.failOver()
		for range 2 { // a write after the end begins another one
			time.Sleep(time.Second)
			p.kafka.produce("orders", "stray")
			awaitScreen(p.here, status.SituationSplitBrain, "")
			for range 3 {
				p.kafka.produce("orders", "stray")
				keepsScreen(p.here, status.SituationSplitBrain, 20*time.Second)
			}
			time.Sleep(25 * time.Second)
			st := screenOf(p.here)
			if st.Situation.State != status.SituationSourceBack || strings.Contains(fmt.Sprint(st.Situation, st.Partitions), "diverg") {
				t.Fatalf("45 seconds after the last write: %+v", st.Situation)
			}
			wantWords(t, st.Situation.Next, "Preview the return")
			wantWords(t, st.Situation.Risk, "accepted writes after the failover, but none for")
		}
		p.preview(status.ReturnRequest{})
		wantWords(t, screenOf(p.here).Situation.Next, "Continue with the commands that the preview printed")
		p.startReturn(status.ReturnRequest{Append: []string{"orders"}})
		p.awaitEnd(meta.ReturnDone, "")
		awaitScreen(p.here, status.SituationStandbyAgain, "")
	})
}

func TestASplitBrainEndsWhenKafkaIsStopped(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.beginShortLived()
		p.failOver()
		time.Sleep(time.Second)
		p.kafka.produce("orders", "stray")
		awaitScreen(p.here, status.SituationSplitBrain, "")
		p.kafka.stop()
		wantWords(t, awaitScreen(p.here, status.SituationFailedOver, "").Risk, "may still do so")
		p.kafka.start()
	})
}

func TestAFrozenBrokerDoesNotHideASplitBrain(t *testing.T) {
	for broker := range 3 {
		t.Run(fmt.Sprint(broker+1), func(t *testing.T) {
			withScreens(t, 3, func(t *testing.T, s *screens) {
				defer withhold(t, s.fronts[broker])()
				awaitScreen(s.here, status.SituationSourceDegraded, "no response from the leader")
				_, err := s.here.Mirrors().Failover(t.Context(), mirror, nil)
				check(t, err)
				awaitScreen(s.here, status.SituationSourceBack, "Kafka is partly down")
				for partition := range int32(6) {
					stray := &kgo.Record{Topic: "orders", Partition: partition, Value: []byte("stray")}
					check(t, s.brokers[0].client.ProduceSync(t.Context(), stray).FirstErr())
				}
				awaitScreen(s.here, status.SituationSplitBrain, "writes to 4 partitions")
			})
		})
	}
}

func TestTheRemovalOfAFrozenBrokerIsNoProblemOfTheStandby(t *testing.T) {
	withScreens(t, 3, func(t *testing.T, s *screens) {
		defer withhold(t, s.fronts[2])()
		time.Sleep(45 * time.Second) // the groups' offsets are now older than the RPO
		s.brokers[2].stop()
		for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(250 * time.Millisecond) {
			if got := screenOf(s.here).Situation; got.State == status.SituationNotReady {
				t.Fatalf("after %s: %+v", time.Since(began), *got)
			}
		}
		awaitScreen(s.here, status.SituationHealthy, "")
	})
}

func TestASilentNodeLeavesItsShareOfTheStatusUnknown(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		p.failOver()
		p.network.silence(t, p.others[0].KafkaAddr())
		st := screenOf(p.here)
		for _, item := range st.Readiness {
			if item.Level == verdict.Pass && (item.Area == verdict.Replication || item.Area == verdict.Disk) {
				t.Errorf("%+v", item)
			}
		}
		if clients := st.Situation.Primary; clients.SilentNodes != 1 {
			t.Errorf("%+v", clients)
		}
	})
}
