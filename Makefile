# Tidemark. `make` runs what a change must pass before it is sent; `make help` lists the rest.
SHELL := /bin/bash
GO ?= go
BIN := bin/tidemark
# The released commits, oldest first.
RELEASES := da068ea 8d165e7 ccd05f5f f307cd90
RELEASE_BINS := $(RELEASES:%=.cache/tidemark-%)
FIRST_RELEASE_BIN := $(firstword $(RELEASE_BINS))
RELEASE_BIN := $(lastword $(RELEASE_BINS))
T ?= 60s
# The file VERSION, followed in a clone by the number of commits and the commit, so that packages sort by age.
COMMIT := $(shell git describe --always --dirty --exclude '*' 2>/dev/null)
VERSION := $(shell cat VERSION)$(if $(COMMIT),+$(shell git rev-list --count HEAD).$(COMMIT))
# One set of build flags for binary and tests, so that nothing is compiled twice: static, no paths of the machine.
export CGO_ENABLED := 0
export GOFLAGS := -trimpath
LDFLAGS := -s -w -X main.version=$(VERSION)
FUZZ_PACKAGES := $(shell grep -rl --include=*_test.go '^func Fuzz' internal | xargs -n1 dirname | sort -u | sed 's,^,./,')

SOURCES := $(shell find cmd internal -name '*.go' -not -name '*_test.go') go.mod go.sum
FAULTS := bin/tidemark-faults
WEB_TOOLS := tools/web/node_modules/.package-lock.json
# TEST runs tests of the built binary. KAFKA_TEST and BENCH add Apache Kafka, and are followed by the timeout.
TEST = TIDEMARK_BIN=$(abspath $(BIN)) $(GO) test -count=1
JARS = TIDEMARK_KAFKA_LIBS=$(CURDIR)/.cache/kafka/libs
KAFKA_TEST = $(JARS) $(TEST) -tags kafka -timeout
BENCH = $(JARS) TIDEMARK_MIRRORMAKER_LIBS=$(CURDIR)/.cache/mirrormaker $(TEST) ./test/kafka/ -tags kafka,bench -run '^$$' -benchtime 1x -timeout

.PHONY: all fmt-check vet jars jars-3.9 mirrormaker $(shell grep -hE '^[a-z-]+:.*[#][#:] ' $(MAKEFILE_LIST) | cut -d: -f1)
all: fmt-check vet lint test ## what a change must pass: formatting, vet, lint and tests

FIRST_TARGETS := build demo test all test-slow test-browser kafka scenarios bench ci
help: ## this list
	@for t in $(FIRST_TARGETS); do grep -h "^$$t:.*## " $(MAKEFILE_LIST); done | sed 's/:.*## /\t/' | expand -t 16
	@printf '\nOther targets:\n'
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | grep -v $(FIRST_TARGETS:%=-e ^%:) | sed 's/:.*## /\t/' | expand -t 16
	@printf '\nBenchmarks, for make bench B=NAME:\n'
	@sed -n 's/^bench-\([a-z]*\):.*[#]: /\1\t/p' $(MAKEFILE_LIST) | expand -t 16

build: $(BIN) ## bin/tidemark
$(BIN): $(SOURCES) $(shell find internal/console -type f -not -name '*.go') VERSION
	$(GO) build -ldflags '$(LDFLAGS)' -o $@ ./cmd/tidemark
$(FAULTS): $(SOURCES)
	$(GO) build -tags faults -ldflags '$(LDFLAGS)' -o $@ ./cmd/tidemark
$(WEB_TOOLS): tools/web/package-lock.json
	npm ci --prefix tools/web --no-audit --no-fund
jars:
	test/kafka/fetch-kafka .cache/kafka
jars-3.9:
	test/kafka/fetch-kafka .cache/kafka 3.9
mirrormaker: jars
	mvn -q -B -f test/kafka/mirrormaker/pom.xml dependency:copy-dependencies -DoutputDirectory=$(CURDIR)/.cache/mirrormaker -DincludeScope=runtime
$(RELEASE_BINS): .cache/tidemark-%:
	@git cat-file -e '$*^{commit}' || { echo "commit $* is not in this clone: run git fetch --unshallow"; exit 1; }
	rm -rf $@.src && mkdir -p $@.src
	git archive $* | tar -x -C $@.src
	GOGC=400 $(GO) build -C $@.src -buildvcs=false -ldflags '-s -w -X main.version=$*' -o $(CURDIR)/$@ ./cmd/tidemark
	rm -rf $@.src

