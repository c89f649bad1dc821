package opentxns

import (
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/status"
)

func (s *Service) emit(mirror, kind, message string) {
	s.d.Emit(status.Event{At: s.d.Node.Now(), Mirror: mirror, Kind: kind, Partition: -1, From: types.NoOffset, To: types.NoOffset, Message: message})
}

// reportSplit names the parts of a transaction that may not end in the same way everywhere.
func (s *Service) reportSplit(t *kept, parts adoption.Parts) {
	var states []string
	say := func(format string, partitions []types.TopicPartition) {
		var names []string
		for _, tp := range partitions {
			names = append(names, tp.String())
		}
		if len(names) > 0 {
			states = append(states, fmt.Sprintf(format, phrase.Names(names)))
		}
	}
	say("is being committed in %s", parts.Due)
	say("is or may be committed in %s", parts.Committed)
	say("is aborted in %s", parts.Aborted)
	say("will be aborted in %s unless its producer commits it", parts.Undecided)
	say("also wrote to %s, which no mirror copies and a commit here does not cover", parts.Unmirrored)
	if parts.Pending || parts.Copying {
		states = append(states, "may be committed in partitions that are still mirrored or cannot be examined")
	}
	message := fmt.Sprintf("the transaction of %q (producer %d) %s; restart its job first, and only if it is then committed in some partitions, write the others again with `tidemark mirror transactions replay %s --producer %d`",
		t.TransactionalID, t.ProducerID, strings.Join(states, ", and "), t.made.Mirror, t.ProducerID)
	if message != t.reported {
		t.reported = message
		s.emit(t.made.Mirror, eventlog.MayBeSplit, message)
	}
}

// ReportEndings names the transactions that the promotion of some partitions is about to end: those that it aborts
// although their producers may be unable to repeat them, and the kept ones that it commits.
func (s *Service) ReportEndings(mirror string, c *Chooser, promoted []types.TopicPartition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if producers, partitions := namesAmong(c.notKept, promoted); partitions != "" {
		s.emit(mirror, eventlog.KeptAborted, fmt.Sprintf("the failover aborts or truncates the transactions of %s in %s; "+
			"their producers may be unable to repeat them, and other partitions may have committed parts; "+
			"see `tidemark mirror transactions %s`", producers, partitions, mirror))
	}
	if producers, partitions := namesAmong(c.committed, promoted); partitions != "" {
		s.emit(mirror, eventlog.MayBePartial, fmt.Sprintf("the failover commits the transactions of %s in %s, as the "+
			"source had; they lack any part that was not mirrored or is truncated; `tidemark mirror status %s` shows how "+
			"many records their topics lack", producers, partitions, mirror))
	}
}

// namesAmong lists the producers that some partitions have, and the partitions that have any. Both are empty without one.
func namesAmong(byPartition map[types.TopicPartition][]string, among []types.TopicPartition) (producers, partitions string) {
	var ids, names []string
	for _, tp := range among {
		if len(byPartition[tp]) > 0 {
			ids, names = append(ids, byPartition[tp]...), append(names, tp.String())
		}
	}
	if len(names) == 0 {
		return "", ""
	}
	slices.Sort(ids)
	return phrase.Names(slices.Compact(ids)), phrase.Names(names)
}
