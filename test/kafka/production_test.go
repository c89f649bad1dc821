//go:build kafka

package kafka_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/compare"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/streams"
)

// production is a Kafka configured as real ones are, and its standby.
type production struct {
	t       *testing.T
	ctx     context.Context
	kafka   *cluster.Cluster
	cl      *kgo.Client // a super user at the source
	standby *node
}

// TestVersionsReportsAreTrue mirrors a Kafka with non-default broker settings, a
// least-privilege user, a fetch quota and a running Streams application, kills it and fails
// over. Kafka is then restarted, and plain clients compare both clusters with the report.
func TestVersionsReportsAreTrue(t *testing.T) {
	tier.Long(t)
	cluster.EachVersion(t, func(t *testing.T, version cluster.Version) {
		p := startProduction(t, version)
		p.grantStepByStep()

		// exactly_once_v2 needs Kafka 2.5.
		app, hasStreams, stopApp := streams.Count{ID: "count", Input: "words", Output: "counts"}, version != cluster.V21,
			func() {}
		p.kafka.SetFetchQuota("user", "mirror", 200_000)
		stopFeed := streams.FeedWords(t, p.kafka.AdminBootstrap(), "words", 200)
		failover := "mirror failover standby --yes -o json"
		if hasStreams {
			// A consistent failover is rejected while a mirror lags behind a purge.
			const noPurge = "repartition.purge.interval.ms=9000000000000"
			stopApp = app.Start(t, p.kafka.AdminBootstrap(), noPurge)
			p.await("the counts are mirrored", func(s status.PartitionStatus) bool { return s.Topic == "counts" && s.End > 300 })
		}
		for range 40 { // more than the quota lets through before the kill
			p.write(p.cl, "bulk", 900_000, time.Now())
		}
		p.await("the lag behind the quota is seen", func(s status.PartitionStatus) bool { return s.Topic == "bulk" && s.SrcEnd == 40 })
		p.run("mirror wait standby --timeout 2s", 3)
		srcStarts, err := kadm.NewClient(p.cl).ListStartOffsets(p.ctx) // a killed Kafka can forget a recent DeleteRecords
		must.NoError(t, err, srcStarts.Error())
		p.kafka.KillAll()
		stopApp()
		stopFeed()

		var report status.Status
		out := p.run(failover, 0, "These partitions may lack records", "has no SASL_PLAINTEXT listener")
		must.NoError(t, json.Unmarshal([]byte(out), &report))
		p.compareLogs(report, srcStarts)
		p.compareSettings(report)
		p.compareOffsets()
		p.write(client(t, p.standby.kafka, kgo.ProducerBatchMaxBytes(4<<20)), "archive", 2<<20, time.Now())
		if hasStreams {
			app.Start(t, p.standby.kafka)
			t.Logf("%d records counted exactly once", app.RequireExact(p.ctx, t, p.standby.kafka))
		}
	})
}

func startProduction(t *testing.T, version cluster.Version) *production {
	props := map[string]string{"log.retention.hours": "720", "message.max.bytes": "5000000", "log.segment.bytes": "50000000", "log.cleaner.delete.retention.ms": "172800000"}
	p := &production{t: t, ctx: testContext(t, 6*time.Minute)}
	p.kafka = cluster.Start(t, cluster.Options{Version: version, Users: map[string]string{"mirror": "secret"}, Authorizer: true, Props: props})
	p.cl = client(t, p.kafka.AdminBootstrap())
	for _, topic := range []string{"archive", "bulk", "words", "counts"} {
		createTopic(p.ctx, t, p.cl, topic, 1, 1)
	}
	limit := "message.timestamp.difference.max.ms"
	if version == cluster.Latest {
		limit = "message.timestamp.before.max.ms"
	}
	createTopic(p.ctx, t, p.cl, "__app", 1, 1, limit, "600000")
	p.write(p.cl, "__app", 10, time.Now())
	for range 100 {
		p.write(p.cl, "archive", 10, time.Now().AddDate(0, 0, -10))
	}
	adm := kadm.NewClient(p.cl)
	eventually(t, time.Minute, "a log start and a committed offset", func() error {
		_, err := adm.DeleteRecords(p.ctx, kadm.Offsets{"archive": {0: {Topic: "archive", At: 7}}})
		return errors.Join(err, adm.CommitAllOffsets(p.ctx, "auditors", kadm.Offsets{"archive": {0: {Topic: "archive", At: 42, LeaderEpoch: -1}}}))
	})
	file := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(file, []byte(`security.protocol=SASL_PLAINTEXT
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="mirror" password="secret";
`), 0o600); err != nil {
		t.Fatal(err)
	}
	p.standby = startStandby(t, p.kafka.Bootstrap(), "--source-config", file, "--set", "log.retention.check.interval.ms=200", "--set", "mirror.retry.backoff.max.ms=500")
	return p
}

