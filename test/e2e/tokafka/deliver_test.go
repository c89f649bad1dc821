package tokafka

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/relay"
)

// put writes a batch for each word, such as "k=v" or the tombstone "k=".
func (b *node) put(topic, words string) {
	b.t.Helper()
	for word := range strings.FieldsSeq(words) {
		record := &kgo.Record{Topic: topic, Key: []byte(word[:strings.IndexByte(word, '=')])}
		if !strings.HasSuffix(word, "=") {
			record.Value = []byte(word)
		}
		check(b.t, b.client.ProduceSync(b.t.Context(), record).FirstErr())
	}
}

// stayWithTails leaves a tail of a plain and of a compacted topic at Kafka, and returns the request that rebuilds both.
func (p *pair) stayWithTails() status.ReturnRequest {
	p.kafka.createTopic("orders", 1, week)
	p.kafka.createTopic("state", 1, compacted)
	p.kafka.produce("orders", "a")
	p.kafka.put("state", "a=0 b=0 c=0")
	p.kafka.commit("readers", "orders", 1)
	p.startMirror("orders", "state")
	p.failOver()
	p.kafka.produce("orders", "tail", "later tail")
	p.kafka.put("state", "a=tail b=tail c=tail")
	time.Sleep(time.Second)
	p.here.produce("orders", "b")
	p.here.put("state", "a=new b=")
	p.here.commit("readers", "orders", 2)
	return status.ReturnRequest{Rebuild: []string{"orders", "state"}}
}

// startRecommended starts the plan that a preview recommends, by its id alone.
func (p *pair) startRecommended(r status.ReturnRequest) {
	p.t.Helper()
	plan := p.preview(r)
	if plan.Recommendation != nil {
		plan = *plan.Recommendation
	}
	_, err := p.here.Mirrors().Returns().Start(p.t.Context(), mirror, status.ReturnRequest{Plan: plan.Plan, CopyOnly: r.CopyOnly})
	check(p.t, err)
}

// wantDelivered requires the result of a return after stayWithTails.
func (p *pair) wantDelivered() {
	p.t.Helper()
	p.awaitEnd(meta.ReturnDone, "")
	p.kafka.wantRecords("orders", "a", "b", "tail", "later tail")
	p.kafka.wantRecords("state", "a=0", "b=0", "c=0", "a=new", "", "c=tail")
	p.kafka.wantOffset("readers", "orders", 2)
	p.wantNothingOwed()
}

func (p *pair) wantNothingOwed() {
	p.t.Helper()
	st := p.returnStatus()
	if left, _ := situation.Recovery(&st); !strings.HasPrefix(left, "No unmirrored") {
		p.t.Errorf("the status says %q, after %q", left, st.Message)
	}
}

func TestTheRecommendedReturnDeliversTheTail(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.startRecommended(p.stayWithTails())
		p.wantDelivered()
		wantText(t, p.returnStatus().Message, "Delivered Kafka's unmirrored records of orders, state")
		for _, n := range append(p.others, p.here) {
			entries, err := n.Vault().List()
			check(t, err)
			for _, e := range entries {
				if e.Cause == vault.CauseSourceTail && e.IsProtected() {
					t.Errorf("node %d still protects %s", n.id(), e.ID)
				}
			}
		}
	})
}

func TestADeliverySurvivesARestartInEachPhase(t *testing.T) {
	eachPhase(t, returnPhases, func(_ *testing.T, p *pair, phase meta.ReturnPhase) {
		request := p.stayWithTails()
		wait := p.loseKafkaIn(phase)
		p.startRecommended(request)
		wait()
		p.restartStandby()
		p.wantDelivered()
	})
}

func TestATailIsDeliveredOnceAfterAnAbortInEachPhase(t *testing.T) {
	eachPhase(t, beforeCutover, func(t *testing.T, p *pair, phase meta.ReturnPhase) {
		request := p.stayWithTails()
		wait := p.loseKafkaIn(phase)
		p.startRecommended(request)
		wait()
		check(t, p.abortReturn(false))
		p.endFaults()
		p.awaitEnd(meta.ReturnAborted, "")
		if p.operation().Prepared { // Kafka's topics can be continued
			request = status.ReturnRequest{}
		}
		p.startRecommended(request)
		p.wantDelivered()
	})
}

