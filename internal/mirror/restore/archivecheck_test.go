package restore

import (
	"strings"
	"testing"

	"tidemark/internal/storage/archive"
)

func TestTheRangeOfAFirstUploadDoesNotRunBackwards(t *testing.T) {
	nodes := []response[archiveStatus]{{Body: archiveStatus{URL: "file:///a", Status: archive.Status{From: 2000, Reached: 1000}}}}
	got := archiveNote(nodes, nil, "file:///a", 2000, 60_000).Detail
	if strings.Count(got, "00:00:02") != 2 || !strings.Contains(got, "Not every node") {
		t.Error(got)
	}
}
