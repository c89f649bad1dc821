//go:build kafka

package kafka_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

var migratedTopics = []string{"aged", "compacted", "plain", "transactional"}

// migration follows docs/migration.md. The old Kafka runs throughout.
type migration struct {
	*roundTrip
	logStart    int64
	old, target *cluster.Cluster
	// flags are those of every `mirror return`.
	flags []string
}

// TestMigration moves from Kafka 3.9 to the latest. TIDEMARK_MIGRATION_START is the log start of the topic "aged".
func TestMigration(t *testing.T) {
	m := startMigration(t)
	old, target := m.old.AdminBootstrap(), m.target.AdminBootstrap()
	m.seedOld()
	reader := &fileConsumer{roundTrip: m.roundTrip, file: filepath.Join(t.TempDir(), "offsets.json"), got: contents{}}
	reader.consume(old, 7)
	m.commit(old, "billing", "aged", m.logStart+11)

	m.mirror("create", "--source", m.old.Bootstrap(), "--source-config", m.login("mirror"))
	m.awaitStandby(old, migratedTopics...)
	m.expect(0, "", "user", "add", "carol", "--password-file", m.file("carol-pw"))
	early := m.previewEarly()

	m.mirror("switchover", "--yes", "--fence-acl", "--admin-config", m.login("admin"), "--settle", "1s")
	m.write(m.here, "plain", 1, 40, "standby")
	m.write(m.here, "aged", 0, 40, "standby")
	m.transact(m.here, "transactional", 8)
	reader.consume(m.here, 9)
	if late := m.preview(1, "--source-config", m.login("stranger")); !slices.Equal(late.Blockers, early.Blockers) {
		t.Errorf("the blockers before the switchover were %q, and are now %q", early.Blockers, late.Blockers)
	}

	before := m.access(target)
	m.copyThroughKill()
	if during := m.access(target); !slices.Contains(during, "ALLOW User:alice READ plain") || slices.Contains(during, "user=alice producer_byte_rate=2048") {
		t.Errorf("during the copy, Kafka should have the ACLs but not the quotas: %q", during)
	}
	m.goBack(0, "", "--abort")
	m.awaitAccess(target, before)

	want := m.read(m.here, migratedTopics...)
	m.goBack(0, "Kafka is the primary", m.flags...)
	m.requireEqual(want, m.read(target, migratedTopics...))
	m.awaitCommitted(target, "billing", "aged", m.logStart+11)
	m.awaitAccess(target, []string{"ALLOW User:alice READ billing", "ALLOW User:alice READ plain", "ALLOW User:alice WRITE plain", "ALLOW User:mirror ALL *", "ALLOW User:mirror ALL *",
		"ALLOW User:mirror ALL kafka-cluster", "DENY User:bob READ plain", "client-id=<default> user=alice consumer_byte_rate=4096", "user=alice producer_byte_rate=2048", "user=dave request_percentage=12.5"})
	starts, err := m.admin(target).ListStartOffsets(m.ctx, "aged")
	if must.NoError(m.t, err, starts.Error()); starts["aged"][0].Offset != m.logStart {
		t.Errorf("the log starts at %d, want %d", starts["aged"][0].Offset, m.logStart)
	}

	m.write(m.target.Bootstrap(), "plain", 0, 5, "new", plainUser("alice"))
	m.write(target, "aged", 0, 5, "new")
	reader.consume(target, -1)
	committed := m.read(target, migratedTopics...)
	for key := range committed {
		if strings.HasSuffix(key, " uncommitted") {
			delete(committed, key)
		}
	}
	m.requireEqual(committed, reader.got)
	m.awaitStandby(target, migratedTopics...)
	if !slices.Contains(m.access(old), "DENY User:* WRITE plain") {
		t.Errorf("the old cluster has lost its fence: %q", m.access(old))
	}
}

