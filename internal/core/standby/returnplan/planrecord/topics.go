package planrecord

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/types"
)

// NamesOf returns the names of planned topics.
func NamesOf(topics []meta.ReturnTopic) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
	}
	return names
}

// ToRehearse leaves out the topics for which the operator has waived the rehearsal.
func ToRehearse(topics []meta.ReturnTopic, accepted outcome.Accepted) []meta.ReturnTopic {
	return slices.DeleteFunc(slices.Clone(topics), func(t meta.ReturnTopic) bool { return accepted.Has(outcome.Unrehearsed, t.Name) })
}

// A restored topic keeps every record until the operator finishes the restore. That is a restore
// of its own, which changes only settings.

// UnfinishedNames returns the names of restored topics.
func UnfinishedNames(topics []meta.UnfinishedTopic) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
	}
	return names
}

// Deletes reports whether the return deletes some of a partition's present records at Kafka.
func Deletes(mode string, p meta.ReturnPartition) bool {
	return Empties(mode, p) || mode == meta.ModeTruncate && p.Begin < p.End
}

// Empties reports whether it deletes all of them.
func Empties(mode string, p meta.ReturnPartition) bool {
	return mode == meta.ModeRebuild || mode == meta.ModeRewrite || p.Trim > p.Begin
}

// Recreates reports whether a mode creates the topic at Kafka.
func Recreates(mode string) bool { return mode == meta.ModeCreate || mode == meta.ModeRebuild }

// TransactionalPrefix begins the transactional ids that a return uses at Kafka.
const TransactionalPrefix = "tidemark-return-"

const DefaultTimeout = types.Millis(60_000)

// LeftToDefaults returns a topic's settings as they end once Kafka has the return's broker defaults.
func LeftToDefaults(t meta.ReturnTopic) []meta.ReturnSetting {
	settings := slices.Clone(t.Settings)
	for i, s := range settings {
		if slices.Contains(t.Defaulted, s.Key) {
			settings[i].After, settings[i].EmptyAfter = "", false
		}
	}
	return settings
}
