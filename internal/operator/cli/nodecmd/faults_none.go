//go:build !faults || !linux

package nodecmd

import "tidemark/internal/server"

// harm does nothing: disks and clocks of this build can't be harmed. Builds with the tag faults differ.
func harm(*server.Options) error { return nil }
