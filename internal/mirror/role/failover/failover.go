package failover

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// Failover makes the partitions of the topics, or of the whole mirror if none are
// named, writable here (R23). It does not need the source, but first drains the part that responds.
// It uses a consistent point if the topics have transactions.
// Repeating the call finishes what an earlier one could not, and changes nothing else.
func (svc *Service) Failover(ctx context.Context, name string, topics []string) (status.Status, error) {
	return svc.FailoverOf(ctx, name, status.FailoverOrder{Topics: topics})
}

// mayFailOver refuses a failover of what is no mirror at work.
func (svc *Service) mayFailOver(name string, order status.FailoverOrder) error {
	image := svc.env.Node.Image()
	e, ok := image.Mirror(name)
	switch {
	case !ok:
		return fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	case e.Record.Want == meta.WantCreated:
		return fmt.Errorf("mirror %s was never started: %w; there is nothing to fail over", name, status.ErrState)
	}
	if err := host.IsPresent(e.Record, order.StartID, order.Topics...); err != nil {
		return err
	}
	for _, t := range order.Topics {
		if !host.IsMirrored(image, name, t) {
			return fmt.Errorf("mirror %s does not mirror a topic %s: %w", name, t, mirrorconfig.ErrSpec)
		}
	}
	return host.TopicsFollow(image, name, order.StartID, order.Topics)
}

// Promote carries out a promotion that has been decided. It calls usable, which may be nil, if
// applications can work before the promotion is complete.
func (svc *Service) Promote(ctx context.Context, p peer.Request, usable func()) (status.Status, error) {
	name, topics, began := p.Mirror, p.Topics, clock.Now(ctx)
	faults, err := svc.promoteAndAnnounce(ctx, p, usable)
	if err != nil {
		return status.Status{}, err
	}
	took := clock.Since(ctx, began)
	st, err := svc.statusOf(ctx, name, topics)
	for n := 0; err == nil && len(faults) == 0 && n < writablePolls && slices.ContainsFunc(st.Partitions, awaitsReplicas) && host.Sleep(ctx, writablePoll); n++ {
		st, err = svc.statusOf(ctx, name, topics)
		took = clock.Since(ctx, began)
	}
	if err != nil {
		return st, err
	}
	for i := range st.Partitions {
		p := &st.Partitions[i]
		if why := faults[types.TopicPartition{Topic: p.Topic, Partition: p.Partition}]; why != "" {
			p.Reason = why
		}
	}
	st.Message = failoverMessage(name, st.Partitions, took, len(p.Topics) > 0)
	st.Findings = slices.Concat(note.Outcome.Of("promoted").For(st.Message[0]), partitionFindings(st.Partitions),
		note.Detail.Of("partition").For(st.Message[1:]...))
	st.Add(unfinishedFindings(st.Partitions, faults))
	st.Add(coordinatorFindings(svc.env.Node.Image()))
	st.Add(note.Warning.Of("source-reopened").For(svc.returningWords(name, p.StartID)...))
	svc.env.Logger.Info("failed over", "mirror", name, "partitions", len(st.Partitions), "incomplete", len(faults), "says", strings.Join(st.Message, " "))
	return st, nil
}

// failoverPatience is how long a failover goes on asking for partitions whose
// leader can't be reached, or that have none at the moment.
const failoverPatience = 30 * time.Second

// promoteEverywhere has each partition's leader promote it, wherever it is, and
// says why for those that aren't writable afterwards. A broker that can't be asked ends
// nothing before the time is over: what it leads may be another's by then.
func (svc *Service) promoteEverywhere(ctx context.Context, p peer.Request) (map[types.TopicPartition]string, error) {
	until := clock.Now(ctx).Add(host.ForSize(svc.env.Node.Image(), failoverPatience))
	for n := 1; ; n++ {
		before := svc.env.Node.Image()
		list, err := svc.peers.Everywhere(ctx, peer.OpPromote, p, peer.OperationTimeout)
		faults := map[types.TopicPartition]string{}
		for _, o := range list {
			if o.Reason != "" {
				faults[o.TopicPartition] = o.Detail
			}
		}
		left := svc.env.UnpromotedOf(p.Mirror, p.Topics)
		for _, tp := range left {
			if faults[tp] == "" {
				faults[tp] = svc.unpromotedWhy(tp, p, err)
			}
		}
		// A broker that does not respond may be a coordinator, whose groups another one is about to take over.
		electing := awaitsCoordinator(before) || awaitsCoordinator(svc.env.Node.Image()) || err != nil && len(faults) > 0
		if len(left) == 0 && !electing || clock.Now(ctx).After(until) {
			return faults, nil
		}
		if !host.Sleep(ctx, time.Duration(min(n, 10))*50*time.Millisecond) {
			return faults, ctx.Err()
		}
	}
}

// unpromotedWhy says of a partition that no leader spoke for why it isn't promoted yet, and
// who goes on. err names the brokers that could not be asked.
func (svc *Service) unpromotedWhy(tp types.TopicPartition, p peer.Request, err error) string {
	why := "it has no leader"
	if leader := host.LedBy(svc.env.Node.Image(), &status.PartitionStatus{Topic: tp.Topic, Partition: tp.Partition}); leader >= 0 {
		why = fmt.Sprintf("its leader, broker %d, has not made it writable", leader)
	}
	if err != nil {
		why += fmt.Sprintf(" (%v)", err)
	}
	if len(p.Topics) > 0 {
		return why + "; run the command again to continue"
	}
	return why + "; the failover continues automatically on whichever broker leads it"
}

