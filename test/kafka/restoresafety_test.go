//go:build kafka

package kafka_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// TestKafkaIsNoWorseOff runs restores and returns that could harm Kafka, and then restarts it.
func TestKafkaIsNoWorseOff(t *testing.T) {
	kafka := cluster.Start(t, cluster.Options{Authorizer: true, Users: map[string]string{"admin": "admin-pw", "mirror": "mirror-pw", "writer": "writer-pw"},
		Props: map[string]string{"allow.everyone.if.no.acl.found": "true", "broker.session.timeout.ms": "60000", "log.retention.check.interval.ms": "500",
			"log.initial.task.delay.ms": "500", "create.topic.policy.class.name": "TopicPolicy", "alter.config.policy.class.name": "TopicPolicy",
			"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1", "share.coordinator.state.topic.num.partitions": "1"}})
	settings := make(chan [2][]string, 20) // topics, and the settings that they must have after the restart
	t.Run("cases", func(t *testing.T) {
		for name, run := range map[string]func(*harmCase){
			"settings": (*harmCase).settings, "policy": (*harmCase).policy, "older": (*harmCase).older, "erased": (*harmCase).erased,
			"finish": (*harmCase).finish, "rights": (*harmCase).rights, "rebuild": (*harmCase).rebuild, "padding": (*harmCase).padding,
			"undo": (*harmCase).undo, "twice": (*harmCase).twice, "forbidden": (*harmCase).forbidden,
			"shortened": (*harmCase).shortened,
			"segments":  func(r *harmCase) { r.segments(kafka.Node(1).DataDir()) },
			"operator":  (*harmCase).operator, "fullvault": (*harmCase).fullVault,
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				r := &harmCase{restoreCase{returnCase: returnCase{newRoundTrip(t, kafka.AdminBootstrap(), 1,
					"log.retention.check.interval.ms=1000", "vault.max.bytes=1048576"),
					name, kafka.Bootstrap()}}, settings}
				r.progress = r.api.SourceRestoreStatus
				run(r)
			})
		}
	})
	close(settings)
	afterUpgrade := replaceWithRelease(t, kafka)
	kafka.Stop(1)
	kafka.Restart(1)
	afterUpgrade()
	r := &roundTrip{t: t, ctx: testContext(t, time.Minute), kafka: kafka.AdminBootstrap()}
	for s := range settings {
		r.requireSettings(s[0][0], s[1]...)
		r.write(r.kafka, s[0][0], 0, 1, strings.Repeat("an ordinary record ", 10))
	}
}

// replaceWithRelease replaces two topics with release 0.3.0, upgrades it, and repairs one of them.
// The function that it returns checks both after a restart of Kafka.
func replaceWithRelease(t *testing.T, kafka *cluster.Cluster) (afterRestart func()) {
	old := os.Getenv("TIDEMARK_FREEZING_BIN")
	if old == "" {
		t.Fatal("TIDEMARK_FREEZING_BIN does not name release 0.3.0: run make kafka")
	}
	r := &harmCase{restoreCase: restoreCase{returnCase: returnCase{newRoundTripOf(t, old, kafka.AdminBootstrap(), 1), "released", kafka.Bootstrap()}}}
	early, late := r.seed(r.kafka, ".early"), r.seed(r.kafka, ".late")
	r.follow(early)
	r.chooseMoment(early, late)
	r.restore(0, "", "--to-source", "--keep-broker-settings", "--replace", early, "--replace", late)
	r.nodes[0].stop()
	r.nodes[0].Bin = binary(t)
	r.nodes[0].start()
	r.nodes[0].waitReady()
	r.expect(0, "", "cluster", "upgrade")
	r.finishRestore(0, "", "--topic", early)
	return func() {
		r.requireSettings(early, "retention.ms=-1")
		r.requireSettings(late, "max.message.bytes=78", "retention.ms=-1")
		eventually(t, time.Minute, "the check finds the topic", func() error {
			if _, out, said := r.nodes[0].tidemark("mirror", "check", "standby", "-o", "json"); !strings.Contains(out,
				"--finish --admin-config admin.properties --topic="+late) {
				return errors.New(out + said)
			}
			return nil
		})
		r.finishRestore(0, "max.message.bytes: 78 ->", "--topic", late, "-o", "wide")
		r.write(r.kafka, late, 0, 1, strings.Repeat("an ordinary record ", 10))
	}
}

