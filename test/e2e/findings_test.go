package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/relay"
)

// varying matches ids, times, addresses and durations.
var varying = regexp.MustCompile(`\b[0-9a-f]{12,}\b|\d{4}-\d\d-\d\d[T ][\d:.]+(Z| UTC)|127[\d.]+:\d+|(about|paused for) \d[\w.]*( m?s)?`)

// TestTheFindingsOfRestoresAndReturns compares their JSON and their text with testdata/findings.txt, which
// TIDEMARK_UPDATE_DOCS=1 rewrites.
func TestTheFindingsOfRestoresAndReturns(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t, harness.WithSetting("advertised.listeners", "PLAINTEXT://"+kipAdvertises+":0"))
	front := relay.StartAt(t, src.Addr)
	front.RenameClients() // so that the source passes for Kafka
	front.Point(strings.Replace(src.Addr, kipAdvertises, kipListens, 1))
	topics := []string{"orders", "prices"}
	for _, topic := range topics {
		src.CreateTopic(t, topic, 1, nil)
		src.Produce(t, topic, 0, harness.Values("old", 10)...)
		commit(t, src.Admin(t), "readers", topic, 5)
	}
	standby := startStandby(t, quickHistory()...)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	op, here := operate(t, standby), standby.Admin(t)
	for _, topic := range topics {
		awaitEnd(t, standby, topic, 0, 10)
		harness.Eventually(t, "the group is here", func() bool { return committed(t, here, "readers", topic, 0) == 5 })
	}

	var got strings.Builder
	record := func(command string) {
		args := strings.Fields("mirror " + command)
		encoded, _, _ := op.try(append(args, "-o", "json")...)
		var response struct {
			Blockers, Message []string
			Routine           int
			Findings          []json.RawMessage
		}
		if err := json.Unmarshal([]byte(encoded), &response); err != nil {
			t.Fatalf("%s: %v in\n%s", command, err, encoded)
		}
		fmt.Fprintf(&got, "$ %s\nblockers %q\nroutine %d of %q\n", command, response.Blockers, response.Routine,
			response.Message)
		for _, finding := range response.Findings {
			compact, _ := json.Marshal(finding)
			if !strings.Contains(string(compact), `"code":"stranded"`) { // depends on when this test's clients last wrote
				fmt.Fprintf(&got, "%s\n", compact)
			}
		}
		if strings.HasSuffix(command, "--dry-run") { // a result's text includes the mirror's situation, which moves on
			stdout, stderr, code := op.try(args...)
			stderr = regexp.MustCompile(`(?m)^planning for .*$`).ReplaceAllString(stderr, "") // only on a slow machine
			fmt.Fprintf(&got, "exit %d: %s\n", code, strings.Join(strings.Fields(stdout+stderr), " "))
		}
	}
	restore := "restore m --to-source --at " + moment(t, op)
	record(restore + " --replace orders --replace prices --renumber prices --dry-run")
	op.run(strings.Fields("mirror " + restore + " --replace orders --yes")...)
	record("restore m --to-source --status")
	op.run("mirror", "restore", "m", "--to-source", "--finish", "--yes")
	awaitEnd(t, standby, "orders", 0, 10)
	harness.Eventually(t, "the finished topic's settings and its group are mirrored", func() bool {
		orders, found := standby.Image().TopicByName("orders")
		return found && len(orders.Record.Configs) == 0 && committed(t, here, "readers", "orders", 0) == 5
	})

	op.run("mirror", "failover", "m", "--yes")
	for _, topic := range topics {
		src.Produce(t, topic, 0, "tail")
		standby.Produce(t, topic, 0, "new", "newer")
		commit(t, here, "readers", topic, 11)
	}
	record("return m --dry-run")
	record("return m --append orders --rebuild prices --renumber prices --dry-run")
	op.run("mirror", "return", "m", "--append", "orders", "--rebuild", "prices", "--no-deliver", "--yes")
	record("return m --status")

	const file = "testdata/findings.txt"
	text := varying.ReplaceAllString(got.String(), "_")
	if os.Getenv("TIDEMARK_UPDATE_DOCS") != "" {
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), text); diff != "" {
		t.Errorf("the findings differ from %s (-want +got):\n%s", file, diff)
	}
}
