//go:build kafka

package scenarios

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/process"
	"tidemark/test/fixture/relay"
)

// fixedSeeds together cover every feature. Choose them again after a change to the generator.
var fixedSeeds = []uint64{
	87, 547, 352, 191, 591, 157, 463, 260, 6, 368, 1118, 1219, 2469, 966031399, 26, 420,
	10002, 10004, 10011, 10015, 10020, 10029, 10031, 10039, 10057, 10089, 10104, 10107, 10109, 10110, 10127, // with a guest
}

const (
	// concurrency is the number of scenarios that run at a time. Most of a scenario is waiting,
	// but each standby polls Kafka meanwhile, so more lanes are slower on two cores.
	concurrency = 7
	// serialReturnsMax is the largest batch with a crash whose Kafka verifies transactions, so that its returns take turns.
	serialReturnsMax = 3
	// batchSize is the number of scenarios that share a Kafka and its restart.
	batchSize = 50
	// fullCoverageFrom is the number of fresh scenarios that must cover every feature.
	fullCoverageFrom = 200
	// originalRetention is the original Kafka's default, which no other cluster or generated setting shares.
	originalRetention = 336 * time.Hour
)

// suite is a family of scenarios.
type suite struct {
	// target is the make target that runs it.
	target     string
	generate   func(seed uint64) *scenario
	fixedSeeds []uint64
	// features are what a complete run must exercise, and fixedCoverAll makes the fixed seeds such a run.
	features      []string
	fixedCoverAll bool
	// isPartial is set if even a complete run need not use every API.
	isPartial bool
	// blockedOneIn limits the scenarios that may end blocked.
	blockedOneIn int
	// hasTwin is set if the twin's exemptions apply, and knownFailures are the seeds that must fail.
	hasTwin       bool
	knownFailures []knownFailure
}

// TestScenarios compares the clusters with a ledger of acknowledged writes, under faults and interruptions.
func TestScenarios(t *testing.T) { runSuite(t, ledgerSuite) }

var ledgerSuite = suite{
	target: "scenarios", generate: generate, fixedSeeds: fixedSeeds, features: features, fixedCoverAll: true, blockedOneIn: 4,
}

// runSuite runs the seeds in TIDEMARK_SCENARIO_SEEDS, or TIDEMARK_SCENARIO_COUNT fresh ones, or the fixed set.
func runSuite(t *testing.T, s suite) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		seeds, complete := s.chooseSeeds(t)
		s.run(t, v, seeds, complete)
	})
}

// run requires the suite's features if complete is set.
func (s suite) run(t *testing.T, v cluster.Version, seeds []uint64, complete bool) {
	bin := process.Binary(t, s.target)
	total := &coverage{suite: s, counts: map[string]int{}}
	defer total.report(t, v, complete)
	for _, scenarios := range s.batches(seeds) {
		t.Run("seed", func(t *testing.T) { runBatch(t, bin, v, scenarios, total) })
	}
}

// batches groups the scenarios that can share their Kafka clusters.
func (s suite) batches(seeds []uint64) (batches [][]*scenario) {
	for _, seed := range seeds {
		next := s.generate(seed)
		i := slices.IndexFunc(batches, func(batch []*scenario) bool { return canJoin(batch, next) })
		if i < 0 {
			batches = append(batches, []*scenario{next})
			continue
		}
		batches[i] = append(batches[i], next)
	}
	return batches
}

func canJoin(batch []*scenario, next *scenario) bool {
	needsUnused := func(s *scenario) bool { return slices.Contains(s.otherClusters, unused) }
	if needsUnused(next) && slices.ContainsFunc(batch, needsUnused) {
		return false
	}
	if next.crash.outage != "" {
		return false
	}
	size := batchSize
	if next.crash.happens { // all must be running when it does
		size = concurrency
	}
	return len(batch) < size && batch[0].crash == next.crash && maps.Equal(batch[0].brokerDefaults, next.brokerDefaults)
}

// chooseSeeds also reports whether the seeds must cover every feature.
func (s suite) chooseSeeds(t *testing.T) (seeds []uint64, complete bool) {
	for field := range strings.FieldsSeq(os.Getenv("TIDEMARK_SCENARIO_SEEDS")) {
		seed, err := strconv.ParseUint(field, 10, 64)
		if err != nil {
			t.Fatalf("TIDEMARK_SCENARIO_SEEDS: %v", err)
		}
		seeds = append(seeds, seed)
	}
	fresh, err := strconv.Atoi(cmp.Or(os.Getenv("TIDEMARK_SCENARIO_COUNT"), "0"))
	switch {
	case err != nil:
		t.Fatalf("TIDEMARK_SCENARIO_COUNT: %v", err)
	case len(seeds) > 0:
		return slices.Compact(slices.Sorted(slices.Values(seeds))), false
	case fresh == 0:
		return slices.Concat(s.fixedSeeds, s.knownSeeds()), s.fixedCoverAll
	}
	for first := rand.Uint64N(1e9); len(seeds) < fresh; first++ {
		seeds = append(seeds, first)
	}
	t.Logf("seeds %d to %d", seeds[0], seeds[fresh-1])
	return seeds, fresh >= fullCoverageFrom
}

// kafkaRole names one of a batch's Kafka clusters.
type kafkaRole int

