package tokafka

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
	"tidemark/test/fixture/relay"
)

func (b *node) putInto(topic string, partition int32, word string, at time.Time) {
	b.t.Helper()
	b.client.PurgeTopicsFromClient(topic)
	key, _, _ := strings.Cut(word, "=")
	record := &kgo.Record{Topic: topic, Partition: partition, Key: []byte(key), Value: []byte(word), Timestamp: at}
	check(b.t, b.client.ProduceSync(b.t.Context(), record).FirstErr())
}

func TestATransactionWhoseCommitWasInDoubtWaits(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.commitAtKafka("paid", 0, 0, 0)
		p.startMirror("orders")
		p.failOver()
		p.commitAtKafka("doubtful", 1, 0, 0)
		// Before transaction version 2, the mirrored marker could be this transaction's.
		for range 2 {
			if got := p.commitHere(0, 4); got != kerr.InvalidTxnState {
				t.Fatalf("the retried commit gets %v", got)
			}
		}
		p.here.initProducer("payments")
		p.restartStandby()
		p.returnAsRecommended(status.ReturnRequest{Renumber: []string{"orders"}})
		p.wantTable("orders 0 1 failed-transaction")
	})
}

func TestARepeatedReplayRepairsAKeyThatAnInterruptedOneHasSetBack(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.failOverOrders("CreateTime")
		p.kafka.put("orders", "k=tail")
		p.returnAsRecommended(status.ReturnRequest{NoDeliver: true})
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		var hasWritten atomic.Bool
		p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
			if key == kmsg.Produce && hasWritten.CompareAndSwap(false, true) {
				p.kafka.putInto("orders", 0, "k=new", time.Now())
			} else if _, end := p.kafka.bounds("orders"); key == kmsg.ListOffsets && end == 2 {
				interrupt()
			}
			return relay.Treatment{}
		})
		if _, err := p.replayJob(p.returnStatus().Unrecovered, 0).Run(ctx); err == nil {
			t.Fatal("the replay was not interrupted")
		}
		p.endFaults()
		p.kafka.wantRecords("orders", "k=new", "k=tail")
		p.replayLeft("orders")
		p.replayLeft("orders")
		p.kafka.wantRecords("orders", "k=new", "k=tail", "k=new")
	})
}

func TestAReplayInOrderLeavesAnEarlierOneInAnyOrderAlone(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.failOverOrders("CreateTime")
		p.kafka.put("orders", "k=tail")
		p.here.put("orders", "k=new")
		p.returnAsRecommended(status.ReturnRequest{NoDeliver: true})
		job := p.replayJob(p.returnStatus().Unrecovered, 0)
		job.InOrder = false
		p.runReplay(job) // the vault is not told of it
		p.replayLeft("orders")
		p.kafka.wantRecords("orders", "k=new", "k=tail")
	})
}

func TestAReplayByIDWaitsIfTheRecordsOfAnInterruptedOneMayBeGone(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.failOverOrders("CreateTime")
		p.kafka.send("orders", batchOf(t, nil, "tail"))
		p.returnAsRecommended(status.ReturnRequest{NoDeliver: true})
		p.kafka.createTopic("recovered", 1, week)
		recovered, _ := p.kafka.Image().TopicByName("recovered")
		job := p.replayJob(p.returnStatus().Unrecovered, 0)
		job.Purpose, job.Topic, job.TopicID = replay.ByID, "recovered", recovered.ID
		if out := p.runReplay(job); out.Replayed != 1 { // the vault is not told of it
			t.Fatalf("the replay has the result %+v", out.Result)
		}
		p.kafka.deleteRecords("recovered", 1)
		if out := p.runReplay(job); out.Replayed != 0 || out.Unchecked != 1 {
			t.Errorf("the repetition has the result %+v", out.Result)
		}
	})
}

func TestAReplayAfterARenumberingFindsANewerRecordWithAnEarlierTimestamp(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		for _, value := range []string{"a", "b"} {
			p.kafka.transactRecord(&kgo.Record{
				Topic: "orders", Value: []byte(value), Timestamp: time.Now().Add(-2 * time.Hour),
			})(true)
		}
		p.startMirror("orders")
		p.failOver()
		p.kafka.put("orders", "k=tail other=tail")
		p.here.putInto("orders", 0, "k=new", time.Now().Add(-time.Hour))
		p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}, Renumber: []string{"orders"}, NoDeliver: true})
		if out := p.replayLeft("orders"); out.Replayed != 1 || out.Overtaken != 1 {
			t.Errorf("the replay has the result %+v", out.Result)
		}
	})
}

