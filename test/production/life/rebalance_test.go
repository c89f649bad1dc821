//go:build kafka

package life

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/repo"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

func TestARebalanceToADeadNodeSaysSoAndCanBeCanceled(t *testing.T) {
	t.Parallel()
	c := startTrio(t)
	admin := kclient.Admin(t, c.first.Addr)
	c.first.Run("topic", "create", "large", "-p", "3", "-r", "1")
	var records []*kgo.Record
	for i := range int32(60) {
		value := make([]byte, 500_000)
		_, _ = rand.Read(value) // it never fails
		records = append(records, &kgo.Record{Topic: "large", Partition: i % 3, Value: value})
	}
	must.NoError(t, kclient.Produce(t.Context(), c.first.Addr, records, kclient.Partitioned()))
	command := &process.Process{Bin: c.first.Bin, LogFile: filepath.Join(t.TempDir(), "rebalance.log"),
		Args: []string{"cluster", "rebalance", "--topic", "large", "--throttle", "1KiB", "--yes", "--bootstrap", c.first.Addr}}
	must.NoError(t, command.Start())
	defer command.End(syscall.SIGKILL)
	moving := func() int {
		moves, err := admin.ListPartitionReassignments(t.Context(), map[string]map[int32]struct{}{"large": {0: {}, 1: {}, 2: {}}})
		must.NoError(t, err)
		return len(moves["large"])
	}
	await.Within(t, timeout, "the moves have begun", func() bool { return moving() == 3 })
	c.last.stop()
	await.Within(t, timeout, "the command names the node", func() bool { return strings.Contains(command.Output(), "are down: [3]") })
	command.End(syscall.SIGKILL)

	reassign := func(args ...string) string {
		const class = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand"
		out, err := cluster.RunJava(t.Context(), t, class, append(args, "--bootstrap-server", c.first.Addr)...)
		if err != nil {
			t.Fatal(err, out)
		}
		return out
	}
	file := filepath.Join(t.TempDir(), "moves.json")
	c.overwrite(file, documentedFilter(t, reassign("--list")))
	t.Log(reassign("--cancel", "--reassignment-json-file", file))
	c.last.start()
	await.Within(t, time.Minute, "no move is left", func() bool { return moving() == 0 })
	c.requireWhole()
}

// documentedFilter runs the jq program of docs/cluster.md.
func documentedFilter(t *testing.T, input string) string {
	page, err := os.ReadFile(repo.Path("docs", "cluster.md"))
	must.NoError(t, err)
	jq := exec.Command("jq", "-Rn", regexp.MustCompile(`jq -Rn '([^']+)'`).FindStringSubmatch(string(page))[1])
	jq.Stdin = strings.NewReader(input)
	out, err := jq.Output()
	must.NoError(t, err)
	return string(out)
}
