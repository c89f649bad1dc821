package status

import (
	"fmt"
	"slices"
	"strings"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
)

// FailoverOrder is what a failover is asked to do.
type FailoverOrder struct {
	// Topics bound it; empty means the whole mirror.
	Topics []string
	// StartID names the start that it ends: the mirror's, or, of an order for topics, theirs
	// (core.TopicStart). Empty: the present one.
	StartID string
	// Consistent promotes at a consistent point even if the topics have no transactions. So does a Plan,
	// which must be that of the point's preview.
	Consistent bool
	Plan       string
	// NoConsistent promotes at the log ends even if the topics have transactions.
	NoConsistent bool
	GroupsAhead  GroupsAhead
	// Cutover is filled in by the failover itself, if it takes topics back to a return's cutover.
	Cutover setback.Cutover
	// Usable, if set, is called when applications can work before the failover is complete.
	Usable func()
}

// StartsOf groups topics by the start that an order for them quotes, in the order of their
// first: all of the mirror's, under its own, where none are named. The partitions of a
// topic may have been begun differently often: the order is for the newest.
func (s Status) StartsOf(topics []string) []FailoverOrder {
	if len(topics) == 0 {
		return []FailoverOrder{{StartID: s.StartID}}
	}
	var orders []FailoverOrder
	for _, topic := range topics {
		newest, most := s.StartID, 0
		for _, p := range s.Partitions {
			if _, begun := core.SplitStart(p.StartID); p.Topic == topic && begun > most {
				newest, most = p.StartID, begun
			}
		}
		at := slices.IndexFunc(orders, func(o FailoverOrder) bool { return o.StartID == newest })
		if at < 0 {
			at, orders = len(orders), append(orders, FailoverOrder{StartID: newest})
		}
		orders[at].Topics = append(orders[at].Topics, topic)
	}
	return orders
}

// SplitBrainAlarm says that the old source of a promoted partition accepted writes after its failover.
type SplitBrainAlarm struct {
	// From and To are the offsets that the source took since, To exclusive.
	From types.Offset `json:"from"`
	To   types.Offset `json:"to"`
	// Epoch is the source's leader epoch now.
	Epoch types.LeaderEpoch `json:"epoch"`
	// FirstAt and LastAt are when a move was seen first and last.
	FirstAt types.Millis `json:"firstAt"`
	LastAt  types.Millis `json:"lastAt"`
	// Producers wrote there after the failover, as far as the source says.
	Producers []AlarmProducer `json:"producers,omitempty"`
}

// Words says an alarm and what to do.
func (a *SplitBrainAlarm) Words() string {
	what := fmt.Sprintf("the old source accepted offsets %d to %d after the failover", a.From, a.To-1)
	switch n := len(a.Producers); {
	case n > 0:
		var ids []string
		for _, p := range a.Producers[:min(n, 5)] {
			ids = append(ids, fmt.Sprintf("%d (epoch %d, last record %s)", p.ID, p.Epoch, UTC(p.LastAt)))
		}
		what += fmt.Sprintf(", from %d producers: %s", n, strings.Join(ids, ", "))
	default:
		what += "; the producers are unknown"
	}
	return what + ". Stop its producers: the two clusters' logs are diverging"
}

// AlarmProducer is a producer that the old source remembers.
type AlarmProducer struct {
	ID     types.ProducerID `json:"id"`
	Epoch  int16            `json:"epoch"`
	LastAt types.Millis     `json:"lastAt"` // of its last record
}

// Add adds findings to the result of an operation, and the messages that they stand for.
func (s *Status) Add(lists ...[]note.Note) {
	notes := slices.Concat(lists...)
	s.Findings, s.Message = append(s.Findings, notes...), append(s.Message, note.Messages(notes)...)
}
