//go:build kafka

package scenarios

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"tidemark/internal/storage/vfs/switchboard"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/haproxy"
	"tidemark/test/fixture/process"
	"tidemark/test/fixture/relay"
	"tidemark/test/scenarios/judge"
)

const (
	// waitLimit bounds each wait and each command.
	waitLimit = 90 * time.Second
	// pollInterval is for conditions that take a command or a write to check.
	pollInterval = 250 * time.Millisecond
)

// site is a cluster as one scenario sees it.
type site struct {
	name, addr string
	// client is a super user's, and app that of the user to whom the scenario's ACLs apply.
	client, app judge.Client
	ledger      judge.Ledger
	producers   map[producerID]producer
	open        map[producerID]*transaction
	apis        apiCounter
	// close ends all of the site's clients.
	close func()
}

// run is a scenario in progress.
type run struct {
	*scenario
	*batch
	lane
	// known is how the scenario is expected to fail, or nil.
	known *knownFailure
	t     *testing.T
	ctx   context.Context
	// random is for the contents of records.
	random *rand.Rand

	node *node
	// peers are the other nodes of a three-node standby.
	peers       []*process.Node
	divergence  judge.Choices
	application *application
	twin        *twinRun
	// awaitsCure is set while a fault lasts that has a cure.
	awaitsCure bool
	// board sets a node's clock, and balancer is the one in front of both clusters. Most scenarios have neither.
	board        *switchboard.Board
	balancer     *haproxy.Proxy
	balancerAddr string
	// links are the distance between Tidemark and each broker, if there is one.
	links []*relay.Link
	// kafkaSites are all Kafka clusters that the scenario has used.
	kafkaSites []*site
	// source is the Kafka that Tidemark mirrors or last mirrored, and sourceRole says which that is.
	source     *site
	sourceRole kafkaRole
	tidemark   *site
	// target is the cluster that clients write to.
	target *site
	// following is set while the standby is expected to keep up with the source.
	following bool
	// kept holds the topics that the standby keeps although the source has deleted them.
	kept   judge.Ledger
	access access
	// refetchable holds the topics of which a return said that only Kafka would have the oldest records.
	refetchable map[string]bool

	serial  int // numbers values and transactions
	covered map[string]bool
	// history holds facts about earlier steps, from which combinations are counted.
	history map[string]bool
	blocked bool
	// sourceUnknown is set if an aborted return has left records at Kafka that its ledger does not have.
	sourceUnknown bool
}

func (b *batch) run(t *testing.T, s *scenario, l lane, release func(), total *coverage) {
	r := &run{scenario: s, batch: b, lane: l, t: t, ctx: t.Context(), random: rand.New(rand.NewPCG(s.seed, 1)),
		kept: judge.Ledger{}, refetchable: map[string]bool{}, covered: map[string]bool{}, history: map[string]bool{}}
	r.known = total.knownFailureOf(s.seed)
	current, took := 0, []time.Duration(nil)
	defer func() {
		switch {
		case t.Failed():
			r.cover(endedFailed)
			t.Logf("replay with `make %s SEED=%d KAFKA=%s`:%s%s", total.target, s.seed, b.version, s.describe(took), r.node.evidence())
		case t.Skipped():
			r.cover(endedKnown)
		case r.blocked:
			r.cover(endedBlocked)
		default:
			r.cover(endedRight)
		}
		r.coverExemptions()
		if !t.Failed() && os.Getenv("TIDEMARK_SCENARIO_TRACE") != "" {
			t.Logf("covered: %s%s", strings.Join(slices.Sorted(maps.Keys(r.covered)), "; "), s.describe(took))
		}
		total.add(r.covered)
	}()
	r.source = r.useKafka(original)
	r.target = r.source
	r.connect(original)
	func() {
		defer r.leaveBrokers()
		for ; current < len(s.steps) && !r.blocked; current++ {
			began := time.Now()
			s.steps[current].run(r)
			took = append(took, time.Since(began))
		}
	}()
	r.checkAfterRestart(release)
	r.requireNoKnownFailure()
}

func (r *run) cover(feature string) { r.covered[feature] = true }

func (r *run) coverIf(happened bool, feature string) {
	if happened {
		r.cover(feature)
	}
}

func (r *run) must(errs ...error) {
	r.t.Helper()
	if err := errors.Join(errs...); err != nil {
		r.t.Fatal(err)
	}
}

// await waits for a condition that is cheap to check.
func (r *run) await(what string, check func() error) {
	r.t.Helper()
	await.NoErrorEvery(r.t, 50*time.Millisecond, waitLimit, what, check)
}

