package e2e

import (
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/operator/browse"
	"tidemark/internal/operator/cli"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/relay"
)

// screen returns all that a command prints, with single spaces between the words.
func (o *operator) screen(args ...string) string {
	o.t.Helper()
	stdout, stderr := o.run(args...)
	return strings.Join(strings.Fields(stderr+stdout), " ")
}

// awaitScreen repeats a command until its output matches, and returns that output.
func (o *operator) awaitScreen(pattern string, args ...string) (said string) {
	o.t.Helper()
	want := regexp.MustCompile(pattern)
	defer func() {
		if !want.MatchString(said) {
			o.t.Log(said)
		}
	}()
	harness.Eventually(o.t, pattern, func() bool {
		said = o.screen(args...)
		return want.MatchString(said)
	})
	return said
}

func TestAStartingOldSourceIsNotCountedAsEmpty(t *testing.T) {
	t.Parallel()
	src, client := newKfake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "t", "deleted"))
	var isStarting atomic.Bool
	intercept(src, func(req *kmsg.ListOffsetsRequest) kmsg.Response {
		if !isStarting.Load() {
			return nil
		}
		return offsetsResponseFor(req, kerr.OffsetNotAvailable.Code, map[string]int64{"t": -1, "deleted": -1})
	})
	standby := startStandby(t, harness.WithSetting("mirror.watch.source.ms", "50"))
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: src.ListenAddrs()})
	produceTo(t, client, "t", 0, "0")
	awaitEnd(t, standby, "t", 0, 1)
	awaitEnd(t, standby, "deleted", 0, 0)
	op := operate(t, standby)
	op.run("mirror", "pause", "m")
	op.awaitScreen("deleted 0 PAUSED .* t 0 PAUSED", "mirror", "status", "m")
	isStarting.Store(true)
	failover(t, standby)

	const none = "No record exists only there"
	unknown := regexp.MustCompile(`2 partitions .* may have records that are not here.* t 0 STOPPED .* 1 1 \?`)
	if said := op.awaitScreen("Kafka is available", "mirror", "status", "m"); strings.Contains(said, none) ||
		!unknown.MatchString(said) {
		t.Errorf("before the first count: %s", said)
	}
	isStarting.Store(false)
	op.awaitScreen(none+`.* t 0 STOPPED .* 1 1 0`, "mirror", "status", "m")

	isStarting.Store(true) // an earlier count does not hold for a source that has restarted
	produceTo(t, client, "t", 0, "1")
	if said := op.awaitScreen(unknown.String(), "mirror", "status", "m"); strings.Contains(said, none) {
		t.Errorf("after a restart: %s", said)
	}

	deletion := kmsg.DeleteTopicsRequest{
		TopicNames: []string{"deleted"}, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("deleted")}},
	}
	if _, err := deletion.RequestWith(harness.Context(t), client); err != nil {
		t.Fatal(err)
	}
	op.awaitScreen("1 partition .* may have records that are not here", "mirror", "status", "m")
}

func TestAPausedMirrorShowsNoLagOfZero(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t), startStandby(t)
	source.CreateTopic(t, "t", 1, nil)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	source.Produce(t, "t", 0, "0")
	awaitEnd(t, standby, "t", 0, 1)
	op := operate(t, standby)
	op.awaitScreen("t 0 MIRRORING 1 1 0 0", "mirror", "status", "m")
	op.run("mirror", "pause", "m")
	op.awaitScreen("t 0 PAUSED", "mirror", "status", "m")
	source.Produce(t, "t", 0, "1", "2")

	for command, want := range map[string]string{
		"status m":                     `At risk: The lag is unknown.* t 0 PAUSED 1 1 \? \?`,
		"list":                         `m PAUSED 1 \?`,
		"failover m --dry-run":         `LOSS: The lag is unknown.* resume .* tidemark mirror resume m.* tidemark mirror failover m`,
		"failover m --dry-run -o wide": `t 0 1 1 \? \d+`,
	} {
		if said := op.screen(strings.Fields("mirror " + command)...); !regexp.MustCompile(want).MatchString(said) {
			t.Errorf("%s: want %s in: %s", command, want, said)
		}
	}
	for stat := range standby.Mirrors().Stats() {
		if stat.LagRecords != -1 || stat.LagBytes != -1 || stat.LagMs != -1 || stat.LossMs < 0 {
			t.Errorf("the metrics are %#v", stat)
		}
	}
	op.run("mirror", "resume", "m")
	op.awaitScreen("t 0 MIRRORING 3 3 0 0", "mirror", "status", "m")
	op.awaitScreen("m RUNNING 1 0", "mirror", "list")
}

