package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/report/readiness"
	"tidemark/internal/mirror/role/failover"
	"tidemark/internal/mirror/status"
)

// StatusEverywhere is Status with each partition as its leader knows it: lag, ends
// and failures are known to whoever copies. A partition whose leader can't be asked
// stays as this node sees it, and its reason says so.
func (m *Mirrors) StatusEverywhere(ctx context.Context, name string) (status.Status, error) {
	return m.statusOf(ctx, name, nil)
}

// statusOf is StatusEverywhere for some topics, or for all if none are named.
func (m *Mirrors) statusOf(ctx context.Context, name string, topics []string) (status.Status, error) {
	image := m.env.Node.Image()
	e, ok := image.Mirror(name)
	if !ok {
		return status.Status{}, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	list, unasked := m.peers.Everywhere(ctx, peer.OpStatus, peer.Request{Mirror: name}, peer.StatusTimeout)
	told := make(map[types.TopicPartition]*status.PartitionStatus, len(list))
	for i := range list {
		if o := &list[i]; o.Status != nil {
			told[o.TopicPartition] = o.Status
		}
	}
	st := m.statuses(image, []*meta.Mirror{e}, func(image *meta.Image, topic string, p *meta.Partition) status.PartitionStatus {
		t := told[types.TopicPartition{Topic: topic, Partition: p.ID.Number}]
		if t == nil {
			return m.unreportedStatus(image, topic, p, unasked != nil)
		}
		t.VerifiedTo = max(t.VerifiedTo, m.verifier.ProvedTo(p.ID, p.Record.Mirror.StartID)) // known where the comparison was made
		return *t
	})[0]
	var nodes []*peer.NodeEvidence
	for i := range list {
		o := &list[i]
		if o.Evidence != nil {
			nodes = append(nodes, o.Evidence)
		}
		if o.Switchover != nil && st.Switchover != nil && o.Switchover.Attempt == st.Switchover.Attempt && o.Switchover.Broker == st.Switchover.Broker {
			st.Switchover = o.Switchover
		}
	}
	if len(topics) > 0 {
		st.Partitions = slices.DeleteFunc(st.Partitions, func(p status.PartitionStatus) bool { return !host.Selects(topics, p.Topic) })
		st.Loss = status.SumLoss(st.Partitions)
	}
	var evidence *readiness.Collector
	r := m.run(name)
	if r != nil {
		evidence = r.evidence
	}
	readiness.Assess(&st, len(topics) > 0, evidence, image, nodes, failover.Obstacles(image, name), m.env.Node.Now())
	if len(topics) == 0 {
		st.Situation = m.situationOf(ctx, image, &st, nodes)
		if r != nil && ctx.Err() == nil {
			r.monitor.Publish(statOf(&st, m.env.Node.Now()))
		}
	}
	return st, nil
}

// unreportedStatus describes a partition whose leader did not report on it. silent says that
// a broker did not respond.
func (m *Mirrors) unreportedStatus(image *meta.Image, topic string, e *meta.Partition, silent bool) status.PartitionStatus {
	p := m.localStatus(image, topic, e)
	if leader := e.Record.Leader; silent && !control.IsLeaderless(image, e) && leader != m.env.Node.Me().ID && p.Reason == "" {
		p.Reason = fmt.Sprintf("its leader, broker %d, did not respond", leader)
	}
	// This node's own view of the source is too old to count.
	p.MarkUnreported()
	p.Stale = !p.Kept
	if p.Promotion == nil {
		p.Loss = &status.Loss{SrcEnd: p.SrcEnd, SrcEpoch: p.SrcEpoch, SeenAt: types.NoTimestamp, SourceDeleted: p.Kept}
	} else {
		p.NotWritable = cmp.Or(p.Reason, "no leader reported on it")
	}
	return p
}

// statusHere tells of the mirror's partitions that are led here, and why the way back of a
// switchover that this node is at work at doesn't end.
func (m *Mirrors) statusHere(p peer.Request) []peer.Outcome {
	image := m.env.Node.Image()
	led := m.env.LedHere(image, func(_ *meta.Topic, e *meta.Partition) bool {
		return e.Record.Mirror != nil && e.Record.Mirror.Name == p.Mirror
	})
	list, backlog := make([]peer.Outcome, 0, len(led)+2), int64(0)
	caughtUp := make(map[meta.PartitionID]types.Offset, len(led))
	for _, l := range led {
		if e, ok := image.PartitionEntry(l.ID.Topic, l.ID.Number); ok && e.Record != nil {
			st := m.partitionStatus(l.Name.Topic, e)
			list = append(list, peer.Outcome{TopicPartition: l.Name, Status: &st})
			backlog += max(st.LagBytes, 0)
			if isCaughtUp(&st) {
				caughtUp[l.ID] = st.End
			}
		}
	}
	if r := m.run(p.Mirror); r != nil {
		readings := r.readings(caughtUp) // first, so that the notes are no older
		evidence := r.evidence.NodeEvidence(backlog)
		evidence.Readings = readings
		evidence.Transactional, evidence.Activity = r.history.TransactionalGroups(), r.activity()
		list = append(list, peer.Outcome{Evidence: evidence})
	}
	if e, ok := image.Mirror(p.Mirror); ok {
		if s := m.switchovers.Status(image, e.Record); s != nil && s.Error != "" {
			list = append(list, peer.Outcome{Switchover: s})
		}
	}
	return list
}

// endsHere returns the high watermarks and open transactions of the mirror's partitions that are led here.
// It reports no end for those whose failback may still be rejected or abandoned, because their logs are not the source's.
func (m *Mirrors) endsHere(p peer.Request) []peer.Outcome {
	only := make(map[meta.PartitionID]bool, len(p.Only))
	for _, id := range p.Only {
		only[id] = true
	}
	led := m.env.LedHere(m.env.Node.Image(), func(t *meta.Topic, e *meta.Partition) bool { return (len(only) == 0 || only[e.ID]) && p.IsOf(t, e) })
	list, copiers := make([]peer.Outcome, 0, len(led)), m.copiersOf(p.Mirror)
	for _, l := range led {
		v, open := l.Partition.View()
		// After the view: a promoted log may have records of its own by then.
		if rec, _ := m.env.Node.Image().Partition(l.ID.Topic, l.ID.Number); open && rec != nil && rec.IsMirror() && rec.Mirror.State != meta.MirrorStarting {
			o := peer.Outcome{TopicPartition: l.Name, Plan: &status.PartitionPlan{LogEnd: v.HighWatermark}, Stalled: copiers.IsStalled(l.ID)}
			if core.MayGoBack(rec) {
				o.Plan = nil
			}
			o.Busy, o.ConfirmedIn = copiers.IsBusy(l.ID), copiers.ConfirmedIn(l.ID)
			if at := l.Partition.Log(); at != nil {
				o.Open, o.Unchecked = peer.OpenOf(at), at.Unchecked() || at.AwaitsRefill()
			}
			list = append(list, o)
		}
	}
	return list
}
