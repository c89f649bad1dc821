//go:build kafka

package flink

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/repo"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// point is how far a job's second checkpoint has come when Kafka is lost.
type point int

const (
	writing      point = iota // it has not begun
	precommitted              // the sink has flushed, and the checkpoint never completes
	completed                 // it completes, and the commit does not reach Kafka
	unmirrored                // Kafka commits, and the markers do not reach the standby
	committed
)

type job struct {
	name, naming string
	point        point
	// checkpoint is the latest completed one.
	checkpoint string
}

func (j *job) in() string  { return j.name + "-in" }
func (j *job) out() string { return j.name + "-out" }

// fleet has one job for each point.
type fleet struct {
	*clusters
	flink *engine
	jobs  []*job
}

// startFleet has each job commit the records 0 to 99, and write 100 to 199 in its second transaction.
func startFleet(t *testing.T, routed bool, jobs ...*job) *fleet {
	if len(jobs) == 0 {
		jobs = []*job{
			{name: "writing", point: writing}, {name: "precommitted", point: precommitted}, {name: "completed", point: completed},
			{name: "pooling", naming: "POOLING", point: completed}, {name: "unmirrored", point: unmirrored}, {name: "committed", point: committed},
		}
	}
	f := &fleet{flink: startEngine(t), jobs: jobs}
	f.clusters = startClusters(t, routed)
	for _, j := range f.jobs {
		f.createTopics(j.in(), j.out())
	}
	f.start(f.address)
	f.startMirror()
	f.process(f.address, numbers(0, 100))
	f.expectOutput(f.address, numbers(0, 100))
	f.process(f.address, numbers(100, 200))
	return f
}

// start submits the jobs, each from its checkpoint if it has one.
func (f *fleet) start(address string, options ...string) {
	for _, j := range f.jobs {
		words := append([]string{"start", j.name, "bootstrap=" + address}, options...)
		if j.naming != "" {
			words = append(words, "naming="+j.naming)
		}
		if j.checkpoint != "" {
			words = append(words, "from="+j.checkpoint)
		}
		f.flink.ask(words...)
	}
}

func (f *fleet) feed(address string, values []int) {
	var topics []string
	for _, j := range f.jobs {
		topics = append(topics, j.in())
	}
	f.write(address, values, topics...)
}

func (f *fleet) process(address string, values []int) {
	f.t.Helper()
	f.feed(address, values)
	for _, j := range f.jobs {
		f.awaitWritten(address, j.out(), values)
	}
}

// expectOutput takes checkpoints until every job's output is exact.
func (f *fleet) expectOutput(address string, want []int) {
	f.t.Helper()
	for _, j := range f.jobs {
		f.awaitWritten(address, j.out(), want)
		await.NoErrorEvery(f.t, poll, waitLimit, "the output is exact", func() error {
			j.checkpoint = f.flink.ask("checkpoint", j.name)
			return f.compare(address, j.out(), want)
		})
	}
}

// holdCheckpoints begins the second checkpoint of the jobs that get that far. It waits until the sinks
// have begun their next transactions, which is the last thing that a checkpoint needs Kafka for.
func (f *fleet) holdCheckpoints() {
	for _, j := range f.jobs {
		if j.point == writing {
			continue
		}
		before := f.producerEpochs(j)
		f.flink.ask("hold", j.name)
		await.Within(f.t, waitLimit, "both subtasks have initialized a producer", func() bool { return f.producerEpochs(j) >= before+partitions })
	}
}

// producerEpochs counts how often the job has initialized a producer at Kafka.
func (f *fleet) producerEpochs(j *job) (n int) {
	admin := kclient.Admin(f.t, f.source)
	defer admin.Close()
	all, err := admin.DescribeTransactions(f.context())
	must.NoError(f.t, err)
	for id, t := range all {
		if strings.HasPrefix(id, j.name+"-") {
			n += int(t.ProducerEpoch) + 1
		}
	}
	return n
}

// release completes the held checkpoints of the jobs at a point.
func (f *fleet) release(at point) {
	for _, j := range f.jobs {
		if j.point != at {
			continue
		}
		if j.checkpoint = f.flink.ask("release", j.name); at > completed {
			await.NoErrorEvery(f.t, poll, waitLimit, "Kafka commits", func() error { return f.compare(f.source, j.out(), numbers(0, 200)) })
		}
	}
}

