package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/role/preview"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/txn/opentxns"
)

// A consistent failover promotes every partition at an offset of one cut, at
// which no transaction is half committed (docs/internals/adr/0011). The node that is asked
// collects what all leaders know, decides, and writes the cut into the mirror's
// record: whoever promotes a partition of it, now or after a crash, does so at the
// cut's offset. Each replica then makes the cut as its first cut (R19), the vault first (R1).

// sinceMost is how long before the last complete sight markers are looked at.
const sinceMost = types.Millis(600_000)

// sinceMargin is added because transactions that cannot be ordered move the cut further back.
const sinceMargin = types.Millis(60_000)

// consistent is a cut that was found.
type consistent struct {
	id     string
	facts  []core.TxnFacts
	cuts   []types.Offset
	groups meta.CutGroups
	// Both of these are empty for a cut that was read from the mirror's record.
	rollbacks   []core.Rollback
	completions []core.Completion
	// split names the topics of other mirrors that share transactions with these.
	split []string
	// setBack says what was done about the groups that do not commit in transactions.
	setBack []note.Note
}

// PreviewConsistent finds the cut of a consistent failover of the topics, all if none are
// named, and what it would leave behind. It changes nothing.
func (svc *Service) PreviewConsistent(ctx context.Context, name string, topics []string) (status.Preview, error) {
	return svc.previewConsistent(ctx, name, status.FailoverOrder{Topics: topics})
}

func (svc *Service) previewConsistent(ctx context.Context, name string, o status.FailoverOrder) (p status.Preview, err error) {
	topics := o.Topics
	if err := svc.rejectLate(name, topics); err != nil {
		return p, err
	}
	err = afterElections(ctx, func() error {
		c, err := svc.underWay(name, topics)
		if err == nil && c == nil {
			c, err = svc.findCut(ctx, name, topics)
		}
		if err == nil {
			p, err = svc.previewCut(ctx, name, o, c)
		}
		return err
	})
	return p, withPlainCommand(err, name, topics)
}

// previewDefault is previewConsistent if a failover would be consistent by default, and otherwise previewAtLogEnds.
func (svc *Service) previewDefault(ctx context.Context, name string, o status.FailoverOrder) (status.Preview, error) {
	if len(svc.env.UnpromotedOf(name, o.Topics)) == 0 || !svc.isConsistentByDefault(ctx, name, o.Topics) {
		return svc.previewAtLogEnds(ctx, name, o)
	}
	return svc.previewConsistent(ctx, name, o)
}

// FailoverConsistent is Failover at a consistent cut. A plan that is quoted must
// be the preview's; an empty one takes what is found now.
func (svc *Service) FailoverConsistent(ctx context.Context, name string, topics []string, plan string) (status.Status, error) {
	return svc.FailoverOf(ctx, name, status.FailoverOrder{Topics: topics, Consistent: true, Plan: plan})
}

func (svc *Service) failoverConsistent(ctx context.Context, name string, order status.FailoverOrder) (status.Status, error) {
	order.Consistent = true
	topics, plan := order.Topics, order.Plan
	if err := svc.rejectLate(name, topics); err != nil {
		return status.Status{}, err
	}
	start := svc.env.StartOf(name)
	left := svc.env.UnpromotedOf(name, topics)
	if e, ok := svc.env.Node.Image().Mirror(name); ok && len(left) == 0 && len(topics) == 0 && e.Record.Want == meta.WantRunning {
		// What it makes while it is being ordered to end would be promoted at its log ends.
		return status.Status{}, fmt.Errorf("mirror %s has no partitions to find a consistent point for: "+
			"wait until its topics are created, or fail over with --no-consistent: %w", name, status.ErrState)
	}
	drained, err := svc.drainSource(ctx, name, order)
	if err != nil {
		return status.Status{}, err
	}
	var groups meta.CutGroups
	var transactions, setBack []note.Note
	if len(left) > 0 {
		var c *consistent
		err := afterElections(ctx, func() (err error) {
			c, err = svc.orderCutSuspended(ctx, name, order, start, len(left))
			return err
		})
		if err != nil {
			return status.Status{}, err
		}
		plan, groups, setBack = c.id, c.groups, c.setBack
		transactions = slices.Concat(svc.rollbackFindings(name, c.rollbacks), svc.completionFindings(name, c), c.splitFindings())
	}
	p := peer.OrderRequest(order, name, start)
	if len(left) > 0 {
		p.CutID = plan // what was promoted at it already waits for no cut
	}
	st, err := svc.Promote(ctx, p, order.Usable)
	if cut := svc.env.PresentCut(name); cut != nil && (cut.Groups.Covered || len(cut.Groups.Warnings) > 0) {
		groups = cut.Groups
	}
	st.Add(drained, transactions, groupsMessage(groups), setBack)
	return st, err
}