func TestTheTailOfAnAbortedRebuildIsCountedForTheOrder(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		request := p.stayWithTails()
		request.CopyOnly, request.NoDeliver = true, true
		p.startReturn(request)
		await(t, "the copy has caught up", func() bool { return p.returnStatus().CaughtUp })
		check(t, p.abortReturn(false))
		p.awaitEnd(meta.ReturnAborted, "")
		p.here.produce("orders", "tail")
		plan := p.preview(status.ReturnRequest{})
		wantText(t, plan.Message, "orders (1)")
		_, err := p.here.Mirrors().Returns().Start(t.Context(), mirror, status.ReturnRequest{Plan: plan.Plan})
		check(t, err)
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "a", "b", "tail", "later tail")
		p.kafka.wantRecords("state", "a=0", "b=0", "c=0", "a=new", "", "c=tail")
		p.wantLeft("orders")
	})
}

// wantLeft requires that the status offers a replay of one topic's tail.
func (p *pair) wantLeft(topic string) {
	p.t.Helper()
	if left := p.returnStatus().Unrecovered; len(left) != 1 || left[0].Topic != topic {
		p.t.Errorf("the tails to replay are %+v, want that of %s", left, topic)
	}
}

func TestATruncatedTailIsDelivered(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.startMirror("orders")
		p.failOver()
		p.uploadTail("orders")
		p.reportTruncated(1)
		p.here.produce("orders", "new")
		id := p.kafka.topicID("orders")
		p.startRecommended(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "new", "tail")
		p.wantNothingOwed()
		if p.kafka.topicID("orders") != id {
			t.Error("the topic was rebuilt")
		}
	})
}

func TestATailThatTheTopicRejectsStaysOwedAndStopsNoReturn(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, map[string]string{"max.message.bytes": "2000"})
		p.startMirror("orders")
		p.failOver()
		p.kafka.put("orders", "small=1 large="+strings.Repeat("x", 1900)+" last=1") // its headers make it too large
		p.startRecommended(status.ReturnRequest{Rebuild: []string{"orders"}})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "small=1")
		p.wantLeft("orders")
		wantText(t, p.returnStatus().Message, "has left unmirrored records in the vault")
	})
}

func TestATailWithoutKeysStaysOwedIfItsTopicHasBecomeCompacted(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.startMirror("orders")
		p.failOver()
		check(t, p.kafka.client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("event")}).FirstErr())
		p.kafka.put("orders", "k=1")
		p.here.setTopicConfig("orders", "cleanup.policy", "compact")
		p.startRecommended(status.ReturnRequest{Rebuild: []string{"orders"}})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "k=1")
		p.wantLeft("orders")
		wantText(t, p.returnStatus().Message, "some have no key")
	})
}

func TestSchemasAreDeliveredOnlyIfNoRegistryHasWrittenHere(t *testing.T) {
	t.Parallel()
	for _, registered := range []string{"", "payments=2"} {
		t.Run(fmt.Sprint("after the plan: ", registered), func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				const schemas = writeback.SchemasTopic
				p.kafka.createTopic(schemas, 1, compacted)
				p.kafka.createTopic("orders", 1, week)
				p.startMirror(schemas, "orders")
				p.failOver()
				p.kafka.put(schemas, "orders=2")
				p.kafka.produce("orders", "tail")
				wait := p.loseKafkaIn(meta.ReturnPreparing)
				p.startRecommended(status.ReturnRequest{Rebuild: []string{schemas, "orders"}})
				wait()
				p.here.put(schemas, registered)
				p.endFaults()
				p.awaitEnd(meta.ReturnDone, "")
				if registered == "" {
					p.kafka.wantRecords(schemas, "orders=2")
					return
				}
				p.kafka.wantRecords(schemas, registered)
				p.wantTable("_schemas 0 1 schema-conflict", "orders 0 1 schema-conflict")
			})
		})
	}
}

