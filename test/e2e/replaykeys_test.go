package e2e

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	reports "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

// sourceAsKafka starts a node that a mirror takes for Kafka.
func sourceAsKafka(t *testing.T, opts ...harness.Option) *harness.Broker {
	t.Helper()
	src := harness.StartBroker(t, append(opts, harness.WithSetting("advertised.listeners", "PLAINTEXT://"+kipAdvertises+":0"))...)
	front := relay.StartAt(t, src.Addr)
	front.RenameClients()
	front.Point(strings.Replace(src.Addr, kipAdvertises, kipListens, 1))
	return src
}

// writePairs writes a batch for each word, such as "k=v" or the tombstone "k=". It returns the log end.
func writePairs(t *testing.T, b *harness.Broker, topic, words string) (end types.Offset) {
	t.Helper()
	producer := b.Client(t)
	defer producer.Close()
	for word := range strings.FieldsSeq(words) {
		key, value, _ := strings.Cut(word, "=")
		r := &kgo.Record{Topic: topic, Key: []byte(key)}
		if value != "" {
			r.Value = []byte(value)
		}
		must.NoError(t, producer.ProduceSync(harness.Context(t), r).FirstErr())
		end = types.Offset(r.Offset + 1)
	}
	return end
}

// readPairs returns the records from an offset on, in the form that writePairs takes.
func readPairs(t *testing.T, b *harness.Broker, topic string, from int64) (words []string) {
	t.Helper()
	ends, err := b.Admin(t).ListEndOffsets(harness.Context(t), topic)
	must.NoError(t, err)
	reader := b.Client(t, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(from)}}),
		kgo.KeepControlRecords(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer reader.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for from < ends[topic][0].Offset {
		fetches := reader.PollFetches(ctx)
		must.NoError(t, fetches.Err())
		for r := range fetches.RecordsAll() {
			from = r.Offset + 1
			if !r.Attrs.IsControl() {
				words = append(words, string(r.Key)+"="+string(r.Value))
			}
		}
	}
	return words
}

func wantLastValues(t *testing.T, b *harness.Broker, topic, want string) {
	t.Helper()
	last := map[string]string{}
	for _, word := range readPairs(t, b, topic, 0) {
		key, value, _ := strings.Cut(word, "=")
		last[key] = word
		if value == "" {
			delete(last, key)
		}
	}
	if got := strings.Join(slices.Sorted(maps.Values(last)), " "); got != want {
		t.Errorf("%s has %s, want %s", topic, got, want)
	}
}

// compactAway writes the key z until compaction has removed a record.
func compactAway(t *testing.T, b *harness.Broker, topic, word string) (end types.Offset) {
	t.Helper()
	harness.Eventually(t, "compaction has removed "+word, func() bool {
		end = writePairs(t, b, topic, "z=1")
		return !slices.Contains(readPairs(t, b, topic, 0), word)
	})
	return end
}

