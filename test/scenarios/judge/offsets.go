package judge

import (
	"fmt"
	"slices"
)

// NoOffset is the position of a group that has not committed.
const NoOffset = -1

// commit is one offset commit.
type commit struct {
	offset  int64
	txn     int
	outcome Outcome
	// confirmed is set once the standby has reported a complete copy after the commit took effect.
	confirmed bool
	// uncertain is set if the commit may have been lost in a failover.
	uncertain bool
	// raisable is set if a return may have raised the offset to the log start.
	raisable bool
}

// Commit adds an acknowledged offset commit, which is pending if txn is not 0.
func (p *Partition) Commit(group string, offset int64, txn int) {
	c := commit{offset: offset, txn: txn}
	if txn != 0 {
		c.outcome, p.transactionalInput = Open, true
	}
	p.commits[group] = append(p.commits[group], c)
}

// ForgetOffsets stops checking the partition's group offsets.
func (p *Partition) ForgetOffsets() {
	clear(p.commits)
	p.offsetsUnknown = true
}

func (p *Partition) decideCommits(txn int, outcome Outcome) {
	for _, commits := range p.commits {
		for i := range commits {
			if commits[i].txn == txn {
				commits[i].outcome = outcome
			}
		}
	}
}

// acceptable lists the positions that a group may have, newest first.
func acceptable(commits []commit) (offsets []int64) {
	for _, c := range slices.Backward(commits) {
		if c.outcome != Committed {
			continue
		}
		if offsets = append(offsets, c.offset); !c.uncertain {
			return offsets
		}
	}
	return append(offsets, NoOffset)
}

// CheckOffset compares a group's position. Where several are acceptable, only the one seen is from then on.
func (p *Partition) CheckOffset(group string, got int64) error {
	want := acceptable(p.commits[group])
	if p.offsetsUnknown && slices.Contains(want, NoOffset) {
		return nil
	}
	if p.wasRaised(group, got) {
		p.commits[group] = []commit{{offset: got}}
		return nil
	}
	if !slices.Contains(want, got) {
		return fmt.Errorf("group %s is at offset %d, want one of %v", group, got, want)
	}
	if len(want) > 1 {
		p.commits[group] = []commit{{offset: got}}
	}
	return nil
}

// MayRaiseOffsets lets the groups that are below the log start move up to it, which skips no record.
func (t *Topic) MayRaiseOffsets() {
	for _, p := range t.Partitions {
		for _, commits := range p.commits {
			for i := range commits {
				commits[i].raisable = true
			}
		}
	}
}

func (p *Partition) wasRaised(group string, got int64) bool {
	for _, c := range slices.Backward(p.commits[group]) {
		if c.outcome == Committed {
			return c.raisable && c.offset < got && got <= p.start
		}
	}
	return false
}

// KeepOffsets adopts the offsets in old, a topic that a rebuild has deleted, of the groups that have none
// in t. A group that had read beyond the failover continues at the failover.
func (t *Topic) KeepOffsets(old *Topic) {
	for n, p := range t.Partitions[:min(len(t.Partitions), len(old.Partitions))] {
		for group := range old.Partitions[n].commits {
			if was := old.Partitions[n].Offset(group); was != NoOffset && p.Offset(group) == NoOffset {
				p.commits[group] = []commit{{offset: min(was, p.promoted)}}
			}
		}
	}
}

// InheritOffsets adopts the offsets in old of the groups that have none in t. A return leaves those alone.
func (t *Topic) InheritOffsets(old *Topic) {
	for n, p := range t.Partitions[:min(len(t.Partitions), len(old.Partitions))] {
		for group, commits := range old.Partitions[n].commits {
			if acceptable(p.commits[group])[0] == NoOffset {
				p.commits[group] = slices.Clone(commits)
			}
		}
		p.transactionalInput = p.transactionalInput || old.Partitions[n].transactionalInput
	}
}

// InheritReaders notes that transactional groups have read an earlier topic of this name. Committed
// offsets go by name, so the standby defers the new topic's deletions too.
func (t *Topic) InheritReaders(old *Topic) {
	for n, p := range t.Partitions[:min(len(t.Partitions), len(old.Partitions))] {
		p.transactionalInput = old.Partitions[n].transactionalInput
	}
}
