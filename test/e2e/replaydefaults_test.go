package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// addPartitionAndWrite gives the topic t a second partition, and writes pairs to it.
func addPartitionAndWrite(t *testing.T, b *harness.Broker, words string) {
	t.Helper()
	added, err := b.Admin(t).UpdatePartitions(harness.Context(t), 2, "t")
	must.NoError(t, err)
	must.NoError(t, added.Error())
	producer := b.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer producer.Close()
	for word := range strings.FieldsSeq(words) {
		key, value, _ := strings.Cut(word, "=")
		r := &kgo.Record{Topic: "t", Partition: 1, Key: []byte(key), Value: []byte(value)}
		must.NoError(t, producer.ProduceSync(harness.Context(t), r).FirstErr())
	}
}

func TestAKeyThatHasChangedInAnAddedPartitionWaits(t *testing.T) {
	t.Parallel()
	for policy := range strings.FieldsSeq("delete compact") {
		for name, incident := range map[string]func(*outage){
			"added during the stay": func(o *outage) {
				addPartitionAndWrite(o.t, o.standby, "a=new")
				o.rebuild()
			},
			"added during the stay, as recommended": func(o *outage) {
				commit(o.t, o.standby.Admin(o.t), "readers", "t", int64(writePairs(o.t, o.standby, "t", "z=0")))
				addPartitionAndWrite(o.t, o.standby, "a=new")
				o.returnAsRecommended()
			},
		} {
			t.Run(policy+"/"+name, func(t *testing.T) {
				t.Parallel()
				o := newOutage(t, map[string]string{"cleanup.policy": policy}, "a=0")
				o.failOver()
				writePairs(t, o.src, "t", "a=tail b=tail")
				incident(o)
				before := readPairs(t, o.src, "t", 0)
				if slices.Contains(before, "a=tail") && !slices.Equal(before[:3], []string{"a=0", "a=tail", "b=tail"}) {
					t.Fatalf("the return has set the row back: %v", before)
				}
				o.op.run("mirror", "wait", "m")
				if review, _ := o.op.run("mirror", "return", "m", "--status"); !strings.Contains(review, "The keys of 1 ") {
					t.Errorf("the review does not count the changed key:\n%s", review)
				}
				for range 2 {
					o.pasteReplays()
					o.want(o.src, strings.Join(append(before, "b=tail"), " "))
					o.wantWaiting(1, 1)
				}
			})
		}
	}
}

func TestAReplayByIDComparesKeysInAllPartitions(t *testing.T) {
	t.Parallel()
	for caller, replay := range replayCallers {
		t.Run(caller, func(t *testing.T) {
			t.Parallel()
			o := newOutage(t, nil, "a=0")
			o.failOver()
			writePairs(t, o.src, "t", "a=tail b=tail c=tail")
			writePairs(t, o.standby, "t", "c=new")
			addPartitionAndWrite(t, o.standby, "a=new")
			o.op.run("mirror", "save-tail", "m")
			id, _ := entryOf(t, o.op, "t", "SOURCE_TAIL")
			replay(o, "t", id)
			o.want(o.standby, "a=0 c=new b=tail")
			o.op.run("vault", "replay", id, "--any-order", "--yes")
			o.want(o.standby, "a=0 c=new b=tail a=tail c=tail")
		})
	}
}

func TestNoReplayWritesExactlyOnceOutputUnlessItIsAskedTo(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.mixedTail()
	tail := readPairs(t, o.src, "out", 0)
	o.op.run("mirror", "save-tail", "m")
	id, _ := entryOf(t, o.op, "out", "SOURCE_TAIL")
	// Before a return, nothing is known about the transactions.
	_, said, code := o.op.try("vault", "replay", id, "--yes")
	if got := readPairs(t, o.standby, "out", 0); code != 3 || !strings.Contains(said, "--with-output") || len(got) >= len(tail) {
		t.Fatalf("the replay exits %d, and the topic has %v of %v:\n%s", code, got, tail, said)
	}
	o.returnAsRecommended()
	delivered := readPairs(t, o.src, "out", 0)
	for _, naming := range []string{id, id + " --partition 0 --again", "--return m --waiting", "--return m --waiting --only out"} {
		o.op.run(strings.Fields("vault replay --yes --any-order " + naming)...)
		if got := readPairs(t, o.src, "out", 0); !slices.Equal(got, delivered) || len(got) >= len(tail) {
			t.Fatalf("after the replay of %s, the topic has %v of %v", naming, got, tail)
		}
	}
	o.op.run("vault", "replay", id, "--with-output", "--any-order", "--yes")
	if got := readPairs(t, o.src, "out", 0); len(got) != len(tail) {
		t.Errorf("with the output, the topic has %v of %v", got, tail)
	}
}

