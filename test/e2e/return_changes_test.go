package e2e

import (
	"crypto/rand"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/relay"
)

// stay is a standby whose source passes for Kafka.
type stay struct {
	t           *testing.T
	kafka, here *harness.Broker
	op          *operator
}

func withAuthorizer() []harness.Option {
	return []harness.Option{harness.WithSetting("authorizer", "acl"), harness.WithSetting("super.users", "User:ANONYMOUS")}
}

func startAsKafka(t *testing.T) *harness.Broker {
	t.Helper()
	advertised := harness.WithSetting("advertised.listeners", "PLAINTEXT://"+kipAdvertises+":0")
	kafka := harness.StartBroker(t, append(withAuthorizer(), advertised)...)
	front := relay.StartAt(t, kafka.Addr)
	front.RenameClients()
	front.Point(strings.Replace(kafka.Addr, kipAdvertises, kipListens, 1))
	return kafka
}

// beginStay mirrors topics with ten records and the groups readers and others. prepare, if not nil, runs before that.
func beginStay(t *testing.T, prepare func(kafka *harness.Broker), topics ...string) *stay {
	t.Helper()
	return beginStayOn(t, startStandby(t, append(quickHistory(), withAuthorizer()...)...), prepare, topics...)
}

func beginStayOn(t *testing.T, here *harness.Broker, prepare func(kafka *harness.Broker), topics ...string) *stay {
	t.Helper()
	s := &stay{t: t, kafka: startAsKafka(t), here: here}
	for _, topic := range topics {
		s.kafka.CreateTopic(t, topic, 2, nil)
		s.kafka.Produce(t, topic, 0, harness.Values("old", 10)...)
		s.kafka.Produce(t, topic, 1, "other")
		commit(t, s.kafka.Admin(t), "readers", topic, 5)
		commit(t, s.kafka.Admin(t), "others", topic, 7)
	}
	if prepare != nil {
		prepare(s.kafka)
	}
	mirrorOf(t, s.here, mirrorconfig.Spec{Bootstrap: []string{s.kafka.Addr}})
	s.op = operate(t, s.here)
	admin := s.here.Admin(t)
	for _, topic := range topics {
		awaitEnd(t, s.here, topic, 0, 10)
		awaitEnd(t, s.here, topic, 1, 1)
		harness.Eventually(t, "the groups are here", func() bool {
			return committed(t, admin, "readers", topic, 0) == 5 && committed(t, admin, "others", topic, 0) == 7
		})
	}
	harness.Eventually(t, "the fetches have confirmed the offsets", func() bool { return setsNoGroupBack(t, here) })
	return s
}

func (s *stay) must(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *stay) failOver() { s.op.run("mirror", "failover", "m", "--yes") }

// screen runs a return and joins its output into one line.
func (s *stay) screen(args ...string) (text string, code int) {
	stdout, stderr, code := s.op.try(append([]string{"mirror", "return", "m"}, args...)...)
	s.t.Logf("mirror return m %s\n%s%s", strings.Join(args, " "), stdout, stderr)
	return strings.Join(strings.Fields(stdout+stderr), " "), code
}

var printedPlan = regexp.MustCompile(`mirror return m --plan ([0-9a-f]+)`)

// preview returns the printed plan id, and requires phrases on the screen.
func (s *stay) preview(phrases ...string) string {
	s.t.Helper()
	text, _ := s.screen("--dry-run")
	s.says(text, phrases...)
	match := printedPlan.FindStringSubmatch(text)
	if match == nil {
		s.t.Fatal("the preview prints no plan")
	}
	return match[1]
}

func (s *stay) says(text string, phrases ...string) {
	s.t.Helper()
	for _, phrase := range phrases {
		if !strings.Contains(text, phrase) {
			s.t.Errorf("the screen does not say %q", phrase)
		}
	}
}

// finish runs a return, and waits until the standby is complete again.
func (s *stay) finish(args ...string) string {
	s.t.Helper()
	text, code := s.screen(append(args, "--yes")...)
	if code != 0 {
		s.t.Fatalf("the return exits %d", code)
	}
	s.op.run("mirror", "wait", "m", "--timeout", "30s")
	return text
}

