package scrub

import (
	"encoding/json"
	"path"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

const (
	positionFile     = "scrub-position.json"
	maxPositionBytes = 4 << 10
)

// position is how far the scrub has come. Its file is optional: without it, a pass begins again.
type position struct {
	// LastBegan is when the last complete pass began, and Began when the present one did. Each is 0 if there is none.
	LastBegan types.Millis `json:"lastBegan"`
	Began     types.Millis `json:"began"`
	// The present pass has verified everything before these.
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Offset    types.Offset `json:"offset"`
}

// loadPosition returns the zero position if the file is missing or damaged.
func loadPosition(fsys vfs.FS, dir string) (p position, exists bool) {
	text, err := vfs.ReadFile(fsys, path.Join(dir, positionFile), maxPositionBytes)
	if err != nil {
		return position{}, false
	}
	if json.Unmarshal(text, &p) != nil {
		return position{}, true
	}
	return p, true
}

func (p position) store(fsys vfs.FS, dir string) error {
	return vfs.WriteJSON(fsys, path.Join(dir, positionFile), p)
}
