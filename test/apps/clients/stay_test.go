//go:build kafka

package clients

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
	"tidemark/test/fixture/site"
	"tidemark/test/scenarios/twin"
)

const returnLimit = 90 * time.Minute

var (
	wayBackItem   = regexp.MustCompile(`(?m)^\w+ +way-back .*(\n  .*)*`)
	socketBuffers = regexp.MustCompile(`(?m)^(socket\.\w+\.buffer\.bytes)=(.*)$`)
)

// TestStay keeps a production workload on the standby for TIDEMARK_STAY, and returns it to a Kafka whose packets take 80 ms.
// Teams keep working during the copy, and Kafka's brokers are restarted.
func TestStay(t *testing.T) {
	length, err := time.ParseDuration(cmp.Or(os.Getenv("TIDEMARK_STAY"), "1m"))
	must.NoError(t, err)
	t.Run("Planned", func(t *testing.T) {
		s := startStay(t, false)
		s.move(s.standby.Endpoints, "switchover", s.operate("switchover"))
		s.stay(length)
		s.returnWhileAllChanges(s.operate("return"))
		s.judge(false)
		s.awaitStandby()
	})
	t.Run("Crash", func(t *testing.T) {
		s := startStay(t, false)
		s.kafka.Crash()
		s.move(s.standby.Endpoints, "failover", s.operate("failover"))
		s.stay(length)
		s.kafka.RestartAll()
		s.returnWhileAllChanges(func() {
			s.standby.ReturnAsAdvised(func() { t.Error("the status reports clients at Kafka") })
		})
		s.reviewWords()
		s.judge(true)
		s.waiveRest()
		s.awaitStandby()
	})
	t.Run("Guest", func(t *testing.T) { testGuestStay(t, length) })
}

type stay struct {
	*run
	workload *workload
	team     *team
	// fromKafka are the flags with which a guest reaches the standby.
	fromKafka []string
}

// productionSettings are those that the manual prescribes for Kafka.
func productionSettings(t *testing.T) map[string]string {
	page, err := os.ReadFile("../../../docs/production.md")
	must.NoError(t, err)
	settings := map[string]string{}
	for _, line := range socketBuffers.FindAllStringSubmatch(string(page), -1) {
		settings[line[1]] = line[2]
	}
	if len(settings) == 0 {
		t.Fatal("the production page sets no socket buffers")
	}
	return settings
}

func startStay(t *testing.T, hasGuest bool) *stay {
	const roundTrip = 80 * time.Millisecond
	r := newRun(t, variant{nodes: 3, firstID: 1, secured: true})
	options := kafkaOptions(r.sec)
	options.Linked, options.Packets = false, new(relay.StartPackets(t, roundTrip))
	options.JVM = []string{"-Xmx1g", "-XX:+UseSerialGC"}
	options.Props["listener.security.protocol.map"] += ",DISTANT:PLAINTEXT"
	options.Props["min.insync.replicas"], options.Props["group.initial.rebalance.delay.ms"] = "2", "3000"
	var fromKafka []string
	if hasGuest {
		fromKafka = site.ExposeToKafka(*options.Packets, roundTrip, r.standby.Nodes...)
		r.sec.secureBrokers(&options.Options)
	} else {
		maps.Copy(options.Props, productionSettings(t))
	}
	r.standby.Set("mirror.check.accept=passwords-unchecked") // the distant listener has no SASL
	s := site.Start(t, site.Options{Kafka: options, Standby: r.standby, RouteBootstrap: true, RouteBrokers: true})
	r.kafka = s.Kafka
	r.standby.AdviceLimit = returnLimit
	for _, n := range r.standby.Nodes {
		n.CommandLimit = returnLimit
	}
	never := site.StartKafka(t, site.KafkaOptions{Options: cluster.Options{Authorizer: true,
		Props: map[string]string{"min.insync.replicas": "2"}}})
	r.note("the clusters are up")

	m := &team{t: t, twin: never.Direct(), allowed: twin.NewAllowed()}
	r.sec.allow(t, r.kafka.Endpoints)
	createWorkloadTopics(t, kclient.Admin(t, r.kafka.Direct()), brokers)
	createWorkloadTopics(t, kclient.Admin(t, m.twin), 1)
	m.prepare(r.kafka.Direct())
	r.standby.Mirror("create", "--source", r.kafka.DistantBootstrap())
	java := slices.DeleteFunc(driverCommand(t, java44), func(arg string) bool { return arg == quickStart })
	d := runDriver(t, java44, r.logDir, slices.Concat(java, []string{s.Address}, r.sec.driverArgs()))
	w := startWorkload(t, d, r.kafka.Endpoints)
	r.note("the applications work")
	adm := kclient.Admin(t, r.standby.Direct())
	for _, name := range []string{"intern", "leaver"} { // Kafka does not disclose passwords
		must.NoError(t, addUser(name)(t.Context(), nil, adm))
	}
	r.awaitCheck()
	if !hasGuest {
		r.awaitWayBack()
	}
	return &stay{run: r, workload: w, team: m, fromKafka: fromKafka}
}

// awaitWayBack waits until the check has judged the workload, and logs the result.
func (r *run) awaitWayBack() {
	must.NoError(r.t, retry(r.t.Context(), func() error {
		report, _ := r.standby.TryMirror("check")
		item := strings.Join(strings.Fields(strings.Join(wayBackItem.FindAllString(report, -1), " ")), " ")
		if !strings.Contains(item, "keep up: ") && !strings.Contains(item, "could not catch up") {
			return fmt.Errorf("the check says: %s", item)
		}
		r.t.Log(item)
		return nil
	}))
}

