package tokafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/following"
	"tidemark/internal/storage/vault"
	"tidemark/test/fixture/relay"
)

func (b *node) setTopicConfig(topic, key, value string) {
	b.t.Helper()
	b.alterTopic(topic, kadm.AlterConfig{Name: key, Value: &value})
}

// addPartition adds one, and writes a record to it.
func (b *node) addPartition(topic string) (partition int32) {
	b.t.Helper()
	_, err := b.admin.CreatePartitions(b.t.Context(), 1, topic)
	check(b.t, err)
	t, _ := b.Image().TopicByName(topic)
	b.client.PurgeTopicsFromClient(topic)
	record := &kgo.Record{Topic: topic, Partition: t.Record.Partitions - 1, Key: []byte("k"), Value: []byte("v")}
	check(b.t, b.client.ProduceSync(b.t.Context(), record).FirstErr())
	return record.Partition
}

func (b *node) wantEnd(topic string, partition int32, want int64) {
	b.t.Helper()
	ends, err := b.admin.ListEndOffsets(b.t.Context(), topic)
	check(b.t, err)
	if got, found := ends.Lookup(topic, partition); !found || got.Offset != want {
		b.t.Errorf("%s-%d ends at %d (found: %t), want %d", topic, partition, got.Offset, found, want)
	}
}

// copyOnly starts or resumes a return, and waits until it has nothing left to copy.
func (p *pair) copyOnly(r status.ReturnRequest) {
	p.t.Helper()
	r.CopyOnly = true
	p.startReturn(r)
	p.awaitCaughtUp()
}

func (p *pair) awaitCaughtUp() {
	p.t.Helper()
	await(p.t, "the copy has caught up", func() bool {
		st, err := p.here.Mirrors().Returns().Status(p.t.Context(), mirror)
		if st.Halted != "" {
			p.t.Fatalf("the return has halted: %s", st.Halted)
		}
		return err == nil && st.CaughtUp
	})
}

func (p *pair) stayWithOrders(settings map[string]string) {
	p.kafka.createTopic("orders", 1, settings)
	p.kafka.produce("orders", "a", "b")
	p.kafka.commit("readers", "orders", 1)
	p.startMirror("orders")
	p.failOver()
	p.here.produce("orders", "c")
}

func TestATopicThatIsCreatedInEachPhaseIsReturned(t *testing.T) {
	eachPhase(t, beforeCutover[:4], func(_ *testing.T, p *pair, phase meta.ReturnPhase) {
		p.stayWithAllModes()
		wait := p.loseKafkaIn(phase)
		p.startReturn(allModes)
		wait()
		p.here.createTopic("new", 1, compacted)
		p.here.produce("new", "x", "y")
		p.here.commit("readers", "new", 1)
		grown := p.here.addPartition("continued")
		p.endFaults()
		p.wantReturned()
		p.kafka.wantRecords("new", "x", "y")
		p.kafka.wantOffset("readers", "new", 1)
		p.wantSettings("new", compacted)
		p.kafka.wantEnd("continued", grown, 1)
		p.awaitMirrored("new")
	})
}

func TestSettingsAndPartitionsFollowInEveryMode(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.stayWithAllModes()
		p.copyOnly(allModes)
		grown := map[string]int32{}
		for _, topic := range []string{"continued", "appended", "rebuilt", "created"} {
			p.here.setTopicConfig(topic, "retention.ms", year)
			grown[topic] = p.here.addPartition(topic)
		}
		p.startReturn(allModes)
		p.awaitEnd(meta.ReturnDone, "")
		for topic, partition := range grown {
			p.kafka.wantEnd(topic, partition, 1)
			if got := p.kafka.settingsOf(topic)["retention.ms"]; got != year {
				t.Errorf("%s has retention.ms=%s at Kafka", topic, got)
			}
		}
		p.wantSettings("rebuilt", map[string]string{"retention.ms": year})
		p.wantSettings("created", map[string]string{"retention.ms": year})
		p.kafka.wantRecords("appended", "a", "b", "tail", "c", "d")
		p.kafka.wantRecords("rebuilt", "a", "b", "c", "d")
	})
}

func TestALargerBatchFollowsItsSetting(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithOrders(map[string]string{"max.message.bytes": "1000"})
		p.copyOnly(status.ReturnRequest{})
		p.here.setTopicConfig("orders", "max.message.bytes", "9000")
		large := strings.Repeat("x", 2000)
		p.here.produce("orders", large)
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "a", "b", "c", large)
		p.wantSettings("orders", map[string]string{"max.message.bytes": "9000"})
	})
}

