//go:build kafka

package scenarios

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/outage"
	"tidemark/test/scenarios/judge"
	"tidemark/test/scenarios/twin"
)

// fixedTwinSeeds run with the known failures unless others are asked for.
var fixedTwinSeeds = []uint64{
	1014, 1026, 1030, 1039, 1048, 777, 1174, 2860, 3152, 5375, 11283, 2092, 8906, 11359, 1581, 6057,
	2210, 2213, 2219, 2243,
}

// TestTwin runs scenarios beside a Kafka that never fails, and compares what applications see on the two sides.
func TestTwin(t *testing.T) { runSuite(t, twinSuite) }

var twinSuite = suite{
	target: "twin", generate: generateTwin, fixedSeeds: fixedTwinSeeds, features: twinFeatures, blockedOneIn: 20,
	hasTwin: true, knownFailures: knownFailures,
}

// settleLimit is how long a difference may last while a cluster applies what it has acknowledged.
const settleLimit = 10 * time.Second

// brokerDefaultChoices are the settings in which the Kafka clusters of different blocks differ. "" is Kafka's default.
var brokerDefaultChoices = []struct {
	key    string
	values []string
}{
	{"log.retention.hours", []string{"-1", "-1", "87600", "336", ""}},
	{"message.max.bytes", []string{"", "2097152"}},
	{"num.partitions", []string{"1", "2"}},
	{"log.roll.ms", []string{"", "3600000"}},
	{"compression.type", []string{"", "", "lz4"}},
	{"log.message.timestamp.type", []string{"", "", "", "LogAppendTime"}},
	{"log.cleaner.delete.retention.ms", []string{"", "3600000"}},
	{"auto.create.topics.enable", []string{"false", "true"}},
	{"offset.metadata.max.bytes", []string{"", "8192"}},
}

func brokerDefaults(block uint64) map[string]string {
	random, defaults := rand.New(rand.NewPCG(block, 5)), map[string]string{}
	for _, c := range brokerDefaultChoices {
		if value := c.values[random.IntN(len(c.values))]; value != "" {
			defaults[c.key] = value
		}
	}
	return defaults
}

// generateTwin builds a scenario in which people keep working before a failover, on Tidemark, and after the return.
// In every other block of seeds, Kafka has three brokers that crash.
func generateTwin(seed uint64) *scenario {
	g := newGenerator(seed)
	g.otherClusters = []kafkaRole{neverFails}
	g.chooseHabits()
	if seed/batchSize%2 == 1 {
		g.crashAndReturn()
		return g.scenario
	}
	g.brokerDefaults = brokerDefaults(seed / batchSize)
	g.threeNodes = seed%3 == 0
	g.exclusive = seed%8 == 4
	g.hasAwkwardTails = seed%5 == 3
	g.obstacle = obstacles[seed%20]
	g.habits.isEarly = seed%7 == 0 && !g.converts() // a migration never loses Kafka
	g.mayStopKafka = !g.converts()
	g.chooseApplications(25)
	g.beginTwin()
	g.add((*run).coverServedAPIs, "list the APIs that Tidemark serves")
	g.work(2, 6)
	if g.percent(35) {
		g.undo()
		g.work(0, 2)
	}
	if g.converts() && g.percent(25) {
		g.switchOverAsPrinted() // a migration
	} else {
		g.loseKafka()
	}
	g.work(3, 8)
	g.cleanOnBoth()
	g.compareWithTwin("during the stay on Tidemark")
	g.add((*run).coverUsedAPIs, "count the APIs that were used")
	returnAt := len(g.steps)
	g.goBack()
	g.work(1, 3)
	g.cleanOnBoth()
	mirrorAt := len(g.steps)
	g.add((*run).awaitCleanCheck, "mirror check passes")
	g.compareWithTwin("at the end")
	g.changeAccessAtKafka()
	g.add((*run).compareDisks, "compare the size of the logs")
	g.chooseConversion(returnAt, mirrorAt)
	g.exclusive = g.exclusive || g.stopsKafka // only now, so that the choice changes no other step
	return g.scenario
}

func (g *generator) beginTwin() {
	g.add((*run).startTwin, "the twin starts; both brokers have %s", settingsText(g.brokerDefaults))
	g.repeat(1, 2, func() { g.createOnBoth() })
	g.createApplicationTopics()
	g.some(2, 4, traffic)
	if g.hasBystander {
		g.add((*run).createBystander, "create the bystander")
	}
	g.add((*run).startStandby, "start the standby %s", strings.Join(g.settings(), " "))
}

// twinRun is the twin's part of a scenario in progress.
type twinRun struct {
	*site
	allowed *twin.Allowed
	// reported holds the differences that have failed the scenario already, which continues to find others.
	reported map[twin.Difference]bool
	// checkedAt precedes the last check that found the standby complete, and openSince a transaction that was open then.
	checkedAt, openSince time.Time
	// fate is told the ID of each record that is written, or is nil.
	fate func(twin.ID)
	// firstHalf begins a transaction that a failover splits, and retried is sent to both clusters.
	firstHalf, retried []outgoing
	// mirrored is what the standby had copied when it took over, and firstOfStay the ID of the next record.
	mirrored    map[string]mirroredTopic
	firstOfStay twin.ID
	// firstUnsynced is the ID of the first record that a crash can take from Kafka.
	firstUnsynced twin.ID
	// truncated is set once the operator has truncated Kafka, and left says why that left a topic's replicas alone.
	truncated bool
	left      map[string]string
	// preview is the one whose plan the operator has started last.
	preview output
	// running are the applications whose topics exist.
	running []exactlyOnce
	// converted is the Kafka that Tidemark has become, or nil.
	converted *cluster.Cluster
}

