package archivecmd

import (
	"fmt"
	"os"
	"time"
)

// writeVerifiedMetric replaces the file in one step, because a collector may read it at any time.
func writeVerifiedMetric(path, archive string, at time.Time) error {
	const name = "tidemark_archive_verified_timestamp_seconds"
	text := fmt.Sprintf("# TYPE %s gauge\n%[1]s{archive=%q} %d\n", name, archive, at.Unix())
	err := os.WriteFile(path+".tmp", []byte(text), 0o644)
	if err == nil {
		err = os.Rename(path+".tmp", path)
	}
	if err != nil {
		return fmt.Errorf("the archive is restorable, but --metrics-file cannot be written: %w", err)
	}
	return nil
}