func (s *stay) deleteTopic(b *harness.Broker, topic string) {
	s.t.Helper()
	s.must(b.Admin(s.t).DeleteTopic(harness.Context(s.t), topic))
}

func (s *stay) deleteRecords(topic string, below int64) {
	s.t.Helper()
	results, err := s.here.Admin(s.t).DeleteRecords(harness.Context(s.t), kadm.Offsets{topic: {0: {Topic: topic, At: below}}})
	s.must(nil, errors.Join(err, results.Error()))
}

// wantAtKafka requires all of the records of a topic's first partition.
func (s *stay) wantAtKafka(topic string, want ...string) {
	s.t.Helper()
	admin, ctx := s.kafka.Admin(s.t), harness.Context(s.t)
	starts, err := admin.ListStartOffsets(ctx, topic)
	s.must(nil, err)
	ends, err := admin.ListEndOffsets(ctx, topic)
	s.must(nil, err)
	start := starts[topic][0].Offset
	var got []string
	if n := ends[topic][0].Offset - start; n > 0 {
		got = s.kafka.Consume(s.t, topic, 0, start, int(n))
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("Kafka has %q in %s, want %q", got, topic, want)
	}
}

func (s *stay) wantOffset(group, topic string, want int64) {
	s.t.Helper()
	if got := committed(s.t, s.kafka.Admin(s.t), group, topic, 0); got != want {
		s.t.Errorf("%s has offset %d on %s at Kafka, want %d", group, got, topic, want)
	}
}

func (s *stay) kafkaHas(topic string) bool { return s.kafka.RecordOf(topic, 0) != nil }

func TestReturnRebuildsARecreatedTopic(t *testing.T) {
	t.Parallel()
	s := beginStay(t, nil, "orders", "prices")
	s.failOver()
	s.deleteTopic(s.here, "orders")
	s.here.CreateTopic(t, "orders", 1, nil)
	s.here.Produce(t, "orders", 0, "new", "newer")
	commit(t, s.here.Admin(t), "readers", "orders", 1)

	text, code := s.screen("--append", "orders", "--yes")
	s.says(text, "--accept erased-records:orders")
	if code == 0 {
		t.Fatal("an append brings the deleted records back unasked")
	}
	plan := s.preview("deleted and recreated here", "It DELETES and rebuilds at Kafka: orders")
	s.screen("--plan", plan, "--copy-only", "--yes")
	s.screen("--abort", "--yes")
	if text := s.finish("--plan", s.preview()); strings.Contains(text, "vault replay") {
		t.Error("the result advises a replay of the deleted topic")
	}
	s.wantAtKafka("orders", "new", "newer")
	s.wantOffset("readers", "orders", 1)
	s.wantOffset("others", "orders", -1)
	s.wantOffset("others", "prices", 7)
	if s.kafka.RecordOf("orders", 1) != nil {
		t.Error("Kafka keeps the deleted topic's second partition")
	}
}