// poll waits for a condition that is expensive to check.
func (r *run) poll(what string, check func() error) {
	r.t.Helper()
	await.NoErrorEvery(r.t, pollInterval, waitLimit, what, check)
}

func clientOptions(addr, user string) []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(addr), kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()),
		kgo.MetadataMinAge(50 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
		kgo.RequestRetries(300), kgo.UnknownTopicRetries(300), kgo.RetryTimeout(waitLimit), kgo.RequestTimeoutOverhead(waitLimit / 2), kgo.DisableClientMetrics()}
}

func (r *run) newSite(name, addr string) *site {
	s := &site{name: name, addr: addr, ledger: judge.Ledger{}, producers: map[producerID]producer{}, open: map[producerID]*transaction{}}
	super, err := kgo.NewClient(append(clientOptions(addr, admin), kgo.WithHooks(&s.apis))...)
	app, failed := kgo.NewClient(clientOptions(addr, r.name(appUser))...)
	r.must(err, failed)
	s.client, s.app = judge.Client{Client: super}, judge.Client{Client: app}
	s.close = sync.OnceFunc(func() {
		s.closeProducers()
		super.Close()
		app.Close()
	})
	r.t.Cleanup(s.close)
	return s
}

// useKafka prepares a shared Kafka for the scenario, and removes the scenario's state from it afterwards.
func (r *run) useKafka(role kafkaRole) *site {
	addresses := strings.Split(r.kafka[role].Bootstrap(), ",")
	s := r.newSite("Kafka", addresses[0])
	s.client.Replicated = len(addresses) > 1
	r.kafkaSites = append(r.kafkaSites, s)
	r.grantTidemark(s)
	if s.client.Replicated { // it may be down by then, and ends with the few scenarios of its batch
		return s
	}
	r.t.Cleanup(func() { // only to keep the broker fast, so errors do not matter
		ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
		defer cancel()
		topics, _ := s.client.Admin().ListTopics(ctx)
		_, _ = s.client.Admin().DeleteTopics(ctx, slices.DeleteFunc(topics.Names(), func(name string) bool { return !strings.HasPrefix(name, r.name("")) })...)
		_, _ = s.client.Admin().DeleteGroups(ctx, append(r.groups(), r.name(judge.ShareGroup))...)
		r.revokeAll(ctx, s)
	})
	return s
}

// connect points the address that Tidemark knows as its source at a Kafka.
func (r *run) connect(role kafkaRole) { r.connectAt(role, 0) }

// connectAt is connect over a distance.
func (r *run) connectAt(role kafkaRole, roundTrip time.Duration) {
	r.links = nil
	for i, entrance := range r.relays {
		target := r.kafka[role].Node(i + 1).Relayed[r.index]
		if roundTrip > 0 {
			link := relay.StartLink(r.t, target)
			link.SetRoundTrip(roundTrip)
			r.links = append(r.links, link)
			target = link.Addr().String()
		}
		entrance.Point(target)
	}
}

// disconnect makes the source unreachable for Tidemark.
func (r *run) disconnect() {
	for _, entrance := range r.relays {
		entrance.Point("")
	}
}

// standbyLedger is what a standby that has caught up must hold.
func (r *run) standbyLedger() judge.Ledger {
	all := maps.Clone(r.kept)
	maps.Copy(all, r.source.ledger)
	if r.diverges() {
		return all.AtStandby(r.divergence, time.Now())
	}
	return all
}

// check compares a cluster with a ledger.
func (r *run) check(s *site, l judge.Ledger, when string) {
	r.t.Helper()
	r.verify(s, when, func() error { return s.client.Check(r.ctx, l) })
}

// verify runs a comparison, and repeats it only after errors that a client would retry.
func (r *run) verify(s *site, when string, compare func() error) {
	r.t.Helper()
	var wrong error
	r.await("read from "+s.name, func() error {
		if wrong = compare(); judge.Retriable(wrong) {
			return wrong
		}
		return nil
	})
	if wrong != nil {
		r.t.Fatalf("WRONG at %s %s: %v", s.name, when, wrong)
	}
}

// checkAll compares every cluster that is in use with what it must hold.
func (r *run) checkAll(when string) {
	r.t.Helper()
	r.check(r.target, r.target.ledger, when)
	if r.following {
		r.awaitReady()
		r.check(r.tidemark, r.standbyLedger(), when+", although check passes and the verdict is complete")
	}
}

func short(name string) string { return name[strings.Index(name, ".")+1:] }

func errorUnless(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}
