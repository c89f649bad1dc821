# Released target names that now select a suite or a part of one.
alias.race-ci := race
alias.kafka-archive := kafka F=^TestArchiveOutlives
alias.kafka-restore := kafka 'F=^TestRestore\b'
alias.kafka-return := kafka F=^TestReturn
alias.large-return := kafka F=^TestLargeReturn
alias.exactly-once := kafka F=^TestExactlyOnceMatrix
alias.migration := kafka F=^TestMigration
alias.share-groups := kafka F=^TestShareGroupsAgainstKafka
alias.share-mirror := kafka 'F=^TestShareGroup(sAreCarried|Failover|Outages)'
alias.suites := kafka F=^TestClientSuites
alias.flink-short := flink ENGINES=flink 'F=^TestCrashAndReturn\b'
alias.busy-metadata := large F=BusyPartitions
alias.large-failover := large F=ConsistentFailover
alias.large-cluster := large F=NodeLoss 'ARGS=$(or $(ARGS),-topics 2000 -groups 5000 -replicas 2)'

ALIASES := $(patsubst alias.%,%,$(filter alias.%,$(.VARIABLES)))
.PHONY: $(ALIASES)
$(ALIASES):
	$(MAKE) $(alias.$@)