// orderCut has the record say the cut that the topics are promoted at: the one that is
// under way, or one that is found now.
func (svc *Service) orderCut(ctx context.Context, name string, o status.FailoverOrder, start string) (*consistent, error) {
	topics, plan := o.Topics, o.Plan
	c, err := svc.underWay(name, topics)
	if err != nil {
		return nil, err
	}
	begun := c != nil
	if !begun {
		if c, err = svc.findCut(ctx, name, topics); err != nil {
			return nil, err
		}
	}
	if err := c.mayBegin(name, plan); err != nil || begun {
		return c, err
	}
	c.setBack, err = svc.rewinds.Apply(ctx, c.rewindScope(name, o))
	if err != nil {
		return nil, err
	}
	return c, svc.writeCut(ctx, name, topics, start, c)
}

// mayBegin judges a cut by the plan that was quoted; one below compaction needs it.
func (c *consistent) mayBegin(mirror, plan string) error {
	if plan != "" && plan != c.id {
		return fmt.Errorf("%s: plan %s is out of date, the current plan is %s; run `tidemark mirror failover %s --dry-run` again: %w", core.PlanStale, plan, c.id, mirror, status.ErrPlan)
	}
	if len(c.split) > 0 && plan == "" {
		return fmt.Errorf("%s: %s; nothing was changed. To accept that, pass the plan from "+
			"`tidemark mirror failover %s --dry-run` with --plan: %w", core.PlanRequired, splitText(c.split), mirror, status.ErrPlan)
	}
	for i := range c.facts {
		if below := c.below(i); below != nil && plan == "" {
			return noPoint{fmt.Errorf("%s: %s: %w; leave its topic out, or pass the plan from "+
				"`tidemark mirror failover %s --dry-run` with --plan: %w",
				core.PlanRequired, c.facts[i].TopicPartition, below, mirror, status.ErrPlan)}
		}
	}
	return nil
}

// below says that a partition's cut lies below what its compaction has reached; nil if it doesn't.
func (c *consistent) below(i int) *core.Refusal {
	return core.BelowCompaction(c.cuts[i], c.facts[i].End, c.facts[i].Cleaned)
}

// underWay gives the cut of a consistent failover that has begun, for what is left of it:
// at another one, its transactions would be half there. Nil if none is under way.
func (svc *Service) underWay(name string, topics []string) (*consistent, error) {
	image := svc.env.Node.Image()
	e, ok := image.Mirror(name)
	if !ok || e.Record.Cut == nil || e.Record.Cut.StartID != e.Record.StartID {
		return nil, nil
	}
	c, pending := &consistent{id: e.Record.Cut.ID, groups: e.Record.Cut.Groups}, false
	var late []string // asked for, and not in the cut
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if p.Record == nil || !(peer.Request{Mirror: name}).IsOf(t, p) {
				continue
			}
			tp := types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number}
			at, in := core.CutOf(e.Record, p.ID, p.Record.Mirror.StartID)
			pending = pending || in
			switch asked := host.Selects(topics, t.Record.Name); {
			case in && asked:
				c.facts, c.cuts = append(c.facts, core.TxnFacts{TopicPartition: tp}), append(c.cuts, at)
			case asked:
				late = append(late, tp.String())
			}
		}
	}
	switch whole := e.Record.Want == meta.WantStopped; {
	case !pending && !whole:
		return nil, nil // it has ended
	case len(late) > 0:
		return nil, fmt.Errorf("mirror %s: the consistent failover at point %s is in progress and does not include %s: "+
			"repeat that command to finish it and then fail this partition over with --no-consistent, "+
			"or fail over both with --no-consistent: %w",
			name, e.Record.Cut.ID, late[0], status.ErrState)
	}
	return c, nil
}

