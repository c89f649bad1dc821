//go:build faults && linux

package nodecmd

import (
	"fmt"
	"os"

	"tidemark/internal/core/types"
	"tidemark/internal/server"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/storage/vfs/switchboard"
)

// boardVariable names the folder of the node's switchboard.
const boardVariable = "TIDEMARK_SWITCHBOARD"

// harm puts the node's disk and clock under a test's switches, in builds with the tag faults alone.
func harm(o *server.Options) error {
	o.Version += "+faults"
	dir := os.Getenv(boardVariable)
	if dir == "" {
		return nil
	}
	b, err := switchboard.Open(dir)
	if err != nil {
		return fmt.Errorf("%s: %w", boardVariable, err)
	}
	if o.FS, err = b.FS(vfs.OS()); err != nil {
		return fmt.Errorf("%s: %w", boardVariable, err)
	}
	o.Now = func() types.Millis { return types.Millis(b.Now().UnixMilli()) }
	o.Logger.Warn("test build: disk and clock faults can be injected through the switchboard", "dir", dir)
	return nil
}
