package failover

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/role/cutovercopy"
	"tidemark/internal/mirror/role/drain"
	"tidemark/internal/mirror/role/rewind"
	"tidemark/internal/mirror/status"
)

// takeBack fails over the topics that the mirror has not copied back after a return. It leaves no point to ask for if the
// order has no others.
func (svc *Service) takeBack(ctx context.Context, name string, o *status.FailoverOrder) ([]note.Note, error) {
	e, exists := svc.env.Node.Image().Mirror(name)
	if !exists || len(e.Record.CutoverCopies) == 0 && !e.Record.Return.Active() {
		return nil, nil
	}
	if host.IsPresent(e.Record, o.StartID, o.Topics...) != nil || o.NoConsistent && (o.Consistent || o.Plan != "") {
		return nil, nil // the failover is rejected
	}
	isUnknown := func(topic string) bool {
		return e.Record.CutoverCopy(topic) == nil && e.Record.Return.Topic(topic) == nil &&
			!host.IsMirrored(svc.env.Node.Image(), name, topic)
	}
	if slices.ContainsFunc(o.Topics, isUnknown) {
		return nil, nil // likewise
	}
	isHeld := func(c meta.CutoverCopy) bool { return c.IsHeld() && host.Selects(o.Topics, c.Plan.Name) }
	if slices.ContainsFunc(e.Record.CutoverCopies, isHeld) { // a source that still responds may let the mirror catch up
		if err := svc.catchUp(ctx, name, o.Topics); err != nil {
			return nil, err
		}
	}
	scope := cutovercopy.Scope{Mirror: name, Topics: o.Topics, AtLogEnds: o.NoConsistent, SkipsGroups: o.GroupsAhead == status.GroupsSkip}
	var split splitByCutover
	notes, err := svc.cutovers.TakeBack(ctx, scope, func(impact cutovercopy.Impact) error {
		split = svc.findSplit(ctx, scope, impact)
		o.Cutover = impact.Cutover
		if err := split.check(name, o.Plan); err != nil {
			return err
		}
		foreseen := rewindScope(name, *o)
		if o.Plan != "" {
			foreseen.Flags = []string{"--plan", o.Plan}
		}
		return svc.rewinds.Check(ctx, foreseen)
	})
	o.Cutover = setback.Cutover{Floors: o.Cutover.Floors}
	if split.plan != "" {
		o.Consistent, o.Plan, notes = true, "", append(notes, split.findings()...)
	}
	if len(notes) > 0 || err != nil {
		svc.notifyBrokers(ctx, opResumeFetches, name)
	}
	if len(notes) > 0 && len(svc.env.UnpromotedOf(name, o.Topics)) == 0 {
		o.Consistent, o.Plan = false, ""
	}
	return notes, err
}

// splitByCutover names the topics with transactions that stay as they are mirrored while others go back to their cutover,
// because the return has not written them. plan stands for the operator's consent.
type splitByCutover struct {
	topics []string
	plan   string
}

func (svc *Service) findSplit(ctx context.Context, scope cutovercopy.Scope, impact cutovercopy.Impact) (split splitByCutover) {
	e, exists := svc.env.Node.Image().Mirror(scope.Mirror)
	if !exists || scope.AtLogEnds || !impact.MayHaveTransactions {
		return split
	}
	for _, tp := range svc.env.UnpromotedOf(scope.Mirror, scope.Topics) {
		if tp.Partition == 0 && !e.Record.CutoverCopy(tp.Topic).IsHeld() && !e.Record.IsTakingBack(tp.Topic) {
			split.topics = append(split.topics, tp.Topic)
		}
	}
	if len(split.topics) == 0 || !svc.mayHaveTransactions(ctx, scope.Mirror, split.topics) {
		return splitByCutover{}
	}
	sum := sha256.Sum256(fmt.Append(nil, split.topics, impact.Pending))
	split.plan = hex.EncodeToString(sum[:6])
	return split
}