func TestADeliveryWaitsForATransactionThatHasWrittenItsKey(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("state", 1, compacted)
		p.startMirror("state")
		p.failOver()
		p.kafka.put("state", "aborted=tail")
		end := p.here.transact("state", "aborted")
		p.startRecommended(status.ReturnRequest{Rebuild: []string{"state"}, Renumber: []string{"state"}})
		await(t, "the delivery has begun", func() bool { return strings.Contains(p.returnStatus().Waiting, "being delivered") })
		time.Sleep(10 * time.Second)
		if _, written := p.here.bounds("state"); written != 1 {
			t.Fatalf("the log has %d offsets while the transaction is open", written)
		}
		end(false)
		p.awaitEnd(meta.ReturnDone, "")
		if got := p.kafka.records("state"); !slices.Equal(got, []string{"aborted=tail"}) {
			t.Errorf("Kafka has %q", got)
		}
	})
}

func TestADeliveryToARenumberedTopicLeavesOutARetry(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("orders")
		p.failOver()
		p.kafka.produce("orders", "tail")
		for _, n := range []*node{p.kafka, p.here} {
			n.send("orders", batchOf(t, &batch.Producer{ID: 7}, "retried"))
		}
		p.startRecommended(status.ReturnRequest{Rebuild: []string{"orders"}, Renumber: []string{"orders"}})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "retried", "tail")
		p.wantNothingOwed()
	})
}

func TestADeliveredTailSurvivesAPowerLossBeforeItIsCopied(t *testing.T) {
	inBubble(t, layout{here: neverSyncs.kafka}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("orders")
		p.failOver()
		p.kafka.produce("orders", "tail")
		standby := p.here.Broker
		p.front.Intercept(func(kmsg.Key, func() (kmsg.Request, error)) relay.Treatment {
			e, _ := standby.Image().Mirror(mirror)
			return relay.Treatment{Drop: e.Record.Return != nil && e.Record.Return.Delivered}
		})
		p.startRecommended(status.ReturnRequest{Rebuild: []string{"orders"}})
		await(t, "the tail is delivered", func() bool { return p.operation().Delivered })
		left := p.here.disk.CrashClone(vfs.CrashConfig{})
		p.here.options.FS = left
		p.restartStandby()
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "tail")
	})
}

func TestATailThatKafkaWouldDeleteAtOnceStaysOwed(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		topics := []string{"busy", "idle"}
		for _, topic := range topics {
			p.kafka.createTopic(topic, 1, week)
		}
		p.startMirror(topics...)
		p.failOver()
		for _, topic := range topics {
			old := &kgo.Record{Topic: topic, Value: []byte("tail"), Timestamp: time.Now().AddDate(0, 0, -8)}
			check(t, p.kafka.client.ProduceSync(t.Context(), old).FirstErr())
		}
		p.here.produce("busy", "new") // retention stops at this record, and so keeps the tail after it
		p.startRecommended(status.ReturnRequest{Rebuild: topics})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("busy", "new", "tail")
		p.wantLeft("idle")
		wantText(t, p.returnStatus().Message, "raise retention.ms there before you replay them")
	})
}

func TestATailThatIsTooLargeForMemoryIsLeftToTheReplay(t *testing.T) {
	tier.Slow(t)
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		topics := []string{"large", "small"}
		for _, topic := range topics {
			p.kafka.createTopic(topic, 1, week)
		}
		p.startMirror(topics...)
		p.failOver()
		p.kafka.produce("small", "tail")
		p.kafka.produceEmpty("large", 41, 50_000)
		p.startRecommended(status.ReturnRequest{Rebuild: topics})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("small", "tail")
		p.wantLeft("large")
		wantText(t, p.returnStatus().Message, "too many for the memory")
	})
}

// produceEmpty writes batches of records that have neither a key nor a value.
func (b *node) produceEmpty(topic string, batches, recordsEach int) {
	builder := batch.NewBuilder(batch.BuilderOptions{LeaderEpoch: types.NoLeaderEpoch})
	now := types.Millis(time.Now().UnixMilli())
	for range recordsEach {
		builder.Append(now, nil, nil)
	}
	raw, err := builder.Build()
	check(b.t, err)
	stored, _ := b.Image().TopicByName(topic)
	request := kmsg.NewPtrProduceRequest()
	request.Topics = []kmsg.ProduceRequestTopic{{
		Topic: topic, TopicID: stored.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}},
	}}
	for range batches {
		response, err := request.RequestWith(b.t.Context(), b.client.SeedBrokers()[0])
		check(b.t, err)
		check(b.t, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
	}
}

