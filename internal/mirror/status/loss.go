package status

import (
	"fmt"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
)

// Loss says what one partition lacks of its source if it is failed over now, or
// lacked when it was. It holds for what was seen of the source: what the source
// took after SeenAt can't be known here, and Ms bounds when that was.
type Loss struct {
	// SrcEnd and SrcEpoch are the source's end and leader epoch as last seen, at SeenAt; -1 where never.
	SrcEnd   types.Offset      `json:"srcEnd"`
	SrcEpoch types.LeaderEpoch `json:"srcEpoch"`
	SeenAt   types.Millis      `json:"seenAt"`
	// Records is at most how many records below SrcEnd are not here: offsets, of
	// which compaction and transaction markers take some. Which they were can't be known here.
	Records int64 `json:"records"`
	// Ms is how long before the failover, or before now, the oldest write that may
	// be missing was made: everything that the source had taken earlier is here.
	// It is UnknownMs if the source was never seen without the oldest missing record.
	Ms int64 `json:"ms"`
	// Known is false where nothing was fetched since the mirror adopted the source's
	// history: then Records and Ms say nothing.
	Known bool `json:"known"`
	// MadeAgain: the source's topic was deleted and made again. What was written to the new
	// one isn't here and isn't counted; Known is false.
	MadeAgain bool `json:"madeAgain,omitempty"`
	// BelowStart is the part of Records that lies below the log start; Ms does not bound
	// its age. Omitted offsets were left out by choice and are not part of Records.
	BelowStart int64 `json:"belowStart,omitempty"`
	Omitted    int64 `json:"omitted,omitempty"`
	// SourceDeleted is set if the source has deleted the topic.
	SourceDeleted bool `json:"sourceDeleted,omitempty"`
	// Unchecked is set if the log has copied compaction gaps and has not been compared with the
	// source since. It may hold deleted keys and aborted records.
	Unchecked bool `json:"unchecked,omitempty"`
	// Damaged counts the offsets that the leader's disk has destroyed. They are not part of Records, and can have any age.
	Damaged int64 `json:"damaged,omitempty"`
}

// UnknownMs is the age of a loss that can reach back any time.
const UnknownMs = -1

// LossSum is the loss of all partitions of a mirror.
type LossSum struct {
	Records int64 `json:"records"`
	Ms      int64 `json:"ms"` // of the worst partition; UnknownMs if that of any is unknown
	// Behind and Unknown count the partitions that lack something, and those of which nothing is known.
	Behind  int `json:"behind"`
	Unknown int `json:"unknown"`
	// Stale counts the other partitions whose end at the source has not been read just now.
	Stale int `json:"stale,omitempty"`
	// MadeAgain of those unknown are of topics that the source has made again.
	MadeAgain int `json:"madeAgain,omitempty"`
	// SeenAt is when the source was last seen, of the partition for which that is longest ago; -1: never.
	SeenAt types.Millis `json:"seenAt"`
	// BelowStart and Omitted add up the partitions'; SourceDeleted counts partitions.
	BelowStart    int64 `json:"belowStart,omitempty"`
	Omitted       int64 `json:"omitted,omitempty"`
	SourceDeleted int   `json:"sourceDeleted,omitempty"`
	// Unchecked counts the partitions that may hold deleted keys and aborted records.
	Unchecked int `json:"unchecked,omitempty"`
	// Damaged adds up the partitions'.
	Damaged int64 `json:"damaged,omitempty"`
	// Statement says it in words.
	Statement string `json:"statement"`
}

// LossNow is what a failover at this moment would lose. completeAt is the partition's recovery point, or -1.
func LossNow(p *PartitionStatus, copied bool, seenAt, completeAt, now types.Millis) *Loss {
	l := &Loss{SrcEnd: p.SrcEnd, SrcEpoch: p.SrcEpoch, SeenAt: seenAt, Known: (copied || p.SrcEnd == 0) && p.SrcEnd >= 0 && p.End >= 0 && seenAt >= 0}
	if l.Known {
		l.Records = max(int64(p.SrcEnd-p.End), 0)
		l.Ms = max(int64(now-completeAt), 0)
		if completeAt < 0 {
			l.Ms = UnknownMs
		}
	}
	return l
}

// LossOf is what a promotion lacked.
func LossOf(made *meta.PromotionRecord) *Loss {
	l := &Loss{
		SrcEnd: made.SourceEnd, SrcEpoch: made.SourceEpoch, SeenAt: made.SourceSeenAt,
		Known: (!made.NeverFetched || made.SourceEnd == 0) && made.SourceEnd >= 0 && made.SourceSeenAt >= 0,
	}
	if l.Known {
		l.SrcEnd = max(made.SourceEnd, made.EndBefore) // after a restart, the stored end can be older than the log
		l.Records = max(int64(l.SrcEnd-made.LogEnd), 0)
		l.Ms = max(int64(made.At-made.SourceSeenAt), int64(made.MissingMs), 0)
		if l.Records > 0 && made.MissingMs == 0 {
			l.Ms = UnknownMs
		}
	}
	if made.SourceMadeAgain {
		return l.OfRecreatedTopic()
	}
	return l.Covering(made.Coverage)
}

