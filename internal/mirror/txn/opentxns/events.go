package opentxns

import (
	"fmt"
	"maps"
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

// ReportAborted names the transactions that the promotion of some partitions is about to abort, although their producers may
// be unable to repeat them.
func (s *Service) ReportAborted(mirror string, c *Chooser, promoted []types.TopicPartition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	producers := map[string]bool{}
	var partitions []string
	for _, tp := range promoted {
		for _, name := range c.notKept[tp] {
			producers[name] = true
		}
		if len(c.notKept[tp]) > 0 {
			partitions = append(partitions, tp.String())
		}
	}
	if len(partitions) == 0 {
		return
	}
	s.emit(mirror, eventlog.KeptAborted, fmt.Sprintf("the failover aborts or truncates the transactions of %s in %s; their producers may be unable to repeat them, and other partitions may have committed parts; see `tidemark mirror transactions %s`",
		phrase.Names(slices.Sorted(maps.Keys(producers))), phrase.Names(partitions), mirror))
}