// findCutHere reads as little of the logs as it takes to find this node's best point.
func (svc *Service) findCutHere(ctx context.Context, name string, topics []string) (c *consistent, err error) {
	for _, depth := range searchDepths {
		c, err = svc.findCutWithin(ctx, name, topics, depth)
		_, undecided := errors.AsType[*core.Refusal](err)
		if undecided || err == nil && c.mayImproveWithDepth() {
			continue
		}
		break
	}
	return c, err
}

// findCutWithin asks all leaders twice: when the source was seen complete, then for the transactions since.
func (svc *Service) findCutWithin(ctx context.Context, name string, topics []string, depth core.TxnDepth) (*consistent, error) {
	r := host.AwaitRun(ctx, svc.promoterOf, name)
	if r == nil {
		return nil, fmt.Errorf("mirror %s is not running on this node: %w", name, status.ErrState)
	}
	isKept := r.history.KeptCopies()
	p := peer.Request{Mirror: name, Topics: topics, StartID: svc.env.StartOf(name), Since: -1, Earliest: true, Depth: depth}
	before := svc.env.Node.Now()
	seen, err := svc.askTxns(ctx, p)
	if err != nil {
		return nil, err
	}
	after := svc.env.Node.Now()
	ahead := svc.clocksAhead(seen, before, after)
	undiscovered := func() []core.TxnFacts {
		return slices.DeleteFunc(r.history.Undiscovered(), func(f core.TxnFacts) bool {
			return f.Topic != transactions.StateTopic && !host.Selects(topics, f.Topic)
		})
	}
	p.Since, p.Earliest = max(lookBack(append(shifted(seen, ahead), undiscovered()...), isKept)-sinceMargin, 0), false
	looks, err := svc.askTxns(ctx, p)
	if err != nil {
		return nil, err
	}
	c := &consistent{facts: shifted(looks, ahead)}
	isNewLeader := func(l peer.TxnLook) bool { _, known := ahead[l.Node]; return !known }
	if slices.ContainsFunc(looks, isNewLeader) || lookBack(c.facts, isKept) < p.Since { // the first round missed a partition
		return nil, electionPending{fmt.Errorf("mirror %s: a leader has changed: %w", name, status.ErrState)}
	}
	found, groups, err := r.history.Decide(append(slices.Clip(c.facts), undiscovered()...))
	if err != nil {
		return nil, fmt.Errorf("mirror %s: %w: %w", name, err, status.ErrState)
	}
	c.cuts, c.rollbacks, c.groups = found.Ends[:len(c.facts)], found.Rollbacks, groups
	chooser, err := svc.openTxns.Chooser(ctx, r.link.Record(), false)
	if err != nil {
		return nil, err
	}
	c.completions = append(found.Completions, chooser.Completions(c.facts, c.cuts)...)
	if len(topics) > 0 {
		isKept = func(types.TopicPartition) bool { return false }
	}
	c.id = c.idWithout(isKept)
	return c, nil
}

// idWithout leaves out the kept copies, so that a previewed plan still holds after they have been set aside.
func (c *consistent) idWithout(isKept func(types.TopicPartition) bool) string {
	var facts []core.TxnFacts
	var cuts []types.Offset
	for i := range c.facts {
		if !isKept(c.facts[i].TopicPartition) || c.cuts[i] < c.facts[i].End {
			facts = append(facts, c.facts[i])
			cuts = append(cuts, c.cuts[i])
		}
	}
	return core.CutsID(facts, cuts)
}

