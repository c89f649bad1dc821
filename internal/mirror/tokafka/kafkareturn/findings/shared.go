package findings

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/outcome"
)

// NoteUnrehearsed precedes the topics whose rehearsal is skipped.
const NoteUnrehearsed = "The replacement of these topics is not rehearsed, because the user lacks the rights. " +
	"It is unproven that Kafka's policies let them be created again"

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

// NoteSettingsStay precedes the share groups whose configs are not carried.
const NoteSettingsStay = "Kafka rejects or denies the share.* configs of these groups, " +
	"which have no start offsets on the returned topics. Set them there before they read"

// RejectedSettings explains that Kafka has rejected a share group's configs.
func RejectedSettings(cause error) string {
	return fmt.Sprintf("Kafka rejects the settings of a share group: %v. Change them here with kafka-configs.sh, or Kafka's limits", cause)
}

const NoteOffsetExpiry = "Kafka counts offsets.retention.minutes (7 days by default) from when a group last had members " +
	"there, and the return does not reset that. " +
	"The offsets can expire right after the cutover, so start these groups at once"

// NoteLaterGroups precedes the groups that a restore moves to the log start.
const NoteLaterGroups = "These groups start at the first restored record of the partitions for which the history has no " +
	"offset of theirs"
