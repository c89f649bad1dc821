package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// An order to change sides names the mirror's start that it is about, as the status
// tells it: what a client sends twice, because an answer was lost, is one order then.
// The start is compared where the order is written and once more where each
// partition is changed (R23). An order that names none is about the present start.

// FailoverOf carries out a failover. The same order once more finishes what is left and
// gives the same outcome, until the mirror is started anew: then it is refused.
func (svc *Service) FailoverOf(ctx context.Context, name string, o status.FailoverOrder) (status.Status, error) {
	if err := checkChoice(o.GroupsAhead); err != nil {
		return status.Status{}, err
	}
	takenBack, err := svc.takeBack(ctx, name, &o)
	if err != nil {
		return status.Status{}, err
	}
	if err := svc.mayFailOver(name, o); errors.Is(err, mirrorconfig.ErrSpec) {
		return status.Status{}, fmt.Errorf("%w%s", err, svc.deleted.Advice(ctx, name, o.Topics))
	} else if err == nil && len(o.Topics) == 0 {
		svc.deleted.LeaveOut(ctx, name)
	}
	defer svc.routes.Reserve(name)()
	moveAddresses := sync.OnceValue(func() *status.Route { return svc.routes.Promoted(ctx, name, o.Topics) })
	notify := o.Usable
	o.Usable = func() {
		if moveAddresses().LetsClientsIn() && notify != nil {
			notify()
		}
	}
	st, err := svc.failOver(ctx, name, o)
	if err == nil {
		st.Add(takenBack)
		st.AddRoute(moveAddresses())
		reportLeftBehind(&st, o.Topics)
	}
	if err == nil && len(o.Topics) == 0 {
		st.Add(svc.deleted.Findings(ctx, name), PromotedCopies(st.Partitions))
	}
	return st, withPlainCommand(err, name, o.Topics)
}

// reportLeftBehind adds the losses of a failover. The mirror keeps running for the topics that were not selected.
func reportLeftBehind(st *status.Status, selected []string) {
	if len(selected) > 0 {
		st.LeftBehind = slices.DeleteFunc(st.LeftBehind, func(n verdict.Note) bool { return n.Area == verdict.Topics })
	}
	st.Add(st.LeftBehindFindings())
}

// PromotedCopies names the deleted topics that could not be left out.
func PromotedCopies(partitions []status.PartitionStatus) []note.Note {
	var topics []string
	for _, p := range partitions {
		if p.Loss != nil && p.Loss.SourceDeleted {
			topics = append(topics, p.Topic)
		}
	}
	if len(topics) == 0 {
		return nil
	}
	return note.Warning.Of("kept-copies").For("The source had deleted these topics, which are now writable here: " +
		phrase.Names(topics) + ". Delete those that you do not need.")
}

// stop decides the failover of a whole mirror. The source's addresses are cut while it is promoted.
func (svc *Service) stop(rec *meta.MirrorRecord) {
	if rec.Want != meta.WantStopped {
		svc.routes.CutWith(rec)
	}
	rec.Want = meta.WantStopped
}

func (svc *Service) failOver(ctx context.Context, name string, o status.FailoverOrder) (status.Status, error) {
	if o.NoConsistent && (o.Consistent || o.Plan != "") {
		return status.Status{}, fmt.Errorf("noConsistent cannot be combined with consistent or a plan: %w", mirrorconfig.ErrSpec)
	}
	if err := svc.mayFailOver(name, o); err != nil {
		return status.Status{}, err
	}
	isConsistent := func() bool { return !o.NoConsistent && svc.isConsistentByDefault(ctx, name, o.Topics) }
	if o.Consistent || o.Plan != "" || isConsistent() {
		return svc.failoverConsistent(ctx, name, o)
	}
	drained, err := svc.drainSource(ctx, name, o)
	if err != nil {
		return status.Status{}, err
	}
	if len(drained) > 0 && isConsistent() { // the drain has copied the first transaction
		return svc.failoverConsistent(ctx, name, o)
	}
	return svc.failoverAtLogEnds(ctx, name, o, drained)
}

func (svc *Service) failoverAtLogEnds(ctx context.Context, name string, o status.FailoverOrder,
	drained []note.Note) (status.Status, error) {
	start, consistent := svc.env.StartOf(name), svc.env.PresentCut(name) != nil
	setBack, err := svc.rewinds.Apply(ctx, rewindScope(name, o))
	if err != nil {
		return status.Status{}, err
	}
	if e, _ := svc.env.Node.Image().Mirror(name); len(o.Topics) == 0 || e != nil && e.Record.Cut != nil {
		err := svc.env.Update(ctx, name, func(rec *meta.MirrorRecord) error {
			if err := host.IsPresent(rec, o.StartID, o.Topics...); err != nil {
				return err
			}
			start = rec.StartID
			if rec.Want != meta.WantStopped || len(svc.env.UnpromotedOf(name, nil)) > 0 {
				rec.Cut = nil // of a consistent failover that could not be finished: this one takes what is there
			}
			if len(o.Topics) == 0 {
				svc.stop(rec)
			}
			return nil
		})
		if err != nil {
			return status.Status{}, err
		}
	}
	var warnings []note.Note
	if r := svc.promoterOf(name); r != nil && (len(svc.env.UnpromotedOf(name, o.Topics)) > 0 || !consistent) {
		warnings = r.history.PlainFailoverWarnings(o.Topics)
	}
	st, err := svc.Promote(ctx, peer.OrderRequest(o, name, start), o.Usable)
	st.Add(drained, setBack, warnings)
	return st, err
}