const (
	original    kafkaRole = iota
	wiped                 // has the original's cluster id and none of its state
	replacement           // has another cluster id
	neverFails            // is the twin
	unused                // has another cluster id, and only one scenario of the batch uses it
)

// sharedKafka is a broker that the scenarios of a batch share, each with its own topics, groups and users.
type sharedKafka struct {
	*cluster.Cluster
	// verifying is held during a return to a broker that verifies transactions. Such a return
	// turns the verification off and on again for the whole broker.
	verifying *sync.Mutex
	// returns is held exclusively during a return with a guest, and shared during the others.
	returns sync.RWMutex
}

// batch holds what its scenarios share.
type batch struct {
	bin      string
	version  cluster.Version
	kafka    map[kafkaRole]*sharedKafka
	javaAddr string
	// crashing is nil unless the scenarios share a crash of the original Kafka.
	crashing *sharedCrash
	// restarted is closed when all scenarios have run their steps and Kafka has restarted.
	restarted chan struct{}
}

// lane is a running scenario's own way to Kafka. Each broker advertises its relay's address on the lane's listener.
type lane struct {
	index  int
	relays []*relay.Relay
}

func runBatch(t *testing.T, bin string, v cluster.Version, scenarios []*scenario, total *coverage) {
	free := make(chan lane, min(concurrency, len(scenarios)))
	var relayed []string
	for i := range cap(free) {
		l := lane{index: i}
		for range scenarios[0].crash.brokers() {
			entrance := relay.Start(t)
			l.relays = append(l.relays, entrance)
			relayed = append(relayed, entrance.Addr())
		}
		free <- l
	}
	b := &batch{bin: bin, version: v, javaAddr: startJava(t), restarted: make(chan struct{})}
	b.startKafka(t, scenarios, relayed)
	if c := scenarios[0].crash; c.happens {
		b.crashing = newSharedCrash(c, b.kafka[original].Cluster, len(scenarios))
	}
	var running sync.WaitGroup
	exclusive := slices.DeleteFunc(slices.Clone(scenarios), func(s *scenario) bool { return !s.exclusive })
	shared := slices.DeleteFunc(scenarios, func(s *scenario) bool { return s.exclusive })
	for _, s := range append(shared, exclusive...) {
		lanes := []lane{<-free}
		for s.exclusive && len(lanes) < cap(free) {
			lanes = append(lanes, <-free)
		}
		running.Go(func() {
			release := sync.OnceFunc(func() {
				if b.crashing != nil {
					b.crashing.leave()
				}
				for _, l := range lanes {
					free <- l
				}
			})
			defer release()
			t.Run(fmt.Sprint(s.seed), func(t *testing.T) { b.run(t, s, lanes[0], release, total) })
		})
	}
	for range cap(free) {
		<-free
	}
	b.restartKafka()
	running.Wait()
}

// startKafka starts the clusters that the scenarios use.
func (b *batch) startKafka(t *testing.T, scenarios []*scenario, relayed []string) {
	users := map[string]string{admin: password}
	b.kafka = map[kafkaRole]*sharedKafka{original: {}}
	for _, s := range scenarios {
		for _, role := range userRoles {
			users[s.name(role)] = password
		}
		for _, role := range s.otherClusters {
			b.kafka[role] = &sharedKafka{verifying: &sync.Mutex{}}
		}
	}
	var starting sync.WaitGroup
	for role, k := range b.kafka {
		options := cluster.Options{Version: b.version, Users: users, Authorizer: true, Relayed: relayed, ClusterID: "b3JpZ2luYWwtY2x1c3Rlcg", Props: maps.Clone(kafkaSettings)}
		switch role {
		case original:
			if scenarios[0].crash.happens {
				useThreeBrokers(&options)
			}
			if kind := scenarios[0].crash.outage; kind != "" {
				kind.Configure(&options)
			}
			if scenarios[0].crash.happens && len(scenarios) <= serialReturnsMax {
				k.verifying = &sync.Mutex{}
				break
			}
			options.Props["transaction.partition.verification.enable"] = "false" // lets returns run concurrently
			if scenarios[0].brokerDefaults == nil {
				options.Props["log.retention.hours"] = fmt.Sprint(originalRetention.Hours())
			}
		case replacement, unused, neverFails:
			options.ClusterID = ""
		}
		if role == neverFails { // Tidemark never connects to it
			options.Relayed = nil
		}
		maps.Copy(options.Props, scenarios[0].brokerDefaults)
		starting.Go(func() { k.Cluster = cluster.Start(t, options) })
	}
	if starting.Wait(); t.Failed() {
		t.FailNow()
	}
}

var kafkaSettings = map[string]string{
	"broker.session.timeout.ms": "120000", "num.network.threads": "1", "num.io.threads": "4",
	"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2", "share.coordinator.state.topic.num.partitions": "1",
	"log.retention.check.interval.ms": "300", "log.cleaner.backoff.ms": "200", "log.segment.delete.delay.ms": "2000",
	// The cleaner clears its whole buffer for each partition.
	"log.cleaner.dedupe.buffer.size": "2097152", "log.index.size.max.bytes": "65536",
	"create.topic.policy.class.name": "TopicPolicy", "alter.config.policy.class.name": "TopicPolicy",
	// A guest that has lowered a log start waits for this.
	"log.flush.start.offset.checkpoint.interval.ms": "2000",
	"quota.window.num": fmt.Sprint(quotaWindowSeconds + 1),
}