type harmCase struct {
	restoreCase
	afterRestart chan<- [2][]string
}

func (r *harmCase) follow(topic string, options ...string) {
	r.mirror("create", append([]string{"--source", r.secured, "--source-config", r.properties("admin"), "--topics", r.name + `\..*`, "--groups", r.name + `\..*`}, options...)...)
	r.awaitStandby(r.kafka, topic)
}

// keepsSettings requires a topic's own settings, now and after Kafka's restart.
func (r *harmCase) keepsSettings(topic string, want ...string) {
	r.t.Helper()
	r.requireSettings(topic, want...)
	r.afterRestart <- [2][]string{{topic}, want}
}

func (r *harmCase) finishRestore(code int, text string, args ...string) {
	r.t.Helper()
	r.expect(code, text, append([]string{"mirror", "restore", "standby", "--to-source", "--finish", "--yes"}, args...)...)
}

func (r *harmCase) writeAged(topic string, n int, age time.Duration) {
	cl := client(r.t, r.kafka, partitioned())
	defer cl.Close()
	for i := range n {
		cl.Produce(r.ctx, &kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: []byte("old"), Timestamp: time.Now().Add(-age)}, nil)
	}
	must.NoError(r.t, cl.Flush(r.ctx))
}

func (r *harmCase) start(topic string) int64 {
	starts, err := r.admin(r.kafka).ListStartOffsets(r.ctx, topic)
	must.NoError(r.t, err, starts.Error())
	return starts[topic][0].Offset
}

func (r *harmCase) topicID(topic string) kadm.TopicID {
	topics, err := r.admin(r.kafka).ListTopics(r.ctx, topic)
	must.NoError(r.t, err, topics.Error())
	return topics[topic].ID
}

// settings restores what the mirror excludes, and removes a mistaken setting permanently.
func (r *harmCase) settings() {
	topic := r.seed(r.kafka, ".table", "cleanup.policy", "compact", "min.insync.replicas", "1")
	r.writeAged(topic, 100, 30*24*time.Hour)
	deleted := r.seed(r.kafka, ".deleted", "unclean.leader.election.enable", "true")
	r.follow(topic, "-c", "mirror.config.exclude=cleanup.policy,min.insync.replicas,unclean.leader.election.enable")
	r.awaitSync("configs")
	r.chooseMoment(topic, deleted)
	want := r.read(r.kafka, topic, deleted)
	r.alter(topic, "segment.jitter.ms", "7")
	_, err := r.admin(r.kafka).DeleteTopic(r.ctx, deleted)
	must.NoError(r.t, err)

	r.restore(0, "segment.jitter.ms: 7 -> 0", "--to-source", "--replace", r.name+`\..*`, "-o", "wide")
	r.expect(0, "off since a restore", "mirror", "status", "standby", "-o", "json")
	r.finishRestore(0, "Finished the restore of 2 topics")
	r.finishRestore(1, "no restored topic is waiting")
	r.requireEqual(want, r.read(r.kafka, topic, deleted))
	r.keepsSettings(topic, "cleanup.policy=compact", "min.insync.replicas=1")
	r.keepsSettings(deleted, "unclean.leader.election.enable=true")
}

