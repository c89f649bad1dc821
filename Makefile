# Tidemark. `make` runs what a change must pass before it is sent; `make help` lists the rest.
SHELL := /bin/bash
GO ?= go
BIN := bin/tidemark
# The released commits, oldest first.
RELEASES := da068ea 8d165e7 ccd05f5f f307cd90 4d2619b5 643afacc 4f3d1840 0789a474 5d5e914d 9616d464
RELEASE_BINS := $(RELEASES:%=.cache/tidemark-%)
FIRST_RELEASE_BIN := $(firstword $(RELEASE_BINS))
RELEASE_BIN := $(lastword $(RELEASE_BINS))
T ?= $(or $(and $(LONG),$(LONG_TIME.$@)),60s)
LONG_TIME.stay := 20m
LONG_TIME.sim-night := 2h
LONG_TIME.explore := 10m
LONG_TIME.chaos := 10m
LONG_TIME.chaos-mirror := 10m
# The file VERSION, followed in a clone by the number of commits and the commit, so that packages sort by age.
COMMIT := $(shell git describe --always --dirty --exclude '*' 2>/dev/null)
VERSION := $(shell cat VERSION)$(if $(COMMIT),+$(shell git rev-list --count HEAD).$(COMMIT))
# One set of build flags for binary and tests, so that nothing is compiled twice: static, no paths of the machine.
export CGO_ENABLED := 0
# The compiler collects less garbage and saves an eighth of its time. That changes neither its output nor the tests' GOGC.
# Nor does it write debug information, which the linker would drop.
export GOFLAGS := -trimpath -gcflags=all=-dwarf=false '-toolexec=env GOGC=400'
LDFLAGS := -s -w -X main.version=$(VERSION)
FUZZ_PACKAGES := $(shell grep -rl --include=*_test.go '^func Fuzz' internal | xargs -n1 dirname | sort -u | sed 's,^,./,')

SOURCES := $(shell find cmd internal -name '*.go' -not -name '*_test.go') go.mod go.sum
FAULTS := bin/tidemark-faults
WEB_TOOLS := tools/web/node_modules/.package-lock.json
# TEST runs tests of the built binary. KAFKA_TEST adds Apache Kafka, and is followed by the timeout.
WITH_BIN = TIDEMARK_STRICT=1 TIDEMARK_BIN=$(abspath $(BIN))
GO_TEST = $(GO) test -count=1 -vet=off
TEST = $(WITH_BIN) $(GO_TEST)
JARS = TIDEMARK_KAFKA_LIBS=$(CURDIR)/.cache/kafka/libs
KAFKA_TEST = $(JARS) $(TEST) -tags kafka -timeout
# A suite includes its long tests with LONG=1, and when F selects tests by name.
LONG ?= $(if $(F),1)
export TIDEMARK_LONG = $(LONG)
export PATH := $(PATH):$(CURDIR)/.cache/test-tools/bin

.PHONY: fmt-check vet release-binary jars jars-3.9 mirrormaker client-drivers $(shell grep -hE '^[a-z-]+:.*[#][#] ' $(MAKEFILE_LIST) | cut -d: -f1)
all: fmt-check vet lint test ## what a change must pass: formatting, vet, lint and tests

FIRST_TARGETS := build install dist demo all test-quick test ci test-long test-tools lint lint-web bench help-suites
.PHONY: help
help:
	@for t in $(FIRST_TARGETS); do grep -h "^$$t:.*## " $(MAKEFILE_LIST); done | sed 's/:.*## /\t/' | expand -t 13
	@printf '\nSuites: %s\n\nBenchmarks: %s\n' '$(SUITES)' '$(BENCHMARKS)' | fold -s -w 80

help-suites: ## what each suite runs, and its options
	@echo 'F=PATTERN selects tests, and LONG=1 adds the long ones.'
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | grep -v $(FIRST_TARGETS:%=-e ^%:) | sed 's/:.*## /\t/' | expand -t 16