func (s splitByCutover) text() string {
	return "transactions since the cutover can be partly committed, because these topics have no cutover to go back to: " +
		phrase.Names(s.topics)
}

func (s splitByCutover) check(mirror, plan string) error {
	if s.plan == "" || plan == s.plan {
		return nil
	}
	return fmt.Errorf("%s: %s; no topic was changed. To accept that, pass the plan from `tidemark mirror failover %s --dry-run` "+
		"with --plan: %w", core.PlanRequired, s.text(), mirror, status.ErrPlan)
}

func (s splitByCutover) findings() []note.Note {
	return note.Loss.Of("split-transactions").For("Some " + s.text() + ".")
}

// catchUp drains the source without disconnecting its clients, because the failover can still be rejected.
func (svc *Service) catchUp(ctx context.Context, name string, topics []string) error {
	e, exists := svc.env.Node.Image().Mirror(name)
	partitions := len(svc.env.UnpromotedOf(name, topics))
	if !exists || e.Record.Want != meta.WantRunning || partitions == 0 {
		return nil
	}
	attempt := svc.drains.Probe(ctx, name)
	if attempt == nil {
		return nil
	}
	_, err := attempt.Run(ctx, drain.Order{Topics: topics, Partitions: partitions, Consistent: true})
	return err
}

// Preview reports what a failover would truncate, and how it would move groups.
func (svc *Service) Preview(ctx context.Context, name string, r status.PreviewRequest) (p status.Preview, err error) {
	if err := checkChoice(r.GroupsAhead); err != nil {
		return p, err
	}
	scope := cutovercopy.Scope{Mirror: name, Topics: r.Topics, AtLogEnds: r.Point == status.PointNone}
	back, impact, notes, err := svc.cutovers.Preview(ctx, scope)
	if err != nil {
		return p, err
	}
	topics := r.Topics
	if len(back) > 0 {
		topics = nil
		for _, tp := range svc.env.UnpromotedOf(name, r.Topics) {
			if tp.Partition == 0 && !slices.Contains(back, tp.Topic) {
				topics = append(topics, tp.Topic)
			}
		}
	}
	split := svc.findSplit(ctx, scope, impact)
	order := status.FailoverOrder{Topics: topics, NoConsistent: r.Point == status.PointNone, GroupsAhead: r.GroupsAhead}
	switch {
	case len(back) > 0 && len(topics) == 0:
		p = status.Preview{Mirror: name, Partitions: []status.PartitionPlan{}}
	case r.Point == status.PointNone:
		p, err = svc.previewAtLogEnds(ctx, name, order)
	case r.Point == status.PointIfDefault:
		p, err = svc.previewDefault(ctx, name, order)
	default:
		p, err = svc.previewConsistent(ctx, name, order)
	}
	if len(impact.Pending) > 0 { // its commands must select the topics that go back too
		order.Topics, order.Cutover = r.Topics, impact.Cutover
		foreseen := rewindScope(name, order)
		if split.plan != "" {
			p.Plan, p.PlanNeeded, foreseen.Flags = split.plan, true, []string{"--plan", split.plan}
			notes = append(notes, split.findings()...)
		}
		p.Findings = slices.DeleteFunc(p.Findings, rewind.IsFinding)
		p.Message, notes = note.Messages(p.Findings), append(notes, svc.rewinds.Preview(ctx, foreseen)...)
	}
	p.Findings, p.Message = append(p.Findings, notes...), append(p.Message, note.Messages(notes)...)
	return p, err
}

// Point returns the offsets at which a consistent failover would now promote some topics.
func (svc *Service) Point(ctx context.Context, name string, topics []string) (map[types.TopicPartition]types.Offset, error) {
	var c *consistent
	err := afterElections(ctx, func() (err error) {
		c, err = svc.findCut(ctx, name, topics)
		return err
	})
	if err != nil {
		return nil, err
	}
	point := map[types.TopicPartition]types.Offset{}
	for i := range c.facts {
		point[c.facts[i].TopicPartition] = c.cuts[i]
	}
	return point, nil
}