func TestThePartitionThatLaggedIsListedFirstAfterAFailover(t *testing.T) {
	t.Parallel()
	src, client := newKfake(t, kfake.NumBrokers(1), kfake.SeedTopics(11, "a"), kfake.SeedTopics(1, "z"))
	var isThrottling atomic.Bool
	var withheld atomic.Int32
	intercept(src, func(req *kmsg.FetchRequest) kmsg.Response {
		if !isThrottling.Load() {
			return nil
		}
		withheld.Add(1)
		return &kmsg.FetchResponse{Version: req.Version, ThrottleMillis: 10}
	})
	standby := startStandby(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: src.ListenAddrs()})
	produceTo(t, client, "z", 0, "0")
	awaitEnd(t, standby, "z", 0, 1)
	for partition := range int32(11) {
		awaitEnd(t, standby, "a", partition, 0)
	}
	isThrottling.Store(true)
	harness.Eventually(t, "fetches are withheld", func() bool { return withheld.Load() > 1 })
	produceTo(t, client, "z", 0, "1", "2")
	op := operate(t, standby)
	op.awaitScreen("z 0 MIRRORING 3 1 2 ", "mirror", "status", "m")

	src.Close()
	if worst := browse.Summarize(failover(t, standby)).Status.Partitions[0]; worst.Topic != "z" {
		t.Errorf("the worst partition is %+v", worst)
	}
	op.awaitScreen(`a 0 STOPPED \D* 0 0 \? .* z 0 STOPPED \D* 3 1 2\+`, "mirror", "status", "m")
}

// slowTypist is a terminal at which something happens before the operator has typed the confirmation.
type slowTypist struct{ meanwhile func() }

func (s slowTypist) Read(p []byte) (int, error) {
	s.meanwhile()
	return copy(p, "m\n"), nil
}

func TestAFailoverIsNotConfirmedAfterTheSourceHasComeBack(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t), startStandby(t)
	link := relay.StartLink(t, source.Addr)
	source.CreateTopic(t, "t", 1, nil)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{link.Addr().String()}})
	source.Produce(t, "t", 0, "0")
	awaitEnd(t, standby, "t", 0, 1)
	op := operate(t, standby)
	confirm := func(meanwhile func()) (said string, code int) {
		var out strings.Builder
		terminal := cli.Streams{In: slowTypist{meanwhile}, InTerminal: true, Out: &out, Err: &out}
		code = cli.Main(harness.WithAddresses([]string{"mirror", "failover", "m"}, op.args...), terminal)
		return strings.Join(strings.Fields(out.String()), " "), code
	}
	source.Stop(t)
	op.awaitScreen("The source has been unavailable", "mirror", "status", "m")

	said, code := confirm(func() {
		source = source.Restart(t)
		link.SetTarget(source.Addr)
		op.awaitScreen("Ready for a failover", "mirror", "status", "m")
	})
	if code == 0 || !strings.Contains(said, "out of date") || status(t, standby).State != "RUNNING" {
		t.Fatalf("exit %d: %s", code, said)
	}
	if said, code = confirm(func() {}); code != 0 || status(t, standby).State != "STOPPED" {
		t.Errorf("after another preview, exit %d: %s", code, said)
	}
}

func TestTheListOfMirrorsCountsWhatOtherNodesLead(t *testing.T) {
	t.Parallel()
	src, client := newKfake(t, kfake.NumBrokers(1), kfake.SeedTopics(3, "t"))
	intercept(src, func(req *kmsg.FetchRequest) kmsg.Response {
		return &kmsg.FetchResponse{Version: req.Version, ThrottleMillis: 10}
	})
	for partition := range int32(3) {
		produceTo(t, client, "t", partition, "0", "1")
	}
	cluster := harness.StartCluster(t, 3, quick...)
	oneReplica := map[string]string{"mirror.replication.factor": "1"}
	mirrorOf(t, cluster.Any(), mirrorconfig.Spec{Bootstrap: src.ListenAddrs(), Settings: oneReplica})
	for _, node := range cluster.Nodes {
		operate(t, node).awaitScreen("m RUNNING 3 6 ", "mirror", "list")
	}
}