PREFIX ?= /usr/local
install: $(BIN) ## the binary and shell completions, under PREFIX (default /usr/local)
	mkdir -p "$(DESTDIR)$(PREFIX)"/{bin,share/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}}
	install $(BIN) "$(DESTDIR)$(PREFIX)/bin/"
	install -m 644 deploy/completions/tidemark.bash "$(DESTDIR)$(PREFIX)/share/bash-completion/completions/tidemark"
	install -m 644 deploy/completions/_tidemark "$(DESTDIR)$(PREFIX)/share/zsh/site-functions/"
	install -m 644 deploy/completions/tidemark.fish "$(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d/"

DIST ?= dist
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
dist: ## archives, deb and rpm packages and checksums for PLATFORMS, in dist/
	GO=$(GO) tools/dist "$(DIST)" $(VERSION) $(PLATFORMS)

demo: $(BIN) ## a source and a standby in one process: mirror, unclean election, failover, proof
	$(BIN) demo --once

fmt-check:
	@out=$$(gofmt -l cmd internal test); if [ -n "$$out" ]; then echo "not gofmt-ed:"; echo "$$out"; exit 1; fi

vet:
	$(GO) vet ./...
	$(GO) vet -tags kafka,versions,bench,chaos,limits,upgrade,deploy,soak,s3 ./test/...
	$(GO) vet -tags chaos ./test/chaosmirror/
	$(GO) vet -tags faults ./internal/cli/...

lint: ## staticcheck (pinned in tools/go.mod) on the Go files added after the first release
	GO=$(GO) tools/lint

lint-web: $(WEB_TOOLS) ## tsc and ESLint on the web console (needs Node)
	tools/web/lint

ci: ## everything that CI runs
	bash .ci/run

test: ## unit, property, vector and end-to-end tests
	$(GO) test -short -p 3 -parallel 6 -timeout 30m ./...

test-slow: ## what make test shortens or skips: simulator searches and sweeps, forming a cluster from seeds, and HAProxy without DNS
	$(GO) test -timeout 30m ./internal/sim/... ./internal/cli/nodecmd
	$(GO) test -run HostNames ./test/haproxy

explore: $(BIN) ## every order of every operation on two small clusters, as deep as T (default 60s; 1h) allows on two cores
	$(BIN) sim --exhaustive --for $(T) -j 2

# The simulator runs one task at a time, and its long searches need more than 20 GiB under the detector.
race: ## all Go-only tests under the race detector, with the simulator's searches shortened
	CGO_ENABLED=1 $(GO) test -race -timeout 60m $$($(GO) list ./... | grep -v '/internal/sim$$')
	CGO_ENABLED=1 $(GO) test -race -timeout 60m -short ./internal/sim

# Most of that target's time is compilation, which is faster without inlining and debug information.
RACE := -race "-gcflags=all=-l -dwarf=false"
RACE_TESTS := Failover|Switchover|Missed|Unchecked|BackToBackElections|ReadersAtTheEnd|DeleteRecords|Drill
race-ci: ## the broker packages and some end-to-end tests under the race detector, within fifteen minutes of their build
	CGO_ENABLED=1 GOGC=400 $(GO) build $(RACE) ./test/e2e/harness
	CGO_ENABLED=1 timeout 900 sh -c '$(GO) test -vet=off $(RACE) -short ./internal/broker/... && $(GO) test -vet=off $(RACE) -short -parallel 4 -run "$(RACE_TESTS)" ./test/e2e'

fuzz: ## every fuzz target for T (default 60s) each
	@set -e; for p in $(FUZZ_PACKAGES); do for f in $$($(GO) test -list '^Fuzz' $$p | grep '^Fuzz'); do \
	  echo "== $$p $$f"; $(GO) test -run '^$$' -fuzz "^$$f$$" -fuzztime $(T) $$p; done; done

sim-night: $(BIN) ## the simulator through all profiles and fresh seeds for T (8h, say): failures kept and shrunk in .cache/sim-night, figures, every probe required
	$(BIN) sim --search --profile all --fresh --for $(T) -j 2 --all --out .cache/sim-night --probes require

test-deploy: $(BIN) ## packages, chart, Compose file, alerts and dashboard (needs helm, kube-apiserver, etcd, docker-compose, prometheus, rpm and kcat)
	$(TEST) -tags deploy -v -timeout 20m ./test/deploy/