func TestADefaultThatChangesDuringTheCopyBecomesKafkas(t *testing.T) {
	inBubble(t, layout{}, func(_ *testing.T, p *pair) {
		p.stayWithADefault(day)
		p.copyOnly(status.ReturnRequest{})
		p.here.setDefault("log.retention.ms", year)
		p.startReturn(status.ReturnRequest{})
		p.wantRetention(year, "")
	})
}

func TestATopicThatIsDeletedInEachPhaseGoesAtKafka(t *testing.T) {
	eachPhase(t, beforeCutover[:4], func(t *testing.T, p *pair, phase meta.ReturnPhase) {
		p.stayWithAllModes()
		wait := p.loseKafkaIn(phase)
		p.startReturn(allModes)
		wait()
		for _, topic := range []string{"continued", "rebuilt", "created"} {
			p.here.deleteTopic(topic)
		}
		p.endFaults()
		p.awaitEnd(meta.ReturnDone, "")
		for _, topic := range []string{"continued", "rebuilt", "created"} {
			if p.kafka.hasTopic(topic) {
				t.Errorf("Kafka keeps %s", topic)
			}
		}
		p.kafka.wantRecords("appended", "a", "b", "tail", "c", "d")
	})
}

func TestTheOnlyTopicIsDeletedDuringTheCopy(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithOrders(nil)
		p.copyOnly(status.ReturnRequest{})
		p.here.deleteTopic("orders")
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		if p.kafka.hasTopic("orders") {
			t.Error("Kafka keeps the deleted topic")
		}
		p.wantNothingOwed()
	})
}

func TestATopicThatIsRecreatedDuringTheCopyIsRebuilt(t *testing.T) {
	inBubble(t, layout{}, func(_ *testing.T, p *pair) {
		p.stayWithOrders(nil)
		p.copyOnly(status.ReturnRequest{})
		p.here.deleteTopic("orders")
		p.here.createTopic("orders", 1, week)
		p.here.produce("orders", "new")
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "new")
		p.kafka.wantOffset("readers", "orders", -1)
		p.wantSettings("orders", week)
		p.awaitMirrored("orders")
	})
}

func TestAGroupThatIsDeletedDuringTheCopyGoesAtKafka(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithOrders(nil)
		deleteGroup := func() {
			_, err := p.here.admin.DeleteGroup(t.Context(), "readers")
			check(t, err)
		}
		deleteGroup() // the stay lists it from now on
		p.here.commit("readers", "orders", 2)
		p.copyOnly(status.ReturnRequest{})
		deleteGroup()
		p.here.setGroupConfig("workers", "share.auto.offset.reset", "earliest")
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantOffset("readers", "orders", -1)
		if got := p.kafka.Image().ConfigsOf(meta.Entity{Group: "workers"}); got["share.auto.offset.reset"] != "earliest" {
			t.Errorf("the group has %v at Kafka", got)
		}
	})
}

func TestRecordsThatAreDeletedDuringTheCopyGoAtKafka(t *testing.T) {
	t.Parallel()
	for below, want := range map[int64][]string{1: {"b", "c", "d", "e"}, 3: {"d", "e"}, -1: {"e"}} {
		t.Run(fmt.Sprint("below ", below), func(t *testing.T) {
			inBubble(t, layout{delay: 40 * time.Millisecond}, func(t *testing.T, p *pair) {
				p.stayWithAllModes()
				p.copyOnly(allModes)
				for _, topic := range []string{"rebuilt", "created"} {
					p.here.deleteRecords(topic, below)
					p.here.produce(topic, "e")
				}
				p.restartStandby() // the verification begins again, without the deleted records
				p.startReturn(allModes)
				p.awaitEnd(meta.ReturnDone, "")
				for _, topic := range []string{"rebuilt", "created"} {
					p.kafka.wantRecords(topic, want...)
				}
			})
		})
	}
}

