package tokafka

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/partition"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
	"tidemark/internal/testkit/repo"
	"tidemark/test/fixture/relay"
)

// declared returns the values that a pattern finds in some of the product's directories, sorted.
func declared(t *testing.T, pattern string, dirs ...string) (values []string) {
	for _, dir := range dirs {
		files, err := filepath.Glob(repo.Path("internal", dir, "*.go"))
		check(t, err)
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			text, err := os.ReadFile(file)
			check(t, err)
			for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
				values = append(values, string(match[1]))
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(values)))
}

// wantTable requires the rows of the return's result, each as "topic delivered waiting reasons".
func (p *pair) wantTable(want ...string) {
	p.t.Helper()
	st := p.returnStatus()
	var got []string
	for _, row := range situation.ReviewOf(&st).Topics {
		got = append(got, strings.TrimSpace(fmt.Sprintln(row.Topic, row.Delivered, row.Waiting, strings.Join(row.Reasons, ","))))
	}
	if !slices.Equal(got, want) {
		p.t.Errorf("the table is %q, want %q, after %q", got, want, st.Message)
	}
}

func (p *pair) returnAsRecommended(r status.ReturnRequest) {
	p.t.Helper()
	p.startRecommended(r)
	p.awaitEnd(meta.ReturnDone, "")
}

// failOverAmidMarkers fails over consistently while a transaction is committed in orders, and still open in lagging.
// That aborts its order, and truncates the marker and two later orders.
// Kafka then deletes some topics, before the standby has seen their tails.
func (p *pair) failOverAmidMarkers(deleted ...string) {
	p.kafka.createTopic("orders", 1, week)
	p.kafka.createTopic("lagging", 1, week)
	p.startMirror("orders", "lagging")
	now := types.Millis(time.Now().UnixMilli())
	for _, topic := range []string{"orders", "lagging"} {
		b := batch.NewBuilder(batch.BuilderOptions{Transactional: true, Producer: &batch.Producer{ID: 7}})
		b.Append(now, nil, []byte("half"))
		raw, err := b.Build()
		check(p.t, err)
		p.kafka.appendRaw(topic, raw)
	}
	p.kafka.appendRaw("orders", batch.NewMarker(batch.Commit, 7, 1, 0, now))
	p.kafka.produce("orders", "b", "c")
	p.awaitMirrored("orders", "lagging")
	p.failOverConsistently()
	p.kafka.appendRaw("lagging", batch.NewMarker(batch.Commit, 7, 1, 0, now))
	for _, topic := range deleted {
		p.kafka.deleteTopic(topic)
	}
	time.Sleep(5 * time.Second)
}

// appendRaw writes a batch as a coordinator would, so that a test can stop between a transaction's markers.
func (b *node) appendRaw(topic string, raw []byte) {
	stored, _ := b.Image().TopicByName(topic)
	held, _ := b.Partition(stored.ID, 0)
	check(b.t, held.Do(b.t.Context(), func(o *partition.Owned) error {
		rec, _ := o.Record()
		_, err := o.Log().AppendAsLeader(raw, rec.LeaderEpoch, log.LeaderAppend{Origin: log.OriginCoordinator})
		return err
	}))
}

// loseReturned lets Kafka lose a returned record before the standby has mirrored it again.
func (p *pair) loseReturned(r status.ReturnRequest) {
	p.kafka.createTopic("orders", 1, week)
	p.startMirror("orders")
	p.failOver()
	p.here.produce("orders", "new")
	p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
		return relay.Treatment{Drop: key == kmsg.Fetch && p.operation().Committed()}
	})
	p.returnAsRecommended(r)
	time.Sleep(5 * time.Second)
	p.cutKafkasPower()
	p.endFaults()
	time.Sleep(time.Minute)
	p.wantTable("orders 0 1 lost-at-source")
}

// leavings have an event for each cause of a vault entry, after which that entry has the only copy of committed records.
var leavings = map[log.Cause]func(*pair){
	log.CauseDivergence: func(p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a", "b")
		p.startMirror("orders")
		p.cutKafkasPower()
		p.kafka.produce("orders", "other")
	},
	log.CauseConsistent: func(p *pair) {
		p.failOverAmidMarkers("orders", "lagging")
		p.returnAsRecommended(status.ReturnRequest{Renumber: []string{"*"}})
		p.wantTable("orders 0 3 consistent-failover")
	},
	vault.CauseSourceTail: func(p *pair) {
		p.beginBilling()
		p.failOverAndBill()
		p.returnBilling()
		p.wantTable("invoices 0 1 exactly-once-output", "orders 1 0")
	},
	vault.CauseSourceOnly: func(p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a", "b")
		p.startMirror("orders")
		p.failOver()
		p.here.deleteRecords("orders", 1)
		p.startReturn(status.ReturnRequest{Rebuild: []string{"orders"}, Accept: []string{"older-records"}, NoCarry: true})
		p.awaitEnd(meta.ReturnDone, "")
		p.wantTable("orders 0 1 older-records")
	},
	log.CauseTimeline:   func(p *pair) { p.loseReturned(status.ReturnRequest{}) },
	vault.CauseReturned: func(p *pair) { p.loseReturned(status.ReturnRequest{Rebuild: []string{"orders"}}) },
	// The source or the leader has deleted these itself, as a Kafka that never failed would have.
	log.CauseRestart:  nil,
	log.CauseLogStart: nil,
	vault.CauseRepair: nil, // a tombstone may have deleted these
}

