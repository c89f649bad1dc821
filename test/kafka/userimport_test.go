//go:build kafka

package kafka_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/testkit/authtest"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// TestVersionsUserImport imports the users that a real Kafka stored: from its metadata log,
// with and without snapshots, or from ZooKeeper.
func TestVersionsUserImport(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		const odd = "svc/o'neil+1@corp"
		ctx := testContext(t, time.Minute)
		kafka := cluster.Start(t, cluster.Options{Version: v, Props: map[string]string{"metadata.log.max.record.bytes.between.snapshots": "1000"}})
		admin := kadm.NewClient(client(t, kafka.Bootstrap()))
		for _, change := range [][2]string{{"alice", "old"}, {"gone", "secret"}, {odd, "secret"}, {"alice", "secret"}, {"gone", ""}} {
			var err error
			switch user, password := change[0], change[1]; {
			case v == cluster.V21 && password == "":
				kafka.ZooKeeperUsers("--alter", "--entity-name", user, "--delete-config", "SCRAM-SHA-256")
			case v == cluster.V21:
				kafka.ZooKeeperUsers("--alter", "--entity-name", user, "--add-config", "producer_byte_rate=1000,SCRAM-SHA-256=[password="+password+"]")
			case password == "":
				_, err = admin.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: user, Mechanism: kadm.ScramSha256}}, nil)
			default:
				_, err = admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})
			}
			must.NoError(t, err)
		}
		input := kafka.Node(1).DataDir()
		snapshots := func() []string { found, _ := filepath.Glob(input + "/__cluster_metadata-0/*.checkpoint"); return found }
		if v < cluster.V39 {
			input = authtest.File(t, kafka.ZooKeeperUsers("--describe"))
		} else {
			eventually(t, time.Minute, "a snapshot has the users", func() error {
				for _, file := range snapshots() {
					if data, _ := os.ReadFile(file); strings.Contains(string(data), odd) {
						return nil
					}
				}
				return os.ErrNotExist
			})
		}
		kafka.KillAll()

		n := startNode(t, "serve", "--set", "listeners=SASL_PLAINTEXT://127.0.0.1:0")
		must.NoError(t, n.succeeds("user", "import", input))
		for login, want := range map[[2]string]bool{{"alice", "secret"}: true, {odd, "secret"}: true, {"alice", "old"}: false, {"gone", "secret"}: false} {
			file := authtest.File(t, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n"+passwordLogin(scramModule, login[0], login[1]))
			if err := connectWith(t, file, n.kafka); want && err != nil || !want && !strings.Contains(fmt.Sprint(err), "password is wrong") {
				t.Errorf("%q: %v", login, err)
			}
		}
		for _, file := range snapshots() {
			must.NoError(t, os.Remove(file))
		}
		if _, out, errOut := n.tidemark("user", "import", input); strings.Count(out, "unchanged") != 2 || strings.Contains(out, "gone") {
			t.Errorf("a second import, without snapshots:\n%s%s", out, errOut)
		}
	})
}