func TestADeletionOfRecordsWaitsForTheCopyAndSavesKafkasOwn(t *testing.T) {
	inBubble(t, layout{delay: 40 * time.Millisecond}, func(t *testing.T, p *pair) {
		p.stayWithOrders(nil)
		p.copyOnly(status.ReturnRequest{})
		p.here.produce("orders", "d")
		p.here.deleteRecords("orders", -1)
		p.kafka.wantRecords("orders", "a", "b", "c", "d")
		p.here.produce("orders", "e")
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "e")
		entries, err := p.here.Vault().List()
		check(t, err)
		if !slices.ContainsFunc(entries, func(e vault.Entry) bool { return e.From == 0 && e.Records == 2 }) {
			t.Errorf("the vault lacks the records that Kafka had: %+v", entries)
		}
		p.awaitMirrored("orders")
		p.here.wantRecords("orders", "e")
	})
}

func TestADeletionOfRecordsWaitsForNoOtherPartition(t *testing.T) {
	t.Parallel()
	for below, want := range map[int64][]string{1: {"1", "2"}, -1: {"2"}} {
		t.Run(fmt.Sprint("below ", below), func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.stayWithHuge(1)
				p.front.Intercept(slowHuge(p.kafka, nil))
				p.startReturn(status.ReturnRequest{})
				p.awaitHugeBegun()
				p.here.deleteRecords("orders", below)
				p.wantAhead("orders", 2, "huge")
				p.here.produce("orders", "2")
				p.wantAllCopied(want...)
			})
		})
	}
}

func TestADeletionOfRecordsDropsNoAppendedTail(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.beginAppendOfTheLastRelease() // a renumbered topic rejects the request
		p.here.produce("orders", "deleted", "new")
		p.here.deleteRecords("orders", 2)
		p.startReturn(status.ReturnRequest{})
		wantText(t, []string{p.awaitEnd(meta.ReturnVerifying, meta.HaltChange).Halted}, "--accept erased-records:orders")
		p.startReturn(status.ReturnRequest{Accept: []string{"erased-records:orders"}})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "b", "c", "deleted", "new")
	})
}

func TestANewTopicThatNeedsAChoiceHaltsUntilItIsMade(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithOrders(nil)
		p.copyOnly(status.ReturnRequest{})
		p.kafka.createTopic("new", 1, nil)
		p.kafka.produce("new", "theirs")
		p.here.createTopic("new", 1, nil)
		p.here.produce("new", "ours")
		p.startReturn(status.ReturnRequest{})
		wantText(t, []string{p.awaitEnd(meta.ReturnVerifying, meta.HaltChange).Halted}, "Choose --append or --rebuild")
		p.here.produce("orders", "d")
		p.startReturn(status.ReturnRequest{Append: []string{"new"}})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("new", "theirs", "ours")
		p.wantLeft("new")
		p.kafka.wantRecords("orders", "a", "b", "c", "d")
	})
}

func TestAnAbortUndoesTheAmendments(t *testing.T) {
	t.Parallel()
	for _, isPrepared := range []bool{true, false} {
		t.Run(fmt.Sprint("prepared=", isPrepared), func(t *testing.T) {
			inBubble(t, layout{kafka: withAuthorizer, here: withAuthorizer}, func(t *testing.T, p *pair) {
				p.stayWithOrders(week)
				p.copyOnly(status.ReturnRequest{Accept: []string{"lockout"}})
				var lost atomic.Bool
				p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
					if key == kmsg.CreateACLs && !isPrepared && !lost.Load() { // the topics have their settings by now
						return relay.Treatment{LoseResponse: func() { lost.Store(true) }}
					}
					return relay.Treatment{Drop: lost.Load()}
				})
				p.here.setTopicConfig("orders", "cleanup.policy", "compact,delete")
				p.here.createTopic("new", 1, compacted)
				p.here.produce("new", "x")
				p.here.grant("alice")
				await(t, "Kafka has the amendment", func() bool {
					return p.kafka.hasGrant("alice") && p.kafka.hasTopic("new") && (lost.Load() || p.operation().HasPrepared("new"))
				})
				check(t, p.abortReturn(false))
				p.endFaults()
				p.awaitEnd(meta.ReturnAborted, "")
				p.wantSettings("orders", week)
				p.wantSettings("new", compacted)
				if p.kafka.hasGrant("alice") {
					t.Error("Kafka keeps the ACL")
				}
				p.startReturn(status.ReturnRequest{Accept: []string{"lockout"}})
				p.awaitEnd(meta.ReturnDone, "")
				p.kafka.wantRecords("new", "x")
			})
		})
	}
}

