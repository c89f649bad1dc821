//go:build kafka

package kafka_test

import (
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/must"
)

// forbidden restores and returns topics whose temporary or final settings Kafka's policy rejects.
func (r *harmCase) forbidden() {
	const thirtyDays = "2592000000"
	table, limited := r.seed(r.kafka, ".fixedpolicy", "cleanup.policy", "compact"), r.seed(r.kafka, ".createlimited-alterlimited")
	capped, legacy := r.seed(r.kafka, ".capped", "retention.ms", "3600000"), r.seed(r.kafka, ".weekatmost",
		"retention.ms", thirtyDays)
	zipped, recent := r.seed(r.kafka, ".nogzip", "compression.type", "gzip"), r.seed(r.kafka, ".recent")
	all := []string{table, limited, capped, legacy, zipped, recent}
	r.follow(table)
	r.chooseMoment(all...)
	r.restore(0, "Start the clients", "--to-source", "--keep-broker-settings", "--replace", table, "--replace", limited)
	r.requireSettings(limited, "retention.ms=3153600000000")
	r.finishRestore(0, "Finished the restore of 2 topics")
	r.requireSettings(table, "cleanup.policy=compact")

	r.awaitStandby(r.kafka, all...)
	r.awaitSync("configs")
	r.mirror("failover", "--yes")
	for _, topic := range all {
		r.write(r.here, topic, 1, 3, "new")
	}
	all = append(all, r.seed(r.here, ".nojitter", "segment.jitter.ms", "7"))
	want := r.read(r.here, all...)
	r.goBack(0, "will LACK segment.jitter.ms=7", "--keep-broker-settings", "--dry-run")
	r.goBack(0, "stays in force during the copy of: "+legacy, "--keep-broker-settings", "--dry-run")
	r.goBack(1, "gzip is no longer allowed", "--keep-broker-settings")
	r.awaitReturn("the halt precedes the cutover", func(st status.ReturnStatus) bool { return st.Phase.IsBeforeCutover() })
	r.requireSettings(recent)
	r.requireSettings(capped, "message.timestamp.after.max.ms=9223372036854775807", "retention.ms=604800000")

	// A limit that is raised during the return reaches Kafka, and so does a record that needs it.
	r.set(recent, "message.timestamp.after.max.ms", thirtyDays)
	r.returnCase.produce(r.here, recent, 1, func(int) kgo.Record { return kgo.Record{Timestamp: time.Now().Add(month / 2)} })
	maps.Copy(want, r.read(r.here, recent))
	r.goBack(0, "forbids the topics' own: compression.type of "+zipped, "--keep-broker-settings", "--accept", "mismatch")
	r.requireEqual(want, r.read(r.kafka, all...))
	r.requireSettings(recent, "message.timestamp.after.max.ms="+thirtyDays)
	r.requireSettings(capped, "retention.ms=3600000")
	r.requireSettings(legacy, "retention.ms="+thirtyDays)
	r.requireSettings(zipped, "compression.type=producer")
}

// shortened has a standby with a shorter retention than Kafka's, which is changed after the failover.
func (r *harmCase) shortened() {
	raised, untouched := r.name+".raised", r.name+".untouched"
	for _, topic := range []string{raised, untouched} {
		createTopic(r.ctx, r.t, client(r.t, r.kafka), topic, 1, 1, "retention.ms", "2592000000")
		r.writeAged(topic, 20, month/3)
		r.writeAged(topic, 5, 0)
	}
	r.follow(raised, "-c", "mirror.retention.ms=86400000")
	r.awaitStandby(r.kafka, untouched)
	eventually(r.t, time.Minute, "the standby's retention has run", func() error {
		starts, err := r.admin(r.here).ListStartOffsets(r.ctx, raised, untouched)
		if starts[raised][0].Offset != 20 || starts[untouched][0].Offset != 20 {
			return fmt.Errorf("%v %v", starts, err)
		}
		return nil
	})
	r.mirror("failover", "--yes")
	r.mirror("alter", "-c", "mirror.retention.ms=-2", "--yes")
	r.set(raised, "retention.ms", "259200000")
	r.goBack(1, raised+": its new retention or cleanup.policy deletes up to 20 records", "--keep-broker-settings")
	r.goBack(0, "", "--keep-broker-settings", "--accept", "older-records:"+raised)
	r.awaitRetention()
	if r.start(raised) != 20 || r.start(untouched) != 0 {
		r.t.Errorf("the logs start at %d and %d, want 20 and 0", r.start(raised), r.start(untouched))
	}
	r.requireSettings(untouched, "retention.ms=2592000000")
}

// operator reverts retention.ms after a restore, and during a return.
func (r *harmCase) operator() {
	topic := r.seed(r.kafka, ".orders", "retention.ms", "3600000")
	r.follow(topic)
	r.chooseMoment(topic)
	r.restore(0, "Strimzi", "--to-source", "--keep-broker-settings", "--replace", topic)
	r.awaitStandby(r.kafka, topic)
	r.alter(topic, "retention.ms", "3600000")
	r.awaitSync("configs")
	r.expect(0, "has changed retention.ms since a restore", "mirror", "status", "standby", "-o", "json")

	r.mirror("failover", "--yes")
	r.goBack(0, "caught up", "--keep-broker-settings", "--copy-only")
	r.alter(topic, "retention.ms", "3600000")
	const named = "Somebody else changed retention.ms of operator.orders"
	r.awaitReturn("the key is named", func(st status.ReturnStatus) bool {
		return strings.Contains(fmt.Sprint(st.Message), named)
	})
	r.goBack(0, named, "--keep-broker-settings")
	r.requireSettings(topic, "retention.ms=3600000")
}

// fullVault has a standby whose older records do not fit in its vault.
func (r *harmCase) fullVault() {
	topic := r.create(r.kafka, ".orders")
	r.returnCase.produce(r.kafka, topic, 2000, kilobyte)
	r.follow(topic, "-c", "mirror.retention.ms=-1")
	results, err := r.admin(r.kafka).DeleteRecords(r.ctx, kadm.Offsets{topic: {0: {Topic: topic, At: 2000}}})
	must.NoError(r.t, err, results.Error())
	r.write(r.kafka, topic, 0, 1, "good")
	r.chooseMoment(topic)
	replace := []string{"--to-source", "--keep-broker-settings", "--replace", topic}
	r.restore(1, "2000 records that only it has; they do NOT go to the vault", replace...)
	r.restore(0, "Start the clients", append(replace, "--accept", "standby-records:"+topic)...)
}
