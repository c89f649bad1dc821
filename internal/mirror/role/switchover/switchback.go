package switchover

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tidemark/internal/base/assert"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/role/sourcefence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// A switchover that fails, or whose node dies, is given up in the mirror's record, and
// only then its fences at the source are taken back: by the node that was at work, and
// by another one once that has lost its registration (docs/internals/adr/0032).

// holder is this node in its present registration.
func (svc *Service) holder() core.Holder {
	me := svc.env.Node.Me()
	return core.Holder{Broker: me.ID, Epoch: me.Epoch}
}

// switches counts the switchovers of a mirror that this node works at.
func (svc *Service) switches(name string, n int) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	if svc.switching[name] += n; svc.switching[name] == 0 {
		delete(svc.switching, name)
	}
}

func (svc *Service) isSwitching(name string) bool {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	return svc.switching[name] > 0
}

// begin writes the switchover's attempt into the mirror's record, before anything is
// closed. Where nothing can be fenced, there is none.
func (s *sides) begin(ctx context.Context) error {
	s.began, s.beganAt = s.svc.holder(), s.svc.env.Node.Now()
	s.svc.switches(s.name, 1)
	image := s.svc.env.Node.Image()
	if !s.tidemark {
		return nil
	}
	return s.svc.env.Update(ctx, s.name, func(rec *meta.MirrorRecord) error {
		if err := host.IsPresent(rec, s.start); err != nil {
			return err
		}
		s.began = s.svc.holder()
		next, err := core.BeginSwitchover(rec, s.began, host.RestoreOf(image), s.svc.env.Node.Now())
		if err != nil {
			return fmt.Errorf("mirror %s: %w: %w", s.name, err, status.ErrState)
		}
		s.mayMissFences = rec.Switch != nil && rec.Switch.StartID == rec.StartID && rec.Switch.State != meta.SwitchOver
		*rec, s.attempt = next, next.Switch.Attempt
		return nil
	})
}

// end is the end of this node's work at a switchover: what it has left, as far as something
// is left, is taken up like that of a node which died.
func (s *sides) end() {
	s.svc.switches(s.name, -1)
	s.svc.deps.Ended()
}

// order decides for the promotion, in the one transaction that also says that the
// attempt wasn't given up (R8). Without an attempt it compares the registration alone.
func (s *sides) order(ctx context.Context) error {
	return s.svc.env.Update(ctx, s.name, func(rec *meta.MirrorRecord) error {
		if err := host.IsPresent(rec, s.start); err != nil {
			return err
		}
		next, err := s.ordered(rec)
		if err == nil && rec.Want != meta.WantStopped && !s.svc.env.Rules.SwitchesNothing {
			err = s.checkScope()
		}
		if err == nil {
			err = s.checkCut(rec)
		}
		if err == nil && s.fence != nil {
			err = sourcefence.Keep(&next, s.fence.ID)
		}
		if err != nil {
			return fmt.Errorf("mirror %s: %w: %w", s.name, err, status.ErrState)
		}
		if adoption.RecordsSwitchover(s.svc.env.Node.Image(), rec) {
			next.SwitchedOver = rec.StartID
		}
		next.NotSwitched = s.notSwitched()
		*rec = next
		return nil
	})
}

// isOrdered reports whether the record says that this attempt was ordered: what giveUp was
// refused for, where the order's own answer was lost.
func (s *sides) isOrdered() bool {
	e, ok := s.svc.env.Node.Image().Mirror(s.name)
	if !ok || e.Record.Switch == nil || s.attempt.IsZero() {
		return false
	}
	return e.Record.Switch.Attempt == s.attempt && e.Record.Switch.State == meta.SwitchOrdered
}

// isCanceled reports whether the attempt has been given up. It must then fence nothing more: the
// rollback covers only the partitions that were mirrored when it began, and s.list may have grown since.
func (s *sides) isCanceled() bool {
	e, ok := s.svc.env.Node.Image().Mirror(s.name)
	if !ok || e.Record.Switch == nil || s.attempt.IsZero() {
		return false
	}
	sw := e.Record.Switch
	return sw.Attempt != s.attempt || sw.State == meta.SwitchReturning || sw.State == meta.SwitchOver
}

