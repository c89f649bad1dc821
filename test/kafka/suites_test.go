//go:build kafka

package kafka_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
)

// These tests connect only to the brokers that they are given. The others need no broker, dial
// fixed addresses, or need Docker or Toxiproxy. Read a test before you add it, and after upgrading its module.
const franzTests = `
	TestUnknownGroupOffsetFetchPinned TestPing TestIssue1034 TestShareGroup TestIssue325 TestConsumeTopicRetrieval
	TestConsumeTopicRetrieval_Many TestConsumeRegex TestConsumeRegexShareSkipsInternal Test848RegexBrokerResolves TestIssue337
	TestDirectPartitionPurge TestIssue434 TestAddRemovePartitions TestPauseIssue489 TestPauseIssueOct2023 TestIssue523 TestIssue648
	TestIssue810 TestIssue865 TestIssueFetchLargerThanBrokerMaxReadBytes TestPooling TestGroupSimple TestHookPollStart
	TestConsumeMaxDecompressBatchBytes TestTxnEtl TestClient_Produce TestIssue769 TestIssueProduceBrokerTooOldFailsRecords
	TestIssueProduceSyncManualPartitionNegativeDoesNotPanic TestIssue831 TestClient_ProduceLargeMessages TestShareGroupETL
	TestShareGroupAckOnClose TestShareGroupOffsetsAdmin TestGroupETL`

const saramaTests = `
	TestFuncConsumerGroupCooperative TestFuncDescribeTransactions TestFuncOffsetManager TestFuncAdminQuotas
	TestFuncAdminDescribeGroups TestFuncAdminListConsumerGroups TestFuncAdminListConsumerGroupOffsetsBatch TestFuncAdminListOffsets
	TestFuncAdminDeleteRecords TestFuncAdminAlterConsumerGroupOffsets TestFuncAdminDescribeLogDirs TestFuncAdminDescribeConfig
	TestFuncAdminDeleteGroup TestFuncAdminDeleteTopic TestFuncAdminElectLeadersV1 TestFuncAdminAlterPartitionReassignments
	TestFuncAdminIncrementalAlterConfigs TestFuncAdminAlterConfig TestFuncAdminUpdateFeatures TestFuncMultiPartitionProduce
	TestFuncTxnProduceNoBegin TestFuncTxnCommitNoMessages TestFuncTxnProduce TestFuncTxnProduceEpochBump TestFuncInitProducerId3
	TestFuncTxnProduceAndCommitOffset TestFuncTxnProduceMultiTxn TestFuncTxnAbortedProduce TestFuncProducingToInvalidTopic
	TestFuncJoinGroupVersionSelection TestFuncConsumerGroupPartitioning TestFuncConsumerGroupPartitioningStateful
	TestFuncConsumerGroupExcessConsumers TestFuncConsumerGroupRebalanceAfterAddingPartitions TestFuncConsumerGroupFuzzy
	TestFuncConsumerGroupOffsetDeletion TestFuncDescribeProducers TestFuncClientMetadata TestFuncClientCoordinator
	TestFuncConsumerOffsetOutOfRange TestFuncListTransactions TestFuncConsumerGroupStaticMembership_Basic
	TestFuncConsumerGroupStaticMembership_RejoinAndLeave TestFuncConsumerGroupStaticMembership_Fenced TestInterceptors
	TestConsumerHighWaterMarkOffset TestConsumerPartialBatchRecovery TestVersionMatrix TestVersionMatrixLZ4 TestVersionMatrixZstd
	TestVersionMatrixIdempotent TestReadOnlyAndAllCommittedMessages TestConsumerGroupDeadlock`

// TestClientSuites runs the client libraries' own broker tests, at the versions in go.mod.
func TestClientSuites(t *testing.T) {
	tier.Long(t)
	on := cmp.Or(os.Getenv("TIDEMARK_SUITES"), "Tidemark")
	t.Run("franz-go", func(t *testing.T) {
		tests := filepath.Join(t.TempDir(), "tests")
		goTool(t, ".", "test", "-c", "-vet=off", "-o", tests, "github.com/twmb/franz-go/pkg/kgo")
		runSuite(t, tests, franzTests, "KGO_SEEDS="+suiteCluster(t, on), "KGO_TEST_RECORDS=2000", "KGO_TEST_MAX_TOPIC_PARTS=7", "KGO_LOG_LEVEL=none")
	})
	t.Run("sarama", func(t *testing.T) {
		tests := buildSaramaTests(t)
		// Every test resets Toxiproxy first, though none of the selected ones injects a fault.
		toxiproxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == http.MethodGet:
				fmt.Fprint(w, "{}")
			case r.URL.Path == "/reset":
				w.WriteHeader(http.StatusNoContent)
			default:
				w.WriteHeader(http.StatusNotImplemented)
			}
		}))
		defer toxiproxy.Close()
		runSuite(t, tests, saramaTests, "SUITE_BROKERS="+suiteCluster(t, on), "TOXIPROXY_ADDR="+toxiproxy.URL, "KAFKA_VERSION=4.1.0")
	})
}