build: $(BIN) ## bin/tidemark
$(BIN): $(SOURCES) $(shell find internal/operator/console -type f -not -name '*.go') VERSION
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
	rm -rf .cache/mirrormaker
	mvn -q -B -f test/kafka/mirrormaker/pom.xml dependency:copy-dependencies -DoutputDirectory=$(CURDIR)/.cache/mirrormaker -DincludeScope=runtime
.cache/source-%:
	@git cat-file -e '$*^{commit}' || { echo "commit $* is not in this clone: run git fetch --unshallow"; exit 1; }
	rm -rf $@.tmp && mkdir -p $@.tmp
	git archive $* | tar -x -C $@.tmp
	mv $@.tmp $@
release-binary: $(RELEASE_BIN)
$(RELEASE_BINS): .cache/tidemark-%: | .cache/source-%
	$(GO) build -C $| -buildvcs=false -ldflags '-s -w -X main.version=$*' -o $(CURDIR)/$@ ./cmd/tidemark

PREFIX ?= /usr/local
install: $(BIN) ## the binary and shell completions, under PREFIX (/usr/local)
	mkdir -p "$(DESTDIR)$(PREFIX)"/{bin,share/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}}
	install $(BIN) "$(DESTDIR)$(PREFIX)/bin/"
	install -m 644 deploy/completions/tidemark.bash "$(DESTDIR)$(PREFIX)/share/bash-completion/completions/tidemark"
	install -m 644 deploy/completions/_tidemark "$(DESTDIR)$(PREFIX)/share/zsh/site-functions/"
	install -m 644 deploy/completions/tidemark.fish "$(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d/"

DIST ?= dist
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
dist: ## archives, packages and checksums for PLATFORMS, in dist/
	GO=$(GO) tools/dist "$(DIST)" $(VERSION) $(PLATFORMS)

demo: $(BIN) ## mirroring, an unclean election and a failover, in one process
	$(BIN) demo --once

fmt-check:
	@out=$$(gofmt -l cmd internal test tools/slowest); if [ -n "$$out" ]; then echo "not gofmt-ed:"; echo "$$out"; exit 1; fi

vet:
	$(GO) vet ./...
	$(GO) vet -tags kafka,versions,bench,chaos,limits,upgrade,deploy,soak,s3,vm,kubernetes ./test/...
	$(GO) vet -tags chaos ./test/chaosmirror/
	$(GO) vet -tags faults ./internal/operator/cli/...

lint: ## staticcheck, shellcheck and line width, on the newer files
	GO=$(GO) tools/lint

