package monitor

import (
	"fmt"
	"strings"
	"sync"

	"tidemark/internal/core/control"
)

// outagePolls is how many polls a changed outage must last before it is reported, so that
// an ordinary leader change produces no event.
const outagePolls = 3

// Outages monitors the cluster's leaderless partitions.
type Outages struct {
	reported string
	polls    int // consecutive polls that differed from reported
}

// Poll takes the partitions that are leaderless now.
func (o *Outages) Poll(list []control.Outage) []Event {
	summary := ""
	if len(list) > 0 {
		summary = control.SummarizeOutages(list)
	}
	if summary == o.reported {
		o.polls = 0
		return nil
	}
	if o.polls++; summary != "" && o.polls < outagePolls {
		return nil
	}
	o.reported, o.polls = summary, 0
	if summary == "" {
		return []Event{{PartitionsOnline, "every partition has a leader again", false}}
	}
	return []Event{{PartitionsOffline, summary, true}}
}

// namesMax bounds the partitions that one event names; the process log has all of them.
const namesMax = 10

// Elections collects the elections that may have lost records. The zero value is ready.
type Elections struct {
	mu                 sync.Mutex
	recovered, unclean partitionSet
}

type partitionSet struct {
	count int
	names []string
}

func (s *partitionSet) add(name string) {
	if s.count++; s.count <= namesMax {
		s.names = append(s.names, name)
	}
}

func (s partitionSet) String() string { return s.list("partitions") }

func (s partitionSet) list(noun string) string {
	text := strings.Join(s.names, ", ")
	if s.count > namesMax {
		text += fmt.Sprintf(" and %d more %s", s.count-namesMax, noun)
	}
	return text
}

// Add records an election. Any goroutine may call it.
func (e *Elections) Add(kind control.ElectionKind, partition string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch kind {
	case control.ElectedRecovered:
		e.recovered.add(partition)
	case control.ElectedUnclean:
		e.unclean.add(partition)
	}
}

// Poll summarizes the elections since the previous poll.
func (e *Elections) Poll() (events []Event) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.recovered.count > 0 {
		events = append(events, Event{LeaderRecovered, fmt.Sprintf(
			"elected the best log of %s after all in-sync replicas crashed; records are lost only if every one of those replicas lost them, as in a power failure", e.recovered), true})
	}
	if e.unclean.count > 0 {
		events = append(events, Event{UncleanElection, fmt.Sprintf(
			"unclean election of %s: committed records may be missing; a returning replica saves what it truncates (`tidemark vault list`)", e.unclean), true})
	}
	e.recovered, e.unclean = partitionSet{}, partitionSet{}
	return events
}
