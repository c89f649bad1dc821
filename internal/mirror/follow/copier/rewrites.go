package copier

import (
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
)

func (c *Copier) countsRewrites() bool {
	return c.link.Node.Image().FeatureLevel(meta.FeatureMetadata) >= meta.LevelLatest
}

// countRewrite records that the log's records change although its end and its epochs do not (R40). A rewrite is counted just
// before, in case the node then crashes, and afterwards, in case a follower has begun its fresh copy in between.
func (c *Copier) countRewrite() error {
	for {
		image := c.link.Node.Image()
		rec, revision := image.Partition(c.id.Topic, c.id.Number)
		if rec == nil || rec.Mirror == nil || rec.Leader != c.link.Node.NodeID() || !image.IsFollowed(c.tp.Topic) {
			return nil
		}
		next := rec.Clone()
		next.Mirror.Rewrites++
		rejected, err := c.link.WriteAll(c.link.Ctx, []*host.Awaited{host.NewAwaited(c.id, revision, next)})
		if err != nil || rejected == 0 {
			return err
		}
		if !host.Sleep(c.link.Ctx, rewriteRetry) {
			return c.link.Ctx.Err()
		}
	}
}

// rewriteRetry lets the image show the change that has come first.
const rewriteRetry = 20 * time.Millisecond