func TestReturnDeletesTheRecordsThatWereDeletedHere(t *testing.T) {
	t.Parallel()
	s := beginStay(t, nil, "continued", "before-tail", "at-tail", "past-tail", "rebuilt", "compacted", "late-tail")
	s.op.run("mirror", "pause", "m")
	for _, topic := range []string{"before-tail", "at-tail", "past-tail", "rebuilt"} {
		s.kafka.Produce(t, topic, 0, "tail")
	}
	s.failOver()
	s.kafka.Produce(t, "late-tail", 0, "from a producer that did not move")
	for topic, below := range map[string]int64{
		"continued": 8, "before-tail": 8, "at-tail": 10, "past-tail": 11, "rebuilt": 11, "compacted": 9, "late-tail": 11,
	} {
		s.here.Produce(t, topic, 0, "new", "newer")
		s.deleteRecords(topic, below)
	}
	commit(t, s.here.Admin(t), "readers", "at-tail", 10)
	s.must(s.here.Admin(t).AlterTopicConfigs(harness.Context(t),
		[]kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, "compacted"))

	text, _ := s.screen("--rebuild", "rebuilt", "--append", "before-tail", "--append", "at-tail", "--append", "past-tail",
		"--append", "late-tail", "--dry-run")
	s.says(text, "It DELETES at Kafka the records that were deleted here",
		"It DELETES and rebuilds at Kafka: compacted.", "It DELETES and rebuilds at Kafka: rebuilt.")
	if text := s.finish("--plan", printedPlan.FindStringSubmatch(text)[1]); strings.Contains(text, "--return m --b") {
		t.Error("the result advises a replay without a review")
	}
	text, _ = s.screen("--status")
	s.says(text, "Unmirrored records precede a DeleteRecords request", "rebuilt", "at-tail")
	old := harness.Values("old", 10)
	s.wantAtKafka("continued", old[8], old[9], "new", "newer")
	s.wantAtKafka("before-tail", old[8], old[9], "tail", "new", "newer", "tail")
	s.wantAtKafka("at-tail", "tail", "new", "newer")
	s.wantAtKafka("past-tail", "tail", "newer")
	s.wantAtKafka("rebuilt", "newer")
	s.wantAtKafka("late-tail", "from a producer that did not move", "newer")
	s.wantAtKafka("compacted", old[9], "new", "newer")
	s.wantOffset("readers", "at-tail", 11) // the tail waits for the review
	s.wantInVault("at-tail", "continued")
}

// deleteAndChange deletes a topic, records, a group and an offset, and changes quotas.
func deleteAndChange(t *testing.T) *stay {
	setQuota := func(b *harness.Broker, client string, op kadm.AlterClientQuotaOp) {
		op.Key = "producer_byte_rate"
		entry := kadm.AlterClientQuotaEntry{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &client}}, Ops: []kadm.AlterClientQuotaOp{op},
		}
		results, err := b.Admin(t).AlterClientQuotas(harness.Context(t), []kadm.AlterClientQuotaEntry{entry})
		if err != nil || results[0].Err != nil {
			t.Fatal(err, results)
		}
	}
	s := beginStay(t, func(kafka *harness.Broker) {
		setQuota(kafka, "removed", kadm.AlterClientQuotaOp{Value: 1000})
	}, "orders", "prices", "scratch")
	s.failOver()
	commit(t, s.kafka.Admin(t), "only-at-kafka", "orders", 3)
	s.kafka.CreateTopic(t, "unmirrored", 1, nil)
	s.deleteTopic(s.here, "scratch")
	s.deleteRecords("prices", 2)
	admin, ctx := s.here.Admin(t), harness.Context(t)
	s.must(admin.DeleteGroup(ctx, "others"))
	s.must(admin.DeleteOffsets(ctx, "readers", kadm.TopicsSet{"orders": {0: {}}}))
	setQuota(s.here, "removed", kadm.AlterClientQuotaOp{Remove: true})
	setQuota(s.here, "added", kadm.AlterClientQuotaOp{Value: 2000})
	return s
}

func (s *stay) wantQuotas(want ...string) {
	s.t.Helper()
	var got []string
	for e := range s.kafka.Image().EntityConfigs() {
		name, _ := e.ID.Client.Name()
		got = append(got, name)
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("Kafka has quotas of %q, want %q", got, want)
	}
}

