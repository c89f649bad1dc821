//go:build kafka

package kafka_test

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// recordsOfKind is how many records of each kind a manyTopics writes to a topic.
var recordsOfKind = map[string]int{"mirrored": 10, "tail": 3, "new": 5}

// manyTopics is a standby of small topics with one partition each. The groups take turns in reading one.
type manyTopics struct {
	*roundTrip
	topics []string
	groups int
}

func mirrorManyTopics(t testing.TB, o cluster.Options, topics, groups int) *manyTopics {
	o.Combined = true
	o.Props = map[string]string{"broker.session.timeout.ms": "60000"}
	kafka := cluster.Start(t, o)
	r := &manyTopics{roundTrip: newRoundTrip(t, kafka.Bootstrap(), 1), groups: groups}
	for i := range topics {
		r.topics = append(r.topics, fmt.Sprintf("orders-%04d", i))
	}
	created, err := r.admin(r.kafka).CreateTopics(r.ctx, 1, 1, nil, r.topics...)
	must.NoError(t, err, created.Error())
	r.ends(r.kafka, r.topics...)
	r.writeAll(r.kafka, "mirrored")
	r.commitAll(r.kafka, recordsOfKind["mirrored"])
	r.mirror("create", "--source", kafka.DistantBootstrap())
	r.awaitStandby(r.kafka, r.topics...)
	return r
}

func (r *manyTopics) groupOf(topic int) string { return fmt.Sprint("readers-", topic%r.groups) }

func (r *manyTopics) writeAll(bootstrap, kind string) {
	var records []*kgo.Record
	for _, topic := range r.topics {
		for i := range recordsOfKind[kind] {
			records = append(records, &kgo.Record{Topic: topic, Value: fmt.Append(nil, topic, kind, i)})
		}
	}
	must.NoError(r.t, kclient.Produce(r.ctx, bootstrap, records))
}

func (r *manyTopics) commitAll(bootstrap string, offset int) {
	adm := r.admin(bootstrap)
	for i, topic := range r.topics {
		offsets := kadm.Offsets{topic: {0: {Topic: topic, At: int64(offset), LeaderEpoch: -1}}}
		eventually(r.t, time.Minute, "commit", func() error { return adm.CommitAllOffsets(r.ctx, r.groupOf(i), offsets) })
	}
}

// stay writes new records on the standby, and has the groups read them.
func (r *manyTopics) stay() {
	r.writeAll(r.here, "new")
	r.commitAll(r.here, recordsOfKind["mirrored"]+recordsOfKind["new"])
}

func (r *manyTopics) stayWithTails() {
	r.mirror("failover", "--yes")
	r.writeAll(r.kafka, "tail")
	r.stay()
}

func (r *manyTopics) recommended() *status.ReturnPlan {
	whole, err := r.api.PreviewReturn(r.ctx, "standby", status.ReturnRequest{})
	must.NoError(r.t, err)
	plan := cmp.Or(whole.Recommendation, &whole)
	if len(plan.Blockers) > 0 {
		r.t.Fatalf("the return is blocked: %q", plan.Blockers)
	}
	return plan
}

func (r *manyTopics) carryOut(plan *status.ReturnPlan) status.ReturnStatus {
	st, err := r.api.StartReturn(r.ctx, "standby", status.ReturnRequest{Plan: plan.Plan})
	for ticks := time.Tick(200 * time.Millisecond); err == nil && !isDone(st) && st.Halted == ""; <-ticks {
		st, err = r.api.ReturnStatus(r.ctx, "standby")
	}
	if err != nil || st.Halted != "" {
		r.t.Fatalf("the return has failed: %v %s", err, st.Halted)
	}
	return st
}

// requireRecords checks every record and its offset at Kafka, and that each group continues after the new records.
func (r *manyTopics) requireRecords(kinds ...string) {
	records, err := kclient.Read(r.ctx, r.kafka, kclient.Committed, r.topics)
	must.NoError(r.t, err)
	want, got := contents{}, contents{}
	for _, record := range records {
		got[record.Topic] = append(got[record.Topic], fmt.Sprint(record.Offset, string(record.Value)))
	}
	adm := r.admin(r.kafka)
	for i, topic := range r.topics {
		for _, kind := range kinds {
			for n := range recordsOfKind[kind] {
				want[topic] = append(want[topic], fmt.Sprint(len(want[topic]), topic, kind, n))
			}
		}
		offsets, err := adm.FetchOffsets(r.ctx, r.groupOf(i))
		must.NoError(r.t, err)
		if o, _ := offsets.Lookup(topic, 0); int(o.At) != recordsOfKind["mirrored"]+recordsOfKind["new"] {
			r.t.Fatalf("%s has offset %d on %s", r.groupOf(i), o.At, topic)
		}
	}
	r.requireEqual(want, got)
}

// The quota admits a burst of 33 partitions, and the preview and the rebuild need several times as many.
func TestReturnUnderAMutationQuota(t *testing.T) {
	tier.Long(t)
	r := mirrorManyTopics(t, cluster.Options{RoundTrip: 10 * time.Millisecond}, 25, 1)
	r.stayWithTails()
	set, err := r.admin(r.kafka).AlterClientQuotas(r.ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id"}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "controller_mutation_rate", Value: 3}},
	}})
	must.NoError(t, err)
	must.NoError(t, set[0].Err)
	r.carryOut(r.recommended())
	r.requireRecords("mirrored", "new", "tail")
}