lint-web: $(WEB_TOOLS) ## tsc and ESLint on the console, and actionlint on the workflows
	tools/web/lint
	actionlint .github/workflows/*.yml

ci: ## make, the upgrade tests and the main Kafka tests, as in CI
	bash .ci/run

test-tools: ## install what ci needs, or with LONG=1 all suites (on Debian)
	tools/install-test-tools $(if $(LONG),--long)

# The packages whose tests start nodes or etcd, or simulate clusters.
NOT_QUICK := /internal/(sim.*|metastore/(embed|etcd)|server|operator/(cli|cli/nodecmd|demo)|storage/archive)$$
test-quick: ## the unit tests
	$(GO) test -short -vet=off -p 4 $$($(GO) list ./internal/... | grep -vE '$(NOT_QUICK)')

# The packages that mostly wait start first, and the others are compiled meanwhile.
# GOGC trades memory for time: by default, the tests in virtual time spend a sixth of it collecting garbage.
WAITING := ./internal/metastore/... ./test/e2e ./test/manual ./test/readiness ./internal/operator/cli ./test/fixture/haproxy
SHORT_TEST = GOGC=300 $(GO) test -short -vet=off -p 6 -parallel 8 -timeout 30m $(WAITING) ./...
test: ## unit, end-to-end and documentation tests, which need only Go; TIMES=1 lists the slowest
ifdef TIMES
	$(GO) test -C tools -vet=off ./slowest
	set -o pipefail; $(SHORT_TEST) -json | $(GO) run -C tools ./slowest
else
	$(SHORT_TEST)
endif
	@for program in kcat haproxy socat promtool; do command -v $$program >/dev/null || \
	  echo "$$program is not installed, so the tests that use it were skipped. make ci requires them."; done
	@echo "make test-slow adds the slowest end-to-end tests, most of the simulator's mutation searches, and more random cases."

SUITES ?= test-slow race fuzz explore sim-night test-deploy test-browser vm kubernetes upgrade limits large chaos chaos-mirror chaos-recovery life \
  kafka guest-kills kafka-tests kafka-versions production sweep scenarios twin faults outages clients client-releases stay connect spring flink clickhouse archive soak
test-long: ## every suite in its long form, or those in SUITES
	TIDEMARK_STRICT=1 TIDEMARK_INSTALL_DEB=$${TIDEMARK_INSTALL_DEB-1} $(MAKE) -k -j1 LONG=1 $(SUITES)

test-slow: ## the tests of make test, and those that it shortens or skips
	TIDEMARK_STRICT=1 $(GO) test -vet=off -p 2 -parallel 4 -timeout 60m ./...

explore: $(BIN) ## every order of every operation on two small clusters, as deep as T (60s; 10m with LONG=1) allows on two cores
	$(BIN) sim --exhaustive --for $(T) -j 2

# The simulator runs one task at a time, and its long searches need more than 20 GiB under the detector.
# By default, each of the many commands that the tests run would sleep for a second before it exits.
race: export GORACE = atexit_sleep_ms=0
race: ## all Go-only tests under the race detector, with the simulator's searches shortened
	CGO_ENABLED=1 TIDEMARK_LONG= $(GO) test -race -parallel 6 -timeout 60m $$($(GO) list ./... | grep -v '/internal/sim$$')
	CGO_ENABLED=1 $(GO) test -race -timeout 60m -short ./internal/sim

fuzz: ## every fuzz target for T (default 60s) each
	@set -e; for p in $(FUZZ_PACKAGES); do for f in $$($(GO) test -list '^Fuzz' $$p | grep '^Fuzz'); do \
	  echo "== $$p $$f"; $(GO) test -run '^$$' -fuzz "^$$f$$" -fuzztime $(T) $$p; done; done

sim-night: $(BIN) ## the simulator on fresh seeds for T (60s; 2h with LONG=1); failures are kept in .cache/sim-night
	$(BIN) sim --search --profile all --fresh --for $(T) -j 2 --all --out .cache/sim-night $(if $(LONG),--probes require)

test-deploy: $(BIN) ## packages, chart, Compose file, alerts and dashboard
	$(TEST) -tags deploy -v -timeout 20m ./test/release/deploy/

test-browser: $(BIN) $(WEB_TOOLS) ## the web console in headless Chromium; SCREENSHOTS=DIR saves every view
	TIDEMARK_BIN=$(abspath $(BIN)) node --test --test-timeout=600000 --test-reporter=spec test/browser/*.test.js

vm: $(BIN) $(RELEASE_BIN) jars ## the deb under systemd and the image under podman, in a Debian virtual machine whose power is cut; run it as root
	TIDEMARK_RELEASE_BIN=$(abspath $(RELEASE_BIN)) $(JARS) $(TEST) -tags kafka,vm -v -timeout 2h \
	  -run '$(F)' ./test/release/vm/

kubernetes: $(BIN) $(RELEASE_BIN) jars ## the Helm chart on a one-node Kubernetes in namespaces of its own; run it as root
	TIDEMARK_RELEASE=$(lastword $(RELEASES)) TIDEMARK_RELEASE_BIN=$(abspath $(RELEASE_BIN)) $(JARS) $(TEST) -tags kafka,kubernetes \
	  -exec $(CURDIR)/test/release/kubernetes/testdata/on-node -v -timeout 1h -run '$(F)' ./test/release/kubernetes/

FROM ?= $(if $(LONG),$(RELEASES),$(lastword $(RELEASES)))
EARLIER := $(filter-out $(lastword $(RELEASES)),$(FROM))
UPGRADE_TESTS := TestReleasedDataOpens TestReleasedDataOfARestore TestReleasedDataOfAReturn TestReleasedDataOfAnArchive \
  TestReleasedDataOfALedger TestReleasedDataOfARunningReturn TestReleasedDataOfACutover TestReleasedDataOfASetAsideCopy \
  TestReleasedDataOfShareGroups TestReleasedDataOfTransactionalIDs TestRollingUpgradeOfThreeNodes
UPGRADE = $(GO_TEST) -tags upgrade -parallel 4 ./test/release/upgrade/ ./test/e2e/
# Earlier releases skip the tests of features that they do not have.
upgrade: $(BIN) $(RELEASE_BIN) $(EARLIER:%=.cache/tidemark-%) ## open the stored data of every release, and roll from the last one; FROM or LONG=1 also migrates running clusters of earlier ones
	@git diff --quiet $(lastword $(RELEASES)) -- deploy/package/server.properties || \
	  { echo "deploy/package/server.properties has changed, so dpkg would stop each upgrade with a question"; exit 1; }
	$(WITH_BIN) TIDEMARK_RELEASES='$(RELEASES)' TIDEMARK_OLD_BIN=$(abspath $(RELEASE_BIN)) \
	  tools/run-named-tests 'TestStoredDataOpens $(UPGRADE_TESTS)' $(UPGRADE)
	for old in $(EARLIER); do echo "migrating from $$old"; \
	  $(WITH_BIN) TIDEMARK_OLD_BIN=$(CURDIR)/.cache/tidemark-$$old $(UPGRADE) -run 'ReleasedData|MigrationOfThreeNodes|MigrationWithCrashes' || exit 1; done

stored-data: $(FROM:%=.cache/tidemark-%) ## have the last release, or those in FROM, write the data that upgrade opens
	for old in $(FROM); do TIDEMARK_STORE_RELEASE=$$old TIDEMARK_OLD_BIN=$(CURDIR)/.cache/tidemark-$$old \
	  tools/run-named-tests TestWriteStoredData $(GO_TEST) -tags upgrade ./test/release/upgrade/ || exit 1; done

limits: $(BIN) jars ## nodes with 2 GiB, few descriptors, full and hung disks, and thousands of clients; F selects tests; ARGS='-segments 50000 -descriptors 4096' for full size
	$(JARS) $(TEST) -tags limits,kafka -v -timeout 1h -parallel 4 -run '$(F)' ./test/scale/limits/ $(ARGS)

large: $(BIN) ## three nodes with many partitions: F=ConsistentFailover, BusyPartitions or NodeLoss; ARGS sets the sizes
	$(TEST) -tags limits -v -timeout 3h -run '$(F)' ./test/scale/large/ $(ARGS)

CHAOS = TIDEMARK_BIN=$(abspath $(FAULTS)) TIDEMARK_CHAOS_TIME=$(T) TIDEMARK_CHAOS_SEED=$(SEED) $(GO) test -count=1 -v -timeout 3h
chaos: $(FAULTS) $(if $(JAVA),jars) ## a cluster killed, cut off and robbed of its disks under load for T (default 60s; 10m, 1h), SEED repeats the schedule, JAVA=1 adds Java's producer
	$(if $(JAVA),$(JARS),TIDEMARK_KAFKA_LIBS=) TIDEMARK_CHAOS_NODES=$(NODES) $(CHAOS) -tags chaos ./test/chaos/

chaos-mirror: $(FAULTS) ## mirrored clusters that change sides again and again while they are harmed, for T; SEED repeats rounds and faults, JAVA=1 adds Java's producers, KAFKA=1 has Apache Kafka as the first source (both after make kafka)
	$(if $(JAVA)$(KAFKA),$(JARS),TIDEMARK_KAFKA_LIBS=) TIDEMARK_CHAOS_JAVA=$(JAVA) TIDEMARK_CHAOS_KAFKA=$(KAFKA) \
	  $(CHAOS) -tags 'chaos$(if $(KAFKA), kafka)' ./test/chaosmirror/

chaos-recovery: $(BIN) ## a mirroring cluster is whole within ten seconds of a minute without packets; F selects faults
	$(TEST) -tags chaos -v -timeout 30m -parallel 4 -run '/$(F)' ./test/chaos/recovery/

life: $(BIN) jars ## a secured standby through growth, a new CA, a snapshot and moves, and the advice of startup errors; F selects tests
	$(KAFKA_TEST) 30m -v -parallel 4 -run '$(F)' ./test/production/life/

kafka: $(BIN) $(RELEASE_BIN) .cache/tidemark-ccd05f5f $(WEB_TOOLS) jars-3.9 $(if $(LONG),mirrormaker) ## tests against Apache Kafka; KAFKA (default 4.4, and 3.9 too with LONG=1) selects versions
	TIDEMARK_OLD_BIN=$(abspath $(RELEASE_BIN)) TIDEMARK_FREEZING_BIN=$(abspath .cache/tidemark-ccd05f5f) \
	  TIDEMARK_KAFKA_VERSIONS="$(or $(KAFKA),$(if $(LONG),3.9 4.4))" TIDEMARK_SOURCE_KILLS=$(KILLS) TIDEMARK_SUITES=$(ON) \
	  TIDEMARK_MIGRATION_START=$(or $(START),$(if $(LONG),50000000)) TIDEMARK_RETURN_TOPICS=$(TOPICS) \
	  TIDEMARK_MIRRORMAKER_LIBS=$(CURDIR)/.cache/mirrormaker \
	  $(KAFKA_TEST) $(if $(LONG),6h,45m) -v -run '$(F)' -skip '^TestGuestKills' ./test/kafka/... ./test/manual/

KAFKA_CI_TESTS := TestUncleanElectionAtSource TestFailoverGroupsGoOn TestExactlyOnceAcrossFailover TestTruncation \
  TestReturn/4.4/prefix TestReturn/4.4/tail TestGuestReturn TestRestore/4.4/clients TestConvert TestWayBack
kafka-ci: $(BIN) jars ## CI's part of kafka: a mirror, failovers, a truncation, returns, a restore and a conversion
	$(JARS) $(WITH_BIN) TIDEMARK_KAFKA_VERSIONS=4.4 \
	  tools/run-named-tests '$(KAFKA_CI_TESTS)' $(GO_TEST) -tags kafka -timeout 20m ./test/kafka/ ./test/manual/

guest-kills: $(BIN) jars-3.9 ## KILLS (default 50) returns with a guest, each with a kill or a freeze; SEED repeats them, KAFKA (default 4.4) selects versions
	TIDEMARK_LONG=1 TIDEMARK_GUEST_KILLS=$(KILLS) TIDEMARK_GUEST_SEED=$(SEED) TIDEMARK_KAFKA_VERSIONS="$(KAFKA)" \
	  $(KAFKA_TEST) 4h -v -run '^TestGuestKills$$' ./test/kafka/

kafka-tests: $(BIN) ## a sample of Apache Kafka's own tests, or all with LONG=1; ON=kafka or ON=tidemark runs only that side
	ON=$(ON) test/kafka/upstream/run .cache/kafka-tests $(BIN) '$(value F)'

production: $(BIN) jars ## a crash of both sites, and the way back, with an old, distant and secured Kafka; FORM=full makes it large
	TIDEMARK_PRODUCTION=$(FORM) $(KAFKA_TEST) 2h -v -run '$(F)' ./test/production/

sweep: jars ## a crash, a lost response and a refusal at steps of returns and restores at Kafka; SWEEP=full takes every step (long), F selects modes
	TIDEMARK_SWEEP=$(or $(SWEEP),$(if $(F),,$(if $(LONG),full))) $(KAFKA_TEST) 3h -v -run '^TestSweep$$/$(F)' ./test/sweep/

# scenarios_of runs the tests that match $(1), with $(2) fresh seeds. Without a number they run the fixed set.
scenarios_of = TIDEMARK_SCENARIO_COUNT=$(2) TIDEMARK_SCENARIO_SEEDS="$(SEED)" TIDEMARK_KAFKA_VERSIONS="$(or $(KAFKA),3.9 4.4)" \
  $(KAFKA_TEST) 6h -v ./test/scenarios/ $(1)
# The long form runs the fixed set, and then 200 fresh seeds.
scenarios = $(call scenarios_of,$(1),$(N))$(if $(N)$(SEED),,$(if $(LONG), && $(call scenarios_of,$(1),200)))
scenarios: $(BIN) jars-3.9 ## generated scenarios against Apache Kafka: the fixed set, N fresh ones, or those in SEED; KAFKA (default "3.9 4.4") selects versions
	$(call scenarios,-skip '^TestTwin|^TestOneFault|^TestPartialOutage|^TestShort$$')

twin: $(BIN) jars-3.9 ## generated scenarios beside a Kafka that never fails, with the options of scenarios
	$(call scenarios,-run '^TestTwin')

faults scenarios-ci: BIN = $(FAULTS)
faults: $(FAULTS) jars-3.9 ## the same with one thing broken, and with the same options
	$(call scenarios,-run '^TestOneFault')

scenarios-ci: $(FAULTS) jars ## CI's part of twin and faults
	$(JARS) $(WITH_BIN) TIDEMARK_KAFKA_VERSIONS=4.4 \
	  tools/run-named-tests TestShort $(GO_TEST) -tags kafka -timeout 20m ./test/scenarios/

CLIENTS = TIDEMARK_CLIENT_DRIVERS=$(CURDIR)/.cache/clients TIDEMARK_SPRING_APP=$(CURDIR)/.cache/spring/app
client-drivers: jars
	GO=$(GO) test/apps/clients/build-drivers .cache/clients .cache/kafka
	test/apps/build-java test/apps/spring .cache/spring app

clients: $(BIN) $(RELEASE_BIN) jars-3.9 client-drivers ## 27 running clients through each move RUNS (default 5) times, and busy applications through TRIPS (20) round trips; F selects runs, LOGS=DIR keeps logs
	TIDEMARK_CLIENT_RUNS=$(or $(RUNS),5) TIDEMARK_CLIENT_TRIPS=$(or $(TRIPS),20) TIDEMARK_OLD_BIN=$(abspath $(RELEASE_BIN)) $(CLIENTS) \
	  $(KAFKA_TEST) 4h -v $(if $(LOGS),-artifacts -outputdir $(LOGS)) -run '/$(F)' -skip '^TestBusyOutage|^TestReleases|^TestStay' ./test/apps/clients/

client-releases: $(BIN) client-drivers ## old and new releases of each client library through TRIPS (10) round trips; F selects runs, LOGS=DIR keeps logs
	test/kafka/fetch-kafka .cache/kafka 2.8 3.9
	test/apps/clients/fetch-releases .cache/clients
	TIDEMARK_CLIENT_RELEASE_TRIPS=$(or $(TRIPS),10) $(CLIENTS) \
	  $(KAFKA_TEST) 1h -v $(if $(LOGS),-artifacts -outputdir $(LOGS)) -run '^TestReleases/$(F)' ./test/apps/clients/

stay: $(BIN) client-drivers ## a production workload stays on the standby for T (60s; 20m with LONG=1), and returns over delayed packets; run it as root. F=Planned, Crash or Guest runs a part, LOGS=DIR keeps logs
	TIDEMARK_STAY=$(T) $(CLIENTS) \
	  $(KAFKA_TEST) 4h -v $(if $(LOGS),-artifacts -outputdir $(LOGS)) -run '^TestStay/$(F)' ./test/apps/clients/

clients-ci: $(BIN) client-drivers ## CI's part of clients: one round trip of the busy applications
	$(JARS) $(WITH_BIN) $(CLIENTS) \
	  tools/run-named-tests TestBusy/BusyRoundTrips $(GO_TEST) -tags kafka -timeout 15m ./test/apps/clients/

OUTAGE_TEST = TIDEMARK_OUTAGE_TIME=$(if $(filter file,$(origin T)),5m,$(T)) $(KAFKA_TEST) 6h -v
outages: $(BIN) client-drivers ## scenarios and busy applications through partial outages of Kafka that last T (default 5m); N or SEED runs only scenarios, and F only the applications
	$(if $(F),,TIDEMARK_SCENARIO_COUNT=$(N) TIDEMARK_SCENARIO_SEEDS="$(SEED)" TIDEMARK_KAFKA_VERSIONS="$(or $(KAFKA),4.4)" \
	  $(OUTAGE_TEST) -run '^TestPartialOutage' ./test/scenarios/)
	$(if $(N)$(SEED),,$(CLIENTS) \
	  $(OUTAGE_TEST) $(if $(LOGS),-artifacts -outputdir $(LOGS)) -run '^TestBusyOutage/$(F)' ./test/apps/clients/)

connect: $(BIN) jars ## a Kafka Connect worker with Debezium and its JDBC sink through failovers and returns
	test/apps/connect/fetch-plugins .cache/connect
	TIDEMARK_CONNECT_PLUGINS=$(CURDIR)/.cache/connect $(KAFKA_TEST) 30m -run '$(F)' ./test/apps/connect/

spring: $(BIN) jars ## a Spring Kafka application with transactions through a failover and a return
	test/apps/build-java test/apps/spring .cache/spring app
	TIDEMARK_SPRING_APP=$(CURDIR)/.cache/spring/app $(KAFKA_TEST) 15m ./test/apps/spring/

ENGINES ?= flink spark
flink: $(BIN) jars ## Flink and Spark through crashes, a lost tail, a switchover and returns; F selects tests, LOGS=DIR keeps logs
	test/apps/build-java test/apps/flink .cache/flink $(ENGINES)
	TIDEMARK_FLINK_JOBS=$(CURDIR)/.cache/flink $(KAFKA_TEST) 30m $(if $(LOGS),-artifacts -outputdir $(LOGS)) -run '$(F)' ./test/apps/flink/

CLICKHOUSE_PYTHON := .cache/clickhouse/bin/python
$(CLICKHOUSE_PYTHON): test/apps/clickhouse/requirements.txt
	python3 -m venv --clear --copies .cache/clickhouse
	$@ -m pip install --quiet --disable-pip-version-check -r $< || { rm $@; exit 1; }
clickhouse: $(BIN) jars $(CLICKHOUSE_PYTHON) ## ClickHouse's Kafka engine through a switchover, failovers and returns
	TIDEMARK_CLICKHOUSE_PYTHON=$(CURDIR)/$(CLICKHOUSE_PYTHON) $(KAFKA_TEST) 20m -run '$(F)' ./test/apps/clickhouse/

archive: $(BIN) ## the archive against SeaweedFS on loopback
	$(TEST) -tags s3 -timeout 15m ./test/archive/

soak: $(BIN) jars ## a standby of Apache Kafka under mixed traffic and operations for T (default 1h); fails if memory or stored data keeps growing. F=Soak or F=Year runs one of its two tests, and LOGS=DIR keeps profiles
	TIDEMARK_SOAK_TIME=$(if $(filter file,$(origin T)),1h,$(T)) $(JARS) \
	  $(TEST) -tags kafka,soak -timeout 0 -v -run '^Test$(F)' $(if $(LOGS),-artifacts -outputdir $(LOGS)) ./test/scale/soak/

V ?= 2.1 2.8 3.9
kafka-versions: $(BIN) $(FIRST_RELEASE_BIN) ## TestVersions* against older Kafka (V, default "2.1 2.8 3.9"), with upgrades and a KRaft migration; F narrows the test name
	test/kafka/fetch-kafka .cache/kafka 2.1 2.8 3.9
	TIDEMARK_OLD_BIN=$(abspath $(FIRST_RELEASE_BIN)) TIDEMARK_KAFKA_VERSIONS="$(V)" TIDEMARK_LONG=1 $(JARS) \
	  $(TEST) -tags kafka,versions -p 1 -timeout 90m -run '^TestVersions$(F)' ./test/kafka/... ./test/fixture/cluster

include tools/bench.mk