// policy has Kafka reject an unrehearsed replacement, and an abort puts the topic back.
func (r *harmCase) policy() {
	topic, named, group := r.seed(r.kafka, ".createlimited", "retention.ms", "86400000"), r.seed(r.kafka, ".strictname"), r.name+".group"
	r.follow(topic)
	r.chooseMoment(topic, named)
	r.transact(r.kafka, topic, 3)
	r.commit(r.kafka, group, topic, 7)
	r.awaitStandby(r.kafka, topic)
	before, id := r.read(r.kafka, topic), r.topicID(topic)

	replace := []string{"--to-source", "--keep-broker-settings", "--replace"}
	r.restore(0, "Kafka forbids retention.ms=-1", append(replace, topic, "--dry-run", "-o", "wide")...)
	if r.topicID(topic) != id {
		r.t.Fatal("a preview has deleted the topic")
	}
	r.restore(1, "HALTED", append(replace, topic, "--accept", "unrehearsed:"+topic)...)
	r.expect(0, "back as they were", "mirror", "restore", "standby", "--to-source", "--abort", "--yes")
	r.requireEqual(before, r.read(r.kafka, topic))
	r.awaitCommitted(r.kafka, group, topic, 7)
	r.keepsSettings(topic, "retention.ms=86400000")
	r.awaitStandby(r.kafka, topic)

	r.restore(1, "--accept unrehearsed:"+named, append(replace, named)...)
	r.restore(0, "Start the clients", append(replace, named, "--accept", "unrehearsed:"+named)...)
	r.keepsSettings(named, "retention.ms=-1")
}

// undo aborts a restore after retention on the standby has deleted the oldest records of its old copy.
func (r *harmCase) undo() {
	topic := r.name + ".createlimited"
	createTopic(r.ctx, r.t, client(r.t, r.kafka), topic, 1, 1, "retention.ms", "86400000", "segment.ms", "1000")
	r.writeAged(topic, 3, time.Hour)
	r.follow(topic)
	r.chooseMoment(topic)
	r.write(r.kafka, topic, 0, 2, "new")
	r.mirror("alter", "-c", "mirror.retention.ms=600000", "--yes")
	eventually(r.t, time.Minute, "the standby's retention has run", func() error {
		starts, err := r.admin(r.here).ListStartOffsets(r.ctx, topic)
		if starts[topic][0].Offset != 3 {
			return fmt.Errorf("%v %v", starts, err)
		}
		return nil
	})
	r.restore(1, "HALTED", "--to-source", "--keep-broker-settings", "--replace", topic, "--accept", "unrehearsed")
	r.expect(0, "oldest records", "mirror", "restore", "standby", "--to-source", "--abort", "--yes")
	r.requireKept(topic, `"old"`, "new")
}

// twice restores a topic to a time after a mistaken retention, and then to one before it.
func (r *harmCase) twice() {
	topic := r.seed(r.kafka, ".orders", "retention.ms", "-1")
	r.follow(topic)
	r.chooseMoment(topic)
	right := r.at
	r.alter(topic, "retention.ms", "3600000")
	r.awaitSync("configs")
	r.chooseMoment(topic)
	replace := []string{"--to-source", "--keep-broker-settings", "--replace", topic}
	r.restore(0, "--finish", replace...)
	r.awaitStandby(r.kafka, topic)
	r.awaitSync("configs")
	r.chooseMoment(topic)
	r.restore(0, "retention.ms: -1 -> 3600000", append(replace, "-o", "wide")...) // it was unfinished at that time
	r.awaitStandby(r.kafka, topic)
	r.at = right
	r.restore(0, "", replace...)
	r.finishRestore(1, "no restored topic is waiting")
	r.keepsSettings(topic, "retention.ms=-1")
}

// older has a standby that lacks Kafka's oldest records.
func (r *harmCase) older() {
	topic, group := r.seed(r.kafka, ".orders"), r.name+".group"
	r.commit(r.kafka, group, topic, 4)
	r.follow(topic, "--start-from", "latest")
	r.write(r.kafka, topic, 0, 5, "good")
	r.chooseMoment(topic)
	r.write(r.kafka, topic, 0, 2, "bad")
	replace := []string{"--to-source", "--keep-broker-settings", "--replace", topic}
	r.restore(1, "loses up to 10 records, which are older", replace...)
	r.restore(1, "skips up to 6 records", replace...)
	r.restore(1, "cannot accept", append(replace, "--accept", "everything")...)
	if start := r.start(topic); start != 0 {
		r.t.Fatalf("after a blocked restore the log starts at %d", start)
	}
	r.restore(0, "loses up to 2 records, which are newer", append(replace, "--accept", "older-records:"+topic)...)
	r.requireKept(topic, "seed", "good", "bad")
}