// askTxns collects the leaders' facts. Unless p.Earliest is set, it fails if a partition is missing.
func (svc *Service) askTxns(ctx context.Context, p peer.Request) ([]peer.TxnLook, error) {
	list, err := svc.peers.Everywhere(ctx, peer.OpTxns, p, peer.OperationTimeout)
	if err != nil {
		return nil, electionPending{fmt.Errorf("mirror %s: %w", p.Mirror, err)}
	}
	told := make(map[types.TopicPartition]bool, len(list))
	looks := make([]peer.TxnLook, 0, len(list))
	for _, o := range list {
		if o.Reason != "" || o.Detail != "" {
			err := fmt.Errorf("mirror %s: %s: %w", p.Mirror, o.Sentence(), status.ErrState)
			if o.Reason == status.NoLeader {
				return nil, electionPending{err}
			}
			return nil, err
		}
		if o.Txns != nil {
			told[o.TopicPartition] = true
			looks = append(looks, *o.Txns)
		}
	}
	if p.Earliest {
		return looks, nil
	}
	for _, tp := range svc.env.UnpromotedOf(p.Mirror, p.Topics) {
		if !told[tp] {
			return nil, electionPending{fmt.Errorf("mirror %s: %s has no leader: %w", p.Mirror, tp, status.ErrState)}
		}
	}
	return looks, nil
}

// ahead is how far a node's clock is ahead of this one's, at least and at most, in ms.
type ahead struct{ least, most types.Millis }

// clocksAhead bounds the clocks of the nodes that answered between two times of this one's.
func (svc *Service) clocksAhead(looks []peer.TxnLook, before, after types.Millis) map[types.BrokerID]ahead {
	out := map[types.BrokerID]ahead{svc.env.Node.NodeID(): {}}
	for _, l := range looks {
		a := ahead{least: l.Now - after - 1, most: l.Now - before + 1}
		if b, known := out[l.Node]; known { // of this node itself: the same clock
			a = ahead{least: max(a.least, b.least), most: min(a.most, b.most)}
		}
		out[l.Node] = a
	}
	return out
}

// shifted puts all facts on this node's clock. A node that has not answered before
// says nothing of use: its times are unknown.
func shifted(looks []peer.TxnLook, by map[types.BrokerID]ahead) []core.TxnFacts {
	facts := make([]core.TxnFacts, len(looks))
	for i, l := range looks {
		facts[i] = l.TxnFacts
		a, known := by[l.Node]
		if !known {
			a = ahead{least: -core.Never / 4, most: core.Never / 4}
		}
		if a != (ahead{}) {
			facts[i].Shift(a.least, a.most)
		}
	}
	return facts
}

// lookBack is how far back transactions matter: to when the last partition was
// seen complete, and to when the oldest open transaction had not begun.
func lookBack(facts []core.TxnFacts, ignore func(types.TopicPartition) bool) types.Millis {
	complete, since := core.Never, core.Never
	for i := range facts {
		matters := facts[i].CompleteAt < complete || len(facts[i].Open) > 0
		if !matters || ignore(facts[i].TopicPartition) {
			continue
		}
		complete = min(complete, facts[i].CompleteAt)
		for _, o := range facts[i].Open {
			since = min(since, o.FirstAbsent) // unknown: as far back as there is
		}
	}
	return max(min(since, complete), complete-sinceMost, 0)
}

// writeCut puts the cut into the mirror's record, with the order to fail over if it is for the whole mirror.
func (svc *Service) writeCut(ctx context.Context, name string, topics []string, start string, c *consistent) error {
	image := svc.env.Node.Image()
	cut := &meta.ConsistentCut{ID: c.id, At: svc.env.Node.Now(), Offsets: map[string][]types.Offset{}, Groups: c.groups}
	cut.Completed = completedByTopicID(image, c.completions)
	included := make(map[types.TopicPartition]bool, len(c.facts))
	for i := range c.facts {
		tp := c.facts[i].TopicPartition
		included[tp] = true
		t, ok := image.TopicByName(tp.Topic)
		if !ok {
			return fmt.Errorf("topic %s was deleted meanwhile: %w", tp.Topic, status.ErrState)
		}
		key := t.Record.ID.String()
		if cut.Offsets[key] == nil {
			cut.Offsets[key] = slices.Repeat([]types.Offset{types.NoOffset}, int(t.Record.Partitions))
		}
		if int(tp.Partition) < len(cut.Offsets[key]) {
			cut.Offsets[key][tp.Partition] = c.cuts[i]
		}
		if c.below(i) != nil {
			if cut.Compacted == nil {
				cut.Compacted = map[string][]int32{}
			}
			cut.Compacted[key] = append(cut.Compacted[key], tp.Partition)
		}
	}
	return svc.env.Update(ctx, name, func(rec *meta.MirrorRecord) error {
		if err := host.IsPresent(rec, start); err != nil {
			return err // the cut was found in that start
		}
		for _, tp := range svc.env.UnpromotedOf(name, topics) {
			if !included[tp] {
				return fmt.Errorf("mirror %s added %s after the consistent point was chosen: try again: %w", name, tp, status.ErrState)
			}
		}
		if err := svc.rejectLate(name, topics); err != nil {
			return err // a plain failover began meanwhile
		}
		if rec.Cut != nil && rec.Cut.StartID == rec.StartID {
			if other, err := svc.underWay(name, topics); other != nil || err != nil {
				return fmt.Errorf("mirror %s: another consistent failover has started, at point %s: try again: %w", name, rec.Cut.ID, status.ErrState)
			}
		}
		cut.StartID, rec.Cut = rec.StartID, cut
		if len(topics) == 0 {
			svc.stop(rec)
		}
		return nil
	})
}