// awaitOpen waits until the standby has each job's transactions, and knows whose they are.
func (f *fleet) awaitOpen() {
	f.mirror("wait")
	await.Within(f.t, waitLimit, "the standby knows the transactional ids", func() bool {
		return !strings.Contains(f.node.Run("mirror", "transactions", "standby"), " abort ")
	})
}

// crash brings each job to its point, and kills Kafka and Flink.
func (f *fleet) crash() {
	f.holdCheckpoints()
	f.release(committed)
	f.awaitOpen()
	f.mirror("pause")
	f.release(unmirrored)
	next := startEngine(f.t)
	f.kafka.Kill(1)
	f.release(completed)
	f.flink.kill()
	f.flink = next
}

// recover starts the jobs from their checkpoints, with new input.
func (f *fleet) recover(address string) {
	f.feed(address, numbers(200, 300))
	f.start(address)
	f.expectOutput(address, numbers(0, 300))
}

// stopForReturn takes savepoints, and ends the transactions that the jobs left open at Kafka.
func (f *fleet) stopForReturn() {
	for _, j := range f.jobs {
		j.checkpoint = f.flink.ask("stop", j.name)
	}
	must.NoError(f.t, kclient.AbortTransactions(f.context(), f.source))
}

// returnToKafka follows the manual: stop with savepoints, return, and start with new uids for the sinks.
func (f *fleet) returnToKafka(kafka string) {
	f.stopForReturn()
	admin := []string{"--admin-config", authtest.File(f.t, "client.id=return\n"), "--wait", waitLimit.String()}
	_, stdout, stderr := f.node.Command(slices.Concat([]string{"mirror", "return", "standby", "--append", "*",
		"--dry-run", "-o", "wide"}, admin)...)
	expectText(f.t, strings.Join(strings.Fields(stdout+stderr), " "), "Choose --rebuild for these topics", "completed-out", "new uid")
	for _, j := range f.jobs {
		admin = append(admin, "--rebuild", j.out())
	}
	f.mirror("return", append(admin, "--yes")...)
	f.feed(kafka, numbers(300, 400))
	f.start(kafka, "sink=returned")
	f.expectOutput(kafka, numbers(0, 400))
}

func TestCrashAndReturn(t *testing.T) {
	f := startFleet(t, false)
	f.crash()
	expectText(t, f.mirror("failover", "--dry-run"), "stay open", "may be incomplete")
	f.mirror("failover", "--yes")
	f.recover(f.node.Addr)
	expectText(t, f.node.Run("events", "--kind", "TRANSACTION_MAY_BE_PARTIAL", "-o", "json"), "completed-out", "pooling-out", "unmirrored-out")
	f.kafka.Restart(1)
	f.returnToKafka(f.address)
}

// The control: the same crash, and a restart of Kafka instead of a failover.
func TestCrashOfKafkaAlone(t *testing.T) {
	f := startFleet(t, false)
	f.crash()
	f.kafka.Restart(1)
	f.recover(f.address)
}

func TestPlainFailoverAndRestartOfTheStandby(t *testing.T) {
	f := startFleet(t, false)
	f.crash()
	expectText(t, f.mirror("failover", "--dry-run"), "stay open", "may be incomplete")
	f.mirror("failover", "--yes")
	f.node.Kill()
	f.node.StartReady()
	f.recover(f.node.Addr)
}

// Flink keeps running, and commits at the standby what it has written at Kafka. The transactions that no checkpoint
// holds fail, which restarts the jobs and can end their TaskManager.
func TestSwitchoverAndReturn(t *testing.T) {
	f := startFleet(t, true, &job{name: "writing", point: writing}, &job{name: "completed", point: completed}, &job{name: "pooling", naming: "POOLING", point: completed})
	f.holdCheckpoints()
	f.awaitOpen()
	expectText(t, f.mirror("switchover", "--dry-run"), "stay open")
	f.mirror("switchover", "--yes")
	f.release(completed)
	for _, j := range f.jobs[1:] {
		await.NoErrorEvery(t, poll, waitLimit, "the held transaction is committed", func() error { return f.compare(f.node.Addr, j.out(), numbers(0, 200)) })
	}
	f.feed(f.address, numbers(200, 300))
	f.expectOutput(f.address, numbers(0, 300))
	t.Log("failed TaskManagers:", f.flink.ask("failures"))
	if events := f.node.Run("events", "-o", "json"); strings.Contains(events, "TRANSACTION_MAY_BE_PARTIAL") {
		t.Errorf("a switchover loses nothing:\n%s", events)
	}
	f.returnToKafka(f.address)
}

