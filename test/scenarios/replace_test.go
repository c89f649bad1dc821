//go:build kafka

package scenarios

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tidemark/test/scenarios/judge"
)

// The names under which an operator accepts a harmful difference.
const (
	olderRecords  = "older-records"
	erasedRecords = "erased-records"
	unreadRecords = "unread-records"
	newReaders    = "new-readers"
	unrehearsed   = "unrehearsed"

	splitApplication = "split-application"
)

// difference is what a preview says will change at Kafka.
type difference struct {
	Changes []struct{ Topic, Harm, Text string }
}

// acceptHarms returns the flags that accept a preview's harms. Each must be one that the scenario can cause.
func (r *run) acceptHarms(d difference, possible func(harm, topic string) bool) (flags []string) {
	for _, c := range d.Changes {
		flag := "--accept=" + c.Harm + ":" + c.Topic
		if c.Harm == "" || slices.Contains(flags, flag) {
			continue
		}
		if !possible(c.Harm, c.Topic) {
			r.t.Fatalf("the preview blocks for a harm that cannot occur: %+v", c)
		}
		flags = append(flags, flag)
		r.cover("announced: " + c.Harm)
	}
	return flags
}

// mayTrim reports whether retention or DeleteRecords may remove any of a topic's records by a time.
func mayTrim(t *judge.Topic, by time.Time) bool {
	if t == nil {
		return false
	}
	t = t.Clone()
	for n := range t.Partitions {
		if t.MayHaveTrimmed(int32(n), by) {
			return true
		}
	}
	return false
}

// starts returns the log starts of a topic, or nil if the cluster does not have it.
func (r *run) starts(s *site, topic string) (starts []int64) {
	r.await("the log starts of "+topic, func() error {
		partitions, err := s.client.Partitions(r.ctx, topic)
		starts = make([]int64, partitions)
		for n := 0; n < partitions && err == nil; n++ {
			starts[n], err = s.client.Start(r.ctx, topic, int32(n))
		}
		if partitions == 0 && errors.Is(err, kerr.UnknownTopicOrPartition) {
			starts, err = nil, nil
		}
		return err
	})
	return starts
}

func (m *restoring) replace() {
	damaged, args := m.source.ledger[m.topic], []string{"--topic", m.topic, "--to-source", "--replace", m.topic}
	args = append(args, m.renumberFlags("replace", m.topic)...)
	m.source.closeProducers()
	var result struct{ Unfinished []string }
	present := m.starts(m.source, m.topic)
	waived := m.waivesRehearsal()
	if waived {
		args = append(args, "--accept="+unrehearsed+":"+m.topic)
	}
	first := m.tryRestore(&result, args...)
	if first.code != 0 && waived {
		m.abort(damaged)
		return
	}
	if first.code != 0 {
		err := m.tryRestore(&result, append(args, m.acceptBlock(args, first)...)...).err()
		if err != nil && m.policy != "" {
			m.abort(damaged)
			return
		}
		m.must(err)
	} else if damaged == m.original { // the operator has accepted no loss of the older records that Kafka still had
		for n := range m.lacking {
			m.lacking[n] = min(m.lacking[n], present[n])
		}
	}
	restored, successor := m.checkRestored(m.source, "")
	m.source.ledger[m.topic] = restored
	if damaged != nil {
		successor.Grow(maxPartitions)
		m.checkSaved(m.topic, damaged, successor)
	}
	m.awaitReady() // before the earlier settings can remove anything
	if slices.Contains(result.Unfinished, m.topic) && !m.finish() {
		restored.Announced["retention.bytes"] = "-1"
		m.confirmStandby()
		m.blocked = true // the later steps assume the earlier settings
		return
	}
	m.awaitSettings(m.source, m.topic, (&judge.Topic{Settings: maps.Clone(m.before.Settings)}).CheckSettings)
	m.confirmStandby()
	m.cover("restore: replace")
}

// acceptBlock requires that a failed restore was blocked by its preview, before it changed Kafka. It returns
// the flags with which an operator insists.
func (m *restoring) acceptBlock(args []string, failed output) []string {
	m.check(m.source, m.source.ledger, fmt.Sprintf("after a restore that failed with %v", failed.err()))
	var plan struct{ Difference difference }
	preview := m.tryRestore(&plan, append(args, "--dry-run")...)
	flags := m.acceptHarms(plan.Difference, func(harm, _ string) bool {
		deleted := m.source.ledger[m.topic] != m.original // with the producers by which its application's output is found
		return harm == olderRecords && m.trims() || harm == splitApplication && deleted
	})
	if m.policy != "" {
		flags = append(flags, "--accept="+unrehearsed+":"+m.topic)
		m.cover("announced: a policy blocks a replacement")
	}
	if preview.code == 0 || len(flags) == 0 {
		m.t.Fatalf("the restore fails, although its preview names no harm: %v", failed.err())
	}
	return flags
}

// abort ends a restore that a policy has stopped. Kafka must then be as it was before, and the scenario ends.
// Only a recreated topic, which the standby does not copy, may stay deleted. The abort must then say so.
func (m *restoring) abort(damaged *judge.Topic) {
	var status struct {
		HaltCode   string
		Incomplete []string
	}
	m.mirror(&status, "restore", "--to-source", "--status")
	if status.HaltCode != "" {
		aborted := m.mirror(nil, "restore", "--to-source", "--abort", "--yes")
		m.mirror(&status, "restore", "--to-source", "--status")
		announced := aborted.code == 1 && slices.Equal(status.Incomplete, []string{m.topic})
		if announced && damaged != nil && damaged != m.original {
			m.checkSaved(m.topic, damaged, judge.NewTopic(maxPartitions, nil))
			delete(m.source.ledger, m.topic)
			damaged = nil
		} else {
			m.must(aborted.err())
		}
		m.cover("restore: aborted")
	}
	if damaged != nil {
		damaged.Returned(time.Now())
		m.awaitLeaders(m.source, m.topic, len(damaged.Partitions))
	}
	m.check(m.source, m.source.ledger, "after an aborted restore")
	m.blocked = true
}

// finish puts retention and compaction back. That may delete unread records only if the earlier settings could.
// It returns false if the size limit must wait for Kafka's cleaner.
func (m *restoring) finish() (complete bool) {
	args := []string{"--to-source", "--finish", "--admin-config", m.properties(m.name(operatorUser))}
	// Kafka reports its default retention.ms when it validates a new topic, which the name policy prevents.
	// The preview must then assume that every record expires.
	unknownRetention := m.policy == namePolicy && m.before.Number("retention.ms") == originalRetention.Milliseconds()
	if unknownRetention || mayTrim(m.before, time.Now().Add(waitLimit)) {
		args = append(args, "--accept", unreadRecords+":"+m.topic)
	}
	var result struct{ Unfinished []string }
	m.must(m.mirror(&result, "restore", append(args, "--yes")...).err())
	complete = !slices.Contains(result.Unfinished, m.topic)
	if !complete && (!m.before.HasPolicy("compact") || m.before.Number("retention.bytes") < 0) {
		m.t.Fatalf("--finish leaves %s unfinished, although no fillers count against a size limit", m.topic)
	}
	return complete
}
