package status

import (
	"cmp"
	"fmt"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
)

// UTC formats a timestamp for messages.
func UTC(at types.Millis) string {
	if at <= 0 {
		return "never"
	}
	return time.UnixMilli(int64(at)).UTC().Format("2006-01-02 15:04:05.000 UTC")
}

// SpanText says milliseconds as people do.
func SpanText(ms int64) string {
	d := time.Duration(ms) * time.Millisecond
	switch {
	case d < 10*time.Second:
		return fmt.Sprintf("%d ms", ms)
	case d < time.Hour:
		return d.Round(time.Second).String()
	}
	return d.Round(time.Minute).String()
}

// OrNone returns s, or "none" if it is empty.
func OrNone(s string) string {
	return cmp.Or(s, "none")
}

// OrderText says who ordered a cut. Cuts within the cluster and against the source
// differ in what becomes of the records: the first take what may come again.
func OrderText(o log.Order) string {
	switch o {
	case log.OrderedBySource:
		return "required by the source, whose log differs"
	case log.OrderedByLeader:
		return "required by the leader in this cluster, not by a source: records that the leader has, or gets from the source, are replicated again"
	case log.OrderedByMetadata:
		return "required by the partition's timelines in this cluster's metadata"
	case "":
		return "origin not recorded"
	}
	return "required by " + string(o)
}

// PhaseText names a phase in a progress line. Two of the names in JSON would be mistaken for other operations.
func PhaseText(phase meta.ReturnPhase) string {
	switch phase {
	case meta.RestoreStaging:
		return "reading the earlier state"
	case meta.ReturnRestoring:
		return "applying the final settings"
	}
	return string(phase)
}

// NeverMirroredText warns of topics whose records no count covers, or returns "" if there are none.
func NeverMirroredText(topics []string) string {
	if len(topics) == 0 {
		return ""
	}
	return "The source has created, recreated or grown these topics, so they may have records that were never mirrored: " +
		phrase.Names(topics) + "."
}
