//go:build kafka

package scenarios

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"tidemark/test/fixture/cluster"
	"tidemark/test/scenarios/twin"
)

// features are what a complete run must exercise. A step counts one when it has happened.
var features = []string{
	"setting: cleanup.policy=delete", "setting: cleanup.policy=compact", "setting: cleanup.policy=compact,delete", "setting: cleanup.policy=",
	"setting: policy changed", "setting: tight retention.ms", "setting: tight retention.bytes", "setting: short delete.retention.ms",
	"setting: CreateTime", "setting: LogAppendTime", "setting: quota", "setting: allow ACL", "setting: deny ACL",
	"setting: create policy", "setting: alter policy",

	"standby: excluded settings", "standby: shorter retention", "standby: longer retention", "standby: start position", "standby: three nodes",

	"records: Java", "records: franz-go", "records: tombstones", "records: without keys", "records: old timestamps", "records: large batch", "records: many updates",
	"transaction: committed", "transaction: aborted", "transaction: open at a failover", transactionWithOffsets,
	"transaction: Java", "transaction: franz-go", "transaction: protocol version 1", protocolVersion2,

	"event: standby stopped", "event: standby killed", "event: source unreachable", "event: mirror paused", "event: lag",
	"event: topic deleted", "event: topic recreated", "event: source came back empty", "event: unmirrored tail",
	"event: DeleteRecords", "event: partition added", "event: compaction ran", "event: retention removed records",
	"event: node away", "event: Kafka restarted",

	"restore: copy on the standby", "restore: new topic at Kafka", "restore: replace", "restore: offsets",
	"restore: ACLs", "restore: time inside an outage", "restore: aborted", restoreFromArchive,

	shareFailover, shareRestore, shareReturn,
	renumberedReturn, renumberedResumed, renumberedRestore, renumberedExact,

	"operator: only printed commands", deliveredTail,

	"failover: plain", "failover: consistent", "failover: switchover",
	"return: continue", "return: create", "return: append", "return: rebuild", "return: to a new cluster",
	"return: copy first", "return: aborted and repeated", "return: through coordinators",
	returnedWithGuest, guestAfterAbort, clientAfterAbort, "return: truncate", "return: rewrite",

	"combination: tombstone expired during an outage", "combination: abort marker expired during an outage",
	"combination: consistent failover after markers expired", "combination: return of compacted offsets under a size limit",
	"combination: return of an aborted transaction under a quota", "combination: empty cleanup.policy recreated by a return",
}

const (
	protocolVersion2       = "transaction: protocol version 2"
	transactionWithOffsets = "transaction: with offsets"
	// endedBlocked counts the scenarios that end early because Tidemark rejected an operation, or named a
	// partition that would differ, beforehand.
	endedBlocked = "ended: blocked beforehand"
	endedRight   = "ended: right"
	endedKnown   = "ended: known failure"
	endedFailed  = "ended: FAILED"
)

// notInV39 are the features that Kafka 3.9 does not have.
var notInV39 = []string{protocolVersion2, shareFailover, shareRestore, shareReturn}

// coverage counts the scenarios that exercised each feature.
type coverage struct {
	suite
	mu        sync.Mutex
	scenarios int
	counts    map[string]int
}

func (c *coverage) add(covered map[string]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scenarios++
	for feature := range covered {
		c.counts[feature]++
	}
}

func (c *coverage) report(t *testing.T, v cluster.Version, complete bool) {
	var text strings.Builder
	for _, feature := range slices.Concat(c.features, []string{endedRight, endedBlocked, endedFailed}) {
		c.counts[feature] += 0
	}
	for _, e := range twin.Exemptions {
		if c.hasTwin {
			c.counts[exempted+string(e)] += 0
		}
	}
	for _, feature := range slices.Sorted(maps.Keys(c.counts)) {
		if !strings.HasPrefix(feature, apiServed) {
			fmt.Fprintf(&text, "\n%5d  %s", c.counts[feature], feature)
		}
	}
	t.Logf("%d scenarios on Kafka %s:%s", c.scenarios, v, &text)
	if blocked := c.counts[endedBlocked]; blocked > c.mostBlocked() {
		t.Errorf("%d of %d scenarios ended in a blocked operation, want at most %d", blocked, c.scenarios, c.mostBlocked())
	}
	if !complete {
		return
	}
	for _, feature := range c.features {
		if c.counts[feature] == 0 && (v > cluster.V39 || !slices.Contains(notInV39, feature)) {
			t.Errorf("no scenario covered %q", feature)
		}
	}
	for feature := range c.counts {
		api, isServed := strings.CutPrefix(feature, apiServed)
		if isServed && !c.isPartial && v > cluster.V39 && c.counts[apiUsed+api] == 0 {
			t.Errorf("Tidemark serves %s, and no scenario has sent it: generate it, or add it to notGenerated", api)
		}
	}
}

// mostBlocked rounds down for fixed seeds, which are chosen to end right, and up for others.
func (c *coverage) mostBlocked() int {
	if os.Getenv("TIDEMARK_SCENARIO_SEEDS")+os.Getenv("TIDEMARK_SCENARIO_COUNT") == "" {
		return c.scenarios / c.blockedOneIn
	}
	return (c.scenarios + c.blockedOneIn - 1) / c.blockedOneIn
}

// exempted is the prefix of the coverage of the twin's exemptions.
const exempted = "exemption: "

func (r *run) coverExemptions() {
	if r.twin == nil {
		return
	}
	for _, e := range slices.Concat(r.avoided, r.twin.allowed.Used()) {
		r.cover(exempted + string(e))
	}
}