func TestARenumberingAfterAnAbortedRebuildKeepsTheNewerValue(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		orders := []string{"orders"}
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("orders")
		p.failOver()
		p.kafka.put("orders", "k=tail")
		p.here.put("orders", "k=new")
		p.copyOnly(status.ReturnRequest{Rebuild: orders})
		check(t, p.abortReturn(false))
		p.awaitEnd(meta.ReturnAborted, "")
		p.returnAsRecommended(status.ReturnRequest{Rebuild: orders, Renumber: orders})
		p.kafka.wantEnd("orders", 0, 1)
		p.wantWaiting(1)
	})
}

func TestAKeyThatPartitionsAddedDuringTheLagHaveMovedWaits(t *testing.T) {
	t.Parallel()
	for name, isMirrored := range map[string]bool{"its newer record is mirrored": true, "both are in tails": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("orders", 1, week)
				p.startMirror("orders")
				p.starve(func(tp types.TopicPartition) bool { return tp.Topic == "orders" && tp.Partition == 0 })
				time.Sleep(time.Second)
				p.kafka.put("orders", "k=old other=tail")
				time.Sleep(time.Minute)
				_, err := p.kafka.admin.CreatePartitions(t.Context(), 1, "orders")
				check(t, err)
				if isMirrored {
					p.kafka.putInto("orders", 1, "k=new", time.Now())
				}
				time.Sleep(2 * time.Minute)
				p.failOver()
				p.feedMirror()
				if !isMirrored {
					p.kafka.putInto("orders", 1, "k=new", time.Now())
				}
				p.returnAsRecommended(status.ReturnRequest{})
				tails := p.returnStatus().Unrecovered
				if len(tails) == 0 {
					t.Fatal("the tail was delivered")
				}
				var entries []replay.Held
				for i := range tails {
					job := p.replayJob(tails, i)
					entries = append(entries, replay.Held{Entry: job.Entry, Open: job.Open})
				}
				job := p.replayJob(tails, 0)
				job.Partitions, job.Search = 2, replay.NewKeySearch(entries...)
				p.runReplay(job)
				p.kafka.wantRecords("orders", "other=tail")
			})
		})
	}
}

func TestPartitionsThatWereAddedBeforeTheLagHoldNoTail(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("orders")
		p.kafka.addPartition("orders")
		time.Sleep(5 * time.Minute)
		p.failOver()
		p.kafka.put("orders", "other=tail")
		p.returnAsRecommended(status.ReturnRequest{})
		p.wantTable("orders 1 0")
	})
}

// abortAppend leaves the records that were written here at Kafka, after its tail.
func (p *pair) abortAppend() {
	p.copyForAppend(true)
	check(p.t, p.abortReturn(false))
	p.awaitEnd(meta.ReturnAborted, "")
}

func TestASecondTailAfterAnAbortedAppendNeedsARebuild(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, compacted)
		p.startMirror("orders")
		p.failOver()
		p.kafka.put("orders", "k=first")
		p.here.put("orders", "other=new")
		p.abortAppend()
		p.kafka.put("orders", "k=second")
		wantText(t, p.preview(status.ReturnRequest{Append: []string{"orders"}, NoDeliver: true}).Blockers, "Choose --rebuild")
	})
}

func TestNoReplayDoublesTheTailOfAnAbortedAppendAfterARebuild(t *testing.T) {
	t.Parallel()
	for name, noDeliver := range map[string]bool{"delivered": false, "replayed": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.failOverOrders("CreateTime")
				retried := batchOf(t, &batch.Producer{ID: 7}, "retried")
				p.kafka.send("orders", retried)
				p.kafka.send("orders", batchOf(t, nil, "tail"))
				p.here.send("orders", retried)
				p.here.produce("orders", "new")
				p.abortAppend()
				p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}, NoDeliver: noDeliver})
				st := p.returnStatus()
				tails := slices.Concat(st.Unrecovered, st.ToReview)
				for i := range tails {
					p.runReplay(p.replayJob(tails, i))
				}
				p.kafka.wantRecords("orders", "retried", "new", "tail")
			})
		})
	}
}

func TestWhatKafkaAcceptsAfterAnAbortedRebuildStaysOwedIfItsTopicIsDeleted(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("gone", 1, week)
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("gone", "orders")
		p.failOver()
		p.here.produce("gone", "a", "b", "c")
		p.copyOnly(status.ReturnRequest{Rebuild: []string{"gone"}})
		check(t, p.abortReturn(false))
		p.awaitEnd(meta.ReturnAborted, "")
		p.kafka.produce("gone", "late", "later")
		p.here.deleteTopic("gone")
		p.returnAsRecommended(status.ReturnRequest{})
		p.wantTailOwed(2)
	})
}

func TestADeliveryKnowsKafkasDefaultRetentionWithoutItsBrokersSettings(t *testing.T) {
	wantOldTailLeft(t, true)
}

