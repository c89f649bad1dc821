package running

import (
	"context"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/backlog"
)

// Measure samples the backlog of an operation that is copying, until ctx ends. Large operations are sampled less often.
func (svc *Service) Measure(ctx context.Context, e *meta.Mirror) {
	ret := e.Record.WithFollower().Writing()
	if !isCopying(ret) {
		return
	}
	p := svc.progressOf(e.ID, ret)
	for {
		positions := p.positions(ret)
		p.meter.Measure(ctx, svc.peers, e.ID, p.now, positions)
		if !host.Sleep(ctx, max(time.Second, time.Duration(len(positions))*time.Millisecond)) {
			return
		}
	}
}

func isCopying(ret *meta.Return) bool {
	return ret.Halted == "" && (ret.Phase == meta.ReturnCopying || ret.Phase == meta.ReturnVerifying)
}

func (p *Progress) positions(ret *meta.Return) (positions []backlog.Position) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range ret.Topics {
		for n, plan := range t.Partitions {
			at, shift := backlog.Position{ID: t.ID}, plan.Map.Shift()
			at.Topic, at.Partition = t.Name, int32(n)
			r := p.results[at.TopicPartition]
			at.Copied, at.End, at.Gaps = max(r.Copied, plan.Verified, plan.Begin)-shift, r.End-shift, r.BacklogGaps
			at.Verified = max(r.Verified, plan.Verified, plan.Begin) - shift
			positions = append(positions, at)
		}
	}
	return positions
}

// behind explains a return that will not catch up, with the remedies that can help. r may be nil. It is called with mu held.
func (p *Progress) behind(ret *meta.Return, r *backlog.Reading) string {
	if r == nil {
		r = &backlog.Reading{}
	}
	if len(r.Outrun) == 0 && p.longerRounds < 2 {
		return ""
	}
	text := "the applications write faster than the return copies"
	if len(r.Outrun) > 0 {
		text += " " + phrase.Names(r.Outrun)
	}
	if ret.Guest {
		return text + "; give the guest a faster link to this cluster, or pause the applications"
	}
	if r.NeedsBandwidth || len(r.Outrun) == 0 {
		text += "; raise Kafka's socket buffers or quotas, or pause the applications"
	} else {
		text += "; pause the applications, or let them commit less often"
	}
	var curable []string
	for _, name := range r.Marked {
		if t := ret.Topic(name); t != nil && !t.Renumber {
			curable = append(curable, name)
		}
	}
	if len(curable) > 0 {
		text += ". If small transactions or gaps are the cause in " + phrase.Names(curable) +
			", and this lasts, abort and preview the return with --renumber for those topics"
	}
	return text
}