func startMigration(t *testing.T) *migration {
	logStart, err := strconv.ParseInt(cmp.Or(os.Getenv("TIDEMARK_MIGRATION_START"), "3000000"), 10, 64)
	if err != nil || logStart < 1 {
		t.Fatalf("TIDEMARK_MIGRATION_START must be a positive offset: %v", err)
	}
	options := cluster.Options{Authorizer: true, Users: map[string]string{}, Props: map[string]string{"log.segment.delete.delay.ms": "1000", "broker.session.timeout.ms": "60000"}}
	for _, user := range []string{"admin", "mirror", "alice", "stranger"} {
		options.Users[user] = user + "-pw"
	}
	m := &migration{logStart: logStart}
	options.Version = cluster.V39
	m.old = cluster.Start(t, options)
	options.Version, options.JVM = cluster.Latest, []string{"-Xmx1g", "-XX:+UseSerialGC"} // padding needs the optimizing compiler
	m.target = cluster.Start(t, options)
	m.roundTrip = newRoundTrip(t, m.target.AdminBootstrap(), 1, "mirror.config.sync.ms=500")
	m.ctx = testContext(t, 2*time.Hour)
	m.flags = []string{"--to", m.target.Bootstrap(), "--admin-config", m.login("admin"), "--carry", "acls,quotas"}
	for _, kafka := range []*cluster.Cluster{m.old, m.target} {
		m.allow(kafka, kadm.NewACLs().Allow("User:mirror").Topics("*").Groups("*").Clusters().Operations(kadm.OpAll))
	}
	m.setQuota(m.target, "producer_byte_rate", 1024, kadm.ClientQuotaEntityComponent{Type: "user", Name: new("alice")})
	return m
}

func plainUser(name string) kgo.Opt {
	return kgo.SASL(plain.Auth{User: name, Pass: name + "-pw"}.AsMechanism())
}