// grantStepByStep grants the least ACLs one by one. Until the last, nothing calls the copy complete.
func (p *production) grantStepByStep() {
	step := func(grant *kadm.ACLBuilder, state verdict.State, verifies bool, says ...string) {
		p.t.Helper()
		if grant != nil {
			made, err := kadm.NewClient(p.cl).CreateACLs(p.ctx, grant.Allow("User:mirror").AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral))
			if err != nil || made[0].Err != nil {
				p.t.Fatal(err, made)
			}
		}
		eventually(p.t, time.Minute, "the check reports it", func() error {
			_, err := p.try("mirror check standby", 3, append(says, "Verdict: "+string(state))...)
			return err
		})
		if !verifies {
			p.run("mirror verify standby", 3)
		}
	}
	step(nil, verdict.Unknown, false, "0 topics visible", "may not describe every topic", "may hide groups")
	step(kadm.NewACLs().Topics("*").Operations(kadm.OpDescribe), verdict.Incomplete, false, "User:mirror needs DESCRIBE_CONFIGS on __app, archive")
	step(kadm.NewACLs().Topics("*").Operations(kadm.OpDescribeConfigs), verdict.Unknown, false, "--operation Read")
	step(kadm.NewACLs().Topics("*").Operations(kadm.OpRead), verdict.Unknown, true, "5 partitions caught up", "may hide groups")
	step(kadm.NewACLs().Clusters().Operations(kadm.OpDescribe), "", false, "auditors")
	step(kadm.NewACLs().Groups("*").Operations(kadm.OpDescribe), verdict.Complete, true, "has no SASL_PLAINTEXT listener")
	p.run("mirror verify standby", 0)
	resp, err := http.Get("http://" + p.standby.http + "/metrics")
	must.NoError(p.t, err)
	defer resp.Body.Close()
	metrics, err := io.ReadAll(resp.Body)
	for _, want := range []string{`_verdict{mirror="standby",state="complete"} 1`, `_ready{mirror="standby"} 0`, `_check{item="listeners",mirror="standby"} 2`} {
		if !strings.Contains(string(metrics), "tidemark_mirror"+want) {
			p.t.Errorf("no metric tidemark_mirror%s (%v)", want, err)
		}
	}
}

// compareLogs checks the report of each partition against both clusters.
func (p *production) compareLogs(report status.Status, srcStarts kadm.ListedOffsets) {
	here := client(p.t, p.standby.kafka)
	var srcEnds, starts kadm.ListedOffsets
	eventually(p.t, time.Minute, "both clusters list their offsets", func() error {
		if err := p.kafka.Revive(1); err != nil {
			return err
		}
		var errs [2]error
		srcEnds, errs[0] = kadm.NewClient(p.cl).ListEndOffsets(p.ctx)
		starts, errs[1] = kadm.NewClient(here).ListStartOffsets(p.ctx)
		if len(srcEnds) != len(report.Partitions) { // a restarted broker lists none at first
			return fmt.Errorf("the source has %v (%v); %d partitions are reported", srcEnds, errs[0], len(report.Partitions))
		}
		return errors.Join(append(errs[:], srcEnds.Error(), starts.Error())...)
	})
	for _, s := range report.Partitions {
		taken, srcStart, start := s.Promotion.LastMirroredOffset, srcStarts[s.Topic][0].Offset, starts[s.Topic][0].Offset
		lost, idle := srcEnds[s.Topic][0].Offset-int64(taken), slices.Contains([]string{"archive", "bulk", "__app"}, s.Topic)
		p.t.Logf("%s: log start %d here, %d there; %d offsets lost, %d reported", s.Topic, start, srcStart, lost, s.Loss.Records)
		if !s.Loss.Known || lost < s.Loss.Records || idle && (lost != s.Loss.Records || start != srcStart) || s.Topic == "bulk" && lost == 0 {
			p.t.Errorf("%s: reported %+v", s.Topic, *s.Loss)
		}
		if s.Topic == "words" { // stamped by this process: nothing unreported may predate the evidence by long
			for _, r := range streams.CommittedRecords(p.ctx, p.t, p.kafka.AdminBootstrap(), s.Topic) {
				if r.Offset >= int64(taken)+s.Loss.Records && r.Timestamp.UnixMilli() < int64(s.Loss.SeenAt)-10_000 {
					p.t.Fatalf("offset %d of %s is lost, and not counted in %+v", r.Offset, r.Timestamp, *s.Loss)
				}
			}
		}
		results, err := compare.Partitions(p.ctx, compare.Side{Name: "kafka", Client: p.cl}, compare.Side{Name: "standby", Client: here}, []string{s.Topic},
			compare.Options{To: map[types.TopicPartition]types.Offset{{Topic: s.Topic}: taken}})
		if err != nil || len(results) != 1 || results[0].Difference != "" {
			p.t.Errorf("%s: %+v, %v", s.Topic, results, err)
		}
	}
}