// Kafka shows no synonym for a default in hours or minutes.
func TestATailWaitsIfKafkaHidesItsDefaultRetention(t *testing.T) { wantOldTailLeft(t, false) }

// wantOldTailLeft returns a tail that is older than a default retention, as a user who may not read the brokers' settings.
func wantOldTailLeft(t *testing.T, showsSynonyms bool) {
	inBubble(t, layout{kafka: map[string]string{"log.retention.check.interval.ms": "86400000"}}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.startMirror("orders")
		p.failOver()
		p.kafka.produceAt("orders", "tail", time.Now().Add(-2*time.Hour))
		respondTo(p, kmsg.DescribeConfigs, func(r *kmsg.DescribeConfigsRequest) kmsg.Response {
			if !showsSynonyms && r.IncludeSynonyms && slices.Equal(r.Resources[0].ConfigNames, []string{"retention.ms"}) {
				return r.ResponseKind()
			}
			if len(r.Resources) == 0 || r.Resources[0].ResourceType != kmsg.ConfigResourceTypeBroker {
				return nil
			}
			resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
			for _, asked := range r.Resources {
				resp.Resources = append(resp.Resources, kmsg.DescribeConfigsResponseResource{
					ResourceType: asked.ResourceType, ResourceName: asked.ResourceName,
					ErrorCode: kerr.ClusterAuthorizationFailed.Code,
				})
			}
			return resp
		})
		p.kafka.setDefault("log.retention.ms", "3600000")
		p.returnAsRecommended(status.ReturnRequest{})
		p.wantLeft("orders")
	})
}

func TestAReturnSaysThatADeliveredTailExpiresEarly(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		for _, topic := range []string{"busy", "idle"} {
			p.kafka.createTopic(topic, 1, week)
		}
		p.startMirror("busy", "idle")
		p.failOver()
		for _, topic := range []string{"busy", "idle"} {
			p.kafka.produceAt(topic, "tail", time.Now().Add(-48*time.Hour))
		}
		p.here.produce("busy", "new")
		p.returnAsRecommended(status.ReturnRequest{})
		p.wantTable("busy 1 0", "idle 1 0")
		wantText(t, p.returnStatus().Message, "Start the stopped consumers before then, of: idle-0.")
	})
}

func TestThePreviewOfARebuildSaysThatAGroupRereadsAnAbortedRenumbering(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.failOverOrders("CreateTime")
		p.here.transact("orders", "aborted")(false)
		p.here.produce("orders", "a", "b")
		p.copyOnly(status.ReturnRequest{Renumber: []string{"orders"}})
		check(t, p.abortReturn(false))
		p.awaitEnd(meta.ReturnAborted, "")
		p.kafka.commit("early", "orders", 2)
		var texts []string
		for _, c := range p.preview(status.ReturnRequest{Rebuild: []string{"orders"}}).Difference.Changes {
			texts = append(texts, c.Text)
		}
		wantText(t, texts, `group "early" moves back by up to 2 records`)
	})
}

func TestAnEarlierTopicOfOneNameOverwritesNoKeyOfALaterOne(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, compacted)
		p.kafka.put("orders", "k=restored")
		p.startMirror("orders")
		at := quietMoment()
		for _, next := range []struct {
			partitions int32
			word       string
		}{{2, "k=earlier"}, {1, "k=later"}} {
			p.kafka.deleteTopic("orders")
			p.kafka.createTopic("orders", next.partitions, compacted)
			p.kafka.putInto("orders", 0, next.word, time.Now())
			p.awaitMirrored("orders")
		}
		tails := p.replaceAt(at, "orders").Unrecovered
		for i := range slices.Backward(tails) { // the order that harms most
			job := p.replayJob(tails, i)
			job.Purpose, job.Partitions = replay.ForRestore, 1
			job.Settings = replay.Settings{Compact: true, DeleteRetention: 86_400_000}
			p.runReplay(job)
		}
		p.kafka.wantRecords("orders", "k=restored", "k=later")
	})
}

func TestRecordsThatARestoreMayTakeForCopiesWaitForAReview(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a", "b")
		p.startMirror("orders")
		at := quietMoment()
		p.recreate(week)
		// A Tidemark source can give a client an id that looks like a restore's.
		p.kafka.send("orders", batchOf(t, &batch.Producer{ID: 1 << 62}, "newer"))
		p.awaitMirrored("orders")
		p.kafka.deleteTopic("orders")
		st := p.replaceAt(at, "orders")
		listed := slices.Concat(st.Unrecovered, st.ToReview)
		if recordsIn(listed) != 1 || p.replayJob(listed, 0).Entry.State != vault.StateOwed {
			t.Errorf("the restore lists %+v of:\n%s", listed, p.describeVault())
		}
	})
}