func (s *stay) move(to site.Endpoints, name string, command func()) {
	began := time.Now()
	command()
	took := time.Since(began)
	s.workload.awaitWork(to)
	s.t.Logf("the %s took %.0f s, and the producers paused for %.1f s", name, took.Seconds(),
		s.workload.longestPause(period{began, time.Now()}).Seconds())
}

func (s *stay) stay(length time.Duration) {
	s.team.duringStay(s.standby.Direct())
	time.Sleep(length) // the length of the stay is what is tested
	s.workload.awaitWork(s.standby.Endpoints)
	s.note("the stay has ended")
}

// returnWhileAllChanges runs the operator's commands. Once the copy has begun, the team changes one thing of each kind,
// and Kafka's brokers are restarted in turn.
func (s *stay) returnWhileAllChanges(operator func()) {
	watching, stop := context.WithCancel(s.t.Context())
	var others errgroup.Group
	defer func() {
		stop()
		must.NoError(s.t, others.Wait())
	}()
	copying := make(chan struct{})
	others.Go(func() error {
		s.watchReturn(watching, copying)
		return nil
	})
	others.Go(func() error {
		select {
		case <-copying:
		case <-watching.Done():
			return fmt.Errorf("the return's copy was not seen")
		}
		if err := s.team.duringCopy(s.standby.Direct()); err != nil {
			s.t.Errorf("the team cannot work during the copy: %v", err)
		}
		s.note("the team has made its changes")
		return s.restartBrokers(watching)
	})
	s.move(s.kafka.Endpoints, "return", operator)
}

func (s *stay) restartBrokers(ctx context.Context) error {
	for id := 1; id <= brokers && ctx.Err() == nil; id++ {
		st, _ := s.returnStatus()
		if st.Phase != meta.ReturnCopying {
			s.t.Logf("the copy has caught up before broker %d was restarted", id)
			return nil
		}
		if err := s.restartBroker(id); err != nil {
			return err
		}
	}
	return nil
}

func (s *stay) restartBroker(id int) error {
	s.kafka.Stop(id)
	s.kafka.Restart(id)
	if err := s.awaitISRs(); err != nil {
		return err
	}
	s.note(fmt.Sprintf("broker %d has been restarted", id))
	return nil
}

// awaitISRs waits until Kafka's ISRs are full, except where a guest is a replica.
func (s *stay) awaitISRs() error {
	adm := kclient.Admin(s.t, s.kafka.Direct())
	defer adm.Close()
	return retryFor(s.t.Context(), 5*time.Minute, func() error {
		topics, err := adm.ListTopicsWithInternal(s.t.Context())
		for _, topic := range topics {
			for _, p := range topic.Partitions {
				if len(p.ISR) < len(p.Replicas) && !slices.Contains(p.Replicas, int32(types.GuestBroker)) {
					return fmt.Errorf("%s-%d has the ISR %v", p.Topic, p.Partition, p.ISR)
				}
			}
		}
		return err
	})
}

func (s *stay) returnStatus() (st status.ReturnStatus, err error) {
	output, _ := s.standby.TryMirror("return", "--status", "-o", "json") // it exits 1 before the return
	return st, json.NewDecoder(strings.NewReader(output)).Decode(&st)
}

// watchReturn logs the return's progress, and closes copying when that phase begins.
func (s *stay) watchReturn(ctx context.Context, copying chan<- struct{}) {
	var shown status.ReturnStatus
	var shownAt time.Time
	for ticks := time.Tick(2 * time.Second); ctx.Err() == nil; <-ticks {
		st, err := s.returnStatus()
		if err != nil {
			continue
		}
		if st.Phase == meta.ReturnCopying && copying != nil {
			close(copying)
			copying = nil
		}
		if st.Phase != shown.Phase || st.Waiting != shown.Waiting || time.Since(shownAt) > 20*time.Second {
			s.note(fmt.Sprintf("%s: %s %.300s %s%s", st.Phase, st.Progress(), st.Waiting, st.Behind, st.Halted))
			shown, shownAt = st, time.Now()
		}
	}
}

// reviewWords makes the decision that the status leaves to the operator. Words are events, so one in Kafka's tail is
// replayed although its key has newer records.
func (s *stay) reviewWords() {
	st, err := s.returnStatus()
	must.NoError(s.t, err)
	isWaiting := func(row status.ReviewTopic) bool { return row.Topic == wordStream.topic && row.Waiting > 0 }
	if st.Review != nil && slices.ContainsFunc(st.Review.Topics, isWaiting) {
		command := strings.Fields(strings.Replace(st.Review.WriteTopic, "TOPIC", wordStream.topic, 1))
		_, err := s.standby.Nodes[0].Try(append(command[1:], "--yes")...)
		must.NoError(s.t, err)
	}
}

func (s *stay) judge(hadTail bool) {
	s.workload.judge(s.kafka.Endpoints, hadTail)
	s.team.judge(s.kafka.Direct())
	s.note("the results have been judged")
}

// waiveRest ends the review. The applications have written their exactly-once output again, as judge has shown.
func (s *stay) waiveRest() {
	st, err := s.returnStatus()
	must.NoError(s.t, err)
	if st.Review != nil {
		s.t.Log(s.standby.Nodes[0].Run(append(strings.Fields(st.Review.Waive)[1:], "--yes")...))
	}
}

func (s *stay) awaitStandby() {
	s.standby.Mirror("wait", "--timeout", "30m")
	s.awaitCheck()
}