// compareSettings requires every config that both clusters know to be equal, or reported.
func (p *production) compareSettings(report status.Status) {
	here := client(p.t, p.standby.kafka)
	read := func(cl *kgo.Client, topic string) map[string]string {
		all, err := kadm.NewClient(cl).DescribeTopicConfigs(p.ctx, topic)
		if err != nil || all[0].Err != nil {
			p.t.Fatal(err, all)
		}
		values := map[string]string{}
		for _, c := range all[0].Configs {
			values[c.Key] = c.MaybeValue()
		}
		return values
	}
	for _, s := range report.Partitions {
		ours := read(here, s.Topic)
		for key, theirs := range read(p.cl, s.Topic) {
			translated := s.Topic == "__app" && strings.HasPrefix(key, "message.timestamp.") && ours[key] == "600000"
			if value, known := ours[key]; known && value != theirs && !translated && !strings.Contains(fmt.Sprint(report.Readiness), key) {
				p.t.Errorf("%s: %s is %q here and %q at the source", s.Topic, key, value, theirs)
			}
		}
	}
	if app := read(here, "__app"); app["message.timestamp.before.max.ms"] != "600000" || app["retention.ms"] != "2592000000" {
		p.t.Errorf("__app has %v", app)
	}
}

// compareOffsets requires the idle group's offset to be equal, and none to be ahead of the source's.
func (p *production) compareOffsets() {
	here := kadm.NewClient(client(p.t, p.standby.kafka))
	for group, topic := range map[string]string{"auditors": "archive", "count": "words"} {
		eventually(p.t, time.Minute, "offsets of "+group, func() error {
			theirs, errThere := kadm.NewClient(p.cl).FetchOffsets(p.ctx, group)
			ours, errHere := here.FetchOffsets(p.ctx, group)
			if a, b := ours[topic][0].At, theirs[topic][0].At; a > b || (a == 0) != (b == 0) || group == "auditors" && a != 42 {
				return errors.Join(fmt.Errorf("%d here, %d at the source", a, b), errThere, errHere)
			}
			return nil
		})
	}
}

func (p *production) write(cl *kgo.Client, topic string, size int, at time.Time) {
	p.t.Helper()
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // incompressible; never fails
	must.NoError(p.t, cl.ProduceSync(p.ctx, &kgo.Record{Topic: topic, Value: value, Timestamp: at}).FirstErr())
}

func (p *production) await(what string, some func(status.PartitionStatus) bool) {
	p.t.Helper()
	eventually(p.t, time.Minute, what, func() error {
		var st status.Status
		out := p.run("mirror status standby -o json", 0)
		if json.Unmarshal([]byte(out), &st) != nil || !slices.ContainsFunc(st.Partitions, some) {
			return errors.New(p.run("mirror status standby", 0))
		}
		return nil
	})
}

// try runs a command, and fails unless it exits with code and prints all of says.
func (p *production) try(line string, code int, says ...string) (string, error) {
	got, out, errOut := p.standby.tidemark(strings.Fields(line)...)
	if got != code || slices.ContainsFunc(says, func(s string) bool { return !strings.Contains(strings.Join(strings.Fields(out+errOut), " "), s) }) {
		return "", fmt.Errorf("%s: exit %d, want %d and %q:\n%s%s", line, got, code, says, out, errOut)
	}
	return out, nil
}

func (p *production) run(line string, code int, says ...string) string {
	p.t.Helper()
	out, err := p.try(line, code, says...)
	must.NoError(p.t, err)
	return out
}
