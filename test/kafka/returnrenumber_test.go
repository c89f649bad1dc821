//go:build kafka

package kafka_test

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/must"
)

// densely returns the committed records at consecutive offsets, as both isolation levels must find them.
func densely(before contents) contents {
	after := contents{}
	for key, records := range before {
		partition, committed := strings.CutSuffix(key, " committed")
		for i := 0; committed && i < len(records); i++ {
			_, rest, _ := strings.Cut(records[i], " ")
			after[key] = append(after[key], fmt.Sprint(i, " ", rest))
			after[partition+" uncommitted"] = after[key]
		}
	}
	return after
}

// requireTranslated checks the position of every committed record of a partition.
func (r returnCase) requireTranslated(before contents, topic string, partition int32) {
	r.t.Helper()
	var request status.TranslateRequest
	for _, record := range before[fmt.Sprintf("%s-%d committed", topic, partition)] {
		o := status.StoredOffset{Topic: topic, Partition: partition}
		_, err := fmt.Sscan(record, &o.Offset)
		must.NoError(r.t, err)
		request.Offsets = append(request.Offsets, o)
	}
	got, err := r.api.TranslateOffsets(r.ctx, "standby", request)
	if err != nil || len(got.Offsets) == 0 {
		r.t.Fatal(got, err)
	}
	for i, o := range got.Offsets {
		if int(o.KafkaOffset) != i {
			r.t.Fatalf("record %d: %+v", i, o)
		}
	}
}

// renumbered needs no right on the cluster, and goes through an abort, a stray record, a crash and a running consumer.
func (r returnCase) renumbered() {
	orders, strayed := r.seed(r.kafka, ".orders"), r.seed(r.kafka, ".strayed")
	r.failOver(orders, strayed)
	app := r.name + ".app"
	r.transact(r.here, orders, 12)
	r.transact(r.here, strayed, 4)
	r.commit(r.here, app, orders, r.ends(r.here, orders)[orders][0].Offset)
	writer, all := r.as("writer"), "--renumber=*"

	r.goBack(1, "is not a selected topic", writer, "--renumber=other")
	r.goBack(0, "caught up", writer, all, "--copy-only")
	r.expect(1, "still being copied", "mirror", "translate", "standby", orders+":0:12")
	r.goBack(0, "aborted", "--abort")
	r.write(r.kafka, strayed, 0, 1, "stray")
	r.transact(r.here, orders, 4)
	r.goBack(1, "Continue with --renumber", writer)
	r.goBack(1, "Choose --rebuild for: "+strayed, writer, all, "--append=*")
	table := r.seed(r.here, ".app-counts-changelog", eagerCompaction...)
	r.compact(table, 200)
	r.goBack(0, "before they start at Kafka: "+app, writer, all, "--rebuild", strayed, "--no-deliver", "--copy-only")
	r.nodes[0].kill()
	r.nodes[0].start()
	r.nodes[0].waitReady()
	r.write(r.here, orders, 0, 5, "after the crash")
	before := r.read(r.here, orders, strayed, table)

	member := client(r.t, r.here, kgo.ConsumerGroup(app), kgo.ConsumeTopics(orders), kgo.DisableAutoCommit())
	member.PollRecords(r.ctx, 1)
	r.start(status.ReturnRequest{MoveClients: true})
	r.awaitReturn("it waits for the consumer", func(st status.ReturnStatus) bool {
		return strings.Contains(st.Waiting, "renumbered: "+app)
	})
	member.Close()
	st := r.awaitReturn("it is done", isDone)
	if len(st.Unrecovered) != 1 || st.Unrecovered[0].Records != 1 || len(st.ToReview) > 0 {
		r.t.Errorf("only the stray record needs a replay: %+v, %+v", st.Unrecovered, st.ToReview)
	}
	r.requireEqual(densely(before), r.read(r.kafka, orders, strayed, table))
	r.awaitCommitted(r.kafka, app, orders, 10+9)
	r.requireTranslated(before, orders, 0)
	r.requireTranslated(before, table, 1)
	r.expect(2, "is not TOPIC:PARTITION:OFFSET", "mirror", "translate", "standby", orders)
	r.awaitStandby(r.kafka, orders, strayed, table)
	r.mirror("verify")
	r.awaitCommitted(r.here, app, orders, 10+9)
	r.requireNothingToReplay(orders)
}

// repeatedAborts keeps the positions of a group that only Kafka knows.
func (r returnCase) repeatedAborts() {
	rebuilt := r.seed(r.kafka, ".rebuilt")
	r.transact(r.kafka, rebuilt, 12)
	r.failOver(rebuilt)
	// A rebuild that is aborted before its copy leaves an empty topic, and the group beyond its end.
	continued := r.seed(r.here, ".continued")
	createTopic(r.ctx, r.t, client(r.t, r.kafka), continued, 2, 1)
	r.transact(r.here, continued, 12)
	ends, group := r.ends(r.here, rebuilt, continued), r.name+".reader"
	for _, topic := range []string{rebuilt, continued} {
		r.commit(r.kafka, group, topic, ends[topic][0].Offset)
		r.write(r.here, topic, 0, 30, "unread")
	}
	const read = 10 + 9
	options := []string{r.as("admin"), "--renumber=*", "--rebuild", rebuilt}
	r.goBack(0, "caught up", append(options, "--copy-only")...)
	r.awaitCommitted(r.kafka, group, rebuilt, read)
	r.awaitCommitted(r.kafka, group, continued, read)
	r.commit(r.kafka, group, continued, ends[continued][0].Offset) // as it is until the first copy has ended
	r.goBack(0, "aborted", "--abort")
	r.awaitCommitted(r.kafka, group, continued, read)

	r.goBack(0, "", options...)
	r.awaitCommitted(r.kafka, group, rebuilt, read)
	r.awaitCommitted(r.kafka, group, continued, read)
}