// OfRecreatedTopic is the loss of a partition whose topic the source has made again: the
// source's end as last seen was another log's.
func (l *Loss) OfRecreatedTopic() *Loss {
	return &Loss{SrcEnd: l.SrcEnd, SrcEpoch: l.SrcEpoch, SeenAt: l.SeenAt, MadeAgain: true}
}

// SumLoss adds up what the partitions say; nil if none says anything.
func SumLoss(list []PartitionStatus) *LossSum {
	sum := &LossSum{SeenAt: types.NoTimestamp}
	said, undated := 0, false
	for _, p := range list {
		l := p.Loss
		if l == nil {
			continue
		}
		said++
		sum.Damaged += l.Damaged
		if l.Unchecked {
			sum.Unchecked++
		}
		if l.SourceDeleted {
			sum.SourceDeleted++
			continue
		}
		if !l.Known {
			sum.Unknown++
			if l.MadeAgain {
				sum.MadeAgain++
			}
			continue
		}
		if l.Records > 0 {
			sum.Behind++
		}
		if p.Stale {
			sum.Stale++
		}
		sum.Records += l.Records
		sum.BelowStart += l.BelowStart
		sum.Omitted += l.Omitted
		sum.Ms = max(sum.Ms, l.Ms)
		undated = undated || l.Ms == UnknownMs
		if sum.SeenAt < 0 || l.SeenAt < sum.SeenAt {
			sum.SeenAt = l.SeenAt
		}
	}
	if said == 0 {
		return nil
	}
	if undated {
		sum.Ms = UnknownMs
	}
	sum.Statement = sum.words(said)
	if sum.Unknown > 0 { // the statement gives the age for the other partitions
		sum.Ms = UnknownMs
	}
	return sum
}

// words says the loss in one or two sentences.
func (s *LossSum) words(partitions int) string {
	var out []string
	say := func(applies bool, format string, args ...any) {
		if applies {
			out = append(out, fmt.Sprintf(format, args...))
		}
	}
	unknown, known := s.Unknown-s.MadeAgain, partitions-s.Unknown-s.SourceDeleted
	say(s.Damaged > 0, "Disk damage here has destroyed up to %s.", phrase.Count(s.Damaged, "mirrored record"))
	say(unknown > 0, "The loss is not known for %d of %d partitions: they are unavailable here, or have not fetched from the source.", unknown, partitions)
	say(s.MadeAgain > 0, "The source recreated the topics of %s; writes to the new topics are not here and not counted.", phrase.Count(s.MadeAgain, "partition"))
	say(s.Records > 0, "At most %d records in %d of %d partitions are missing (transaction markers count too).", s.Records, s.Behind, partitions)
	say(s.BelowStart > 0, "%d of them are below the log start here.", s.BelowStart)
	say(s.Records > s.BelowStart && s.Ms == UnknownMs, "Their age is not known.")
	say(s.Records > s.BelowStart && s.Ms != UnknownMs, "The lag is %s.", SpanText(s.Ms))
	say(s.Records > 0, "Writes to the source after %s are not counted.", UTC(s.SeenAt))
	say(known > 0 && s.Records == 0, "%s caught up as of %s (%s earlier); a failover can lose later writes.", phrase.Count(known, "mirrored partition"), UTC(s.SeenAt), SpanText(s.Ms))
	say(s.Omitted > 0, "Up to %d older records are left out by the chosen start position or retention.", s.Omitted)
	say(s.Unchecked > 0, "%s may hold deleted keys or aborted records: the source compacted offsets before they were mirrored.", phrase.Count(s.Unchecked, "partition"))
	say(s.SourceDeleted > 0, "The source deleted the topics of %s; a failover normally sets their copies aside.",
		phrase.Count(s.SourceDeleted, "partition"))
	return strings.Join(out, " ")
}

// LossLine says one partition's loss after its failover; empty if there is nothing to say.
func LossLine(name types.TopicPartition, end types.Offset, l *Loss) string {
	switch {
	case l == nil:
		return ""
	case l.MadeAgain:
		return fmt.Sprintf("%s: the source recreated the topic; writes to the new topic are not here", name)
	case !l.Known:
		return fmt.Sprintf("%s: nothing was fetched since mirroring started; the loss is not known", name)
	case l.Unchecked && l.Records == 0:
		return fmt.Sprintf("%s: may hold deleted keys or aborted records; the source compacted offsets before they were mirrored", name)
	case l.BelowStart > 0:
		return fmt.Sprintf("%s: at most %d records are missing, %d of them below the log start", name, l.Records, l.BelowStart)
	case l.Records > 0:
		age := "of unknown age"
		if l.Ms != UnknownMs {
			age = "the oldest written up to " + SpanText(l.Ms) + " before the failover"
		}
		return fmt.Sprintf("%s: mirrored up to offset %d; the source had records up to %d (epoch %d) at %s: "+
			"at most %d records are missing, %s",
			name, end-1, l.SrcEnd-1, l.SrcEpoch, UTC(l.SeenAt), l.Records, age)
	}
	return ""
}

// Covering adds a partition's coverage to its loss.
func (l *Loss) Covering(cov meta.Coverage) *Loss {
	l.SourceDeleted, l.Unchecked = cov.SourceDeleted, cov.Unchecked
	if l.Known {
		l.Records, l.BelowStart, l.Omitted = l.Records+cov.BelowStart, cov.BelowStart, cov.Omitted
	}
	return l
}