func TestReturnCarriesDeletionsWithItsPlan(t *testing.T) {
	t.Parallel()
	s := deleteAndChange(t)
	plan := s.preview("DELETES at Kafka these topics, which were deleted here: scratch",
		"these groups, which were deleted here: others", "readers on orders", "REMOVES at Kafka these quotas")
	s.screen("--plan", plan, "--copy-only", "--yes")
	s.screen("--abort", "--yes")
	s.wantAtKafka("scratch", harness.Values("old", 10)...)
	s.wantOffset("others", "orders", 7)

	s.finish("--plan", s.preview())
	if s.kafkaHas("scratch") || !s.kafkaHas("unmirrored") {
		t.Errorf("Kafka has scratch: %t, and unmirrored: %t", s.kafkaHas("scratch"), s.kafkaHas("unmirrored"))
	}
	groups, err := s.kafka.Admin(t).ListGroups(harness.Context(t))
	if got := groups.Groups(); err != nil || !slices.Equal(got, []string{"only-at-kafka", "readers"}) {
		t.Errorf("Kafka has the groups %q (%v)", got, err)
	}
	s.wantOffset("readers", "orders", -1)
	s.wantOffset("readers", "prices", 5)
	s.wantOffset("only-at-kafka", "orders", 3)
	s.wantAtKafka("prices", harness.Values("old", 10)[2:]...)
	s.wantQuotas("added")
	s.wantInVault("scratch")
}

func TestReturnWithNoCarryDeletesNothing(t *testing.T) {
	t.Parallel()
	s := deleteAndChange(t)
	text, code := s.screen("--no-carry", "--yes")
	s.says(text, "is the primary", "LOSS: With --no-carry, Kafka does NOT get these changes", "the deletion of group others")
	if code != 3 {
		t.Errorf("the return exits %d", code)
	}
	s.wantAtKafka("scratch", harness.Values("old", 10)...)
	s.wantAtKafka("prices", harness.Values("old", 10)...)
	s.wantOffset("others", "orders", 7)
	s.wantOffset("readers", "orders", 5)
	s.wantQuotas("removed")
}

func TestReturnLeavesWhatWasUsedSinceThePreview(t *testing.T) {
	t.Parallel()
	s := deleteAndChange(t)
	s.screen("--plan", s.preview(), "--copy-only", "--yes")
	s.kafka.Produce(t, "scratch", 1, "late")
	commit(t, s.here.Admin(t), "readers", "orders", 5)
	text, code := s.screen("--yes")
	s.says(text, "LOSS: These topics were deleted here, but STAY at Kafka")
	if code != 3 {
		t.Errorf("the return exits %d", code)
	}
	s.wantAtKafka("scratch", harness.Values("old", 10)...)
	s.wantOffset("readers", "orders", 5)
	s.wantOffset("others", "orders", -1)
}

func TestReturnLeavesOutAnUnusedKeptCopy(t *testing.T) {
	t.Parallel()
	s := beginStay(t, nil, "orders", "unused", "used")
	for _, topic := range []string{"unused", "used"} {
		s.deleteTopic(s.kafka, topic)
		harness.Eventually(t, topic+" is a kept copy", func() bool { return sourceloss.IsOrphan(s.here.RecordOf(topic, 0)) })
	}
	failover(t, s.here, "unused", "used") // a failover of the whole mirror would leave them out
	s.failOver()
	s.here.Produce(t, "used", 0, "new")
	s.finish("--plan", s.preview("are NOT returned", "It creates at Kafka: used."))
	s.finish()
	if s.kafkaHas("unused") || !s.kafkaHas("used") {
		t.Fatalf("Kafka has unused: %t, and used: %t", s.kafkaHas("unused"), s.kafkaHas("used"))
	}
	s.op.run("mirror", "check", "m")
	s.finish("--topic", "unused")
	s.wantAtKafka("unused", harness.Values("old", 10)...)
}

func readGrant(user string) *kadm.ACLBuilder {
	return kadm.NewACLs().Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead).
		Allow("User:" + user).AllowHosts("*")
}

func principals(b *harness.Broker) (names []string) {
	for e := range b.Image().ACLs().All() {
		names = append(names, strings.TrimPrefix(e.Record.Principal, "User:"))
	}
	slices.Sort(names)
	return names
}

// grantOnStandby gives the standby an ACL of its own, which the mirror's filter covers afterwards.
func (s *stay) grantOnStandby(user string) {
	s.op.run("mirror", "alter", "m", "--yes", "--config", "mirror.acl.exclude=*;*;*;*;User:"+user)
	s.must(s.here.Admin(s.t).CreateACLs(harness.Context(s.t), readGrant(user)))
	s.op.run("mirror", "alter", "m", "--yes", "--unset", "mirror.acl.exclude")
}