// firstTransaction previews a partly renumbered return before any transactional producer has started here.
func (r returnCase) firstTransaction() {
	input, output := r.seed(r.kafka, ".input"), r.seed(r.kafka, ".output")
	r.transact(r.kafka, output, 1)
	r.failOver(input, output)
	request := status.ReturnRequest{Renumber: []string{output}, Rebuild: []string{output},
		AdminConfig: new(restoreCase).adminProperties()}
	before, err := r.api.PreviewReturn(r.ctx, "standby", request)
	must.NoError(r.t, err)
	r.transact(r.here, output, 1)
	after, err := r.api.PreviewReturn(r.ctx, "standby", request)
	if err != nil || before.Plan == "" || after.Plan != before.Plan {
		r.t.Errorf("plan %q has become %q: %v %v", before.Plan, after.Plan, before.Blockers, err)
	}
}

// expiredUpdates returns a compacted topic that has lost its first writes here, whose keys Kafka still has.
func (r returnCase) expiredUpdates() {
	table := r.seed(r.kafka, ".windows", "cleanup.policy", "compact,delete")
	r.failOver(table)
	r.write(r.here, table, 0, 5, "expires")
	end := r.ends(r.here, table)[table][0].Offset
	deleted, err := r.admin(r.here).DeleteRecords(r.ctx, kadm.Offsets{table: {0: {Topic: table, At: end}}})
	must.NoError(r.t, err, deleted.Error())
	r.write(r.here, table, 0, 1, "stays")
	before := r.read(r.here, table)

	request := status.ReturnRequest{Renumber: []string{table}, AdminConfig: new(restoreCase).adminProperties()}
	plan, err := r.api.PreviewReturn(r.ctx, "standby", request)
	must.NoError(r.t, err)
	if plan.Topics[0].Recommended != meta.ModeRebuild {
		r.t.Fatalf("Kafka would keep outdated values: %+v", plan.Topics)
	}
	r.goBack(0, "", r.as("admin"), "--renumber", table, "--rebuild", table, "--accept", "older-records:"+table)
	r.requireEqual(densely(before), r.read(r.kafka, table))
}

// requireNothingToReplay checks that the vault finds a topic's returned records at Kafka.
func (r returnCase) requireNothingToReplay(topic string) {
	var entry string
	eventually(r.t, time.Minute, "the returned records are confirmed", func() error {
		list, err := r.api.Vault(r.ctx)
		for _, e := range list.Entries {
			if e.Topic == topic && e.Partition == 0 && len(e.Replays) > 0 {
				entry = e.ID
				return nil
			}
		}
		return fmt.Errorf("%+v: %v", list, err)
	})
	r.expect(0, `"replayed": 0`, "vault", "replay", entry, "--bootstrap", r.kafka, "--dry-run", "-o", "json")
}

// unequalReplicas loses the leader of a renumbered copy, which is the only replica that has been compacted.
func (r returnCase) unequalReplicas() {
	compacting := r.nodes[2]
	compacting.stop()
	compacting.Args = append(compacting.Args, "--set", "log.cleaner.enable=true")
	compacting.start()
	compacting.waitReady()
	r.failOver(r.seed(r.kafka, ".other"))
	table, partition := r.name+".table", int32(-1)
	createTopic(r.ctx, r.t, client(r.t, r.here), table, 3, 3, eagerCompaction...)
	undo := r.allowCompaction(table)
	eventually(r.t, time.Minute, "one partition is compacted", func() error {
		for n := range int32(3) {
			r.write(r.here, table, n, 5, "value")
		}
		logs := r.read(r.here, table)
		for partition = range int32(3) {
			if !strings.HasPrefix(logs[fmt.Sprintf("%s-%d committed", table, partition)][0], "0 ") {
				return nil
			}
		}
		return errors.New("none is")
	})
	undo()
	r.goBack(0, "caught up", r.as("writer"), "--renumber", table, "--copy-only")
	before, key := r.read(r.here, table), fmt.Sprintf("%s-%d committed", table, partition)
	compacting.stop()
	r.write(r.here, table, partition, 1, "later")
	now := r.read(r.here, table)[key]
	before[key] = append(before[key], now[len(now)-1])
	r.awaitReturn("it waits for that node", func(st status.ReturnStatus) bool {
		return strings.Contains(st.Waiting, "start broker 3")
	})
	compacting.start()
	compacting.waitReady()
	r.goBack(0, "NEW OFFSETS")
	r.requireEqual(densely(before), r.read(r.kafka, table))
	r.requireTranslated(before, table, partition)
}
