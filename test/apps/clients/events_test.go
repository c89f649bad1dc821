//go:build kafka

package clients

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/site"
)

// variant is how a run's clusters are set up.
type variant struct {
	// label extends the names of its rows.
	label   string
	secured bool
	// patient has a return wait for the transactions that the switchover left open at Kafka.
	patient bool
	// nodes is the size of the standby, and firstID its lowest broker id.
	nodes, firstID int
}

// TestClients runs each event TIDEMARK_CLIENT_RUNS times in plain text, once with SASL_SSL, and
// two of them once with a standby of one node whose id Kafka does not have.
func TestClients(t *testing.T) {
	run := func(name string, v variant, event func(*run)) {
		t.Run(name, func(t *testing.T) { event(newRun(t, v)) })
	}
	all := func(name string, v variant) {
		run(name+"/Bootstrap", v, crashMovingBootstrap)
		run(name+"/Crash", v, crashMovingBrokers)
		run(name+"/Silence", v, silence)
		run(name+"/RoundTrip", v, switchoverAndReturn)
		run(name+"/Tidemark", v, switchoverBetweenTidemarks)
	}
	for i := range countOf(t, "TIDEMARK_CLIENT_RUNS") {
		all(fmt.Sprint("Plain", i+1), variant{nodes: 3, firstID: 1})
	}
	all("Secured", variant{label: ", SASL_SSL", secured: true, nodes: 3, firstID: 1})
	small := variant{label: ", one node", nodes: 1, firstID: 7, patient: true}
	run("Small/Crash", small, crashMovingBrokers)
	run("Small/RoundTrip", small, switchoverAndReturn)
}

// countOf returns the number in an environment variable, or 1.
func countOf(t *testing.T, variable string) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv(variable), "1"))
	must.NoError(t, err)
	return n
}

// run is one set of clusters and applications.
type run struct {
	*fleet
	variant
	t       *testing.T
	sec     *security
	began   time.Time
	logDir  string
	kafka   *site.Kafka
	standby *site.Tidemark
}

// newRun keeps the logs of clients and nodes in the test's artifact directory (go test -artifacts).
func newRun(t *testing.T, v variant) *run {
	r := &run{variant: v, t: t, began: time.Now(), logDir: t.ArtifactDir()}
	if v.secured {
		r.sec = newSecurity(t)
	}
	r.standby = newTidemark(t, r.sec, "standby", v.nodes, v.firstID)
	return r
}

// startBehindHAProxy starts Kafka, the standby and the applications. HAProxy has the bootstrap address,
// and with moveBrokers each broker's address.
func (r *run) startBehindHAProxy(moveBrokers bool) {
	s := site.Start(r.t, site.Options{Kafka: kafkaOptions(r.sec), Standby: r.standby,
		RouteBootstrap: true, RouteBrokers: moveBrokers})
	r.kafka = s.Kafka
	r.startMirroring(r.kafka.Endpoints, s.Address)
}

func (r *run) startMirroring(source site.Endpoints, bootstrap string) {
	r.note("the clusters are up")
	r.fleet = startFleet(r.t, source, bootstrap, r.sec, r.logDir)
	r.note("the applications work")
	r.standby.Mirror("create", "--source", source.Direct())
	r.awaitCheck()
}

func (r *run) awaitCheck() {
	await.NoErrorEvery(r.t, time.Second, waitLimit, "mirror check passes", func() error {
		out, err := r.standby.TryMirror("check")
		if err != nil {
			r.keep("check-failed", out)
		}
		return err
	})
	r.note("the standby is ready")
}

func (r *run) note(stage string) { r.t.Logf("%s after %.0f s", stage, time.Since(r.began).Seconds()) }

func (r *run) loseResponses() { r.kafka.SetMuted(true) }

// operate returns a command for a move, which keeps its output with the logs.
func (r *run) operate(operation string, args ...string) func() {
	return func() {
		r.note(operation + " begins")
		r.keep(operation, r.standby.Mirror(operation, append(args, "--yes")...))
	}
}

