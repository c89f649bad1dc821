//go:build kafka

package clients

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/site"
)

// committedRecord identifies a record wherever it is.
type committedRecord struct{ Topic, Key, Value string }

func identify(r *kgo.Record) committedRecord {
	return committedRecord{r.Topic, string(r.Key), string(r.Value)}
}

// busyCrash kills Kafka while every topic has an unmirrored tail, fails over, and returns as recommended.
func busyCrash(t *testing.T, truncates bool, streamsKind string) {
	r, b := startBusyRun(t, 0, streamsKind)
	r.standby.Mirror("pause")
	committed := b.awaitTails(r.kafka.Endpoints)
	r.kafka.Crash()
	r.operate("failover", "--consistent")()
	if !b.awaitWork(r.standby.Endpoints) {
		return
	}
	if truncates {
		r.truncateKafka()
	}
	r.kafka.RestartAll()
	r.note("Kafka is back")
	committed = append(committed, b.readCommitted(r.standby.Endpoints)...)
	r.standby.ReturnAsRecommended()
	r.note("the return has ended")
	b.without(franz).awaitWork(r.kafka.Endpoints) // it needs a restart if its topic was rebuilt
	b.stopInput()

	waiting := r.waitingRecords(busyTopics)
	err := retryFor(t.Context(), 2*time.Minute, func() error {
		log, err := readBusyTopics(t.Context(), r.kafka.Endpoints)
		if err != nil {
			return err
		}
		return errors.Join(judgeKept(committed, log, waiting), judgeNotDoubled(log), b.judgeAcknowledged(log, waiting))
	})
	must.NoError(t, err)
	t.Logf("%d records were committed before the return, and %d wait for the review", len(committed), len(waiting))

	r.awaitCheck()
	r.standby.Nodes[0].Run("vault", "purge", "--return", "standby", "--yes")
	must.NoError(t, retry(t.Context(), r.checkVaultIsEmpty))
}

// truncateKafka follows the manual, and first lets Kafka end the transactions that the crash has left open.
func (r *run) truncateKafka() {
	r.kafka.RestartAll()
	preview, _ := r.standby.TryMirror("return", "--dry-run", "--wait", "3m")
	r.keep("first-preview", preview)
	r.kafka.KillAll()
	for id := 1; id <= brokers; id++ {
		r.keep(fmt.Sprint("truncate-", id),
			r.standby.Nodes[0].Run("kafka", "truncate", "standby", "--yes", "--log-dirs", r.kafka.Node(id).DataDir()))
	}
}

func (b busy) without(library string) *busy {
	uses := func(a *app) bool { return a.library == library }
	b.producers = slices.DeleteFunc(slices.Clone(b.producers), uses)
	b.consumers = slices.DeleteFunc(slices.Clone(b.consumers), uses)
	return &b
}

func (b *busy) readCommitted(at site.Endpoints) []*kgo.Record {
	records, err := kclient.Read(b.t.Context(), at.Direct(), kclient.Stable, busyTopics)
	must.NoError(b.t, err)
	return records
}

// awaitTails returns a cluster's committed records once every topic has new ones.
func (b *busy) awaitTails(at site.Endpoints) (records []*kgo.Record) {
	before := b.readCommitted(at)
	must.NoError(b.t, retry(b.t.Context(), func() error {
		records = b.readCommitted(at)
		added := map[string]int{}
		for _, r := range records {
			added[r.Topic]++
		}
		for _, r := range before {
			added[r.Topic]--
		}
		if slices.ContainsFunc(busyTopics, func(topic string) bool { return added[topic] < partitions }) {
			return fmt.Errorf("the tails are too short: %v", added)
		}
		return nil
	}))
	return records
}

// waitingRecords returns what the review shows of the applications' topics. The status must count the same.
func (r *run) waitingRecords(topics []string) (waiting []committedRecord) {
	var st status.ReturnStatus
	must.NoError(r.t, json.NewDecoder(strings.NewReader(r.standby.Mirror("return", "--status", "-o", "json"))).Decode(&st))
	if st.Review == nil {
		r.t.Fatal("the return has no review")
	}
	for _, row := range st.Review.Topics {
		if row.Waiting == 0 || !slices.Contains(topics, row.Topic) {
			continue
		}
		_, shown, stderr := r.standby.Nodes[0].Command("vault", "export", "--return", "standby", "--only", row.Topic)
		if got := strings.Count(shown, "\n"); int64(got) != row.Waiting {
			r.t.Errorf("the status names %d records of %s, and the review shows %d. %s", row.Waiting, row.Topic, got, stderr)
		}
		for line := range strings.Lines(shown) {
			var record committedRecord
			must.NoError(r.t, json.Unmarshal([]byte(line), &record))
			waiting = append(waiting, record)
		}
	}
	return waiting
}

// judgeKept requires each committed record to be at Kafka or in the review.
func judgeKept(committed []*kgo.Record, log topicRecords, waiting []committedRecord) error {
	kept := map[committedRecord]bool{}
	for _, record := range waiting {
		kept[record] = true
	}
	for _, records := range log {
		for _, r := range records {
			kept[identify(r)] = true
		}
	}
	lost := slices.DeleteFunc(slices.Clone(committed), func(r *kgo.Record) bool { return kept[identify(r)] })
	if len(lost) > 0 {
		return fmt.Errorf("%d committed records are lost, such as %+v at offset %d of partition %d",
			len(lost), identify(lost[0]), lost[0].Offset, lost[0].Partition)
	}
	return nil
}

// judgeNotDoubled requires each result to be at Kafka at most once, whenever it was computed.
func judgeNotDoubled(log topicRecords) (err error) {
	for topic, records := range log {
		var results []string
		for _, r := range records {
			result, _ := parseResult(r)
			results = append(results, string(r.Key)+"="+result)
		}
		err = errors.Join(err, exactlyOnce(topic, slices.Compact(slices.Sorted(slices.Values(results))), results))
	}
	return err
}

// judgeAcknowledged covers the writes that no reader saw before the crash.
func (b *busy) judgeAcknowledged(log topicRecords, waiting []committedRecord) (err error) {
	for _, a := range b.producers {
		kept := map[string]bool{}
		for _, value := range kclient.Values(log[a.topic]) {
			kept[value] = true
		}
		for _, record := range waiting {
			if record.Topic == a.topic {
				kept[record.Value] = true
			}
		}
		a.update(func() {
			for _, w := range a.writes {
				if w.outcome == stored && !kept[w.values[0]] {
					err = errors.Join(err, fmt.Errorf("%s: the acknowledged write %s is lost", a.name, w.values[0]))
					return
				}
			}
		})
	}
	return err
}