// A broker that returns can make records visible that were above the high watermark during the preview.
func TestATailThatAppearsAfterThePreviewAsksForANewOne(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("orders")
		p.failOver()
		p.here.produce("orders", "new")
		plan := p.preview(status.ReturnRequest{})
		p.kafka.produce("orders", "tail")
		_, err := p.here.Mirrors().Returns().Start(t.Context(), mirror, status.ReturnRequest{Plan: plan.Plan})
		if !errors.Is(err, status.ErrPlan) {
			t.Errorf("the start fails with %v", err)
		}
	})
}

func TestATailThatKafkaWouldSoonDeleteWaits(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		settings     map[string]string
		age          time.Duration
		kafkaDefault string
	}{
		"it would expire during the copy": {settings: week, age: 7*24*time.Hour - 10*time.Minute},
		"Kafka has a shorter default":     {age: 2 * time.Hour, kafkaDefault: "3600000"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{kafka: map[string]string{"log.retention.check.interval.ms": "86400000"}}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("orders", 1, c.settings)
				p.startMirror("orders")
				p.failOver()
				p.kafka.produceAt("orders", "tail", time.Now().Add(-c.age))
				if c.kafkaDefault != "" {
					p.kafka.setDefault("log.retention.ms", c.kafkaDefault)
				}
				p.returnAsRecommended(status.ReturnRequest{})
				p.wantLeft("orders")
				wantText(t, p.returnStatus().Message, "raise retention.ms there before you replay them")
				p.kafka.setTopicConfig("orders", "retention.ms", "-1")
				p.replayLeft("orders")
				p.kafka.wantRecords("orders", "tail")
			})
		})
	}
}

func TestARegistrysTopicIsKnownByItsKeys(t *testing.T) {
	t.Parallel()
	const atKafka, here = `{"keytype":"SCHEMA","subject":"orders","magic":1}=2`, `{"keytype":"SCHEMA","subject":"payments","magic":1}=2`
	for name, c := range map[string]struct{ beforePlan, afterPlan string }{
		"it registers before the plan": {beforePlan: here},
		"it registers after the plan":  {afterPlan: here},
		"it registers nothing":         {},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("registry", 1, compacted)
				p.kafka.createTopic("orders", 1, week)
				p.kafka.put("registry", `{"keytype":"NOOP","magic":0}=`)
				p.startMirror("registry", "orders")
				p.failOver()
				p.kafka.put("registry", atKafka)
				p.kafka.produce("orders", "tail")
				p.here.put("registry", c.beforePlan)
				wait := p.loseKafkaIn(meta.ReturnPreparing)
				p.startRecommended(status.ReturnRequest{})
				wait()
				p.here.put("registry", c.afterPlan)
				p.endFaults()
				p.awaitEnd(meta.ReturnDone, "")
				if c.beforePlan+c.afterPlan == "" {
					p.kafka.wantRecords("registry", "", atKafka)
					p.wantNothingOwed()
					return
				}
				p.kafka.wantRecords("registry", "", here)
				p.wantTable("orders 0 1 schema-conflict", "registry 0 1 schema-conflict")
			})
		})
	}
}

func TestARebuildAfterAnAbortedAppendLeavesNoCopiesToReplay(t *testing.T) {
	t.Parallel()
	for name, second := range map[string][]string{"one tail": nil, "a second tail": {"second tail"}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.failOverOrders("CreateTime")
				p.kafka.produce("orders", "tail")
				p.here.produce("orders", "new", "newer")
				p.startReturn(status.ReturnRequest{Append: []string{"orders"}, CopyOnly: true, NoDeliver: true})
				await(t, "the copy has caught up", func() bool { return p.returnStatus().CaughtUp })
				check(t, p.abortReturn(false))
				p.awaitEnd(meta.ReturnAborted, "")
				p.kafka.produce("orders", second...)
				time.Sleep(time.Minute) // the standby sees Kafka's new end, and saves again
				p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}, NoDeliver: true})
				var toReplay int64
				for _, tail := range p.returnStatus().Unrecovered {
					toReplay += tail.Records
				}
				if want := int64(1 + len(second)); toReplay != want {
					t.Errorf("%d records are left to the replay, want %d", toReplay, want)
				}
			})
		})
	}
}