func TestReturnCarriesChangedACLs(t *testing.T) {
	t.Parallel()
	for name, want := range map[string][]string{
		"to the source": {"added", "kept", "unmirrored"}, "to a new cluster": {"added", "kept", "standby"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			grant := func(b *harness.Broker, user string) {
				if _, err := b.Admin(t).CreateACLs(harness.Context(t), readGrant(user)); err != nil {
					t.Fatal(err)
				}
			}
			s := beginStay(t, func(kafka *harness.Broker) {
				grant(kafka, "kept")
				grant(kafka, "removed")
			}, "orders")
			s.grantOnStandby("standby")
			harness.Eventually(t, "the ACLs are here", func() bool { return len(principals(s.here)) == 3 })
			s.failOver()
			grant(s.kafka, "unmirrored")
			grant(s.here, "added")
			s.must(s.here.Admin(t).DeleteACLs(harness.Context(t), readGrant("removed")))

			args := []string{"--dry-run"}
			if name == "to a new cluster" {
				s.kafka = startAsKafka(t)
				args = append(args, "--to", s.kafka.Addr, "--no-fence")
			}
			text, _ := s.screen(args...)
			s.finish("--plan", printedPlan.FindStringSubmatch(text)[1])
			if got := principals(s.kafka); !slices.Equal(got, want) {
				t.Errorf("Kafka has ACLs of %q, want %q", got, want)
			}
		})
	}
}

func (s *stay) wantInVault(topics ...string) {
	s.t.Helper()
	listed, _ := s.op.run("vault", "list")
	s.says(listed, topics...)
}

func TestReturnSavesADeletedTopicWithANodeDown(t *testing.T) {
	t.Parallel()
	replicated := []harness.Option{
		harness.WithSetting("default.replication.factor", "3"), harness.WithSetting("mirror.replication.factor", "3"),
		harness.WithSetting("offsets.topic.replication.factor", "3"),
	}
	cluster := harness.StartCluster(t, 3, slices.Concat(quick, quickHistory(), replicated)...)
	s := beginStayOn(t, cluster.Nodes[1], nil, "orders", "scratch")
	s.failOver()
	s.deleteTopic(s.here, "scratch")
	cluster.Nodes[3].Stop(t)
	harness.Eventually(t, "node 3 is gone", func() bool {
		_, running := s.here.Image().Broker(3)
		return !running
	})
	if _, code := s.screen("--plan", s.preview(), "--yes"); code != 0 || s.kafkaHas("scratch") {
		t.Fatalf("the return exits %d, and Kafka has the topic: %t", code, s.kafkaHas("scratch"))
	}
	for _, node := range []*harness.Broker{cluster.Nodes[1], cluster.Nodes[2]} {
		entries, err := node.Vault().List()
		var records int64
		for _, e := range entries {
			if e.Topic == "scratch" {
				records += e.Records
			}
		}
		if err != nil || records != 11 {
			t.Errorf("the node at %s has saved %d of 11 records (%v)", node.Addr, records, err)
		}
	}
}

// sharedTopics returns the topics on whose first partition the share group has a start offset.
func sharedTopics(t *testing.T, b *harness.Broker) (topics []string) {
	req := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "queue"}}}
	resp, err := req.RequestWith(harness.Context(t), b.Client(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, topic := range resp.Groups[0].Topics {
		if len(topic.Partitions) > 0 && topic.Partitions[0].StartOffset >= 0 {
			topics = append(topics, topic.Topic)
		}
	}
	return topics
}

func TestReturnDeletesAShareGroupsOffsets(t *testing.T) {
	t.Parallel()
	s := beginStay(t, func(kafka *harness.Broker) {
		req := kmsg.AlterShareGroupOffsetsRequest{GroupID: "queue"}
		for _, topic := range []string{"orders", "prices"} {
			req.Topics = append(req.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{
				Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 4}},
			})
		}
		resp, err := req.RequestWith(harness.Context(t), kafka.Client(t))
		if err != nil || resp.ErrorCode != 0 {
			t.Fatal(err, resp)
		}
	}, "orders", "prices")
	harness.Eventually(t, "the share group is here", func() bool { return len(sharedTopics(t, s.here)) == 2 })
	s.failOver()
	req := kmsg.DeleteShareGroupOffsetsRequest{
		GroupID: "queue", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "orders"}},
	}
	resp, err := req.RequestWith(harness.Context(t), s.here.Client(t))
	s.must(nil, err)
	s.must(nil, kerr.ErrorForCode(resp.ErrorCode))

	s.finish("--plan", s.preview("queue on orders"))
	if got := sharedTopics(t, s.kafka); !slices.Equal(got, []string{"prices"}) {
		t.Errorf("the share group has start offsets on %q at Kafka", got)
	}
}