func (r *run) keep(name, output string) {
	must.NoError(r.t, os.WriteFile(filepath.Join(r.logDir, name+".txt"), []byte(output), 0o644))
}

func saramaWithoutGroup(a *app) bool { return a.library == sarama && a.kind == assigned }

func (r *run) crash(row string, excused func(*app) bool) {
	r.standby.Mirror("pause")
	r.writeTail(r.kafka.Endpoints)
	r.interrupt(r.loseResponses, r.kafka.Endpoints)
	r.kafka.Crash()
	r.perform(r.t, move{row: row + r.label, to: r.standby.Endpoints, command: r.operate("failover", "--consistent"),
		excused: excused, lossy: true, tail: true})
}

func crashMovingBootstrap(r *run) {
	r.startBehindHAProxy(false)
	r.crash("crash, bootstrap address moves", func(a *app) bool {
		// Two more can take minutes to bootstrap again: franz-go during a commit, and a Java producer that has been idle.
		return a.library == java39 || saramaWithoutGroup(a) ||
			a.library == franz && a.awaitsCommit(time.Now()) || a.library == java44 && !slices.Contains(r.steady, a)
	})
}

func crashMovingBrokers(r *run) {
	r.startBehindHAProxy(true)
	r.crash("crash, broker addresses move", saramaWithoutGroup)
}

func silence(r *run) {
	r.startBehindHAProxy(true)
	r.interrupt(r.loseResponses, r.kafka.Endpoints, r.standby.Endpoints)
	r.kafka.Freeze()
	r.perform(r.t, move{row: "silence" + r.label, to: r.standby.Endpoints,
		command: r.operate("failover", "--consistent"), excused: saramaWithoutGroup, lossy: true})
}

func switchoverAndReturn(r *run) {
	r.startBehindHAProxy(true)
	r.interrupt(r.loseResponses, r.kafka.Endpoints)
	r.perform(r.t, move{row: "switchover from Kafka" + r.label, to: r.standby.Endpoints,
		command: r.operate("switchover"), excused: nobody})
	r.kafka.SetMuted(false)
	if !r.patient { // their timeout would abort them within a minute
		must.NoError(r.t, kclient.AbortTransactions(r.t.Context(), r.kafka.Direct()))
	}
	r.mustWork(r.standby.Endpoints, time.Now(), r.feed.start(r.t, r.standby.Endpoints))
	r.feed.stop()

	admin := authtest.File(r.t, "client.id=return\n")
	preview := r.standby.Mirror("return", "--admin-config", admin, "--dry-run", "--wait", "90s", "-o", "wide")
	r.keep("preview", preview)
	r.operate("return", "--admin-config", admin, "--copy-only")()
	back := r.perform(r.t, move{row: "return to Kafka" + r.label, to: r.kafka.Endpoints, command: r.operate("return"),
		toKafka: true, excused: func(a *app) bool { return a.kind == transactional }})
	for _, a := range r.steady {
		if _, continued := back.resumed[a]; !continued && !strings.Contains(preview, a.name) {
			r.t.Errorf("%s needs a restart, but the preview did not name it", a.name)
		}
	}
}

func switchoverBetweenTidemarks(r *run) {
	source := newTidemark(r.t, r.sec, "source", brokers, 1)
	sendTo := func(other *site.Tidemark) []string {
		return []string{"mirror.route.listener=CLIENT", "mirror.route.addresses=" + strings.Join(other.Advertised, ",")}
	}
	source.Set(sendTo(r.standby)...).Set(lockDurationKey + "=" + lockDurationMs).Start()
	r.standby.Set(sendTo(source)...).Start()
	r.startMirroring(source.Endpoints, source.Advertised[0])
	r.interrupt(func() {}, source.Endpoints)
	r.perform(r.t, move{row: "switchover from Tidemark" + r.label, to: r.standby.Endpoints,
		command: r.operate("switchover", "--reverse"), excused: nobody})
}
