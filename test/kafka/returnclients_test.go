//go:build kafka

package kafka_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/must"
)

// keepReading polls until the test ends. It returns the latest record or marker of partition 0.
func (r returnCase) keepReading(topic string, opts ...kgo.Opt) *atomic.Pointer[kgo.Record] {
	ctx, cancel := context.WithCancel(r.ctx) // also ends a join that the standby keeps rejecting
	cl := client(r.t, r.here, append(opts, kgo.WithContext(ctx), kgo.ConsumeTopics(topic), kgo.KeepControlRecords(), kgo.FetchMaxWait(200*time.Millisecond))...)
	var last atomic.Pointer[kgo.Record]
	var reading sync.WaitGroup
	reading.Go(func() {
		for ctx.Err() == nil {
			for rec := range cl.PollFetches(ctx).RecordsAll() {
				if rec.Partition == 0 {
					last.Store(rec)
				}
			}
		}
	})
	r.t.Cleanup(func() { cancel(); reading.Wait() })
	return &last
}

// abandonMemberships leaves members at Kafka as a crash does, with long sessions.
func (r returnCase) abandonMemberships(topic, classic, consumer string) {
	cl := client(r.t, r.kafka)
	eventually(r.t, time.Minute, "a classic member", func() error {
		join := &kmsg.JoinGroupRequest{Group: classic, SessionTimeoutMillis: 600_000, RebalanceTimeoutMillis: 600_000, InstanceID: new("crashed"), ProtocolType: "consumer",
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: (&kmsg.ConsumerMemberMetadata{Topics: []string{topic}}).AppendTo(nil)}}}
		joined, err := join.RequestWith(r.ctx, cl)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(joined.ErrorCode)
	})
	join := &kmsg.ConsumerGroupHeartbeatRequest{Group: consumer, MemberID: "AAAAAAAAAAAAAAAAAAAAAg", InstanceID: new("crashed"), RebalanceTimeoutMillis: 600_000,
		SubscribedTopicNames: []string{topic}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
	if joined, err := join.RequestWith(r.ctx, cl); err != nil || joined.ErrorCode != 0 {
		r.t.Logf("this Kafka has no groups of KIP-848: %v, %+v", err, joined)
	}
}

// moved returns while consumers of each kind are running here, and Kafka still lists old members.
func (r returnCase) moved() {
	topic := r.seed(r.kafka, ".orders")
	r.failOver(topic)
	r.write(r.here, topic, 0, 5, "here")
	r.abandonMemberships(topic, "classic", "consumer")
	r.commit(r.here, "classic", topic, 0)
	r.commit(r.here, "consumer", topic, 0)
	alone := r.keepReading(topic)
	r.keepReading(topic, kgo.ConsumerGroup("classic"), kgo.AutoCommitInterval(100*time.Millisecond))
	r.keepReading(topic, kgo.ConsumerGroup("consumer"), kgo.AutoCommitInterval(100*time.Millisecond), kgo.ServerSideBalancer())
	transactional := client(r.t, r.here, kgo.ClientID("billing\x1b[2J"), kgo.TransactionalID("billing"))
	_, _, err := transactional.ProducerID(r.ctx)
	must.NoError(r.t, err)
	eventually(r.t, time.Minute, "the consumers have caught up", func() error {
		groups, err := r.admin(r.here).Lag(r.ctx, "classic")
		if rec := alone.Load(); err == nil && (rec == nil || rec.Offset < 14 || rec.LeaderEpoch < 16 || groups["classic"].Lag.Total() > 0) {
			err = fmt.Errorf("%+v, %+v", rec, groups)
		}
		return err
	})

	args := []string{r.as("admin"), "--move-clients"}
	r.goBack(1, "Kafka still has the members of classic", r.as("admin"), "--dry-run")
	var plan status.ReturnPlan
	must.NoError(r.t, json.Unmarshal([]byte(r.expect(0, "REMOVES the members",
		append([]string{"mirror", "return", "standby", "--dry-run", "-o", "json"}, args...)...)), &plan))
	if want := (status.ClientRestart{ClientID: "billing\x1b[2J", Host: "127.0.0.1", Software: "kgo", Reason: "TRANSACTIONAL"}); !slices.Equal(plan.Restarts, []status.ClientRestart{want}) {
		r.t.Errorf("restarts: %+v", plan.Restarts)
	}
	r.goBack(0, "caught up", append(args, "--copy-only")...)
	if end, _ := r.ends(r.here, topic).Lookup(topic, 0); end.Offset != 15 || end.LeaderEpoch < 16 {
		r.t.Errorf("--copy-only has affected clients: %+v", end)
	}
	r.goBack(1, "its clients have not left this cluster", r.as("admin")) // nothing moves the addresses
	r.expect(0, "These clients still use this cluster, which rejects their writes: kgo at 127.0.0.1", "mirror", "return", "standby", "--status")
	if st, err := r.api.Status(r.ctx, "standby"); err != nil || !strings.Contains(st.Situation.Happening, "clients have not left") {
		r.t.Errorf("the overview shows %+v, %v", st.Situation, err)
	}

	if end, _ := r.ends(r.kafka, topic).Lookup(topic, 0); end.Offset != 15 {
		r.t.Errorf("a topic without transactions has got a marker: %+v", end)
	}
	if got := r.read(r.kafka, topic)[topic+"-0 committed"]; len(got) != 15 {
		r.t.Errorf("Kafka has %d records", len(got))
	}
	groups, err := r.admin(r.kafka).ListGroups(r.ctx)
	must.NoError(r.t, err)
	for _, name := range []string{"classic", "consumer"} {
		offsets, err := r.admin(r.kafka).FetchOffsets(r.ctx, name)
		if o, _ := offsets.Lookup(topic, 0); err != nil || o.At < 15 || o.LeaderEpoch != -1 || groups[name].State != "Empty" {
			r.t.Errorf("group %s at Kafka: %+v, %+v, %v", name, groups[name], o, err)
		}
	}
	r.write(r.kafka, topic, 0, 1, "afterwards")
	r.awaitStandby(r.kafka, topic)
	r.mirror("verify")
	if rec := alone.Load(); rec.Offset != 14 {
		r.t.Errorf("the standby has served a consumer that is on its way to Kafka: %+v", rec)
	}
}
