package archivecmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestVerifiedMetric(t *testing.T) {
	file := filepath.Join(t.TempDir(), "archive.prom")
	if err := writeVerifiedMetric(file, "a1", time.Unix(77, 0)); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if !strings.HasSuffix(string(text), "\ntidemark_archive_verified_timestamp_seconds{archive=\"a1\"} 77\n") {
		t.Errorf("%s, %v", text, err)
	}
	if writeVerifiedMetric(filepath.Join(file, "below"), "a1", time.Now()) == nil {
		t.Error("a failed write was not reported")
	}
}
