//go:build kafka

package scenarios

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// The parts of the CLI's JSON output that the scenarios read.
type (
	note struct{ Area, Level, Kind, Detail, Fix string }

	verdict struct {
		State string
		AsOf  int64
		Notes []note
	}

	checkResult struct {
		Ready   bool
		Verdict verdict
		Items   []note
	}

	mirrorStatus struct {
		State, Reason string
		Verdict       verdict
		Partitions    []partitionStatus
	}

	partitionStatus struct {
		Topic, State, Reason string
		Partition            int32
		End                  int64
		Loss                 struct {
			Unchecked, Known bool
			Ms               int64
		}
		Promotion struct{ At int64 }
	}
)

// awaitReady waits until `mirror check` passes and calls the copy complete, on evidence that is
// newer than the last write. From then on, everything in the ledger must survive a failover.
func (r *run) awaitReady() (check checkResult) {
	r.t.Helper()
	since := time.Now().UnixMilli()
	r.poll("mirror check passes", func() error {
		check = checkResult{}
		err := r.get("/check", &check)
		if err == nil && check.Ready && check.Verdict.State == "complete" && check.Verdict.AsOf > since {
			return nil
		}
		r.acceptGaps()
		for topic := range r.refetchable {
			if slices.ContainsFunc(check.Items, func(n note) bool { return n.Kind == "missing" && strings.Contains(n.Detail, topic) }) {
				r.coverIf(r.mirror(nil, "refetch", "--topic", topic).code == 0, "announced: older records at Kafka")
			}
		}
		if slices.ContainsFunc(check.Items, func(n note) bool { return n.Kind == "held" }) {
			// The ACLs and quotas that must remain are compared afterwards.
			r.coverIf(r.mirror(nil, "accept-removals", "--yes").code == 0, "announced: removals held")
		}
		failed := slices.DeleteFunc(check.Items, func(n note) bool { return n.Level != "fail" })
		return cmp.Or(err, errorUnless(len(failed) == 0, "%+v", failed), fmt.Errorf("%+v", check.Verdict))
	})
	r.kept.Confirm(time.Now())
	r.source.ledger.Confirm(time.Now())
	return check
}

// acceptGaps applies the manual's remedy where the source has deleted or compacted records that were not yet copied.
func (r *run) acceptGaps() {
	var status mirrorStatus
	if r.get("", &status) != nil {
		return // the caller polls
	}
	for _, p := range status.Partitions {
		if strings.Contains(p.Reason, "--compacted --topic "+p.Topic) && slices.Contains(r.excluded, "cleanup.policy") {
			r.coverIf(r.mirror(nil, "refetch", "--compacted", "--topic", p.Topic).code == 0, "announced: a repair needs consent")
		}
		if !strings.Contains(p.Reason, "SOURCE_GAP") {
			continue
		}
		if t := r.source.ledger[p.Topic]; t == nil || !t.MayHaveTrimmed(p.Partition, time.Now()) {
			r.t.Fatalf("%s-%d reports a gap, but the source has deleted nothing: %s", p.Topic, p.Partition, p.Reason)
		}
		r.coverIf(r.mirror(nil, "accept-gap", "--topic", p.Topic, "--yes").code == 0, "announced: gap at the source")
	}
}

// confirmStandby requires a standby that passes its check and is right.
func (r *run) confirmStandby() checkResult {
	check := r.awaitReady()
	r.check(r.tidemark, r.standbyLedger(), "although check passes and the verdict is complete")
	var printed checkResult
	result := r.mirror(&printed, "check")
	if slices.ContainsFunc(printed.Items, func(n note) bool { return n.Kind == "held" && n.Area != "groups" }) {
		return r.confirmStandby() // another scenario has just removed its quotas or ACLs from the shared Kafka
	}
	r.must(result.err())
	r.recordDecisions()
	r.poll("the standby has Kafka's ACLs and quotas", func() error { return r.compareAccess(r.tidemark) })
	return check
}
