package opentxns

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

const opList = "open-transactions"

// Scope selects what is listed.
type Scope struct {
	Mirror string
	// Topics is empty for all.
	Topics []string
	// Point has the offsets of a consistent failover, by partition name. Without it, logs count to their ends.
	Point map[string]types.Offset
	// Completed are the transactions that such a failover commits.
	Completed []core.Completion
}

// List asks the leaders of a mirror's partitions. It changes nothing and does not contact the source.
func (s *Service) List(ctx context.Context, scope Scope) (status.OpenTransactions, error) {
	out := status.OpenTransactions{Mirror: scope.Mirror}
	image := s.d.Node.Image()
	mirror, ok := image.Mirror(scope.Mirror)
	if !ok {
		return out, fmt.Errorf("%w: %s", status.ErrUnknownMirror, scope.Mirror)
	}
	request := peer.Request{Mirror: scope.Mirror, Topics: scope.Topics, Cut: scope.Point}
	outcomes, err := s.d.Peers.Everywhere(ctx, opList, request, peer.QueryTimeout)
	if err != nil {
		out.Incomplete = append(out.Incomplete, err.Error())
	}
	var parts []status.OpenTransaction
	for _, o := range outcomes {
		parts = append(parts, without(o.Transactions, o.TopicPartition, scope.Completed)...)
		if o.Reason != "" {
			out.Incomplete = append(out.Incomplete, o.Sentence())
		}
	}
	if n := leaderless(image, mirror.Record, request); n > 0 {
		out.Incomplete = append(out.Incomplete, fmt.Sprintf("%d partitions have no leader", n))
	}
	out.Transactions = merge(parts)
	return out, nil
}

// without removes the completed transactions from those of one partition.
func without(open []status.OpenTransaction, tp types.TopicPartition, completed []core.Completion) []status.OpenTransaction {
	return slices.DeleteFunc(open, func(t status.OpenTransaction) bool {
		return slices.ContainsFunc(completed, func(c core.Completion) bool { return c.Producer == t.ProducerID && c.TopicPartition == tp })
	})
}

func selects(mirror *meta.MirrorRecord, req peer.Request) func(*meta.Topic, *meta.Partition) bool {
	return func(t *meta.Topic, p *meta.Partition) bool {
		return req.Names(t.Record.Name) && adoption.IsCopy(mirror, p.Record)
	}
}

func leaderless(image *meta.Image, mirror *meta.MirrorRecord, req peer.Request) (n int) {
	selected := selects(mirror, req)
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if selected(t, p) && control.IsLeaderless(image, p) {
				n++
			}
		}
	}
	return n
}

// merge joins the parts of each producer that are in the same state.
func merge(parts []status.OpenTransaction) []status.OpenTransaction {
	slices.SortStableFunc(parts, func(a, b status.OpenTransaction) int {
		return cmp.Or(cmp.Compare(a.ProducerID, b.ProducerID), cmp.Compare(a.State, b.State))
	})
	all := []status.OpenTransaction{}
	for _, p := range parts {
		n := len(all) - 1
		if n < 0 || all[n].ProducerID != p.ProducerID || all[n].State != p.State {
			all = append(all, p)
			continue
		}
		all[n].TransactionalID, all[n].Partitions = cmp.Or(all[n].TransactionalID, p.TransactionalID), append(all[n].Partitions, p.Partitions...)
	}
	slices.SortStableFunc(all, func(a, b status.OpenTransaction) int { return cmp.Compare(a.TransactionalID, b.TransactionalID) })
	return all
}