func eagerlyCompacted() map[string]string {
	return map[string]string{"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
}

func TestTheReplayOfAReturnKeepsNewerKeys(t *testing.T) {
	t.Parallel()
	src, standby := sourceAsKafka(t, harness.WithSetting("log.cleaner.enable", "false")), startStandby(t, quickHistory()...)
	topics := []string{"appended", "by-id", "expired", "rebuilt", "renumbered"}
	for _, topic := range topics {
		settings := eagerlyCompacted()
		if topic == "expired" {
			settings["delete.retention.ms"] = "1"
		}
		src.CreateTopic(t, topic, 1, settings)
		writePairs(t, src, topic, "a=old a=old a=old a=0 b=0 c=0 d=0")
	}
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	op := operate(t, standby)
	for _, topic := range topics {
		awaitEnd(t, standby, topic, 0, 7)
	}
	op.run("mirror", "failover", "m", "--yes")
	for _, topic := range topics {
		writePairs(t, src, topic, "a=tail b=tail c=tail d= e=tail")
		writePairs(t, standby, topic, "a=new b=")
		compactAway(t, standby, topic, "a=old") // so that a renumbering moves the newer records down
	}
	compactAway(t, standby, "expired", "b=")
	commit(t, src.Admin(t), "readers", "appended", 7)
	commit(t, standby.Admin(t), "readers", "appended", 9)
	op.run("mirror", "return", "m", "--yes", "--append", "appended", "--rebuild", "by-id", "--rebuild", "expired",
		"--rebuild", "rebuilt", "--rebuild", "renumbered", "--renumber", "by-id,expired,renumbered")

	op.args = append(op.args[:2], "--bootstrap", src.Addr)
	stateOf := func(topic string) (id, state string) {
		list, _ := op.run("vault", "list", "--topic", topic)
		for line := range strings.Lines(list) {
			if fields := strings.Fields(line); slices.Contains(fields, "SOURCE_TAIL") {
				return fields[0], fields[len(fields)-1]
			}
		}
		t.Fatalf("no tail in\n%s", list)
		return "", ""
	}
	id, _ := stateOf("by-id")
	op.run("vault", "replay", id, "--yes")
	replay := []string{"vault", "replay", "--return", "m", "--yes"}
	if said := op.fails(replay...); !strings.Contains(said, "expired-0: Left out 3 records whose keys may have been deleted") {
		t.Errorf("the uncertain records are not reported:\n%s", said)
	}
	op.run(append(replay, "--skipped")...)
	for _, topic := range []string{"appended", "by-id", "rebuilt", "renumbered"} {
		wantLastValues(t, src, topic, "a=new c=tail e=tail z=1")
	}
	offsets, err := src.Admin(t).FetchOffsets(t.Context(), "readers")
	must.NoError(t, err)
	unread := readPairs(t, src, "appended", offsets["appended"][0].At)
	if unread = slices.DeleteFunc(unread, func(w string) bool { return w == "z=1" }); strings.Join(unread, " ") != "c=tail d= e=tail" {
		t.Errorf("the group that skipped the tail reads %v", unread)
	}

	wantLastValues(t, src, "expired", "a=new c=0 z=1")
	if _, state := stateOf("expired"); state != "protected" {
		t.Errorf("the entry with uncertain records is %s", state)
	}
	if said := op.fails(replay...); !strings.Contains(said, "no tail was found") || !strings.Contains(said, "expired-0 is incomplete") {
		t.Errorf("a repeat must write nothing, and fail again:\n%s", said)
	}
	op.run(append(replay, "--again")...)
	wantLastValues(t, src, "expired", "a=new b=tail c=tail e=tail z=1")
}

func TestARestoreSavesGoodValuesThatCompactionHasRemoved(t *testing.T) {
	t.Parallel()
	src := sourceAsKafka(t, harness.WithSetting("log.cleaner.backoff.ms", "50"))
	standby := startStandby(t, quickHistory()...)
	topics := []string{"deleted", "prices", "renumbered"}
	for _, topic := range topics {
		src.CreateTopic(t, topic, 1, eagerlyCompacted())
		writePairs(t, src, topic, "a=old a=0 b=0 c=0")
	}
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	op := operate(t, standby)
	mirrored := func(topic, words string) { awaitEnd(t, standby, topic, 0, int64(writePairs(t, src, topic, words))) }
	for _, topic := range topics {
		compactAway(t, src, topic, "a=old")
		mirrored(topic, "z=1")
	}
	at := moment(t, op)
	for _, topic := range topics {
		mirrored(topic, "a=good b=good c=good")
		mirrored(topic, "a=bad b=bad c=bad b=better")
		harness.Eventually(t, "both clusters have compacted "+topic, func() bool {
			mirrored(topic, "z=1")
			return !slices.Contains(append(readPairs(t, src, topic, 0), readPairs(t, standby, topic, 0)...), "c=good")
		})
	}
	_, err := src.Admin(t).DeleteTopic(t.Context(), "deleted")
	must.NoError(t, err)
	op.run("mirror", "restore", "m", "--to-source", "--yes", "--at", at, "--replace", strings.Join(topics, ","),
		"--renumber", "renumbered")

	op.args = append(op.args[:2], "--bootstrap", src.Addr)
	exported, _ := op.run("vault", "export", "--restore", "m")
	if n := strings.Count(exported, `"value":"good"`); n != 3*len(topics) {
		t.Errorf("the export has %d good values:\n%s", n, exported)
	}
	bad := slices.DeleteFunc(slices.Collect(strings.Lines(exported)), func(line string) bool {
		return !strings.Contains(line, `"value":"bad"`)
	})
	file := filepath.Join(t.TempDir(), "bad.json")
	must.NoError(t, os.WriteFile(file, []byte(strings.Join(bad, "")), 0o600))
	for _, topic := range topics {
		writePairs(t, src, topic, "c=newest")
	}
	op.run("vault", "replay", "--restore", "m", "--exclude-file", file, "--yes")
	for _, topic := range topics {
		wantLastValues(t, src, topic, "a=good b=better c=newest z=1")
	}
}

func TestAReplayLeavesTheValuesOfARunningProducer(t *testing.T) {
	t.Parallel()
	const keys = 20_000
	src, standby := sourceAsKafka(t), startStandby(t)
	src.CreateTopic(t, "prices", 1, map[string]string{"cleanup.policy": "compact"})
	writePairs(t, src, "prices", "z=1")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	op := operate(t, standby)
	awaitEnd(t, standby, "prices", 0, 1)
	op.run("mirror", "failover", "m", "--yes")
	record := func(key int, value string) *kgo.Record {
		return &kgo.Record{Topic: "prices", Key: fmt.Append(nil, key), Value: []byte(value)}
	}
	var tail []*kgo.Record
	for key := range keys {
		tail = append(tail, record(key, "tail"))
	}
	must.NoError(t, src.Client(t).ProduceSync(harness.Context(t), tail...).FirstErr())
	var saved reports.SavedTails
	op.json(&saved, "mirror", "save-tail", "m")

	producer, updated := standby.Client(t, kgo.ProducerLinger(0)), keys
	var replayed atomic.Bool
	var producing errgroup.Group
	producing.Go(func() (err error) { // from the last key down, which the replay writes last
		for err == nil && updated > 0 && !replayed.Load() {
			updated--
			err = producer.ProduceSync(t.Context(), record(updated, "new")).FirstErr()
		}
		return err
	})
	_, said := op.run("vault", "replay", saved.Tails[0].Entry, "--yes")
	replayed.Store(true)
	must.NoError(t, producing.Wait())
	t.Log(said)
	last := map[string]string{}
	for _, word := range readPairs(t, standby, "prices", 0) {
		key, value, _ := strings.Cut(word, "=")
		last[key] = value
	}
	for key := range keys {
		if got := last[fmt.Sprint(key)]; got == "" || (got == "new") != (key >= updated) {
			t.Fatalf("key %d has %q, and the producer has updated those from %d on", key, got, updated)
		}
	}
}