// promoteHere promotes what this node leads.
func (svc *Service) promoteHere(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
	r := host.AwaitRun(ctx, svc.promoterOf, p.Mirror)
	if r == nil {
		return nil, fmt.Errorf("mirror %s is not running on this node yet: %w; try again", p.Mirror, status.ErrState)
	}
	if p.CutID != "" {
		if err := svc.env.AwaitCut(ctx, p.Mirror, p.CutID); err != nil {
			return nil, err
		}
	}
	if p.Switchover {
		r.awaitSwitchover(ctx)
	}
	faults, err := r.promote(ctx, p.Topics, p.StartID, p.TopicStart)
	list := make([]peer.Outcome, 0, len(faults))
	for tp, why := range faults {
		list = append(list, peer.Outcome{TopicPartition: tp, Reason: core.NotPromoted, Detail: why})
	}
	return list, err
}

// failoverMessage reports the duration of a failover, and each partition that has lost records or is
// not writable. Only a failover of selected topics needs the total loss, because it has no situation.
func failoverMessage(mirror string, list []status.PartitionStatus, took time.Duration, withTotal bool) []string {
	var promoted, undone int
	var lines []string
	for _, p := range list {
		name := types.TopicPartition{Topic: p.Topic, Partition: p.Partition}
		if !p.IsWritable() {
			undone++
			lines = append(lines, fmt.Sprintf("%s is not writable: %s", name, status.OrNone(cmp.Or(p.NotWritable, p.Reason))))
			continue
		}
		promoted++
		if line := status.LossLine(name, p.Promotion.LastMirroredOffset, p.Loss); line != "" {
			lines = append(lines, line)
		}
	}
	const shown = 10
	if len(lines) > shown {
		lines = append(lines[:shown], fmt.Sprintf("… and %d more partitions; `tidemark mirror status %s -o wide` shows all", len(lines)-shown, mirror))
	}
	head := fmt.Sprintf("Made %s writable in %d ms", phrase.Count(promoted, "partition"), took.Milliseconds())
	if undone > 0 {
		head += fmt.Sprintf("; %s not writable yet", phrase.Count(undone, "partition"))
	}
	head += "."
	if sum := status.SumLoss(list); sum != nil && promoted > 0 && withTotal {
		head += " " + sum.Statement
	}
	return append([]string{head}, lines...)
}

// A failover waits this long for followers to join the ISR of promoted partitions.
const (
	writablePoll  = 200 * time.Millisecond
	writablePolls = 15
)

// awaitsReplicas reports whether a promoted partition has a leader but takes no writes yet.
func awaitsReplicas(p status.PartitionStatus) bool { return p.NotWritable != "" && !p.Unreported() }

// returningWords says, of a failover, that the source may be on its way to be opened: a
// failover sets no fence there, and counts on none.
func (svc *Service) returningWords(name, start string) []string {
	e, ok := svc.env.Node.Image().Mirror(name)
	if !ok || e.Record.Switch == nil || e.Record.Switch.StartID != start || e.Record.Switch.State != meta.SwitchReturning {
		return nil
	}
	return []string{"An earlier switchover was canceled, so the source may have accepted writes since then: check it."}
}

// partitionFindings sums up the lines that failoverMessage has for single partitions.
func partitionFindings(list []status.PartitionStatus) (notes []note.Note) {
	for _, p := range list {
		name := types.TopicPartition{Topic: p.Topic, Partition: p.Partition}
		if !p.IsWritable() {
			notes = append(notes, note.Blocker.Of("not-writable").Says("These partitions are not writable").
				About(name.String()).Asks(cmp.Or(p.NotWritable, p.Reason)))
		} else if status.LossLine(name, p.Promotion.LastMirroredOffset, p.Loss) != "" {
			notes = append(notes, lossOf(p.Loss).About(name.String()))
		}
	}
	return notes
}

// lossOf tells a partition's share of the tail, which the result sums up elsewhere, from a loss beyond that.
func lossOf(l *status.Loss) note.Note {
	if l.MadeAgain || !l.Known || l.Unchecked {
		return note.Loss.Of("partitions").Says("These partitions were never copied completely, or differ from the source's")
	}
	return note.Warning.Of("partitions").Says("These partitions may lack records")
}

// unfinishedFindings warns of partitions that are writable although a later step of their failover has failed.
func unfinishedFindings(list []status.PartitionStatus, faults map[types.TopicPartition]string) []note.Note {
	var names []string
	var reason string
	for _, p := range list {
		name := types.TopicPartition{Topic: p.Topic, Partition: p.Partition}
		if p.IsWritable() && faults[name] != "" {
			names, reason = append(names, name.String()), faults[name]
		}
	}
	if len(names) == 0 {
		return nil
	}
	return note.Blocker.Of(status.FindingUnfinished).For(fmt.Sprintf("The failover of %s is not complete: %s. "+
		"Repeat the command before you start their consumers.", phrase.Names(names), reason))
}
