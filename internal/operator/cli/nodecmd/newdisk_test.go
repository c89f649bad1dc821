package nodecmd

import (
	"os"
	"path/filepath"
	"testing"

	"tidemark/internal/config"
)

func TestADiskIsStillNewAfterARefusedStart(t *testing.T) {
	cfg := &config.Broker{LogDirs: []string{t.TempDir()}}
	if !hasNewDisk(cfg) {
		t.Fatal("an empty disk is not new")
	}
	// A node that is refused still writes its checkpoints as it closes.
	if err := os.WriteFile(filepath.Join(cfg.LogDirs[0], "metadata-revision-checkpoint"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if hasNewDisk(cfg) {
		t.Fatal("a used disk is new")
	}
	if err := markNewDisk(cfg); err != nil || !hasNewDisk(cfg) {
		t.Errorf("the marked disk is not new: %v", err)
	}
}
