package mirrorconfig

import (
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/protocol/source"
)

// StandbyName is the name of the mirror that `tidemark standby` creates.
const StandbyName = "standby"

// StaleFlags warns that a changed connection would not survive a restart of `tidemark standby`, which
// applies its flags each time. The result is empty if that command cannot undo the change.
func StaleFlags(old, changed *meta.MirrorRecord) string {
	var flags []string
	if !slices.Equal(old.Bootstrap, changed.Bootstrap) {
		flags = append(flags, "--source "+source.ShellWord(strings.Join(changed.Bootstrap, ",")))
	}
	if !maps.Equal(old.ClientConfig, changed.ClientConfig) {
		flags = append(flags, "the new --source-config")
	}
	if old.Name != StandbyName || len(flags) == 0 {
		return ""
	}
	return "If the nodes run as `tidemark standby`, give them " + strings.Join(flags, " and ") + " before they next restart, or the mirror goes back to the old connection."
}