func (s *sides) ordered(rec *meta.MirrorRecord) (meta.MirrorRecord, error) {
	switch {
	case s.attempt.IsZero() && s.svc.holder() == s.began && (rec.Switch == nil || rec.Switch.State != meta.SwitchWorking):
		out := *rec
		out.Want, out.Cut = meta.WantStopped, nil
		return out, nil
	case s.attempt.IsZero():
		return meta.MirrorRecord{}, &core.Refusal{Reason: core.StaleRequest,
			Detail: "this node's registration changed during the switchover"}
	}
	return core.OrderSwitchover(rec, s.attempt, s.svc.holder())
}

// giveUp decides against the promotion. From then on this node may take the fences back.
// own, if not zero, is the attempt that it is about.
func (svc *Service) giveUp(ctx context.Context, name string, own meta.Attempt, alive func(core.Holder) bool) (*meta.Switchover, error) {
	var given meta.MirrorRecord
	var by core.Holder
	err := svc.env.Update(ctx, name, func(rec *meta.MirrorRecord) (err error) {
		if !own.IsZero() && (rec.Switch == nil || rec.Switch.Attempt != own) {
			return &core.Refusal{Reason: core.StaleRequest, Detail: "another switchover of the mirror has since started"}
		}
		by = svc.holder()
		given, err = core.GiveUpSwitchover(rec, by, host.RestoreOf(svc.env.Node.Image()), alive)
		if err == nil {
			*rec = given
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	checkGivenUp(&given, by)
	return given.Switch, nil
}

func checkGivenUp(given *meta.MirrorRecord, by core.Holder) {
	// Invariant I-265: a fence is taken back only after the transaction that gave its attempt up, by the broker that did so.
	assert.That(core.MayTakeBack(given, given.Switch.Attempt, by), "I-265: mirror %s: %+v is to be taken back", given.Name, *given.Switch)
}

// IsRollbackDue reports whether this node is to take the fences of a switchover back.
func (svc *Service) IsRollbackDue(rec *meta.MirrorRecord) bool {
	image := svc.env.Node.Image()
	if svc.env.Rules.ReturnsUndecided {
		return rec.Switch != nil && rec.Switch.State == meta.SwitchWorking && rec.Switch.Broker != svc.env.Node.NodeID()
	}
	return core.IsReturnDue(rec, svc.holder(), host.RestoreOf(image), registeredIn(image), svc.isSwitching(rec.Name))
}

// registeredIn reports whether a broker still has a registration.
func registeredIn(image *meta.Image) func(core.Holder) bool {
	return func(h core.Holder) bool {
		epoch, ok := image.BrokerEpoch(h.Broker)
		return ok && epoch == h.Epoch
	}
}

// FinishRollback gives up the switchover that nobody works at any more, and takes its
// fences back, until that is done or another's to do.
func (svc *Service) FinishRollback(ctx context.Context, link *host.Link) {
	for n := 1; ctx.Err() == nil; n++ {
		image := svc.env.Node.Image()
		e, ok := image.Mirror(link.Name)
		if !ok || !svc.IsRollbackDue(e.Record) {
			return
		}
		began := e.Record.Switch.Broker
		given, err := e.Record.Switch, error(nil)
		if !svc.env.Rules.ReturnsUndecided {
			given, err = svc.giveUp(ctx, link.Name, meta.Attempt{}, registeredIn(image))
		}
		if err == nil {
			err = svc.takeBack(ctx, link, given, began)
		}
		if err == nil {
			link.Health.OK(host.SyncSwitch)
			return
		}
		if refused := (*core.Refusal)(nil); errors.As(err, &refused) {
			continue // it is another's by now, which the record says
		}
		if link.Health.Failed(host.SyncSwitch, err) || link.Health.IsToldAgain(host.SyncSwitch) {
			svc.env.Logger.Warn("cannot roll back an interrupted switchover yet; retrying", "mirror", link.Name, "broker", began, "err", firstLines(err.Error()))
		}
		if !host.Sleep(ctx, max(time.Second, link.Backoff(n))) {
			return
		}
	}
}

// takeBack takes the fences of an attempt back that was given up, wherever they stand,
// and tells it. began is the broker whose switchover it was, as far as that is known.
func (svc *Service) takeBack(ctx context.Context, link *host.Link, given *meta.Switchover, began types.BrokerID) error {
	s := &sides{svc: svc, link: link, name: link.Name, start: given.StartID, attempt: given.Attempt, tidemark: true}
	left, err := s.findClosed(ctx)
	if err != nil {
		return err
	}
	opened, unnamed := 0, false
	answers, err := s.askAbout(ctx, s.list, askTakeBack)
	for _, f := range answers {
		switch reason, _ := core.ReasonOf(f.Fault); {
		case f.Fault == "" && f.Opened:
			opened++
		case f.Fault == "" || reason == core.StaleRequest: // nothing of this attempt stands there
		case reason == core.FenceUnnamed:
			unnamed = true
		default:
			err = errors.Join(err, fmt.Errorf("%s: %s", f.TopicPartition, f.Fault))
		}
	}
	if err = errors.Join(err, left); err != nil {
		return err
	}
	if err := s.returned(ctx); err != nil {
		return err
	}
	e := status.Event{At: svc.env.Node.Now(), Mirror: link.Name, Kind: eventlog.SwitchoverReturned, Message: fmt.Sprintf(
		"mirror %s: the switchover on broker %d was interrupted before this cluster took over: %d source partitions accept "+
			"writes again, and mirroring continues%s", link.Name, began, opened, svc.stayClosedWords(link.Name,
			given.StartID, given.At))}
	if unnamed {
		e.Kind, e.Message = eventlog.SourceLeftClosed, fmt.Sprintf("mirror %s: the switchover on broker %d was interrupted "+
			"before this cluster took over, and the source has a fence "+
			"that an earlier release set: run `tidemark mirror reopen` there", link.Name, began)
	}
	svc.env.Logger.Info("finished cleaning up an interrupted switchover", "mirror", link.Name, "attempt", given.Attempt.Number, "opened", opened)
	svc.env.Emit(e)
	return nil
}

// returned writes that the fences are taken back, if that is still this node's to say.
func (s *sides) returned(ctx context.Context) error {
	err := s.svc.env.Update(ctx, s.name, func(rec *meta.MirrorRecord) error {
		next, err := core.EndReturn(rec, s.attempt, s.svc.holder())
		if err == nil {
			*rec = next
		}
		return err
	})
	if _, ok := errors.AsType[*core.Refusal](err); ok {
		return nil
	}
	return err
}

// findClosed learns who leads the partitions at the source that a switchover may have
// closed: those that still follow this mirror, or another one of the same source that has taken
// them over meanwhile. What the source no longer has isn't closed; left names what
// can't be asked at the moment.
func (s *sides) findClosed(ctx context.Context) (left error, err error) {
	client, err := s.link.Source()
	if err != nil {
		return nil, err
	}
	md, err := client.Metadata(ctx, nil)
	if err != nil {
		return nil, err
	}
	topics := make(map[string]*source.Topic, len(md.Topics))
	for i := range md.Topics {
		topics[md.Topics[i].Name] = &md.Topics[i]
	}
	image := s.svc.env.Node.Image()
	cluster := s.link.Record().SourceClusterID
	for t := range image.TopicsByName() {
		at := topics[t.Record.Name]
		for p := range image.PartitionsOf(t.ID) {
			n := p.ID.Number
			if at == nil || !at.ID.IsZero() && at.ID != t.ID || int(n) >= len(at.Partitions) || !mayBeClosed(p.Record, s.name, cluster) {
				continue
			}
			tp := types.TopicPartition{Topic: t.Record.Name, Partition: n}
			if leader := at.Partitions[n].Leader; leader != types.NoBroker {
				s.list = append(s.list, switched{id: p.ID, tp: tp, leader: leader})
				continue
			}
			left = errors.Join(left, fmt.Errorf("%s has no leader at the source", tp))
		}
	}
	return left, nil
}

// mayBeClosed reports whether a switchover of a mirror may have left a partition of its source
// closed to no purpose: it is mirrored here yet. A take-back opens its own attempt's fences
// alone, so that asking for too many does no harm.
func mayBeClosed(rec *meta.PartitionRecord, mirror, source string) bool {
	return rec != nil && rec.IsMirror() && (rec.Mirror.Name == mirror || source != "" && rec.Mirror.SourceClusterID == source)
}
