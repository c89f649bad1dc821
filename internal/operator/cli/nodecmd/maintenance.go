package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
)

// awaitMaintenance waits while a file exists. The node has opened nothing yet, so offline
// commands can work on its directories.
func awaitMaintenance(ctx context.Context, log *slog.Logger, file string) error {
	if file == "" {
		return nil
	}
	return retry(ctx, log, "maintenance mode: the node is not starting", func() (bool, error) {
		switch _, err := os.Stat(file); {
		case err == nil:
			return true, fmt.Errorf("%s exists", file)
		case errors.Is(err, fs.ErrNotExist):
			return false, nil
		default:
			return false, fmt.Errorf("--maintenance-file: %w", err)
		}
	})
}
