# Benchmarks. docs/internals/benchmarks.md has their methods, and the values of F.

# These are filters of test/kafka/bench_*_test.go.
bench.mirror = -bench '$(or $(F),Mirror|ManyPartitions)'
bench.distance = -bench 'Distance$(F)'
bench.history = -bench HistoryDisk
bench.cpu = -bench 'BrokerCPU/$(F)'
bench.return = -bench '^Benchmark($(or $(F),Return|Rehearsal|Padding|ReturnTopics|ReturnGroups|Elections))$$'
bench.guest = -v -bench '^BenchmarkGuest$$/$(F)'
bench.convert = -bench 'Convert$(F)'
bench.truncate = -v -bench Truncation
bench.stay = -v -bench 'Stay$(F)'
bench.screens = -v -bench 'Screens/$(F)'
bench.recovery = -v -run '^TestRecovery(Start|Takeover)?$$/($(or $(F),Busy-5000$$))/$(BUILD)'
KAFKA_BENCHMARKS := $(patsubst bench.%,%,$(filter bench.%,$(.VARIABLES)))
BENCHMARKS := $(sort $(KAFKA_BENCHMARKS) parts guest-scale primary size readiness archive)

.PHONY: bench $(BENCHMARKS:%=bench-%)
bench: bench-$(or $(B),parts) ## the benchmark B; docs/performance.md has the results

OLD ?= $(RELEASE_BIN)
$(KAFKA_BENCHMARKS:%=bench-%): bench-%: $(BIN) $(OLD) mirrormaker
	TIDEMARK_OLD_BIN=$(abspath $(OLD)) TIDEMARK_MIRRORMAKER_LIBS=$(CURDIR)/.cache/mirrormaker $(JARS) \
	  $(TEST) ./test/kafka/ -tags kafka,bench -run '^$$' -benchtime 1x -timeout 3h $(bench.$*)

bench-screens: $(WEB_TOOLS)

bench-parts:
	$(GO) test -run '^$$' -bench '$(or $(F),.)' -benchmem ./internal/... ./test/e2e

bench-size: $(BIN) jars
	$(JARS) $(TEST) -tags kafka,bench -timeout 60m -v -run '^TestSize$$' ./test/production/

bench-guest-scale: $(BIN) jars
	$(JARS) $(TEST) -tags kafka,bench -timeout 60m -v -run '^$$' -bench 'GuestScale/$(F)' -benchtime 1x ./test/kafka/

bench-primary: $(BIN) jars
	$(JARS) $(TEST) -tags kafka,bench -timeout 60m -v -run '^$$' -bench 'Primary/$(F)' -benchtime 1x ./test/scale/primary/

bench-readiness:
	$(TEST) -timeout 30m -run '^$$' -bench . -benchtime 10x ./test/readiness/

bench-archive: $(BIN)
	$(TEST) -tags s3,bench -p 1 -timeout 30m -run '^$$' -bench '$(or $(F),.)' -benchtime 1x ./test/archive/ ./internal/storage/archive/