// erased has a standby that keeps what Kafka has deleted.
func (r *harmCase) erased() {
	topic := r.seed(r.kafka, ".orders")
	r.follow(topic, "-c", "mirror.retention.ms=-1")
	results, err := r.admin(r.kafka).DeleteRecords(r.ctx, kadm.Offsets{topic: {0: {Topic: topic, At: 6}}})
	must.NoError(r.t, err, results.Error())
	r.write(r.kafka, topic, 0, 1, "good")
	r.chooseMoment(topic)
	want := r.read(r.kafka, topic)
	r.restore(0, "The standby loses up to 6 records", "--to-source", "--keep-broker-settings", "--replace", topic)
	r.expect(0, "SOURCE_ONLY 0 ", "vault", "list", "--topic", topic, "-o", "wide")
	r.requireEqual(want, r.read(r.kafka, topic))
	r.finishRestore(0, "retention.ms: -1 -> 604800000")
	r.keepsSettings(topic)

	// A rebuild has no earlier log start to go by, and asks.
	kept := r.seed(r.kafka, ".kept")
	r.awaitStandby(r.kafka, kept, topic)
	results, err = r.admin(r.kafka).DeleteRecords(r.ctx, kadm.Offsets{kept: {0: {Topic: kept, At: 6}}})
	must.NoError(r.t, err, results.Error())
	r.write(r.kafka, kept, 0, 1, "good")
	r.awaitStandby(r.kafka, kept)
	r.mirror("failover", "--yes")
	r.goBack(1, "gets back up to 6 records", "--rebuild", kept, "--keep-broker-settings")
	r.goBack(0, "", "--rebuild", kept, "--keep-broker-settings", "--accept", "erased-records:"+kept)
}

// finish puts back a retention that has passed records which a group has not read.
func (r *harmCase) finish() {
	topic, group := r.name+".orders", r.name+".group"
	createTopic(r.ctx, r.t, client(r.t, r.kafka), topic, 1, 1, "retention.ms", "3600000")
	r.writeAged(topic, 1, 0) // keeps the segment
	r.writeAged(topic, 20, 2*time.Hour)
	results, err := r.admin(r.kafka).DeleteRecords(r.ctx, kadm.Offsets{topic: {0: {Topic: topic, At: 1}}})
	must.NoError(r.t, err, results.Error())
	r.commit(r.kafka, group, topic, 6)
	r.follow(topic)
	r.awaitOffset(r.here, group, topic, 6)
	r.chooseMoment(topic)
	r.restore(0, "--to-source --finish", "--to-source", "--keep-broker-settings", "--replace", topic)
	r.finishRestore(1, `has not read up to 15 records that retention deletes`)
	r.requireSettings(topic, "retention.ms=-1")
	r.commit(r.kafka, group, topic, 21)
	r.finishRestore(0, "Retention deletes up to 20 records")
	r.keepsSettings(topic, "retention.ms=3600000")
	eventually(r.t, time.Minute, "retention has run", func() error {
		if r.start(topic) != 21 {
			return errors.New("the records are still there")
		}
		return nil
	})
}

// rights has a user who may replace the topic but use no other name, and a copy that escapes a denial.
func (r *harmCase) rights() {
	topic := r.seed(r.kafka, ".orders")
	r.grant(kadm.NewACLs().Allow("User:nobody").Topics(r.name + ".").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpDescribe))
	r.grant(kadm.NewACLs().Allow("User:writer").Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll))
	r.grant(kadm.NewACLs().Deny("User:intern").Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead))
	r.grant(kadm.NewACLs().Allow("User:*").Topics("public-" + r.name).ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead))
	r.follow(topic)
	r.chooseMoment(topic)
	r.restore(1, "may be read by User:intern", "--to-source", "--topic", topic, "--prefix", "public-")

	replace := []string{"--to-source", "--keep-broker-settings", "--replace", topic, r.as("writer")}
	var plan status.SourceRestorePlan
	must.NoError(r.t, json.Unmarshal([]byte(r.restore(0, "may not rehearse",
		append(replace, "--dry-run", "-o", "json")...)), &plan))
	if len(plan.Grants) != 1 || !strings.Contains(plan.Grants[0], "--topic "+topic+".tidemark-rehearsal- --resource-pattern-type prefixed") {
		r.t.Errorf("the grants are %q", plan.Grants)
	}
	r.restore(0, "Start the clients", replace...)
	r.keepsSettings(topic, "retention.ms=-1")
}