func (s *Service) listHere(ctx context.Context, req peer.Request) ([]peer.Outcome, error) {
	image := s.d.Node.Image()
	mirror, ok := image.Mirror(req.Mirror)
	if !ok || mirror.Record.Want == meta.WantCreated {
		return nil, nil
	}
	c, err := s.Chooser(ctx, mirror.Record, false)
	if err != nil {
		return nil, err
	}
	switchedOver := (&adoption.Promotion{Mirror: mirror.Record}).Lossless()
	led := s.d.LedHere(image, selects(mirror.Record, req))
	out := make([]peer.Outcome, len(led))
	err = peer.InParallel(ctx, s.d.Logger, led, out, func(i int, l host.LedPartition) {
		rec, _ := image.Partition(l.ID.Topic, l.ID.Number)
		var found []status.OpenTransaction
		var err error
		switch lg, made := l.Partition.Log(), rec.LastPromotion(); {
		case lg == nil, made != nil && !isServed(l, rec):
			err = errNotServing
		case made != nil:
			found, err = c.afterPromotion(l.Name, lg, rec, switchedOver)
		default:
			found, err = s.beforePromotion(ctx, c, req, l, lg)
		}
		out[i] = (peer.Outcome{TopicPartition: l.Name, Transactions: found})
		if err != nil {
			out[i] = peer.RefusedOutcome(l.Name, err)
		}
	})
	return slices.DeleteFunc(out, func(o peer.Outcome) bool { return o.Reason == "" && len(o.Transactions) == 0 }), err
}

func part(tp types.TopicPartition, id string, producer types.ProducerID, state string, from, to types.Offset) status.OpenTransaction {
	return status.OpenTransaction{TransactionalID: id, ProducerID: producer, State: state,
		Partitions: []status.TransactionRange{{Topic: tp.Topic, Partition: tp.Partition, From: from, To: to}}}
}

func (s *Service) beforePromotion(ctx context.Context, c *Chooser, req peer.Request, l host.LedPartition, lg *log.Log) (found []status.OpenTransaction, err error) {
	at := lg.View().LogEnd
	var open []core.TxnOpen
	if point, given := req.Cut[l.Name.String()]; given && point < at {
		var state *txn.State
		err := l.Partition.Do(ctx, func(o host.Owned) (err error) {
			state, err = o.Log().ProducersAt(point)
			return err
		})
		if err != nil {
			return nil, err
		}
		at = point
		for _, p := range state.Producers() {
			if p.TxnFirstOffset >= 0 {
				open = append(open, core.TxnOpen{Producer: p.ID, Epoch: p.Epoch, First: p.TxnFirstOffset})
			}
		}
	} else {
		for _, t := range lg.OpenTransactions() {
			state, _, _ := lg.Producer(t.ProducerID)
			open = append(open, core.TxnOpen{Producer: t.ProducerID, Epoch: state.Epoch, First: t.FirstOffset})
		}
	}
	kept := 0
	for _, t := range open {
		id, reason := c.treat(t.Producer, t.Epoch, kept)
		p := part(l.Name, id, t.Producer, status.TransactionAbort, t.First, at)
		p.Reason = string(reason)
		if reason.Keeps() {
			p.State, kept = status.TransactionKeep, kept+1
		}
		found = append(found, p)
	}
	return found, nil
}

// afterPromotion reads the outcomes from the log. A source that was switched over has aborted
// transactions itself, with the last markers before the promotion.
func (c *Chooser) afterPromotion(tp types.TopicPartition, lg *log.Log, rec *meta.PartitionRecord, switchedOver bool) (found []status.OpenTransaction, err error) {
	made := rec.LastPromotion()
	add := func(producer types.ProducerID, state string, first types.Offset) {
		id, _ := c.instances(producer)
		found = append(found, part(tp, cmp.Or(rec.KeptTransactions[producer], id), producer, state, max(first, lg.View().LogStart), made.LogEnd))
	}
	if made.LogEnd <= lg.View().LogStart {
		return nil, nil
	}
	for _, t := range lg.OpenTransactions() {
		if t.FirstOffset < made.LogEnd {
			add(t.ProducerID, status.TransactionOpen, t.FirstOffset)
		}
	}
	from := made.LogEnd
	if switchedOver {
		from, err = lastMarkers(lg, from)
	}
	for _, t := range lg.AbortedTxns(from, made.LogEnd) {
		add(t.ProducerID, status.TransactionAborted, t.FirstOffset)
	}
	return found, err
}

// lastMarkers returns the offset from which a log has only markers below end.
func lastMarkers(lg *log.Log, end types.Offset) (types.Offset, error) {
	for range adoption.KeptMax {
		_, h, ok, err := logread.LastBatchBelow(lg, end)
		if err != nil || !ok || !h.IsControl() {
			return end, err
		}
		end = h.BaseOffset
	}
	return end, nil
}