func TestReturnIsBlockedIfADeletedTopicDoesNotFitInTheVault(t *testing.T) {
	t.Parallel()
	options := append(slices.Concat(quickHistory(), withAuthorizer()), harness.WithSetting("vault.max.bytes", "1048576"))
	s := beginStayOn(t, startStandby(t, options...), nil, "orders", "scratch")
	for range 3 {
		large := make([]byte, 500_000)
		_, _ = rand.Read(large)
		s.kafka.Produce(t, "scratch", 0, string(large))
	}
	awaitEnd(t, s.here, "scratch", 0, 13)
	s.failOver()
	s.deleteTopic(s.here, "scratch")
	preview, _ := s.screen("--dry-run")
	s.says(preview, "BLOCKED: Saving the records", "which were deleted here: scratch")
	text, code := s.screen("--yes")
	s.says(text, "Saving the records to delete at Kafka takes up to 1.4 MiB")
	if code == 0 || !s.kafkaHas("scratch") {
		t.Errorf("the return exits %d, and Kafka has the topic: %t", code, s.kafkaHas("scratch"))
	}
}

func TestCarriedACLsAndQuotasFollowKafkaAfterTheReturn(t *testing.T) {
	t.Parallel()
	ctx := harness.Context(t)
	setQuota := func(b *harness.Broker, value float64) {
		_, err := b.Admin(t).AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("app")}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: value}},
		}})
		if err != nil {
			t.Fatal(err)
		}
	}
	s := beginStay(t, nil, "orders")
	s.must(s.kafka.Admin(t).CreateACLs(ctx, readGrant("kept")))
	s.grantOnStandby("standby")
	s.failOver()
	s.must(s.here.Admin(t).CreateACLs(ctx, readGrant("emergency")))
	setQuota(s.here, 2000)
	s.finish("--carry", "changes")

	s.must(s.kafka.Admin(t).DeleteACLs(ctx, readGrant("emergency")))
	setQuota(s.kafka, 5000)
	harness.Eventually(t, "the standby follows", func() bool {
		quota := s.here.Image().ConfigsOf(meta.Entity{User: meta.Named("app")})["producer_byte_rate"]
		return quota == "5000" && slices.Equal(principals(s.here), []string{"kept", "standby"})
	})
}

func TestAnACLThatKafkaGetsAfterTheReturnFollowsKafka(t *testing.T) {
	t.Parallel()
	ctx := harness.Context(t)
	s := beginStay(t, nil, "orders")
	s.must(s.kafka.Admin(t).CreateACLs(ctx, readGrant("kept")))
	s.failOver()
	s.must(s.here.Admin(t).CreateACLs(ctx, readGrant("emergency")))
	s.finish()
	s.must(s.kafka.Admin(t).CreateACLs(ctx, readGrant("emergency")))
	harness.Eventually(t, "the mirror has both", func() bool {
		copied := 0
		for e := range s.here.Image().ACLs().All() {
			if e.Record.Mirror == "m" {
				copied++
			}
		}
		return copied == 2
	})
	s.must(s.kafka.Admin(t).DeleteACLs(ctx, readGrant("emergency")))
	harness.Eventually(t, "the standby follows", func() bool { return slices.Equal(principals(s.here), []string{"kept"}) })
}
