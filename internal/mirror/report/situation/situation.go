// Package situation turns what is known about a mirror into what an operator needs first: what is
// happening, what is at risk and what to do next. The CLI, the console and the metrics all show its result.
package situation

import (
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/report/catchup"
	"tidemark/internal/mirror/status"
)

// The operations that a situation can offer.
const (
	opDrill      = "drill"
	opVerify     = "verify"
	opFailover   = "failover"
	opSwitchover = "switchover"
	opFailback   = "failback"
	opRollback   = "rollback"
	opReturn     = "return"
	opResume     = "resume-return"
	opAbort      = "abort-return"
	opRestore    = "restore"
	opFence      = "fence"
)

// Facts is everything that a situation depends on.
type Facts struct {
	// Status covers all of the mirror's partitions, and has its verdict.
	Status *status.Status
	// Return is the mirror's newest, or nil. ReturnedAt is when it made Kafka the primary.
	Return     *status.ReturnStatus
	ReturnedAt types.Millis
	// SourceRestore is the mirror's newest restore at the source, or nil. Copying lists the prefixes that are
	// being restored here, and RestoredAt is when the newest successful restore of either kind began.
	SourceRestore *status.ReturnStatus
	Copying       []string
	RestoredAt    types.Millis
	// Owed are the open vault entries, and SourceBootstrap is where the source is.
	Owed            []status.OwedEntry
	SourceBootstrap []string
	// Nodes has an element for each node that responded.
	Nodes []status.Activity
	// SilentNodes counts the registered nodes that did not.
	SilentNodes int
	Addresses   []status.Address
	// Secured is set if the source needs TLS or SASL.
	Secured bool
	// APIUsesTLS and APINeedsToken describe this node's HTTP API.
	APIUsesTLS, APINeedsToken bool
	// SourceRejects is set if the source responds, and credentials or certificates keep the mirror out.
	SourceRejects bool
	// SourceFenced is set if a fence was set to stop the writers of a Kafka source. See isFenceIntact.
	SourceFenced bool
	// SwitchedOver is set if a switchover, rather than a failover, has promoted the mirror.
	SwitchedOver bool
	// DeletedTopics are the source's topics whose copies have been deleted here since the failover.
	DeletedTopics []meta.DeletedTopic
	// Truncation is present after a failover from Apache Kafka.
	Truncation *status.TruncationStatus
	// Rebuilt counts the topics that came from an archive. WithoutRetention are those whose limits are still off.
	Rebuilt          int
	WithoutRetention []string
	// AwaitsRoute is set if a rebuilt cluster has a route hook that has not moved the addresses here.
	AwaitsRoute bool
	// IgnoresACLs is set if a rebuilt cluster has ACLs and no authorizer.
	IgnoresACLs bool
	// Earlier has the partitions' lag of a few seconds ago. It is nil if that is not known, or if none is behind.
	Earlier *catchup.Sample
	Now     types.Millis
}

// Describe returns the situation.
func Describe(f Facts) *status.Situation {
	var s status.Situation
	isOffered := map[string]bool{}
	switch st := f.Status; {
	case inProgress(f.Return):
		s = f.returning()
	case f.Rebuilt > 0:
		s = f.rebuilt()
	case st.State == status.StateStopped, st.State == status.StateStopping, f.isDiverging():
		s = f.promoted()
	default:
		s = f.standby()
		isOffered[status.OfferedByReturn] = f.Return != nil && f.Return.Phase == meta.ReturnDone
	}
	for _, e := range f.Owed {
		s.Waiting += e.Records
	}
	if isOffered[status.OfferedByReturn] {
		f.withReview(&s)
		f.Owed = f.Return.Review.Without(f.Owed)
	}
	isOffered[status.OfferedByRestore] = f.SourceRestore != nil && s.Primary == nil
	f.withRestores(&s)
	f.withPreview(&s)
	f.withOwed(&s, isOffered)
	if s.Operations == nil {
		s.Operations = []string{}
	}
	slices.SortStableFunc(s.Causes, func(a, b status.Cause) int { return b.Level.Severity() - a.Level.Severity() })
	return &s
}

// command returns a `tidemark mirror` command for this mirror.
func (f Facts) command(operation string, flags ...string) string {
	return strings.Join(append([]string{"tidemark mirror", operation, f.Status.Mirror}, flags...), " ")
}

// adminCommand is command for an operation that changes Kafka.
func (f Facts) adminCommand(operation string, flags ...string) string {
	return f.command(operation, flags...) + mirrorconfig.AdminOption(f.Secured)
}

// count counts the partitions that match.
func (f Facts) count(match func(*status.PartitionStatus) bool) (n int) {
	for i := range f.Status.Partitions {
		if match(&f.Status.Partitions[i]) {
			n++
		}
	}
	return n
}

func hasSplitBrain(p *status.PartitionStatus) bool { return p.SplitBrain != nil }
func isPromoted(p *status.PartitionStatus) bool    { return p.Promotion != nil }
func isWritable(p *status.PartitionStatus) bool    { return p.IsWritable() }

// sentences joins those that are not empty.
func sentences(list ...string) string {
	return strings.Join(slices.DeleteFunc(list, func(s string) bool { return s == "" }), " ")
}

// when formats a sentence if it applies.
func when(applies bool, format string, args ...any) string {
	if !applies {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

// counted is phrase.Count with the verb that agrees: "1 record is", "2 records are".
func counted[N ~int | ~int64](n N, noun, singular, plural string) string {
	if n == 1 {
		plural = singular
	}
	return phrase.Count(n, noun) + " " + plural
}