test-browser: $(BIN) $(WEB_TOOLS) ## the web console in headless Chromium (needs Node and kcat); SCREENSHOTS=DIR saves every view
	TIDEMARK_BIN=$(abspath $(BIN)) node --test --test-timeout=600000 --test-reporter=spec test/browser/*.test.js

ROLL ?= $(RELEASES)
upgrade: $(BIN) $(RELEASE_BINS) ## open data written by each release, and roll a three-node cluster forward under load from those in ROLL (default: all)
	for old in $(RELEASES); do echo "upgrading from $$old"; \
	  case " $(ROLL) " in *" $$old "*) rolling=./test/e2e/ ;; *) rolling= ;; esac; \
	  TIDEMARK_OLD_BIN=$(CURDIR)/.cache/tidemark-$$old $(TEST) -tags upgrade -run 'ReleasedData|RollingUpgrade' ./test/upgrade/ $$rolling || exit 1; done

limits: $(BIN) ## a node with 2 GiB, few descriptors and a full disk; ARGS='-segments 50000 -descriptors 4096' for full size
	$(TEST) -tags limits -v ./test/limits/ $(ARGS)

large-failover: $(BIN) ## a consistent failover of 150,000 transactional offsets on three nodes that are killed midway; ARGS='-topics 2000' for 100,000 partitions
	$(TEST) -tags limits -v -timeout 2h -run TestConsistentFailover ./test/large/ $(ARGS)

busy-metadata: $(BIN) ## count the metadata writes of 300 busy mirrored partitions on three nodes, then fail over without one of them
	$(TEST) -tags limits -v -timeout 1h -run TestBusyPartitions ./test/large/ $(ARGS)

large-cluster: $(BIN) ## 100,000 partitions and 5,000 groups on three nodes: mirroring, the loss of a node, a consistent failover (long)
	$(TEST) -tags limits -v -timeout 2h -run NodeLoss ./test/large/ $(or $(ARGS),-topics 2000 -groups 5000 -replicas 2)

CHAOS = TIDEMARK_BIN=$(abspath $(FAULTS)) TIDEMARK_CHAOS_TIME=$(T) TIDEMARK_CHAOS_SEED=$(SEED) $(GO) test -count=1 -v -timeout 3h
chaos: $(FAULTS) $(if $(JAVA),jars) ## a cluster killed, cut off and robbed of its disks under load for T (default 60s; 10m, 1h), SEED repeats the schedule, JAVA=1 adds Java's producer (needs JDK 17 and Maven)
	$(if $(JAVA),$(JARS),TIDEMARK_KAFKA_LIBS=) TIDEMARK_CHAOS_NODES=$(NODES) $(CHAOS) -tags chaos ./test/chaos/

chaos-mirror: $(FAULTS) ## mirrored clusters that change sides again and again while they are harmed, for T; SEED repeats rounds and faults, JAVA=1 adds Java's producers, KAFKA=1 has Apache Kafka as the first source (both after make kafka)
	$(if $(JAVA)$(KAFKA),$(JARS),TIDEMARK_KAFKA_LIBS=) TIDEMARK_CHAOS_JAVA=$(JAVA) TIDEMARK_CHAOS_KAFKA=$(KAFKA) \
	  $(CHAOS) -tags 'chaos$(if $(KAFKA), kafka)' ./test/chaosmirror/

kafka: $(BIN) $(RELEASE_BINS) $(WEB_TOOLS) jars ## tests against a real Apache Kafka (needs JDK 17, Maven, Node, kcat, Chromium, Prometheus and an MIT KDC; jars are cached in .cache)
	TIDEMARK_OLD_BIN=$(abspath $(RELEASE_BIN)) TIDEMARK_FREEZING_BIN=$(abspath .cache/tidemark-ccd05f5f) $(KAFKA_TEST) 45m $(if $(SKIP),-v -skip '$(SKIP)') ./test/kafka/...

# The slowest tests of what seldom changes. CI leaves them out to stay within its time.
KAFKA_LONG := TestShareGroupOutages|TestSourceInMotion|TestFetchersShareAQuota|TestKafkaReadsOurFolders|TestVersionsStartPosition|TestVersionsReportsAreTrue
KAFKA_LONG := $(KAFKA_LONG)|TestReturnWaitsForWhatACrashLeft|TestReturnOverADistance|TestOurToolAndKafkas|TestNewProtocolTools|TestKafkasToolsOnACluster
KAFKA_LONG := $(KAFKA_LONG)|TestNewProtocolOutlivesItsCoordinator|TestVersionsFetchQuota|TestDifferential|TestShareGroupsAgainstKafka|TestJavasTransactions
kafka-ci: ## make kafka without its slowest tests, and with kafka-archive and short forms of share-mirror and migration
	TIDEMARK_ARCHIVE=1 TIDEMARK_SHARE_MIRROR=1 TIDEMARK_MIGRATION_START=3000000 $(MAKE) jars-3.9 kafka SKIP='^($(KAFKA_LONG))$$$$'

production: $(BIN) jars ## an old, distant and secured Kafka and its standby are killed together, and Streams must stay exact; FORM=full has 2 GiB and a million transactional ids
	TIDEMARK_PRODUCTION=$(FORM) $(KAFKA_TEST) 30m -v ./test/production/

readiness: ## break a secured standby in each known way, and test the check, the alerts (needs promtool) and the fixes
	TIDEMARK_ALL_FAULTS=1 $(TEST) -parallel 4 -timeout 30m ./test/readiness/

way-back: $(BIN) jars ## a crash with a tail and a return by the printed commands, with Streams running, on self-managed Kafka and emulated platforms; F selects cases (long)
	TIDEMARK_WAY_BACK=1 TIDEMARK_PRODUCTION=$(FORM) $(KAFKA_TEST) 90m -v -run '^TestWayBack$$/$(F)' ./test/production/

sweep: jars ## a crash, a lost response and a refusal at steps of returns and restores at Kafka; SWEEP=full takes every step (long), F selects modes
	TIDEMARK_SWEEP=$(SWEEP) $(KAFKA_TEST) 3h -v -run '^TestSweep$$/$(F)' ./test/sweep/

scenarios: $(BIN) jars-3.9 ## generated scenarios against Apache Kafka: the fixed set, N fresh ones, or those in SEED; KAFKA (default "3.9 4.4") selects versions
	TIDEMARK_SCENARIOS=$(N) TIDEMARK_SCENARIO_SEEDS="$(SEED)" TIDEMARK_KAFKA_VERSIONS="$(or $(KAFKA),3.9 4.4)" $(KAFKA_TEST) 6h -v ./test/scenarios/

clients: $(BIN) jars-3.9 ## 27 running clients through each failover, switchover and return, RUNS (default 5) times; F selects runs, LOGS=DIR keeps logs (long; needs HAProxy, socat and Python)
	GO=$(GO) test/clients/build-drivers .cache/clients .cache/kafka
	TIDEMARK_CLIENT_RUNS=$(or $(RUNS),5) TIDEMARK_CLIENT_DRIVERS=$(CURDIR)/.cache/clients \
	  $(KAFKA_TEST) 2h -v $(if $(LOGS),-artifacts -outputdir $(LOGS)) -run '/$(F)' ./test/clients/

connect: $(BIN) jars ## a Kafka Connect worker with Debezium through a failover and a return (needs PostgreSQL, HAProxy and socat)
	test/connect/fetch-plugins .cache/connect
	TIDEMARK_CONNECT_PLUGINS=$(CURDIR)/.cache/connect $(KAFKA_TEST) 15m ./test/connect/

FLINK_TEST = TIDEMARK_FLINK_JOBS=$(CURDIR)/.cache/flink $(KAFKA_TEST) 30m $(if $(LOGS),-artifacts -outputdir $(LOGS))
flink: $(BIN) jars ## Flink and Spark through crashes, a lost tail, a switchover and returns; F selects tests, LOGS=DIR keeps logs (needs HAProxy and socat)
	test/flink/build-jobs .cache/flink flink spark
	$(FLINK_TEST) -run '$(F)' ./test/flink/

flink-short: $(BIN) jars ## Flink through a crash at each point of a checkpoint, a failover and a return
	test/flink/build-jobs .cache/flink flink
	$(FLINK_TEST) -run '^TestCrashAndReturn$$' ./test/flink/

suites: $(BIN) $(if $(filter Kafka,$(ON)),jars) ## franz-go's and sarama's own broker tests against three nodes; ON=Kafka runs them against Apache Kafka
	TIDEMARK_SUITES=$(or $(ON),Tidemark) $(KAFKA_TEST) 60m -v -run '^TestClientSuites$$' ./test/kafka/

share-groups: $(BIN) jars ## single requests, Java's share consumer and kafka-share-groups.sh on Apache Kafka and on one node, compared
	TIDEMARK_SHARE_GROUPS=1 $(KAFKA_TEST) 10m -v -run '^TestShareGroupsAgainstKafka$$' ./test/kafka/

exactly-once: $(BIN) jars-3.9 ## Kafka Streams and a franz-go copier through KILLS (default 20) kills of Kafka 3.9 and 4.4 (long)
	TIDEMARK_SOURCE_KILLS=$(or $(KILLS),20) $(KAFKA_TEST) 90m -v -run '^TestExactlyOnceMatrix$$' ./test/kafka/

kafka-return: $(BIN) jars-3.9 ## three round trips between three-node Kafka 3.9 and 4.4 and Tidemark, with kills and elections (long)
	TIDEMARK_RETURN_MATRIX=1 TIDEMARK_KAFKA_VERSIONS="3.9 4.4" $(KAFKA_TEST) 90m -v -run '^TestReturn' ./test/kafka/

migration: $(BIN) jars-3.9 ## a move from Kafka 3.9 to 4.4; START (default 50 million) is one topic's log start, and START=2200000000 passes 2^31 (long)
	TIDEMARK_MIGRATION_START=$(or $(START),50000000) $(KAFKA_TEST) 2h -v -run '^TestMigration$$' ./test/kafka/

share-mirror: $(BIN) jars ## share groups through mirroring, a failover under load, a drill, restores, returns and outages, against Apache Kafka
	TIDEMARK_SHARE_MIRROR=1 $(KAFKA_TEST) 15m -v -run '^TestShareGroup(sAreCarried|Failover|Outages)$$' ./test/kafka/

archive: $(BIN) ## the archive against SeaweedFS on loopback (needs weed on the PATH)
	$(TEST) -tags s3 -timeout 15m ./test/archive/

kafka-archive: $(BIN) jars ## the loss of Kafka and its standby, a rebuild from the archive and a return to a new Kafka (needs weed on the PATH)
	TIDEMARK_ARCHIVE=1 $(KAFKA_TEST) 10m -v -run '^TestArchiveOutlivesBothClusters$$' ./test/kafka/

large-return: $(BIN) jars ## a return of 12,000 partitions in 2,400 topics to one Kafka broker; TOPICS changes the size
	TIDEMARK_RETURN_TOPICS=$(or $(TOPICS),2400) $(KAFKA_TEST) 60m -v -run '^TestLargeReturn$$' ./test/kafka/

kafka-restore: $(BIN) jars-3.9 ## restores at Kafka 3.9 and 4.4, also from three nodes that are killed in each phase
	TIDEMARK_RESTORE_KILLS=1 TIDEMARK_KAFKA_VERSIONS="3.9 4.4" $(KAFKA_TEST) 40m -v -run '^TestRestore$$' ./test/kafka/

soak: $(BIN) jars ## a standby of Apache Kafka under mixed traffic and operations for T (default 1h); fails if memory or stored data keeps growing. LOGS=DIR keeps profiles
	TIDEMARK_SOAK_TIME=$(if $(filter file,$(origin T)),1h,$(T)) $(JARS) \
	  $(TEST) -tags kafka,soak -timeout 0 -v $(if $(LOGS),-artifacts -outputdir $(LOGS)) ./test/soak/

V ?= 2.1 2.8 3.9
kafka-versions: $(BIN) $(FIRST_RELEASE_BIN) ## TestVersions* against older Kafka (V, default "2.1 2.8 3.9"), with upgrades and a KRaft migration; F narrows the test name (long)
	test/kafka/fetch-kafka .cache/kafka 2.1 2.8 3.9
	TIDEMARK_OLD_BIN=$(abspath $(FIRST_RELEASE_BIN)) TIDEMARK_KAFKA_VERSIONS="$(V)" $(JARS) \
	  $(TEST) -tags kafka,versions -p 1 -timeout 90m -run '^TestVersions$(F)' ./test/kafka/...

bench: bench-$(or $(B),parts) ## the benchmark B, from the list at the end of make help; docs/performance.md has the results

bench-parts: #: components inside one process (the default); F selects them
	$(GO) test -run '^$$' -bench '$(or $(F),.)' -benchmem ./internal/... ./test/e2e

bench-mirror: $(BIN) mirrormaker #: benchmarks of whole processes beside Apache Kafka and MirrorMaker 2; F=MirrorCatchUp, MirrorLag or ManyPartitions (long)
	$(BENCH) 60m -bench '$(or $(F),Mirror|ManyPartitions)'

bench-distance: $(BIN) mirrormaker #: mirroring at an 80 ms round trip: F=Relay, or Packets (needs root and iproute2); both without
	$(BENCH) 30m -bench 'Distance$(F)'

bench-release: $(BIN) $(RELEASE_BIN) jars #: ratios to the last release: F=CatchUp (speed, memory and CPU) or Produce (CPU and latency); both without
	TIDEMARK_OLD_BIN=$(abspath $(RELEASE_BIN)) $(BENCH) 60m -bench '$(F)AgainstRelease'

bench-size: $(BIN) jars #: bytes read and live heap of each operation at 2 and 20 GiB (needs 45 GB of disk); TIDEMARK_BENCH_MIB='200 2000' sets the sizes
	$(JARS) $(TEST) -tags kafka,bench -timeout 60m -v -run '^TestSize$$' ./test/production/

bench-large: $(BIN) $(RELEASE_BIN) #: first copy, idle cost, check and failover of 5,000 and 50,000 quiet partitions, as ratios to the last release (long)
	TIDEMARK_OLD_BIN=$(abspath $(RELEASE_BIN)) $(BENCH) 2h -bench LargeMirror

bench-readiness: #: processor time of the background readiness evaluation at 50,000 partitions
	$(TEST) -timeout 30m -run '^$$' -bench . -benchtime 10x ./test/readiness/

bench-source: $(BIN) $(RELEASE_BIN) jars #: CPU that a standby adds to Apache Kafka with quiet partitions, as a ratio to the last release
	TIDEMARK_OLD_BIN=$(abspath $(RELEASE_BIN)) $(BENCH) 60m -v -bench SourceLoad

bench-history: $(BIN) jars #: the history: F=CatchUp (against the history off), Restore (against a drill) or Disk; all without
	$(BENCH) 60m -bench 'History$(F)'

bench-archive: $(BIN) #: the archive in SeaweedFS (needs weed on the PATH): F=Transfer (against a plain S3 client), Trickle (50,000 partitions) or Aged (38 days, in a mock); all without
	$(TEST) -tags s3,bench -p 1 -timeout 30m -run '^$$' -bench '$(or $(F),.)' -benchtime 1x ./test/archive/ ./internal/archive/

bench-cpu: $(BIN) jars #: broker CPU as ratios to a warmed-up Apache Kafka (needs kcat); F selects cases
	$(BENCH) 30m -bench 'BrokerCPU/$(F)'

bench-share: $(BIN) jars #: throughput and broker CPU of a share group, as ratios to a warmed-up Apache Kafka
	$(BENCH) 30m -bench ShareGroups

bench-return: $(BIN) jars #: speed, memory and write pause of a return to Kafka, and the time of a rehearsal and of padding; at 80 ms: F=DistantReturn, or DistantReturnPackets (needs root)
	$(BENCH) 30m -bench '^Benchmark($(or $(F),Return|Rehearsal|Padding))$$'

OLD ?= $(FIRST_RELEASE_BIN)
bench-clients: $(BIN) $(OLD) #: produce and fetch CPU as ratios to the binary OLD (default: the first release)
	TIDEMARK_OLD_BIN=$(abspath $(OLD)) $(BENCH) 30m -bench ClientCPU -benchtime 50s

bench-cluster: $(BIN) jars #: three nodes beside three of Apache Kafka: F=Throughput, Latency, JavaClient, CatchUp, Idle, Failover; Tidemark alone: Outage, GroupAge, FileFloor; all without (long)
	$(BENCH) 3h -v -run '^TestFigure$(F)'

bench-recovery: $(BIN) $(RELEASE_BIN) #: failover, failback, switchover, startup and shutdown against the disk and the last release; F selects cases, F=. all
	TIDEMARK_OLD_BIN=$(abspath $(RELEASE_BIN)) $(BENCH) 2h -v -run '^TestRecovery(Start|Takeover)?$$/($(or $(F),Busy-5000$$|Sides-2000|Failback|Shutdown))/$(BUILD)'

bench-console: $(BIN) $(WEB_TOOLS) #: load time of the overview at 10,000 partitions, against one partition
	TIDEMARK_BIN=$(abspath $(BIN)) node --test --test-reporter=spec test/browser/overview.bench.js
