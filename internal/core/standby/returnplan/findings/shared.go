package findings

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
)

// The findings that a preview and a driver both make. Each is followed by names.
var (
	Unrehearsed = note.Warning.Of("not-rehearsed").Says(
		"The user may not rehearse the replacement, so Kafka's policies could still reject")
	OffsetExpiry = note.Detail.Of("offset-expiry").Says("Kafka counts offsets.retention.minutes (7 days by " +
		"default) from when a group last had members there, and the return does not reset that. " +
		"The offsets can expire right after the cutover, so start these groups at once")
	SettingsStay = note.Warning.Of("share-settings").Says("Kafka rejects or denies the share.* or streams.* configs " +
		"of these groups. Set them there before they read")
	LaterGroups = note.Warning.Of("later-groups").Says("These groups start at the first restored record of the " +
		"partitions for which the history has no offset of theirs")
)

// RejectedRehearsal explains a rejected rehearsal.
func RejectedRehearsal(rejected map[string]error) string {
	topics := slices.Sorted(maps.Keys(rejected))
	name := outcome.Unrehearsed.On(topics[0])
	if len(topics) > 1 {
		name = string(outcome.Unrehearsed)
	}
	return fmt.Sprintf("Kafka would not create %s again: %s. Change its policy. If the policy objects only to the rehearsal's name or extra partitions, add --accept %s",
		phrase.Names(topics), phrase.Brief(rejected[topics[0]].Error()), name)
}

// RejectedSettings explains that Kafka has rejected a share group's configs.
func RejectedSettings(cause error) string {
	return fmt.Sprintf("Kafka rejects the settings of a share group: %v. Change them here with kafka-configs.sh, or Kafka's limits", cause)
}

// LinesShown bounds a list of sentences that has one for each topic or group.
const LinesShown = 20

// FirstLines shortens a list of sentences. more is the format that counts the rest.
func FirstLines(lines []string, more string) []string {
	if len(lines) <= LinesShown {
		return lines
	}
	return append(lines[:LinesShown:LinesShown], fmt.Sprintf(more, len(lines)-LinesShown))
}
