// Package setback decides how far a failover sets consumer groups back (R38). An application writes its output before
// it commits, so an offset counts only once all that the source had when the offset was read has been copied.
package setback

import (
	"tidemark/internal/core/types"
)

// Times say how far a partition has been copied.
type Times struct {
	// Copied is when the source had nothing more, as in restorepoint.Times, or 0 if that is unknown.
	Copied types.Millis `json:"copied,omitempty"`
}

// Progress is what one node knows about all partitions of a mirror, on its own clock. It is never modified.
type Progress struct {
	// ReadAt is when a new offset was last read from the source.
	ReadAt types.Millis `json:"readAt,omitempty"`
	// Behind has the partitions that trail the offsets or the others by more than a fetch, by topic and number.
	Behind map[string]map[int32]Times `json:"behind,omitempty"`
	// Copied is the time of all others.
	Copied types.Millis `json:"copied,omitempty"`
	// NoTail has the topics that have failed over earlier, and when the source last had nothing that they lack.
	NoTail map[string]types.Millis `json:"noTail,omitempty"`
}

// Report is what its leader knows about a partition.
type Report struct {
	// Copied is not positive if it is unknown.
	Copied types.Millis `json:"c"`
	// Truncated is set if Copied refers to a consistent point below the log end, so that no earlier progress holds.
	Truncated bool `json:"t,omitempty"`
}

// Survey is the present state of the partitions.
type Survey struct {
	ReadAt     types.Millis
	Partitions []types.TopicPartition
	// Reports lacks the partitions whose leaders have not responded.
	Reports map[types.TopicPartition]Report
	// FetchDelay is the greatest age of Copied in a partition that is caught up.
	FetchDelay types.Millis
}

// Confirm takes an end offset that the source had after a time, for a log that ends at logEnd.
func (s Survey) Confirm(tp types.TopicPartition, logEnd, sourceEnd types.Offset, at types.Millis) {
	r := s.Reports[tp]
	// A source that has less than an idle copy may have replaced records, which only a fetch would show.
	if sourceEnd == logEnd || sourceEnd < logEnd && at <= r.Copied+s.FetchDelay {
		r.Copied = max(r.Copied, at)
		s.Reports[tp] = r
	}
}

// Advance combines a survey with earlier results, which stand in for what restarted and silent leaders knew.
func Advance(s Survey, earlier ...Progress) Progress {
	next := Progress{ReadAt: s.LastRead(earlier...)}
	newest, times := next.ReadAt, make([]types.Millis, len(s.Partitions))
	for i, tp := range s.Partitions {
		times[i] = s.copied(tp, earlier)
		newest = max(newest, times[i])
	}
	for i, tp := range s.Partitions {
		if copied := times[i]; copied == 0 || copied+s.FetchDelay < newest {
			next.addBehind(tp, Times{copied})
		} else if next.Copied == 0 || copied < next.Copied {
			next.Copied = copied
		}
	}
	return next
}

// LastRead returns when a new offset was last read, or 0.
func (s Survey) LastRead(earlier ...Progress) types.Millis {
	at := s.ReadAt
	for _, p := range earlier {
		at = max(at, p.ReadAt)
	}
	return at
}

// copied returns the time up to which a partition is complete, or 0.
func (s Survey) copied(tp types.TopicPartition, earlier []Progress) types.Millis {
	r := s.Reports[tp]
	at := max(r.Copied, 0)
	if r.Truncated {
		return at
	}
	for _, p := range earlier {
		if before, isBehind := p.Behind[tp.Topic][tp.Partition]; isBehind {
			at = max(at, before.Copied)
		} else {
			at = max(at, p.Copied)
		}
	}
	return at
}

func (p *Progress) addBehind(tp types.TopicPartition, t Times) {
	if p.Behind == nil {
		p.Behind = map[string]map[int32]Times{}
	}
	if p.Behind[tp.Topic] == nil {
		p.Behind[tp.Topic] = map[int32]Times{}
	}
	p.Behind[tp.Topic][tp.Partition] = t
}

// Shift moves a time to another clock. An unknown one stays unknown.
func Shift(at, by types.Millis) types.Millis {
	if at <= 0 {
		return 0
	}
	return max(at+by, 0)
}

// Shifted returns the progress on another clock.
func (p Progress) Shifted(by types.Millis) Progress {
	out := Progress{ReadAt: Shift(p.ReadAt, by), Copied: Shift(p.Copied, by)}
	if len(p.NoTail) > 0 {
		out.NoTail = make(map[string]types.Millis, len(p.NoTail))
	}
	for topic, at := range p.NoTail {
		out.NoTail[topic] = Shift(at, by)
	}
	for topic, partitions := range p.Behind {
		for n, t := range partitions {
			tp := types.TopicPartition{Topic: topic, Partition: n}
			out.addBehind(tp, Times{Copied: Shift(t.Copied, by)})
		}
	}
	return out
}
