package nodecmd

import (
	"os"
	"path/filepath"
	"testing"

	"tidemark/internal/config"
)

func TestADiskIsStillNewAfterARefusedStart(t *testing.T) {
	cfg := &config.Broker{LogDirs: []string{t.TempDir()}}
	for _, step := range []struct {
		file  string
		isNew bool
	}{{"meta.properties", true}, {"metadata-revision-checkpoint", false}} {
		if err := os.WriteFile(filepath.Join(cfg.LogDirs[0], step.file), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := hasNewDisk(cfg); got != step.isNew {
			t.Errorf("with %s, the disk counts as new: %t", step.file, got)
		}
	}
}