// rebuild removes a setting, and keeps the position of a group that only Kafka has.
func (r *harmCase) rebuild() {
	topic, limited := r.seed(r.kafka, ".orders", "segment.jitter.ms", "7"), r.seed(r.kafka, ".strictname")
	r.follow(topic)
	r.awaitStandby(r.kafka, limited)
	r.mirror("failover", "--yes")
	r.write(r.kafka, topic, 0, 3, "tail")
	r.commit(r.kafka, "unmirrored.early", topic, 4)
	r.commit(r.kafka, "unmirrored.late", topic, 12)
	r.write(r.here, topic, 0, 5, "new")
	results, err := r.admin(r.here).AlterTopicConfigs(r.ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "segment.jitter.ms"}}, topic)
	must.NoError(r.t, err, results[0].Err)
	r.goBack(1, "not in the catalog", "--rebuild", topic, "--rebuild", limited, "--keep-broker-settings")

	fromStart := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: "rebuild.share", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}}}}}
	altered, err := fromStart.RequestWith(r.ctx, client(r.t, r.kafka))
	must.NoError(r.t, err)
	must.NoError(r.t, kerr.ErrorForCode(altered.Resources[0].ErrorCode))
	shared := client(r.t, r.kafka, kgo.ShareGroup("rebuild.share"), kgo.ConsumeTopics(topic))
	eventually(r.t, time.Minute, "the share group has a position", func() error {
		r.pollBriefly(shared)
		plan, err := r.api.PreviewReturn(r.ctx, "standby", status.ReturnRequest{Rebuild: []string{topic}, KeepBrokerSettings: true})
		if err != nil || !slices.ContainsFunc(plan.Blockers, func(b string) bool { return strings.Contains(b, "the members of rebuild.share") }) {
			return fmt.Errorf("%v %q", err, plan.Blockers)
		}
		return nil
	})
	shared.Close()
	r.commit(r.here, "rebuild.share", topic, 1)
	r.goBack(1, "cannot take a consumer group's offsets", "--rebuild", topic, "--keep-broker-settings")
	_, err = r.admin(r.here).DeleteGroup(r.ctx, "rebuild.share")
	must.NoError(r.t, err)
	r.goBack(0, "", "--rebuild", topic, "--keep-broker-settings")
	r.awaitCommitted(r.kafka, "unmirrored.early", topic, 4)
	r.awaitCommitted(r.kafka, "unmirrored.late", topic, 10)
	r.keepsSettings(topic)
}

func (r *harmCase) pollBriefly(cl *kgo.Client) {
	ctx, cancel := context.WithTimeout(r.ctx, time.Second)
	defer cancel()
	cl.PollFetches(ctx)
}

// padding restores a log that does not start at zero.
func (r *harmCase) padding() {
	topic := r.seed(r.kafka, ".orders")
	r.write(r.kafka, topic, 0, 5000, "deleted")
	r.write(r.kafka, topic, 0, 5, "good")
	results, err := r.admin(r.kafka).DeleteRecords(r.ctx, kadm.Offsets{topic: {0: {Topic: topic, At: 5010}}})
	must.NoError(r.t, err, results.Error())
	r.follow(topic)
	r.chooseMoment(topic)
	want := r.read(r.kafka, topic)
	r.restore(0, "including 5010 empty records", "--to-source", "--keep-broker-settings", "--replace", topic, "-o", "wide")
	r.requireEqual(want, r.read(r.kafka, topic))
}