func (m *migration) file(text string) string {
	path := filepath.Join(m.t.TempDir(), "file")
	must.NoError(m.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// login returns a user's client properties file.
func (m *migration) login(user string) string {
	return m.file(fmt.Sprintf("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
		"sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;\n", user, user+"-pw"))
}

func (m *migration) allow(kafka *cluster.Cluster, acls *kadm.ACLBuilder) {
	results, err := m.admin(kafka.AdminBootstrap()).CreateACLs(m.ctx, acls.ResourcePatternType(kadm.ACLPatternLiteral))
	for _, result := range results {
		err = errors.Join(err, result.Err)
	}
	must.NoError(m.t, err)
}

func (m *migration) setQuota(kafka *cluster.Cluster, key string, value float64, entity ...kadm.ClientQuotaEntityComponent) {
	results, err := m.admin(kafka.AdminBootstrap()).AlterClientQuotas(m.ctx, []kadm.AlterClientQuotaEntry{{Entity: entity, Ops: []kadm.AlterClientQuotaOp{{Key: key, Value: value}}}})
	must.NoError(m.t, err)
	must.NoError(m.t, results[0].Err)
}

func (m *migration) seedOld() {
	old := m.old.AdminBootstrap()
	cl := client(m.t, old)
	createTopic(m.ctx, m.t, cl, "aged", 1, 1)
	m.write(old, "aged", 0, 1, "makes sure that the log exists")
	m.old.Stop(1)
	dir := filepath.Join(m.old.Node(1).DataDir(), "aged-0")
	segments, err := filepath.Glob(filepath.Join(dir, "0*"))
	for _, file := range segments {
		err = errors.Join(err, os.Remove(file))
	}
	must.NoError(m.t, err, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%020d.log", m.logStart)), nil,
		0o600)) // Kafka continues at an empty segment's base offset
	m.old.Restart(1)

	createTopic(m.ctx, m.t, cl, "plain", 2, 1)
	createTopic(m.ctx, m.t, cl, "transactional", 2, 1)
	createTopic(m.ctx, m.t, cl, "compacted", 1, 1, "cleanup.policy", "compact", "segment.ms", "100", "min.cleanable.dirty.ratio", "0.01")
	m.write(old, "aged", 0, 50, "old")
	m.write(old, "plain", 0, 50, "old")
	m.write(old, "plain", 1, 50, "old")
	m.transact(old, "transactional", 20)
	m.write(old, "compacted", 0, 30, "overwritten")
	eventually(m.t, time.Minute, "the old cluster has compacted", func() error {
		m.write(old, "compacted", 0, 20, "old")
		if first := m.read(old, "compacted")["compacted-0 committed"][0]; strings.HasPrefix(first, "0 ") {
			return fmt.Errorf("the first record is %s", first)
		}
		return nil
	})
	frozen, err := m.admin(old).AlterTopicConfigs(m.ctx, []kadm.AlterConfig{{Name: "min.compaction.lag.ms", Value: new("86400000")}, {Op: kadm.DeleteConfig, Name: "segment.ms"}}, "compacted")
	must.NoError(m.t, err)
	must.NoError(m.t, frozen[0].Err)

	m.allow(m.old, kadm.NewACLs().Allow("User:alice").Topics("plain").Operations(kadm.OpRead, kadm.OpWrite))
	m.allow(m.old, kadm.NewACLs().Allow("User:alice").Groups("billing").Operations(kadm.OpRead))
	m.allow(m.old, kadm.NewACLs().Deny("User:bob").Topics("plain").Operations(kadm.OpRead))
	alice := kadm.ClientQuotaEntityComponent{Type: "user", Name: new("alice")}
	m.setQuota(m.old, "producer_byte_rate", 2048, alice)
	m.setQuota(m.old, "consumer_byte_rate", 4096, alice, kadm.ClientQuotaEntityComponent{Type: "client-id"})
	m.setQuota(m.old, "request_percentage", 12.5, kadm.ClientQuotaEntityComponent{Type: "user", Name: new("dave")})
}

func (m *migration) preview(code int, flags ...string) (plan status.ReturnPlan) {
	m.t.Helper()
	out := m.expect(code, "", slices.Concat([]string{"mirror", "return", "standby", "--dry-run", "-o", "json"}, m.flags, flags)...)
	must.NoError(m.t, json.Unmarshal([]byte(out), &plan))
	return plan
}

// previewEarly checks the preview before the switchover. It returns one that is blocked.
func (m *migration) previewEarly() status.ReturnPlan {
	old, target := m.old.AdminBootstrap(), m.target.AdminBootstrap()
	before := slices.Concat(m.access(old), m.access(target))
	var plan status.ReturnPlan
	eventually(m.t, time.Minute, "the preview has the mirrored ACLs, quotas and groups", func() error {
		plan = m.preview(0)
		changes := fmt.Sprint(plan.Difference.Changes)
		if !strings.Contains(changes, "DENY User:bob READ") || !strings.Contains(changes, "producer_byte_rate of user alice: 1024 -> 2048") || len(plan.Groups) == 0 {
			return errors.New(changes)
		}
		return nil
	})
	if cost := plan.Difference.Cost; plan.Plan != "" || cost.Padding != m.logStart || cost.Ms <= 0 {
		m.t.Errorf("the early preview has the plan id %q and the cost %+v", plan.Plan, cost)
	}
	var users []string
	for _, u := range plan.Users {
		users = append(users, fmt.Sprint(u.Name, " ", len(u.Commands) > 0))
	}
	if want := []string{"alice false", "carol true", "dave false"}; !slices.Equal(users, want) {
		m.t.Errorf("the users to create are %q, want %q", users, want)
	}
	code, out, said := m.nodes[0].tidemark(append([]string{"mirror", "return", "standby", "--dry-run"}, m.flags...)...)
	if m.t.Logf("the early preview:\n%s%s", out, said); code != 0 || !strings.Contains(out, ", in about ") {
		m.t.Errorf("it exits %d, or has no estimate", code)
	}
	blocked := m.preview(1, "--source-config", m.login("stranger"))
	topics, err := m.admin(target).ListTopics(m.ctx)
	if after := slices.Concat(m.access(old), m.access(target)); err != nil || len(topics) > 0 || !slices.Equal(before, after) {
		m.t.Errorf("the previews have changed Kafka: topics %v, %v; access %q, was %q", topics.Names(), err, after, before)
	}
	return blocked
}

// copyThroughKill copies without cutting over, and kills the node once the padding has begun.
func (m *migration) copyThroughKill() {
	began, largest, killed := time.Now(), int64(0), false
	admin := cmdenv.ReadClientFile(m.login("admin")).Props
	_, err := m.api.StartReturn(m.ctx, "standby", status.ReturnRequest{Plan: m.preview(0).Plan, AdminConfig: admin, CopyOnly: true})
	must.NoError(m.t, err)
	eventually(m.t, leastPatience+time.Duration(m.logStart)*2*time.Microsecond, "the copy has caught up", func() error {
		st, err := m.api.ReturnStatus(m.ctx, "standby")
		if st.Halted != "" {
			m.t.Fatalf("the return has halted: %s", st.Halted)
		}
		largest = max(largest, directoryBytes(filepath.Join(m.target.Node(1).DataDir(), "aged-0")))
		if !killed && st.Phase == meta.ReturnCopying && largest > m.logStart/100 {
			killed = true
			m.nodes[0].kill()
			m.nodes[0].start()
		}
		if err == nil && !st.CaughtUp {
			err = fmt.Errorf("%s: %d of %d offsets; %s", st.Phase, st.Copied, st.Total, st.Waiting)
		}
		return err
	})
	m.t.Logf("the copy with a log start of %d took %s and at most %d MiB of segments", m.logStart, time.Since(began).Round(time.Second), largest>>20)
	if !killed || largest > 256<<20 {
		m.t.Errorf("the node was killed during the padding: %t; the padding took %d MiB at once", killed, largest>>20)
	}
}

// directoryBytes adds up a partition's segments, which Kafka may be deleting.
func directoryBytes(dir string) (size int64) {
	segments, _ := filepath.Glob(filepath.Join(dir, "*.log*"))
	for _, file := range segments {
		if info, err := os.Stat(file); err == nil {
			size += info.Size()
		}
	}
	return size
}

// access lists a cluster's ACLs and quotas, sorted.
func (m *migration) access(bootstrap string) (lines []string) {
	adm := m.admin(bootstrap)
	defer adm.Close()
	results, err := adm.DescribeACLs(m.ctx, kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations().Allow().AllowHosts().Deny().DenyHosts())
	for _, result := range results {
		err = errors.Join(err, result.Err)
		for _, a := range result.Described {
			lines = append(lines, fmt.Sprint(a.Permission, " ", a.Principal, " ", a.Operation, " ", a.Name))
		}
	}
	quotas, failed := adm.DescribeClientQuotas(m.ctx, false, nil)
	must.NoError(m.t, err, failed)
	for _, q := range quotas {
		var entity []string
		for _, part := range q.Entity {
			entity = append(entity, part.String())
		}
		slices.Sort(entity)
		for _, v := range q.Values {
			lines = append(lines, fmt.Sprintf("%s %s=%v", strings.Join(entity, " "), v.Key, v.Value))
		}
	}
	slices.Sort(lines)
	return lines
}

func (m *migration) awaitAccess(bootstrap string, want []string) {
	m.t.Helper()
	eventually(m.t, time.Minute, "Kafka has the ACLs and quotas", func() error {
		if got := m.access(bootstrap); !slices.Equal(got, want) {
			return fmt.Errorf("\n got %q\nwant %q", got, want)
		}
		return nil
	})
}

// fileConsumer reads committed records without a group, and keeps its positions in a file.
type fileConsumer struct {
	*roundTrip
	file string
	got  contents
}

// consume starts at the stored positions, and stops after n records of each partition, or at the ends if n is negative.
func (c *fileConsumer) consume(bootstrap string, n int) {
	positions := map[string]int64{}
	if stored, err := os.ReadFile(c.file); !errors.Is(err, fs.ErrNotExist) {
		must.NoError(c.t, err, json.Unmarshal(stored, &positions))
	}
	c.ends(bootstrap, migratedTopics...).Each(func(end kadm.ListedOffset) {
		key := fmt.Sprintf("%s-%d committed", end.Topic, end.Partition)
		from := kgo.NewOffset().AtStart()
		if at, stored := positions[key]; stored {
			from = kgo.NewOffset().At(at)
		}
		cl := client(c.t, bootstrap, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{end.Topic: {end.Partition: from}}), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
		defer cl.Close()
		ctx, cancel := context.WithTimeout(c.ctx, leastPatience)
		defer cancel()
		for left := n; left != 0 && positions[key] < end.Offset; {
			fetches := cl.PollRecords(ctx, 1)
			must.NoError(c.t, fetches.Err())
			for rec := range fetches.RecordsAll() {
				positions[key] = rec.Offset + 1
				if !rec.Attrs.IsControl() {
					c.got[key], left = append(c.got[key], recordText(rec)), left-1
				}
			}
		}
	})
	encoded, err := json.Marshal(positions)
	must.NoError(c.t, err, os.WriteFile(c.file, encoded, 0o600))
}