func TestAnAppendsTransactionsWaitIfTheyMayBeExactlyOnceOutput(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.mixedTail()
	commit(t, o.standby.Admin(t), "readers", "out", int64(writePairs(t, o.standby, "out", "again=1")))
	o.op.run("mirror", "return", "m", "--yes", "--append", "*")
	o.op.args = append(o.op.args[:2], "--bootstrap", o.src.Addr)
	returned := readPairs(t, o.src, "out", 0)
	_, said, code := o.op.try("vault", "replay", "--return", "m", "--waiting", "--yes")
	if got := readPairs(t, o.src, "out", 0); code != 3 || !slices.Equal(got, returned) {
		t.Fatalf("the replay exits %d, and the topic has %v:\n%s", code, got, said)
	}
	o.op.run("vault", "replay", "--return", "m", "--waiting", "--with-output", "--yes")
	if got := readPairs(t, o.src, "out", 0); len(got) != len(returned)+4 {
		t.Errorf("with the output, the topic has %v", got)
	}
}

func TestAnAppendDeliversTransactionsThatConsumedNothing(t *testing.T) {
	t.Parallel()
	o, ctx := newOutage(t, nil, "a=0"), harness.Context(t)
	commit(t, o.src.Admin(t), "readers", "t", 1)
	o.failOver()
	producer := o.src.Client(t, kgo.TransactionalID("orders"))
	must.NoError(t, producer.BeginTransaction(),
		producer.ProduceSync(ctx, &kgo.Record{Topic: "t", Key: []byte("b"), Value: []byte("tail")}).FirstErr(),
		producer.EndTransaction(ctx, kgo.TryCommit))
	o.want(o.src, "a=0 b=tail")
	commit(t, o.standby.Admin(t), "readers", "t", int64(writePairs(t, o.standby, "t", "c=new")))
	o.op.run("mirror", "return", "m", "--yes", "--append", "t")
	o.want(o.src, "a=0 b=tail c=new b=tail")
}

func TestATailThatRetentionWouldDeleteAtOnceKeepsWaiting(t *testing.T) {
	t.Parallel()
	o := newOutage(t, map[string]string{"retention.ms": "3600000"}, "")
	o.failOver()
	old := &kgo.Record{Topic: "t", Key: []byte("a"), Value: []byte("tail"), Timestamp: time.Now().Add(-2 * time.Hour)}
	must.NoError(t, o.src.Client(t).ProduceSync(harness.Context(t), old).FirstErr())
	o.rebuild()
	_, said, code := o.op.try("vault", "replay", "--return", "m", "--yes")
	if code != 1 || !strings.Contains(said, "raise retention.ms") {
		t.Fatalf("the replay exits %d:\n%s", code, said)
	}
	o.wantWaiting(1, 0)
	_, err := o.src.Admin(t).AlterTopicConfigs(harness.Context(t), []kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}}, "t")
	must.NoError(t, err)
	o.replay()
	o.want(o.src, "a=tail")
}

func TestTheAPIRemovesAnOnlyCopyOnlyWithForce(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.failOver()
	writePairs(t, o.src, "t", "a=tail")
	o.op.run("mirror", "save-tail", "m")
	id, _ := entryOf(t, o.op, "t", "SOURCE_TAIL")
	for _, step := range []struct {
		query string
		want  int
	}{{"", http.StatusConflict}, {"?force=false", http.StatusConflict}, {"?force=true", http.StatusOK}, {"", http.StatusNotFound}} {
		url := fmt.Sprintf("%s/api/v1/vault/%s%s", o.op.args[1], id, step.query)
		request, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, url, nil)
		must.NoError(t, err)
		response, err := http.DefaultClient.Do(request)
		must.NoError(t, err)
		must.NoError(t, response.Body.Close())
		if response.StatusCode != step.want {
			t.Fatalf("DELETE with %q: %s, want %d", step.query, response.Status, step.want)
		}
	}
}