func TestAnAmendmentReadsNoCopiedRecordAgain(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithOrders(nil)
		p.copyOnly(status.ReturnRequest{})
		reread := p.watchReads("orders", 3)
		p.here.createTopic("new", 1, nil)
		p.here.produce("new", "x")
		p.here.setTopicConfig("orders", "retention.ms", year)
		await(t, "the new topic is copied", func() bool {
			_, end := p.kafka.bounds("new")
			return end == 1 && p.kafka.settingsOf("orders")["retention.ms"] != ""
		})
		p.awaitCaughtUp()
		if reread.Load() {
			t.Error("the return has verified orders again")
		}
	})
}

// Each topic whose creation is acknowledged must be at Kafka, however the requests interleave with the cutover.
func TestConstantChangesNeitherDelayTheCutoverNorGetLost(t *testing.T) {
	t.Parallel()
	for _, moves := range []bool{false, true} {
		t.Run(fmt.Sprint("moves=", moves), func(t *testing.T) {
			inBubble(t, layout{delay: 40 * time.Millisecond}, func(t *testing.T, p *pair) {
				p.stayWithOrders(nil)
				p.startReturn(status.ReturnRequest{MoveClients: moves})
				var created []string
				var creator sync.WaitGroup
				creator.Go(func() {
					for n := 0; !p.operation().Committed() && p.operation().Halted == "" && n < 100; n++ {
						name := fmt.Sprint("topic", n)
						if _, err := p.here.admin.CreateTopic(t.Context(), 1, 1, nil, name); err == nil {
							created = append(created, name)
						}
						time.Sleep(700 * time.Millisecond) // shorter than any amendment
					}
				})
				p.awaitEnd(meta.ReturnDone, "")
				creator.Wait()
				if len(created) == 0 || len(created) > 50 {
					t.Errorf("%d topics were created before the cutover", len(created))
				}
				for _, name := range created {
					if !p.kafka.hasTopic(name) {
						t.Errorf("Kafka lacks %s", name)
					}
				}
			})
		})
	}
}

// adminChanges has a request of each kind that a return carries.
var adminChanges = map[string]func(context.Context, *node) error{
	"create a topic": func(ctx context.Context, b *node) error {
		request := kmsg.NewPtrCreateTopicsRequest()
		request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "new", NumPartitions: 1, ReplicationFactor: 1}}
		r, err := request.RequestWith(ctx, b.connection())
		return errorOf(err, func() int16 { return r.Topics[0].ErrorCode })
	},
	"delete a topic": func(ctx context.Context, b *node) error {
		request := &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("spare")}}, TimeoutMillis: 60_000}
		r, err := request.RequestWith(ctx, b.connection())
		return errorOf(err, func() int16 { return r.Topics[0].ErrorCode })
	},
	"add a partition": func(ctx context.Context, b *node) error {
		request := kmsg.NewPtrCreatePartitionsRequest()
		request.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "orders", Count: 2}}
		r, err := request.RequestWith(ctx, b.connection())
		return errorOf(err, func() int16 { return r.Topics[0].ErrorCode })
	},
	"set a topic's config": alterConfig(kmsg.ConfigResourceTypeTopic, "orders", "retention.ms", year),
	"set a default":        alterConfig(kmsg.ConfigResourceTypeBroker, "", "log.retention.ms", year),
	"set a group's config": alterConfig(kmsg.ConfigResourceTypeGroupConfig, "workers", "share.auto.offset.reset", "earliest"),
	"delete a group": func(ctx context.Context, b *node) error {
		r, err := (&kmsg.DeleteGroupsRequest{Groups: []string{"readers"}}).RequestWith(ctx, b.connection())
		return errorOf(err, func() int16 { return r.Groups[0].ErrorCode })
	},
	"add an ACL": func(ctx context.Context, b *node) error {
		r, err := grantRequest("alice").RequestWith(ctx, b.connection())
		return errorOf(err, func() int16 { return r.Results[0].ErrorCode })
	},
	"set a quota": func(ctx context.Context, b *node) error {
		r, err := quotaRequest("alice", 1000).RequestWith(ctx, b.connection())
		return errorOf(err, func() int16 { return r.Entries[0].ErrorCode })
	},
	"set a password": func(ctx context.Context, b *node) error {
		request := &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			{Name: "alice", Mechanism: 1, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: make([]byte, 32)},
		}}
		r, err := request.RequestWith(ctx, b.connection())
		return errorOf(err, func() int16 { return r.Results[0].ErrorCode })
	},
}

