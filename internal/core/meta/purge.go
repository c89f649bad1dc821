package meta

import "tidemark/internal/core/types"

// Purge asks every node to erase a topic's history.
type Purge struct {
	At types.Millis `json:"at"`
	// Points has, by partition, how far any replica had got. A replica that is behind keeps no
	// history until it has deleted and compacted as much.
	Points []PurgePoint `json:"points,omitempty"`
}

// PurgePoint is a log start and a cleaner offset.
type PurgePoint struct {
	Start   types.Offset `json:"start,omitempty"`
	Cleaned types.Offset `json:"cleaned,omitempty"`
}