func (r *run) startTwin() {
	r.twin = &twinRun{
		site: r.useKafka(neverFails), allowed: twin.NewAllowed(),
		reported: map[twin.Difference]bool{}, left: map[string]string{},
		firstUnsynced: twin.End,
	}
	r.twin.name = "the twin"
	r.twin.allowed.Exempts(twin.NoVerification, r.kafka[original].verifying == nil)
}

// bothSites returns the twin and the primary.
func (r *run) bothSites() []*site { return []*site{r.twin.site, r.target} }

// both sends a request to the twin and to the primary, which must give the same result. It reports whether that was success.
func (r *run) both(request func(*site) error) bool {
	r.t.Helper()
	var results []string
	for _, s := range r.bothSites() {
		results = append(results, r.resultOf(s, request))
	}
	if results[0] != results[1] {
		r.cover("DIFFERENCE: result of a request")
		r.t.Fatalf("WRONG at %s: the result is %q, and %q at the twin", r.target.name, results[1], results[0])
	}
	return results[0] == ""
}

// resultOf retries a request as a client would, and returns the name of its error code, or "".
func (r *run) resultOf(s *site, request func(*site) error) string {
	r.t.Helper()
	var err error
	r.await("a request to "+s.name, func() error {
		err = request(s)
		if judge.Retriable(err) {
			return err
		}
		return nil
	})
	if code, isCode := errors.AsType[*kerr.Error](err); isCode {
		return code.Message
	}
	r.must(err)
	return ""
}

// change is both for a request that changes metadata. It returns once the brokers have applied that.
func (r *run) change(request func(*site) error) bool {
	r.t.Helper()
	succeeded := r.both(request)
	for _, s := range r.bothSites() {
		r.awaitApplied(s)
	}
	return succeeded
}

// awaitApplied adds and removes an ACL that nothing else uses. A broker applies it after all earlier metadata.
func (r *run) awaitApplied(s *site) {
	user := "User:" + r.name(writerUser)
	acl := kadm.NewACLs().Allow(user).AllowHosts("*").Groups(r.name("barrier")).
		Operations(kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternLiteral)
	r.createACLs(s, acl)
	_, err := s.client.Admin().DeleteACLs(r.ctx, acl)
	r.must(err)
	r.awaitACLs(s, acl, 0)
}

// noteSettings tells the judge what retention and compaction may now remove from a topic.
func (r *run) noteSettings(topic string) (settings map[string]twin.Setting) {
	r.await("the twin's settings", func() (err error) {
		settings, err = twin.ReadSettings(r.ctx, r.twin.client, topic)
		return err
	})
	r.twin.allowed.Configured(topic, settings, time.Now())
	return settings
}

func (g *generator) compareWithTwin(when string) {
	g.add(func(r *run) { r.compareWithTwin(when) }, "compare with the twin")
}

// compareWithTwin fails the scenario for each new difference, and lets it continue.
func (r *run) compareWithTwin(when string) {
	r.t.Helper()
	var found []twin.Difference
	var since time.Time
	await.NoErrorEvery(r.t, pollInterval, waitLimit, "the comparison with the twin", func() error {
		got, err := r.view(r.target)
		want, failed := r.view(r.twin.site)
		if err := errors.Join(err, failed); err != nil {
			return err
		}
		if r.crash.outage == outage.FewReplicas {
			inheritMinISR(want, "2")
		}
		if since.IsZero() {
			since = time.Now()
		}
		found = slices.DeleteFunc(r.twin.allowed.Compare(got, want), func(d twin.Difference) bool {
			return r.twin.reported[twin.Difference{Kind: d.Kind, Subject: d.Subject}]
		})
		return errorUnless(len(found) == 0 || time.Since(since) > settleLimit, "%v", found)
	})
	r.wrong(when, found...)
	r.checkApplications(when)
}

// inheritMinISR gives the twin's topics a default of Kafka's brokers that its single broker cannot have.
func inheritMinISR(v twin.View, value string) {
	for _, topic := range v.Topics {
		if !topic.Settings["min.insync.replicas"].Own {
			topic.Settings["min.insync.replicas"] = twin.Setting{Value: value}
		}
	}
}

func (r *run) hasShareGroups() bool { return r.version > cluster.V39 }

// view reads what the scenario's applications can see of a cluster.
func (r *run) view(s *site) (twin.View, error) {
	scope := twin.Scope{Topic: regexp.MustCompile("^" + regexp.QuoteMeta(r.name("t")) + `\d+$`).MatchString}
	for _, group := range twinGroups {
		scope.Groups = append(scope.Groups, r.name(group))
	}
	if r.hasShareGroups() {
		scope.ShareGroup = r.name(judge.ShareGroup)
	}
	v, err := twin.Read(r.ctx, s.client, scope)
	if err != nil {
		return v, err
	}
	decisions, err := s.app.Decisions(r.ctx, slices.Sorted(maps.Keys(v.Topics)), scope.Groups)
	for resource, decision := range decisions {
		v.Facts["ACL decision on "+resource] = decision
	}
	quotas, failed := s.client.Quotas(r.ctx, r.name(appUser))
	for key, value := range quotas {
		v.Facts["quota "+key] = fmt.Sprint(value)
	}
	return v, errors.Join(err, failed, r.readGroupSettings(s, v.Facts))
}
