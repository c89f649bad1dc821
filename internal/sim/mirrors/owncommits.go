package mirrors

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// ownCommit is a group's newest commit, made beyond the end at which a partition was promoted.
type ownCommit struct {
	site         *site
	partition    int32
	promotion    meta.PromotionRecord
	acknowledged bool
}

func (c *site) promotionOf(number int32) (meta.PromotionRecord, bool) {
	r := c.record(meta.PartitionID{Topic: c.TopicID(), Number: number})
	if r == nil || !r.IsOwn() || len(r.Promotions) == 0 {
		return meta.PromotionRecord{}, false
	}
	return r.Promotions[len(r.Promotions)-1], true
}

// beginCommit notes a commit. It is checked only if no earlier one can overtake it.
func (a *arbiter) beginCommit(c *site, name string, number int32, at types.Offset) *ownCommit {
	promotion, promoted := c.promotionOf(number)
	commit := &ownCommit{site: c, partition: number, promotion: promotion}
	delete(a.ownCommits, name)
	if last, before := a.committed[name]; promoted && at > promotion.LogEnd && (!before || a.w.k.Now-last >= lateCommit) {
		a.ownCommits[name] = commit
	}
	a.committed[name] = a.w.k.Now
	return commit
}

// checkNotRewound is GroupNotRewound: a group that has read past a promotion is not set back to it.
func (a *arbiter) checkNotRewound(name string, commit *ownCommit, offset types.Offset) {
	c, number := commit.site, commit.partition
	now, promoted := c.promotionOf(number)
	if promoted && now.At == commit.promotion.At && offset == now.LogEnd && c.judge.shrunk < 0 {
		a.fail("GroupNotRewound", "group %s is back at %d of partition %d, where it was promoted", name, offset, number)
	}
}
