package partition

import (
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// checkpointRetry is the pause after a log start could not be stored on a full disk.
const checkpointRetry = time.Second

// durableStart is the log start that would survive a crash. Only that counts toward a
// DeleteRecords response (R32).
func (p *Partition) durableStart(v log.View) types.Offset {
	if p.env.rules.VolatileLogStart {
		return v.LogStart
	}
	return min(v.LogStart, p.log.StoredStart())
}

// storeLogStart writes the directory's checkpoints if the log start has risen above them. The
// write runs off the shard, where all partitions that need one share it.
func (p *Partition) storeLogStart(v log.View) {
	if p.storingStart || p.durableStart(v) == v.LogStart {
		return
	}
	if p.env.ctx.Err() != nil { // the node no longer waits for new work, and writes the checkpoints as it closes
		return
	}
	p.storingStart = true
	dir := p.dir
	clock.TryGo(p.env.ctx, p.env.background, func() {
		switch err := dir.Checkpoints.Write(); {
		case vfs.IsNoSpace(err):
			dir.MarkFull()
			_ = clock.Sleep(p.env.ctx, checkpointRetry) // the send fails too once the node closes
		case err != nil:
			dir.Fail(err)
			return
		}
		_ = p.shard.send(p.env.ctx, event{p: p, f: func() {
			p.storingStart = false
			if p.log != nil && p.offline == nil {
				p.refresh()
				p.want(false)
			}
		}})
	})
}
