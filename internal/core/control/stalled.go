package control

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// CanDoWithout reports whether a stalled broker should let its registration end. Another broker must be there to take
// over, and no unclean election may then replace the only replica that has all records.
func CanDoWithout(image *meta.Image, id types.BrokerID, allowsUnclean func(*meta.Topic) bool) bool {
	for p := range image.Partitions() {
		r := p.Record
		if r == nil || len(r.Replicas) == 1 || len(r.ISR) > 1 || !r.InISR(id) {
			continue
		}
		if t, ok := image.Topic(p.ID.Topic); ok && allowsUnclean(t) {
			return false
		}
	}
	for b := range image.Brokers() {
		if b.ID != id && !b.Record.Draining {
			return true
		}
	}
	return false
}
