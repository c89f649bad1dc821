package guestplan

import (
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// The guest reads from Kafka's site, so a preview cannot measure its link. These are the rates of a mirror at 80 ms.
const (
	partitionBytesPerSecond = 20 << 20
	totalBytesPerSecond     = 50 << 20
	// takeoverMs is for joining Kafka and leaving it, and partitionMs what each partition adds.
	takeoverMs, partitionMs = 5000, 15
	// passes is how often a return goes through the topics and groups as its planning does.
	passes = 4
	// handoverMs is the usual time to prepare running clients.
	handoverMs = 15_000
)

// Finish implements returnplan.Way.
func (w *way) Finish(p *returnplan.Planning) (ms types.Millis, endless bool) {
	var slowest, total float64
	ms = takeoverMs + passes*p.Facts.Took
	for _, t := range p.Topics {
		for n, s := range t.Surveys {
			bytes := float64(s.Backlog.Bytes + t.DeliveredBytes(n))
			seconds := bytes / partitionBytesPerSecond
			if t.DeliveredBytes(n) > 0 {
				seconds += writeback.Delivery(s.Backlog.Bytes, t.Compact)
			}
			slowest, total = max(slowest, seconds), total+bytes
			ms += partitionMs
		}
	}
	if p.Draft.Return.MoveClients {
		ms += handoverMs
	}
	return ms + types.Millis(1000*max(slowest, total/totalBytesPerSecond)), false
}
