package redirect

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
)

// shortFence is how long producers wait at a fence whose outcome is unknown. It is the default
// timeout of a switchover and of a return's cutover.
const shortFence = types.Millis(60_000)

// undecidedUntil returns when a fence stops being short, or 0 if the other cluster has taken over.
func undecidedUntil(image *meta.Image, topic types.TopicID, f *meta.Fence) types.Millis {
	if f.Completed {
		return 0
	}
	if t, ok := image.Topic(topic); ok {
		for e := range image.Mirrors() {
			if ret := e.Record.Return; hasOpenedKafka(ret) && ret.Topic(t.Record.Name) != nil {
				return 0
			}
		}
	}
	return f.At + shortFence
}

func hasOpenedKafka(ret *meta.Return) bool { return ret.Active() && ret.OpenedAt > 0 }

// isPaused reports whether an operation keeps a partition read-only for the moment.
func isPaused(image *meta.Image, topic types.TopicID, p *meta.PartitionRecord, now types.Millis) bool {
	if p.Fence != nil {
		return now < undecidedUntil(image, topic, p.Fence)
	}
	if !p.IsMirror() {
		return false
	}
	e, ok := image.Mirror(p.Mirror.Name)
	return ok && !e.Record.Return.Active() && isPromoting(e.Record)
}

// isPromoting reports whether a failover of a mirror is decided, or a switchover is at work.
func isPromoting(m *meta.MirrorRecord) bool {
	return m.Want == meta.WantStopped ||
		m.Switch != nil && m.Switch.State == meta.SwitchWorking ||
		m.SourceFence != nil && !m.SourceFence.Kept && !m.SourceFence.Canceled ||
		m.Route != nil && m.Route.Target == meta.RouteCut
}

// role is what the whole cluster is to its applications, in one image.
type role struct {
	image *meta.Image
	// former: it has been the primary, and another cluster is now.
	former bool
	// leavingUntil: before that time, an operation may be making another cluster the primary.
	leavingUntil types.Millis
}

func (s *Service) role() (former, leaving bool) {
	r := s.latest.Load()
	if image := s.Image(); r == nil || r.image != image {
		r = roleOf(image)
		s.latest.Store(r)
	}
	leaving = r.leavingUntil > 0 && s.Now() < r.leavingUntil
	return r.former && !leaving, leaving
}

// roleOf gives a cluster no role but to serve while any application's topic is writable in it.
func roleOf(image *meta.Image) *role {
	r, completed := &role{image: image}, false
	for t := range image.TopicsByName() {
		if !t.Record.IsProduction() {
			continue
		}
		for p := range image.PartitionsOf(t.ID) {
			switch rec := p.Record; {
			case rec == nil, isLeftBehind(image, t.Record.Name, rec):
			case rec.Writable, rec.IsMirror() && isBeingPromoted(image, rec):
				return &role{image: image}
			case rec.Fence == nil, completed:
			case rec.Fence.Completed:
				completed = true
			case rec.Fence.At+shortFence > r.leavingUntil:
				r.leavingUntil = max(r.leavingUntil, undecidedUntil(image, t.ID, rec.Fence))
			}
		}
	}
	if completed { // a promotion is whole, also if not every leader here has been told of it
		r.former, r.leavingUntil = true, 0
	}
	for e := range image.Mirrors() {
		m := e.Record
		returned := m.Return != nil && m.Return.Phase == meta.ReturnDone // without a failback, if it recreated every topic
		r.former = r.former || hasOpenedKafka(m.Return) || (m.FailedBack || returned) && m.Want != meta.WantStopped
	}
	return r
}

// isLeftBehind reports whether a return has moved the clients on without a topic that the source had deleted before
// its failover.
func isLeftBehind(image *meta.Image, topic string, p *meta.PartitionRecord) bool {
	promotion := p.LastPromotion()
	if promotion == nil || !p.Writable || p.Mirror == nil {
		return false
	}
	e, ok := image.Mirror(p.Mirror.Name)
	if !ok || !sourceloss.WasKeptTopic(image, e.Record, topic) {
		return false
	}
	ret := e.Record.Return
	return ret != nil && ret.HandoverAt > promotion.At && ret.Topic(topic) == nil
}

func isBeingPromoted(image *meta.Image, p *meta.PartitionRecord) bool {
	e, ok := image.Mirror(p.Mirror.Name)
	return ok && e.Record.Want == meta.WantStopped && !e.Record.Return.Active()
}
