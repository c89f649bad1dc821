package e2e

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"tidemark/internal/core/meta"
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
		if value == "" || strings.HasPrefix(key, padding) {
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

// eagerlyCompacted has a maximum lag, without which nothing is compacted between a failover and its return.
func eagerlyCompacted() map[string]string {
	return map[string]string{
		"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0", "max.compaction.lag.ms": "1",
	}
}

func TestTheReplayOfAReturnKeepsNewerKeys(t *testing.T) {
	t.Parallel()
	src, standby := sourceAsKafka(t, harness.WithSetting("log.cleaner.enable", "false")), startStandby(t, quickHistory()...)
	topics := []string{"appended", "by-id", "rebuilt", "renumbered"}
	for _, topic := range topics {
		src.CreateTopic(t, topic, 1, eagerlyCompacted())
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
	commit(t, src.Admin(t), "readers", "appended", 7)
	commit(t, standby.Admin(t), "readers", "appended", 9)
	op.run("mirror", "return", "m", "--yes", "--append", "appended", "--rebuild", "by-id",
		"--rebuild", "rebuilt", "--rebuild", "renumbered", "--renumber", "by-id,renumbered", "--no-deliver")

	op.args = append(op.args[:2], "--bootstrap", src.Addr)
	id, _ := entryOf(t, op, "by-id", "SOURCE_TAIL")
	op.run("vault", "replay", id, "--yes")
	replay := []string{"vault", "replay", "--return", "m", "--yes"}
	op.run(replay...)
	for _, topic := range topics {
		wantLastValues(t, src, topic, "a=new c=tail e=tail z=1")
	}
	offsets, err := src.Admin(t).FetchOffsets(t.Context(), "readers")
	must.NoError(t, err)
	unread := readPairs(t, src, "appended", offsets["appended"][0].At)
	if unread = slices.DeleteFunc(unread, func(w string) bool { return w == "z=1" }); strings.Join(unread, " ") != "c=tail d= e=tail" {
		t.Errorf("the group that skipped the tail reads %v", unread)
	}
}

// entryOf finds a topic's vault entry by its cause.
func entryOf(t *testing.T, op *operator, topic, cause string) (id, state string) {
	t.Helper()
	list, _ := op.run("vault", "list", "--topic", topic)
	for line := range strings.Lines(list) {
		if fields := strings.Fields(line); slices.Contains(fields, cause) {
			return fields[0], fields[len(fields)-1]
		}
	}
	t.Fatalf("no %s in\n%s", cause, list)
	return "", ""
}

// padding begins the keys that only keep a cleaner running.
const padding = "padding"

// awaitExpiry is compactAway with keys that never repeat, so that it leaves no gaps of its own.
func awaitExpiry(t *testing.T, b *harness.Broker, topic, word string) {
	t.Helper()
	harness.Eventually(t, "compaction has removed "+word+" from "+topic, func() bool {
		writePairs(t, b, topic, padding+rand.Text()+"=1")
		return !slices.Contains(readPairs(t, b, topic, 0), word)
	})
}

func TestTheReplayOfAReturnAfterAStayLongerThanTombstonesLive(t *testing.T) {
	t.Parallel()
	src, standby := sourceAsKafka(t, harness.WithSetting("log.cleaner.backoff.ms", "50")), startStandby(t, quickHistory()...)
	exact, uncertain := []string{"appended", "rebuilt", "renumbered"}, []string{"deleted-later", "purged"}
	topics := slices.Concat(exact, uncertain)
	settings := eagerlyCompacted()
	settings["delete.retention.ms"] = "1"
	for _, topic := range topics {
		src.CreateTopic(t, topic, 1, settings)
		writePairs(t, src, topic, "a=0 b=0 c=0 d=0")
	}
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	op := operate(t, standby)
	for _, topic := range topics {
		awaitEnd(t, standby, topic, 0, 4)
	}
	op.run("mirror", "failover", "m", "--yes")
	for _, topic := range topics {
		writePairs(t, src, topic, "a=tail b=tail c=tail d=tail e=tail")
		writePairs(t, standby, topic, "a=new b=")
		for range 3 { // a tombstone goes in the second compaction that sees it
			writePairs(t, standby, topic, "z=0")
			compactAway(t, standby, topic, "z=0")
		}
	}
	commit(t, src.Admin(t), "readers", "appended", 4)
	commit(t, standby.Admin(t), "readers", "appended", 6)
	op.run("mirror", "return", "m", "--yes", "--append", "appended", "--rebuild", "deleted-later", "--rebuild", "purged",
		"--rebuild", "rebuilt", "--rebuild", "renumbered", "--renumber", "renumbered", "--no-deliver")
	for _, topic := range topics {
		writePairs(t, src, topic, "d=later")
		awaitExpiry(t, src, topic, "b=")
	}
	writePairs(t, src, "deleted-later", "c=")
	awaitExpiry(t, src, "deleted-later", "c=")
	id, _ := entryOf(t, op, "purged", "RETURNED")
	op.run("vault", "purge", id, "--yes", "--force")

	op.args = append(op.args[:2], "--bootstrap", src.Addr)
	replay := []string{"vault", "replay", "--return", "m", "--yes"}
	op.run(append(replay, "--only", "rebuilt", "--only", "renumbered", "--only", "appended")...)
	for _, topic := range exact {
		wantLastValues(t, src, topic, "a=new c=tail d=later e=tail z=1")
	}

	said := op.fails(replay...)
	for _, want := range []string{"deleted-later-0: Left out 2 records whose keys", "purged-0: Left out 3 records whose keys"} {
		if !strings.Contains(said, want) {
			t.Errorf("%q is not in\n%s", want, said)
		}
	}
	wantLastValues(t, src, "deleted-later", "a=new d=later z=1")
	wantLastValues(t, src, "purged", "a=new c=0 d=later z=1")
	if _, state := entryOf(t, op, "purged", "SOURCE_TAIL"); state != "protected" {
		t.Errorf("the entry with uncertain records is %s", state)
	}
	if said := op.fails(replay...); !strings.Contains(said, "no unmirrored record was found") || !strings.Contains(said,
		"purged-0 is incomplete") {
		t.Errorf("a repeat must write nothing, and fail again:\n%s", said)
	}
	op.run(append(replay, "--again")...)
	wantLastValues(t, src, "deleted-later", "a=new c=tail d=later e=tail z=1")
	wantLastValues(t, src, "purged", "a=new b=tail c=tail d=later e=tail z=1")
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

// Kept tombstones would count toward the limit, so that retention deletes live keys which Kafka would still have.
func TestASizeLimitAfterAFailoverEndsTheTombstoneHold(t *testing.T) {
	t.Parallel()
	src, standby := sourceAsKafka(t), startStandby(t, quickHistory()...)
	settings := eagerlyCompacted()
	settings["cleanup.policy"], settings["delete.retention.ms"] = "compact,delete", "1"
	src.CreateTopic(t, "prices", 1, settings)
	writePairs(t, src, "prices", "b=0")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, standby, "prices", 0, 1)
	operate(t, standby).run("mirror", "failover", "m", "--yes")
	isHeld := func() bool {
		rec := standby.RecordOf("prices", 0)
		return standby.Image().TombstoneHold(rec, rec.LastPromotion().At, meta.LongestStayMs) != nil
	}
	setLimit := func(bytes string) {
		limit := []kadm.AlterConfig{{Name: "retention.bytes", Value: &bytes}}
		_, err := standby.Admin(t).AlterTopicConfigs(harness.Context(t), limit, "prices")
		must.NoError(t, err)
	}
	writePairs(t, standby, "prices", "b=")
	if !isHeld() {
		t.Fatal("the failover keeps no tombstones")
	}
	setLimit("1000000")
	awaitExpiry(t, standby, "prices", "b=")
	setLimit("-1")
	if isHeld() {
		t.Error("a return would rely on tombstones that are gone")
	}
}

func TestTombstonesAreKeptFromAFailoverUntilTheMirrorIsDeleted(t *testing.T) {
	t.Parallel()
	src, standby := sourceAsKafka(t, harness.WithSetting("log.cleaner.enable", "false")), startStandby(t, quickHistory()...)
	settings := eagerlyCompacted()
	settings["delete.retention.ms"] = "1"
	src.CreateTopic(t, "prices", 1, settings)
	writePairs(t, src, "prices", "a=0 b=0 a=")
	settings["cleanup.policy"], settings["retention.bytes"] = "compact,delete", "1000000"
	src.CreateTopic(t, "limited", 1, settings)
	writePairs(t, src, "limited", "b=0")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	op := operate(t, standby)
	awaitEnd(t, standby, "prices", 0, 3)
	awaitEnd(t, standby, "limited", 0, 1)
	op.run("mirror", "failover", "m", "--yes")
	writePairs(t, standby, "limited", "b=")
	awaitExpiry(t, standby, "limited", "b=")
	writePairs(t, standby, "prices", "b=")
	awaitExpiry(t, standby, "prices", "a=")
	for range 3 {
		writePairs(t, standby, "prices", "z=0")
		compactAway(t, standby, "prices", "z=0")
	}
	if words := readPairs(t, standby, "prices", 0); !slices.Contains(words, "b=") {
		t.Fatalf("the tombstone is gone: %v", words)
	}

	topic, _ := standby.Image().TopicByName("prices")
	rec, _ := standby.Image().Partition(topic.ID, 0)
	isHeldAfter := func(stay types.Millis) bool {
		return standby.Image().TombstoneHold(rec, rec.LastPromotion().At+stay, meta.TombstoneHoldMs) != nil
	}
	if !isHeldAfter(meta.LongestStayMs) || isHeldAfter(meta.TombstoneHoldMs) {
		t.Error("the hold must outlast the longest stay, and then end")
	}
	op.run("mirror", "delete", "m", "--yes")
	awaitExpiry(t, standby, "prices", "b=")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	if isHeldAfter(0) {
		t.Error("a new mirror of the same name has resumed the hold")
	}
}