func alterConfig(kind kmsg.ConfigResourceType, name, key, value string) func(context.Context, *node) error {
	return func(ctx context.Context, b *node) error {
		request := &kmsg.IncrementalAlterConfigsRequest{Resources: []alteredResource{
			{ResourceType: kind, ResourceName: name, Configs: []alteredConfig{{Name: key, Value: &value}}},
		}}
		r, err := request.RequestWith(ctx, b.connection())
		return errorOf(err, func() int16 { return r.Resources[0].ErrorCode })
	}
}

func errorOf(err error, code func() int16) error {
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(code())
}

// connection is one of its own to the node, on which no request is repeated.
func (b *node) connection() kmsg.Requestor {
	client, err := kgo.NewClient(append(b.client.Opts(), kgo.RequestTimeoutOverhead(time.Minute))...)
	check(b.t, err)
	b.t.Cleanup(client.Close)
	return client.SeedBrokers()[0]
}

func TestChangesWaitDuringThePause(t *testing.T) {
	t.Parallel()
	for _, isAborted := range []bool{false, true} {
		t.Run(fmt.Sprint("aborted=", isAborted), func(t *testing.T) {
			inBubble(t, layout{here: withAuthorizer}, func(t *testing.T, p *pair) {
				p.stayWithOrders(nil)
				p.here.createTopic("spare", 1, nil)
				wait := p.loseKafkaIn(meta.ReturnDraining)
				p.startReturn(status.ReturnRequest{MoveClients: true})
				wait()
				var requests sync.WaitGroup
				var hasEnded atomic.Bool
				for name, change := range adminChanges {
					requests.Go(func() {
						err := change(t.Context(), p.here)
						isSentOn := errors.Is(err, kerr.NotController) || errors.Is(err, kerr.NotCoordinator)
						if !hasEnded.Load() || isAborted && err != nil || !isAborted && !isSentOn {
							t.Errorf("%s: %v, after the pause: %t", name, err, hasEnded.Load())
						}
					})
				}
				p.here.wantNoTopicOnDemand("automatic")
				time.Sleep(5 * time.Second) // the pause, in virtual time
				hasEnded.Store(true)
				if isAborted {
					check(t, p.abortReturn(false))
				}
				p.endFaults()
				requests.Wait()
				if isAborted {
					return
				}
				p.awaitEnd(meta.ReturnDone, "")
				p.here.wantNoTopicOnDemand("automatic")
				for _, name := range []string{"add an ACL", "set a password"} {
					if err := adminChanges[name](t.Context(), p.here); !errors.Is(err, kerr.NotController) {
						t.Errorf("a client can %s before the clients have moved: %v", name, err)
					}
				}
				key := make([]byte, 32)
				check(t, p.here.SetCredentials(t.Context(), []meta.ScramRecord{ // no mirror can copy it, so it is imported
					{User: "bob", Mechanism: meta.ScramSHA256, Salt: key, StoredKey: key, ServerKey: key, Iterations: 4096},
				}))
				p.awaitMirrored("orders")
				_, err := p.here.Mirrors().Failover(t.Context(), mirror, []string{"orders"})
				check(t, err)
				p.here.setTopicConfig("orders", "retention.ms", year)
			})
		})
	}
}

func (b *node) wantNoTopicOnDemand(name string) {
	b.t.Helper()
	b.createAutomatically(name)
	if b.hasTopic(name) {
		b.t.Errorf("%s has been created automatically", name)
	}
}

func TestAnAmendmentDoesNotRepeatTheLastGuard(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithOrders(nil)
		leave := p.here.startConsumer("readers", "orders") // the cutover waits for it
		p.startReturn(status.ReturnRequest{})
		p.awaitCaughtUp()
		reread := p.watchReads("orders", 2)
		p.here.createTopic("new", 1, nil)
		await(t, "Kafka has the new topic", func() bool { return p.kafka.hasTopic("new") && p.operation().HasPrepared("new") })
		p.awaitCaughtUp()
		if reread.Load() {
			t.Error("the return has read the mirrored records again")
		}
		leave()
		p.awaitEnd(meta.ReturnDone, "")
	})
}

func (b *node) startConsumer(group, topic string) (leave func()) {
	consumer, err := kgo.NewClient(append(b.client.Opts(), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic))...)
	check(b.t, err)
	b.t.Cleanup(consumer.Close)
	check(b.t, consumer.PollFetches(b.t.Context()).Err())
	return consumer.LeaveGroup
}