// The control for the TaskManager that a switchover can end: one also fails when Kafka itself has aborted a sink's
// transaction. Flink treats an exception from a failed task's cleanup as fatal, and the sink throws one if a second
// record fails before it closes, whatever the error. That is a race, so the test repeats the abort. If no TaskManager
// fails any more, Flink has fixed that, and the manual's limit is outdated.
func TestAbortByKafkaAlone(t *testing.T) {
	f := startFleet(t, false, &job{name: "job"})
	written := 200
	await.Within(t, waitLimit, "a TaskManager fails", func() bool {
		must.NoError(t, kclient.AbortTransactions(f.context(), f.source))
		f.process(f.address, numbers(written, written+100))
		written += 100
		return f.flink.ask("failures") != "0"
	})
	f.expectOutput(f.address, numbers(0, written))
}

// The job has crashed with an open transaction, which a checkpoint may hold.
func TestCutoverDoesNotAbort(t *testing.T) {
	j := &job{name: "job", point: completed}
	f := startFleet(t, false, j)
	f.expectOutput(f.address, numbers(0, 200))
	f.mirror("switchover", "--yes")
	f.flink.kill()
	f.flink = startEngine(t)
	f.start(f.node.Addr)
	f.process(f.node.Addr, numbers(200, 300))
	f.flink.kill()
	command := []string{"mirror", "return", "standby", "--admin-config", authtest.File(t, "client.id=return\n"), "--yes"}
	var following sync.WaitGroup
	following.Go(func() { f.node.Command(command...) })
	defer following.Wait()
	await.Within(t, waitLimit, "the return waits before the fence", func() bool {
		_, status, _ := f.node.Command("mirror", "return", "standby", "--status", "-o", "json")
		return strings.Contains(status, "are not aborted") && strings.Contains(status, `"verifying"`)
	})
	f.mirror("return", "--abort", "--yes")
}

// The job's checkpoint is beyond the promoted end of its input.
func TestLostTail(t *testing.T) {
	j := &job{name: "job"}
	f := startFleet(t, false, j)
	f.expectOutput(f.address, numbers(0, 200))
	await.NoErrorEvery(t, poll, waitLimit, "the standby has the commit", func() error { return f.compare(f.node.Addr, j.out(), numbers(0, 200)) })
	f.mirror("pause")
	f.process(f.address, numbers(200, 250))
	j.checkpoint = f.flink.ask("checkpoint", j.name)
	await.NoErrorEvery(t, poll, waitLimit, "Kafka has the commit", func() error {
		return f.compare(f.address, j.out(), numbers(0, 250))
	})
	f.kafka.Kill(1)
	f.flink.kill()
	f.flink = startEngine(t)
	f.mirror("failover", "--yes")
	f.feed(f.node.Addr, numbers(300, 400))

	stored, err := java(t, "flink", repo.Path("deploy/flink/CheckpointOffsets.java"), j.checkpoint, "source").Output()
	must.NoError(t, err)
	if want := fmt.Sprintf(`{"%s":{"0":125,"1":125}}`, j.in()); strings.TrimSpace(string(stored)) != want {
		t.Fatalf("the checkpoint has %s, want %s", stored, want)
	}
	file := filepath.Join(t.TempDir(), "offsets.json")
	must.NoError(t, os.WriteFile(file, stored, 0o600))
	f.start(f.node.Addr, "source=lowered", "offsets="+strings.TrimSpace(f.node.Run("mirror", "positions", "standby", "--lower", file)))
	f.expectOutput(f.node.Addr, slices.Concat(numbers(0, 200), numbers(300, 400)))

	// The recommended return and its replay give the job the lost input once.
	f.kafka.Restart(1)
	f.stopForReturn()
	runPrinted := func(output, command string) string {
		words := strings.Fields(regexp.MustCompile("tidemark " + command + ".*").FindString(output))
		if len(words) == 0 {
			t.Fatalf("%s is not advised:\n%s", command, output)
		}
		code, stdout, stderr := f.node.Command(append(words[1:], "--yes")...)
		if code != 0 {
			t.Fatalf("%s exited with %d:\n%s%s", words, code, stdout, stderr)
		}
		return stdout
	}
	_, preview, _ := f.node.Command("mirror", "return", "standby", "--dry-run", "--admin-config",
		authtest.File(t, "client.id=return\n"))
	runPrinted(runPrinted(preview, "mirror return standby --plan"), "vault replay --return")
	f.start(f.address, "source=lowered", "sink=returned")
	f.expectOutput(f.address, slices.Concat(numbers(0, 250), numbers(300, 400)))
}