// suiteCluster starts three brokers and returns their addresses.
func suiteCluster(t *testing.T, on string) string {
	props := map[string]string{
		"auto.create.topics.enable": "false", "group.initial.rebalance.delay.ms": "0", "default.replication.factor": "2", "broker.session.timeout.ms": "60000",
		"offsets.topic.num.partitions": "5", "offsets.topic.replication.factor": "3",
		"transaction.state.log.num.partitions": "5", "transaction.state.log.replication.factor": "3",
		"group.consumer.heartbeat.interval.ms": "500", "log.retention.check.interval.ms": "300000",
	}
	if on == "Kafka" {
		props["group.consumer.min.heartbeat.interval.ms"], props["share.coordinator.state.topic.num.partitions"] = "500", "5"
		return cluster.Start(t, cluster.Options{Brokers: 3, Combined: true, Props: props}).Bootstrap()
	}
	if on != "Tidemark" {
		t.Fatalf("unknown broker %q: use Tidemark or Kafka", on)
	}
	var args, addresses []string
	for key, value := range props {
		args = append(args, "--set", key+"="+value)
	}
	for id := 1; id <= 3; id++ {
		n := startNode(t, "serve", append([]string{"--node-id", fmt.Sprint(id)}, args...)...)
		if addresses = append(addresses, n.kafka); id == 1 {
			args = append(args, "--join", n.http)
		}
	}
	return strings.Join(addresses, ",")
}

func goTool(t *testing.T, dir string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir, cmd.Stderr = dir, t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %v: %v", args, err)
	}
	return strings.TrimSpace(string(out))
}

// buildSaramaTests builds from links into the module cache, replacing the one expression that lists five fixed addresses.
func buildSaramaTests(t *testing.T) string {
	const module, setup = "github.com/IBM/sarama", "functional_test.go"
	goTool(t, ".", "mod", "download", module)
	from, dir := goTool(t, ".", "list", "-m", "-f", "{{.Dir}}", module), t.TempDir()
	files, err := os.ReadDir(from)
	for _, f := range files {
		if f.Name() != setup {
			err = errors.Join(err, os.Symlink(filepath.Join(from, f.Name()), filepath.Join(dir, f.Name())))
		}
	}
	text, readErr := os.ReadFile(filepath.Join(from, setup))
	fixed := regexp.MustCompile(`append\(env\.KafkaBrokerAddrs, .*`)
	if !fixed.Match(text) {
		t.Fatalf("cannot find the broker addresses in %s: %v", setup, readErr)
	}
	text = fixed.ReplaceAll(text, []byte(`strings.Split(os.Getenv("SUITE_BROKERS"), ",")`))
	if err = errors.Join(err, os.WriteFile(filepath.Join(dir, setup), text, 0o600)); err != nil {
		t.Fatal(err)
	}
	goTool(t, dir, "test", "-c", "-vet=off", "-tags", "functional", "-o", "suite.test", ".")
	return filepath.Join(dir, "suite.test")
}

// runSuite runs the named tests, or those in TIDEMARK_SUITE_TESTS among them, with only the given environment.
func runSuite(t *testing.T, tests, list string, env ...string) {
	names := strings.Fields(list)
	if only := strings.Fields(os.Getenv("TIDEMARK_SUITE_TESTS")); len(only) > 0 {
		names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(only, name) })
	}
	var out bytes.Buffer
	cmd := exec.CommandContext(t.Context(), tests, "-test.v", "-test.timeout=15m", "-test.parallel=4", "-test.run=^("+strings.Join(names, "|")+")$")
	cmd.Dir, cmd.Env, cmd.Stdout = t.TempDir(), env, io.MultiWriter(&out, t.Output())
	cmd.Stderr = cmd.Stdout
	err := cmd.Run()
	results := map[string][]string{}
	for _, name := range names {
		result := "FAIL"
		if m := regexp.MustCompile(`(?m)^--- (PASS|SKIP): ` + name + ` `).FindSubmatch(out.Bytes()); m != nil {
			result = string(m[1])
		} else {
			t.Errorf("%s failed or did not finish (%v)", name, err)
		}
		results[result] = append(results[result], name)
	}
	t.Logf("%d passed, %d failed %v, %d skipped %v", len(results["PASS"]), len(results["FAIL"]), results["FAIL"], len(results["SKIP"]), results["SKIP"])
}