func TestCommittedRecordsThatLeaveALogStayOwed(t *testing.T) {
	t.Parallel()
	causes := declared(t, `Cause = "(\w+)"`, "storage/log", "storage/vault")
	if fmt.Sprint(causes) != fmt.Sprint(slices.Sorted(maps.Keys(leavings))) {
		t.Errorf("each of the causes %s needs a case", causes)
	}
	expiring := layout{kafka: neverSyncs.kafka, here: map[string]string{"vault.max.age.ms": "30000"}}
	for cause, event := range leavings {
		if event == nil {
			continue
		}
		t.Run(string(cause), func(t *testing.T) {
			inBubble(t, expiring, func(t *testing.T, p *pair) {
				event(p)
				time.Sleep(2 * time.Minute)
				e := p.entry(cause)
				if e == nil || e.State != vault.StateOwed {
					t.Fatalf("the entry is %+v", e)
				}
				_, advice := p.advice()
				wantText(t, []string{advice}, " of "+e.Topic)
			})
		})
	}
}

func TestAReturnFindsWhatAConsistentFailoverHasRemovedInKafkasTail(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.failOverAmidMarkers()
		p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"lagging", "orders"}, Renumber: []string{"*"}})
		p.wantTable("lagging 1 0", "orders 3 0")
		p.wantNothingOwed()
	})
}

// commitAll writes one transaction with a record for each of the words, such as "topic=value".
func (b *node) commitAll(words string) {
	dial := func(ctx context.Context, _, to string) (net.Conn, error) { return b.options.DialPeer(ctx, to) }
	producer, err := kgo.NewClient(kgo.SeedBrokers(b.client.OptValue(kgo.SeedBrokers).([]string)...), kgo.Dialer(dial),
		kgo.TransactionalID(words), kgo.ProducerBatchCompression(kgo.NoCompression()))
	check(b.t, err)
	defer producer.Close()
	check(b.t, producer.BeginTransaction())
	for word := range strings.FieldsSeq(words) {
		topic, value, _ := strings.Cut(word, "=")
		record := &kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte(value)}
		check(b.t, producer.ProduceSync(b.t.Context(), record).FirstErr())
	}
	check(b.t, producer.EndTransaction(b.t.Context(), kgo.TryCommit))
	time.Sleep(time.Second) // for the markers
}

// Each case writes tails next to a plain one. Its name begins with the reason for which a part waits.
var dependencies = map[string]struct {
	tails func(*pair)
	want  []string
}{
	"nothing waits": {
		func(p *pair) { p.kafka.commitAll("a=1 b=1") }, []string{"a 1 0", "b 1 0", "plain 1 0"},
	},
	returnapi.WaitsTransaction + ", also through another transaction": {
		func(p *pair) {
			p.kafka.commitAll("a=line state=position")
			p.kafka.commitAll("a=1 b=1")
			p.here.put("state", "k=later")
		},
		[]string{"a 0 2 transaction-part", "b 0 1 transaction-part", "state 0 1 transaction-part", "plain 1 0"},
	},
	returnapi.WaitsDeletion: {
		func(p *pair) {
			p.kafka.commitAll("a=1 b=1")
			p.here.produce("a", "deleted", "new")
			p.here.deleteRecords("a", 1)
		},
		[]string{"a 0 1 precedes-deletion", "b 0 1 transaction-part", "plain 1 0"},
	},
	returnapi.WaitsDeletedTopic: {
		func(p *pair) {
			p.kafka.commitAll("a=1 b=1")
			p.here.deleteTopic("a")
			p.here.createTopic("a", 1, week)
		},
		[]string{"a 0 1 deleted-topic", "b 0 1 transaction-part", "plain 1 0"},
	},
	returnapi.WaitsUndelivered + ", because a topic rejects its part": {
		func(p *pair) { p.kafka.commitAll("a=1 b=" + strings.Repeat("x", 1900)) },
		[]string{"a 0 1 not-delivered", "b 0 1 not-delivered", "plain 1 0"},
	},
	returnapi.WaitsSchemas: {
		func(p *pair) {
			p.kafka.put("_schemas", "orders=2")
			p.here.put("_schemas", "payments=2")
		},
		[]string{"_schemas 0 1 schema-conflict", "plain 0 1 schema-conflict"},
	},
}