// previewCut surveys what the cut would take.
func (svc *Service) previewCut(ctx context.Context, name string, order status.FailoverOrder, c *consistent) (status.Preview, error) {
	topics := order.Topics
	e, ok := svc.env.Node.Image().Mirror(name)
	if !ok {
		return status.Preview{}, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	out := status.Preview{Mirror: name, SourceClusterID: e.Record.SourceClusterID, Plan: c.id, Partitions: []status.PartitionPlan{}}
	at := make(map[string]types.Offset, len(c.facts))
	why := map[types.TopicPartition]string{}
	for i := range c.facts {
		at[c.facts[i].TopicPartition.String()] = c.cuts[i]
		if below := c.below(i); below != nil {
			why[c.facts[i].TopicPartition] = below.Error()
		}
	}
	list, err := svc.peers.Everywhere(ctx, peer.OpCutSurvey, peer.Request{Mirror: name, Topics: topics, Cut: at}, peer.OperationTimeout)
	if err != nil {
		return out, electionPending{fmt.Errorf("mirror %s: %w", name, err)}
	}
	cut := 0
	for _, o := range list {
		if o.Plan == nil {
			return out, fmt.Errorf("mirror %s: %s: %w", name, o.Sentence(), status.ErrState)
		}
		if len(o.Plan.Cuts) > 0 {
			cut++
		}
		if o.Plan.PlanWhy = why[o.TopicPartition]; o.Plan.PlanWhy != "" {
			o.Plan.PlanNeeded, out.PlanNeeded = true, true
		}
		out.Records, out.Markers, out.Bytes = out.Records+o.Plan.Records, out.Markers+o.Plan.Markers, out.Bytes+o.Plan.Bytes
		out.Partitions = append(out.Partitions, *o.Plan)
	}
	if err := preview.AddPast(ctx, svc.peers, &out); err != nil {
		return out, electionPending{err}
	}
	head := fmt.Sprintf("%d partitions would become writable without truncation: no transaction is partly mirrored.", len(list))
	severity := note.Outcome
	if cut > 0 {
		severity = note.Warning
		head = fmt.Sprintf("%d partitions would become writable; %d of them would be truncated so that no transaction is "+
			"partly mirrored: %s would move to their brokers' vaults.",
			len(list), cut, out.Amount())
	}
	scope := opentxns.Scope{Mirror: name, Topics: topics, Point: at, Completed: c.completions}
	out.Findings = slices.Concat(severity.Of("truncation").For(head), svc.rollbackFindings(name, c.rollbacks),
		svc.completionFindings(name, c), c.splitFindings(), svc.openTxns.Preview(ctx, scope, opentxns.Failover),
		groupsMessage(c.groups), svc.rewinds.Preview(ctx, c.rewindScope(name, order)))
	if i := slices.IndexFunc(out.Partitions, func(pp status.PartitionPlan) bool { return pp.PlanWhy != "" }); i >= 0 {
		out.Findings = append(out.Findings,
			note.Warning.Of("plan-needed").For(fmt.Sprintf("A plan is needed for %d partitions, starting with %s-%d: %s. "+
				"Confirm with --plan, leave the topic out, or fail over with --no-consistent.",
				len(why), out.Partitions[i].Topic, out.Partitions[i].Partition, out.Partitions[i].PlanWhy))...)
	}
	out.Message, out.PlanNeeded = note.Messages(out.Findings), out.PlanNeeded || len(c.split) > 0
	return out, nil
}

// surveyHere counts what a consistent cut would take of the partitions led here.
func (svc *Service) surveyHere(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
	list := slices.DeleteFunc(svc.env.LedHere(svc.env.Node.Image(), p.IsOf), func(l host.LedPartition) bool { _, asked := p.Cut[l.Name.String()]; return !asked })
	out := make([]peer.Outcome, len(list))
	return out, peer.InParallel(ctx, svc.env.Logger, list, out, func(i int, l host.LedPartition) {
		v, open := l.Partition.View()
		if !open {
			out[i] = peer.RefusedOutcome(l.Name, errors.New("the log isn't open"))
			return
		}
		at := min(p.Cut[l.Name.String()], v.LogEnd)
		pp := &status.PartitionPlan{Topic: l.Name.Topic, Partition: l.Name.Partition, Node: svc.env.Node.NodeID(), LogEnd: v.LogEnd, CutAt: at,
			Cuts: []core.PlannedCut{}, MinTimestamp: types.NoTimestamp, MaxTimestamp: types.NoTimestamp}
		if at < v.LogEnd {
			first, _ := v.History.EpochForOffset(at)
			pp.Cuts = append(pp.Cuts, core.PlannedCut{Cause: core.CauseConsistent, From: at, To: v.LogEnd, First: first, Last: v.LastEpoch})
		}
		if err := preview.Survey(l.Partition.Log(), pp); err != nil {
			out[i] = peer.RefusedOutcome(l.Name, err)
			return
		}
		out[i] = peer.Outcome{TopicPartition: l.Name, Plan: pp}
	})
}

// atCut has a partition promoted at the cut of a consistent failover under way. One that such
// a failover of the whole mirror doesn't speak of was made after its cut was found: taken at
// its log end, it could hold half of a transaction.
func (pr *Promoter) atCut(req *core.PromoteRequest, rec *meta.PartitionRecord, id meta.PartitionID) error {
	e, ok := pr.link.Node.Image().Mirror(pr.link.Name)
	if !ok || rec == nil || !rec.IsMirror() {
		return nil
	}
	if at, ok := core.CutOf(e.Record, id, rec.Mirror.StartID); ok {
		req.At, req.Compacted = &at, slices.Contains(e.Record.Cut.Compacted[id.Topic.String()], id.Number)
		return nil
	}
	if cut := e.Record.Cut; e.Record.Want == meta.WantStopped && cut != nil && cut.StartID == e.Record.StartID {
		return &core.Refusal{Reason: core.NotInCut,
			Detail: fmt.Sprintf("it was created after consistent point %s was chosen: fail it over with --no-consistent", cut.ID)}
	}
	return nil
}

// followCut moves the groups' offsets to the point of a consistent failover, at every coordinator.
// No partition of todo may be promoted before it succeeds.
func (pr *Promoter) followCut(ctx context.Context, todo []promoting) error {
	for _, p := range todo {
		pr.unevicted[p.tp] = true
	}
	image := pr.link.Node.Image()
	e, ok := image.Mirror(pr.link.Name)
	if !ok || e.Record.Cut == nil || e.Record.Cut.StartID != e.Record.StartID {
		return nil
	}
	var cuts []coordinator.Cut
	for _, p := range todo {
		if at, ok := coordinator.PendingCut(image, p.tp); ok {
			view, _ := p.part.View()
			pr.unevicted[p.tp] = view.LogEnd <= at
			cuts = append(cuts, coordinator.Cut{TopicPartition: p.tp, Offset: at, EvictsReaders: view.LogEnd > at})
		}
	}
	if len(cuts) == 0 {
		return nil
	}
	if err := pr.groups.RestoreGroups(ctx); err != nil {
		return err
	}
	if err := pr.groups.LowerToPoint(ctx, e.Record.Cut.ID, cuts); err != nil {
		return fmt.Errorf("cannot yet lower committed offsets to the consistent point "+
			"(a failover with --no-consistent does not wait for that): %w", err)
	}
	return nil
}