// watchReads notes whether Kafka gets a fetch for a topic below an offset.
func (p *pair) watchReads(name string, below int64) *atomic.Bool {
	var isRead atomic.Bool
	respondTo(p, kmsg.Fetch, func(r *kmsg.FetchRequest) kmsg.Response {
		for _, topic := range r.Topics {
			if topic.Topic == name && topic.Partitions[0].FetchOffset < below {
				isRead.Store(true)
			}
		}
		return nil
	})
	return &isRead
}

func TestARetentionThatIsRaisedAgainDuringTheCopyHasDeletedAtKafkaToo(t *testing.T) {
	inBubble(t, layout{here: map[string]string{"log.retention.check.interval.ms": "1000"}}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.kafka.produce("orders", "a", "b")
		p.startMirror("orders")
		p.failOver()
		p.here.setTopicConfig("orders", "retention.ms", "1")
		await(t, "retention empties the topic", func() bool {
			start, _ := p.here.bounds("orders")
			return start == 2
		})
		p.copyOnly(status.ReturnRequest{})
		p.here.setTopicConfig("orders", "retention.ms", year)
		p.here.produce("orders", "c")
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "c")
	})
}

// A guest lets retention run, so records can be gone although the settings are as they were.
func TestARetentionThatIsLoweredAndRestoredAmendsThePlanEachTime(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithOrders(nil)
		p.here.setTopicConfig("orders", "retention.ms", year)
		p.copyOnly(status.ReturnRequest{})
		for _, hasGuest := range []bool{true, true, false} {
			plan := p.record().Return.Clone()
			plan.Guest = hasGuest
			following.Stamp(plan, p.here.Image(), p.record())
			p.here.setTopicConfig("orders", "retention.ms", "86400000")
			p.here.setTopicConfig("orders", "retention.ms", year)
			rec := *p.record()
			rec.Return = plan
			if changed := following.Find(p.here.Image(), &rec).Changed; (len(changed) > 0) != hasGuest {
				t.Errorf("with a guest: %t; the topics to plan again are %v", hasGuest, changed)
			}
		}
	})
}

func TestOnlyAFinalRejectionOfAnAmendmentHaltsTheReturn(t *testing.T) {
	t.Parallel()
	for rejection, halt := range map[*kerr.Error]string{
		kerr.InvalidReplicationFactor: "", kerr.ThrottlingQuotaExceeded: "", kerr.PolicyViolation: meta.HaltChange,
	} {
		t.Run(rejection.Message, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.stayWithOrders(nil)
				p.copyOnly(status.ReturnRequest{})
				respondTo(p, kmsg.CreateTopics, func(r *kmsg.CreateTopicsRequest) kmsg.Response {
					response := r.ResponseKind().(*kmsg.CreateTopicsResponse)
					for _, topic := range r.Topics {
						rejected := kmsg.CreateTopicsResponseTopic{Topic: topic.Topic, ErrorCode: rejection.Code}
						response.Topics = append(response.Topics, rejected)
					}
					return response
				})
				p.here.createTopic("new", 1, nil)
				time.Sleep(time.Minute) // in virtual time
				if ret := p.operation(); ret.HaltCode != halt || ret.Topic("new") != nil {
					t.Fatalf("the halt is %q, and the plan has %d topics", ret.Halted, len(ret.Topics))
				}
				p.endFaults()
				p.startReturn(status.ReturnRequest{})
				p.awaitEnd(meta.ReturnDone, "")
				p.kafka.wantEnd("new", 0, 0)
			})
		})
	}
}

func TestDeletingANewTopicThatKafkaRejectsLetsTheReturnContinue(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithOrders(nil)
		p.copyOnly(status.ReturnRequest{})
		respondTo(p, kmsg.CreateTopics, func(r *kmsg.CreateTopicsRequest) kmsg.Response {
			if r.ValidateOnly {
				return nil
			}
			response := r.ResponseKind().(*kmsg.CreateTopicsResponse)
			response.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: "new", ErrorCode: kerr.PolicyViolation.Code}}
			return response
		})
		p.here.createTopic("new", 1, nil)
		p.awaitEnd(meta.ReturnVerifying, meta.HaltRefused)
		p.here.deleteTopic("new")
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
	})
}