// independentReasons say why the other reasons need no case.
var independentReasons = map[string]string{
	returnapi.WaitsOutput:       "a replay leaves out whole transactions, in every topic",
	returnapi.WaitsFailed:       "the same",
	returnapi.WaitsReview:       "the planner treats it like precedes-deletion",
	returnapi.WaitsTruncation:   "the same",
	returnapi.WaitsFormerSource: "the same",
	returnapi.WaitsPartly:       "no transaction of a compacted topic is delivered",
	returnapi.WaitsNoCopy:       "the delivery treats an entry that it cannot read like one that is rejected",
	returnapi.WaitsOlder:        "they are not in the tail",
	returnapi.WaitsConsistent:   "they are not in the tail",
	returnapi.WaitsLost:         "it follows the return",
	returnapi.WaitsUnmirrored:   "no return has dealt with the tail",
}

func TestTheRecommendedPlanDeliversOnlyWhatStandsAlone(t *testing.T) {
	t.Parallel()
	names := strings.Join(slices.Collect(maps.Keys(dependencies)), " ")
	for _, reason := range declared(t, `Waits\w+ += "(.+)"`, "core/standby/returnplan/returnapi") {
		if returnapi.WaitTexts[reason].Why == "" || !strings.Contains(names, reason) && independentReasons[reason] == "" {
			t.Errorf("the reason %s needs a text and a case", reason)
		}
	}
	for name, c := range dependencies {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(_ *testing.T, p *pair) {
				settings := map[string]map[string]string{
					"a": week, "b": {"max.message.bytes": "2000"}, "plain": week, "state": compacted, "_schemas": compacted,
				}
				for topic, s := range settings {
					p.kafka.createTopic(topic, 1, s)
				}
				p.startMirror(slices.Collect(maps.Keys(settings))...)
				p.failOver()
				p.kafka.produce("plain", "tail")
				c.tails(p)
				p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"a", "b", "plain"}})
				p.wantTable(c.want...)
			})
		})
	}
}

func TestATransactionWaitsWholeIfOneOfItsKeysHasChanged(t *testing.T) {
	inBubble(t, layout{}, func(_ *testing.T, p *pair) {
		topics := []string{"a", "b", "plain"}
		for _, topic := range topics {
			p.kafka.createTopic(topic, 1, week)
		}
		p.startMirror(topics...)
		p.failOver()
		p.kafka.put("plain", "k=tail other=tail")
		p.kafka.commitAll("a=1 b=1")
		p.here.put("a", "k=later")
		p.here.put("plain", "k=later")
		p.returnAsRecommended(status.ReturnRequest{Rebuild: topics})
		p.kafka.wantRecords("plain", "k=later", "other=tail")
		p.wantTable("a 0 1 transaction-part", "b 0 1 transaction-part", "plain 1 1 not-delivered")
		compared, _ := p.review()
		if write := p.returnStatus().Review.Write + compared.Review.Write; write != "" {
			p.t.Errorf("this would write half of the transaction: %s", write)
		}
	})
}

// A printed replay can double or reorder records only if the operator first has to name a topic in it.
func TestEachPrintedReplayKeepsTheOrder(t *testing.T) {
	got := declared(t, `"[^"\n]*(tidemark vault replay [^"\n]*"(?:.*\+\n)*.*)`, "mirror/*", "mirror/*/*", "mirror/*/*/*",
		"core/standby/*", "operator/*", "operator/cli/*")
	for _, line := range got {
		isUnsafe := strings.Contains(line, "--any-order") || strings.Contains(line, "--with-output")
		if isUnsafe && !strings.Contains(line, "--only TOPIC") {
			t.Errorf("this can double a record, or write it after a newer one: %s", line)
		}
	}
}

func TestAnEntryCanGoWhileAnotherPartitionIsNotMirrored(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.createTopic("busy", 1, week)
		p.startMirror("orders", "busy")
		p.failOver()
		p.kafka.produce("orders", "tail")
		p.here.produce("orders", "new")
		p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
			return relay.Treatment{Drop: key == kmsg.Fetch && p.operation().Committed()}
		})
		p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}})
		if review := p.returnStatus().Review; len(review.Others) == 0 || len(review.Removable) == len(review.Others) {
			t.Errorf("before the records are mirrored again, the review is %+v", review)
		}
		p.endFaults()
		p.awaitMirrored("orders")
		p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
			return relay.Treatment{Drop: key == kmsg.Fetch}
		})
		p.kafka.produce("busy", "a", "b")
		time.Sleep(10 * time.Second)
		p.kafka.produce("busy", "c")
		if review := p.returnStatus().Review; !slices.Equal(review.Removable, review.Others) {
			t.Errorf("the review is %+v", review)
		}
	})
}

func TestThePreviewAsksToPauseOnlyAnOperatorThatKafkaShows(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		request := p.stayWithTails()
		asks := func() bool {
			return slices.ContainsFunc(p.preview(request).Findings, func(n note.Note) bool {
				return n.Code == "pause-operator" && n.Severity.IsStep()
			})
		}
		before := asks()
		p.kafka.createTopic("strimzi.cruisecontrol.metrics", 1, nil)
		if after := asks(); before || !after {
			t.Errorf("it asks without Strimzi: %t, and with it: %t", before, after)
		}
	})
}
