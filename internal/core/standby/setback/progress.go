// Package setback decides how far a failover sets consumer groups back (R38). An application writes its output before
// it commits, so an offset counts only once all that the source had when the offset was read has been copied.
package setback

import (
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
)

// Times say how far a partition has been copied. They are 0 if that is unknown.
type Times struct {
	// Copied is when the source had nothing more, as in restorepoint.Times.
	Copied types.Millis `json:"copied,omitempty"`
	// Trusted is later if nothing is known to be missing, because a fetch confirms that only after its wait.
	// Offsets that were read until then count.
	Trusted types.Millis `json:"trusted,omitempty"`
}

// Progress is what one node knows about all partitions of a mirror, on its own clock. It is never modified.
type Progress struct {
	// ReadAt is when a new offset was last read from the source.
	ReadAt types.Millis `json:"readAt,omitempty"`
	// Behind has the partitions that trail the offsets or the other partitions, by topic and number.
	Behind map[string]map[int32]Times `json:"behind,omitempty"`
	// Copied is the time of all others.
	Copied types.Millis `json:"copied,omitempty"`
}

// Report is what its leader knows about a partition.
type Report struct {
	// Copied is not positive if it is unknown.
	Copied types.Millis `json:"c"`
	// Fetched is set if this leader has heard from the source since it started.
	Fetched bool `json:"f,omitempty"`
	// Lags is set if the source has reported records that the log lacks.
	Lags bool `json:"l,omitempty"`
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
	// Interval is the time between two surveys, by which an earlier Progress can be out of date.
	Interval types.Millis
}

// Advance combines a survey with earlier results, which stand in for what restarted and silent leaders knew.
func Advance(s Survey, earlier ...Progress) Progress {
	next := Progress{ReadAt: s.ReadAt}
	for _, p := range earlier {
		next.ReadAt = max(next.ReadAt, p.ReadAt)
	}
	newest, times := next.ReadAt, make([]Times, len(s.Partitions))
	for i, tp := range s.Partitions {
		times[i] = s.timesOf(tp, earlier, next.ReadAt)
		newest = max(newest, times[i].Copied)
	}
	for i, tp := range s.Partitions {
		t := times[i]
		if t.Copied == 0 || t.Trusted < newest {
			next.addBehind(tp, t)
		} else if next.Copied == 0 || t.Copied < next.Copied {
			next.Copied = t.Copied
		}
	}
	return next
}

func (s Survey) timesOf(tp types.TopicPartition, earlier []Progress, readAt types.Millis) Times {
	r := s.Reports[tp]
	t := Times{Copied: max(r.Copied, 0)}
	if r.Truncated && t.Copied > 0 {
		return Times{Copied: t.Copied, Trusted: t.Copied}
	}
	for _, p := range earlier {
		before, isBehind := p.Behind[tp.Topic][tp.Partition]
		if !isBehind && p.Copied > 0 {
			before = Times{Copied: p.Copied, Trusted: p.Copied + s.FetchDelay + s.Interval}
		}
		t = Times{Copied: max(t.Copied, before.Copied), Trusted: max(t.Trusted, before.Trusted)}
	}
	switch {
	case t.Copied == 0:
	case r.Truncated: // a restarted leader cannot date the point, so groups go back as far as they may
		t.Copied = max(min(t.Copied, readAt-restorepoint.MaxRewind), 0)
		t.Trusted = t.Copied
	case !r.Fetched:
		t.Trusted = max(t.Trusted, t.Copied)
	case r.Lags:
		t.Trusted = t.Copied
	default:
		t.Trusted = t.Copied + s.FetchDelay
	}
	return t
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
	for topic, partitions := range p.Behind {
		for n, t := range partitions {
			tp := types.TopicPartition{Topic: topic, Partition: n}
			out.addBehind(tp, Times{Copied: Shift(t.Copied, by), Trusted: Shift(t.Trusted, by)})
		}
	}
	return out
}
