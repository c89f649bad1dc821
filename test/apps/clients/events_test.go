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
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/haproxy"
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
	runs, err := strconv.Atoi(cmp.Or(os.Getenv("TIDEMARK_CLIENT_RUNS"), "1"))
	must(t, err)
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
	for i := range runs {
		all(fmt.Sprint("Plain", i+1), variant{nodes: 3, firstID: 1})
	}
	all("Secured", variant{label: ", SASL_SSL", secured: true, nodes: 3, firstID: 1})
	small := variant{label: ", one node", nodes: 1, firstID: 7, patient: true}
	run("Small/Crash", small, crashMovingBrokers)
	run("Small/RoundTrip", small, switchoverAndReturn)
}

// run is one set of clusters and applications.
type run struct {
	*fleet
	variant
	t       *testing.T
	sec     *security
	began   time.Time
	logDir  string
	kafka   *kafka
	standby *tidemark
}

// newRun keeps the logs of clients and nodes in the test's artifact directory (go test -artifacts).
func newRun(t *testing.T, v variant) *run {
	r := &run{variant: v, t: t, began: time.Now(), logDir: t.ArtifactDir(), standby: newTidemark(t, "standby", v.nodes)}
	if v.secured {
		r.sec = newSecurity(t)
	}
	return r
}

// startBehindHAProxy starts Kafka, the standby and the applications. HAProxy has the bootstrap address,
// and with moveBrokers each broker's address. A broker's address moves to a node with another id.
func (r *run) startBehindHAProxy(moveBrokers bool) {
	bootstrap := []int{ports.Free(r.t)}
	var advertised []int
	for i := 0; moveBrokers && i < brokers; i++ {
		advertised = append(advertised, ports.Free(r.t))
	}
	r.kafka = startKafka(r.t, r.sec, advertised)
	var routes []haproxy.Route
	var names []string
	for i, port := range append(bootstrap, advertised...) {
		route := haproxy.Route{Listen: fmt.Sprint("127.0.0.1:", port), Source: r.kafka.client, Standby: r.standby.client}
		if i > 0 {
			route.Source, route.Standby = r.kafka.client[i-1:i], []string{r.standby.client[i%r.nodes]}
		}
		routes, names = append(routes, route), append(names, fmt.Sprint("localhost:", port))
	}
	proxy := haproxy.Start(r.t, mirrorName, routes)
	r.standby.start(r.sec, r.firstID, r.logDir,
		"mirror.route.hook="+proxy.Hook(), "mirror.route.addresses="+strings.Join(names, ","))
	r.startMirroring(r.kafka.site, names[0])
}

func (r *run) startMirroring(source site, bootstrap string) {
	r.note("the clusters are up")
	r.fleet = startFleet(r.t, source, bootstrap, r.sec, r.logDir)
	r.note("the applications work")
	r.standby.mustMirror("create", "--source", strings.Join(source.internal, ","))
	await.NoErrorEvery(r.t, time.Second, waitLimit, "mirror check passes", func() error {
		out, err := r.standby.mirror("check")
		if err != nil {
			r.keep("check-failed", out)
		}
		return err
	})
	r.note("the standby is ready")
}

func (r *run) note(stage string) { r.t.Logf("%s after %.0f s", stage, time.Since(r.began).Seconds()) }

func (r *run) loseResponses() { r.kafka.muted.Store(true) }

// operate returns a command for a move, which keeps its output with the logs.
func (r *run) operate(operation string, args ...string) func() {
	return func() {
		r.note(operation + " begins")
		r.keep(operation, r.standby.mustMirror(operation, append(args, "--yes")...))
	}
}

func (r *run) keep(name, output string) {
	must(r.t, os.WriteFile(filepath.Join(r.logDir, name+".txt"), []byte(output), 0o644))
}

func saramaWithoutGroup(a *app) bool { return a.library == sarama && a.kind == assigned }

func (r *run) crash(row string, excused func(*app) bool) {
	r.standby.mustMirror("pause")
	r.writeTail(r.kafka.site)
	r.interrupt(r.loseResponses, r.kafka.site)
	r.kafka.crash()
	r.perform(r.t, move{row: row + r.label, to: r.standby.site, command: r.operate("failover", "--consistent"), excused: excused, lossy: true, tail: true})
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
	r.interrupt(r.loseResponses, r.kafka.site, r.standby.site)
	r.kafka.freeze()
	r.perform(r.t, move{row: "silence" + r.label, to: r.standby.site, command: r.operate("failover", "--consistent"), excused: saramaWithoutGroup, lossy: true})
}

func switchoverAndReturn(r *run) {
	r.startBehindHAProxy(true)
	r.interrupt(r.loseResponses, r.kafka.site)
	r.perform(r.t, move{row: "switchover from Kafka" + r.label, to: r.standby.site, command: r.operate("switchover"), excused: nobody})
	r.kafka.muted.Store(false)
	if !r.patient {
		r.kafka.expireTransactions(r.t)
	}
	r.mustWork(r.standby.site, time.Now(), r.feed.start(r.t, r.standby.site))
	r.feed.stop()

	admin := authtest.File(r.t, "client.id=return\n")
	preview := r.standby.mustMirror("return", "--admin-config", admin, "--dry-run", "--wait", "90s", "-o", "wide")
	r.keep("preview", preview)
	r.operate("return", "--admin-config", admin, "--copy-only")()
	back := r.perform(r.t, move{row: "return to Kafka" + r.label, to: r.kafka.site, command: r.operate("return"), toKafka: true, excused: func(a *app) bool {
		return a.kind == transactional || a.kind == streams || a.library == librdkafka && a.kind == idempotent
	}})
	for _, a := range r.steady {
		if _, continued := back.resumed[a]; !continued && !strings.Contains(preview, a.name) {
			r.t.Errorf("%s needs a restart, but the preview did not name it", a.name)
		}
	}
}

func switchoverBetweenTidemarks(r *run) {
	source := newTidemark(r.t, "source", brokers)
	sendTo := func(other *tidemark) []string {
		return []string{"mirror.route.listener=CLIENT", "mirror.route.addresses=" + strings.Join(other.advertised, ",")}
	}
	source.start(r.sec, 1, r.logDir, append(sendTo(r.standby), lockDurationKey+"="+lockDurationMs)...)
	r.standby.start(r.sec, r.firstID, r.logDir, sendTo(source)...)
	r.startMirroring(source.site, source.advertised[0])
	r.interrupt(func() {}, source.site)
	r.perform(r.t, move{row: "switchover from Tidemark" + r.label, to: r.standby.site, command: r.operate("switchover", "--reverse"), excused: nobody})
}
