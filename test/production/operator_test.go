//go:build kafka

package production_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/process"
	"tidemark/test/production"
)

// operator runs the commands that Tidemark prints. It fills in placeholders and confirms, and knows no other option.
type operator struct {
	t    *testing.T
	site *production.Site
}

// run returns all that a command line prints.
func (o operator) run(line string) (code int, output string) {
	placeholders := strings.NewReplacer("admin.properties", o.site.ClientFile(production.Admin),
		"HOST:PORT", o.site.Kafka.DistantBootstrap(), "'", "")
	began := time.Now()
	code, stdout, stderr := o.site.Nodes[0].Command(strings.Fields(placeholders.Replace(line))[1:]...)
	o.t.Logf("$ %s\n%s%sexit code %d after %s", line, stdout, stderr, code, time.Since(began).Round(time.Second))
	if strings.Count(stdout, "\n") > 25 && !strings.Contains(line, "-o json") {
		o.t.Errorf("%s prints more than a screen", line)
	}
	return code, stdout + stderr
}

func (o operator) mustRun(line string) string {
	o.t.Helper()
	code, output := o.run(line)
	if code != 0 {
		o.t.Fatalf("%s: exit code %d", line, code)
	}
	return output
}

// printed returns the first command in an output that matches a pattern, or "".
func printed(output, pattern string) string {
	return regexp.MustCompile("tidemark " + pattern + "[^`\n]*").FindString(output)
}

// awaitAdvice waits until the status prints a command.
func (o operator) awaitAdvice(pattern string) (command string) {
	o.t.Helper()
	await.NoErrorEvery(o.t, time.Second, 2*time.Minute, "the status advises "+pattern, func() error {
		_, stdout, stderr := o.site.Nodes[0].Command("mirror", "status", production.Mirror)
		command = printed(stdout+stderr, pattern)
		if command == "" {
			return fmt.Errorf("%s%s", stdout, stderr)
		}
		return nil
	})
	return command
}

// preview repeats a preview while the crash's group members and transactions time out at Kafka. It returns
// the command that starts the plan.
func (o operator) preview(line string) (start string) {
	o.t.Helper()
	await.NoErrorEvery(o.t, 10*time.Second, 2*time.Minute, "the preview prints a plan", func() error {
		_, output := o.run(line)
		start = printed(output, `mirror return \S+ --plan`)
		if start == "" {
			return fmt.Errorf("%s is blocked", line)
		}
		if strings.Contains(output, "Strimzi") {
			o.site.PauseTopicOperator(true)
		}
		return nil
	})
	return start
}

// truncateKafka truncates every broker, and does that again if Kafka had to end a transaction of the tail first.
func (o operator) truncateKafka() {
	o.t.Helper()
	const leftReplicas = 3
	for range 2 {
		o.site.Kafka.KillAll()
		complete := true
		for id := 1; id <= len(o.site.Nodes); id++ {
			code, _ := o.run("tidemark kafka truncate " + production.Mirror + " --yes --log-dirs " + o.site.Kafka.Node(id).DataDir())
			if code != 0 && code != leftReplicas {
				o.t.Fatalf("the truncation of broker %d has failed", id)
			}
			complete = complete && code == 0
		}
		o.site.RestartKafka()
		if complete {
			return
		}
		o.site.AwaitEndOfTransactions()
	}
	o.t.Fatal("the second truncation has left replicas")
}

// carryOut runs a return, and calls stopClients once it waits for nothing else.
func (o operator) carryOut(start string, stopClients func()) (output string) {
	o.t.Helper()
	var code int
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		code, output = o.run(start + " --yes")
	}()
	o.t.Cleanup(func() {
		o.site.Nodes[0].Kill() // ends a command that is still following the return
		<-ended
	})
	await.NoErrorEvery(o.t, time.Second, process.Timeout, "the return catches up", func() error {
		select {
		case <-ended:
			o.t.Fatalf("the return ended with exit code %d while its clients were running", code)
		default:
		}
		var st status.ReturnStatus
		_, stdout, _ := o.site.Nodes[0].Command("mirror", "return", production.Mirror, "--status", "-o", "json")
		if err := json.Unmarshal([]byte(stdout), &st); err != nil || st.CaughtUp {
			return err
		}
		return fmt.Errorf("%s: %d of %d offsets copied; %s", st.Phase, st.Copied, st.Total, st.Waiting)
	})
	stopClients()
	<-ended
	if code != 0 {
		o.t.Fatalf("the return ended with exit code %d", code)
	}
	o.site.PauseTopicOperator(false)
	return output
}
