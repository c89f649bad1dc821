package switchover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/groupsync"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/role/sizefence"
	"tidemark/internal/mirror/role/sourcefence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

const (
	switchTimeout = 60 * time.Second
	switchSettle  = 3 * time.Second
	switchLook    = 50 * time.Millisecond
)

// asked is what a mirror asks of its source's brokers.
type asked struct {
	// ClusterID and StartID are the mirror's, Attempt is its switchover's; zero if it has none.
	ClusterID string       `json:"clusterId"`
	StartID   string       `json:"startId"`
	Attempt   meta.Attempt `json:"attempt,omitzero"`
	Topics    []askedTopic `json:"topics,omitempty"`
	// Spare recognizes the transactions that the source is not to abort.
	Spare *adoption.Names `json:"spare,omitempty"`
	// Reverse is the mirror to make, for that question alone.
	Reverse *mirrorconfig.Spec `json:"reverse,omitempty"`
}

// askedTopic names partitions of one topic, by id.
type askedTopic struct {
	ID         types.TopicID `json:"id"`
	Name       string        `json:"name"`
	Partitions []int32       `json:"partitions"`
}

// fenced is what became of one partition's fence: its leader epoch, and the log
// end at which no client's write follows.
type fenced struct {
	types.TopicPartition
	LeaderEpoch types.LeaderEpoch `json:"leaderEpoch"`
	LogEnd      types.Offset      `json:"logEnd"`
	// Open are transactions that still want their marker: LogEnd is final without any.
	Open []peer.OpenTxn `json:"open,omitempty"`
	// Transactions: the cluster coordinates some.
	Transactions bool `json:"transactions,omitempty"`
	// Opened: the fence was taken back by this question.
	Opened bool   `json:"opened,omitempty"`
	Fault  string `json:"fault,omitempty"`
	// closed: the fence was set by this question.
	closed bool
}

// Switchover makes this cluster's copies the primaries, without loss: the
// source's writers are fenced, what is left is copied, the groups' offsets follow,
// then everything is promoted. What can't be done in time is taken back: the source is
// written again and the mirror runs on. Where this node dies in between, another
// one takes it back (switchback.go).
//
// The writers of any other source are stopped by a fence of topic settings or ACLs, and its
// end offsets must stay unchanged for a while. What it accepts afterwards is reported.
func (svc *Service) Switchover(ctx context.Context, name string, r status.SwitchoverRequest) (status.Status, error) {
	if err := svc.env.PresentStart(name, r.StartID); err != nil {
		return status.Status{}, err
	}
	if st, done, err := svc.switchedAlready(ctx, name, r); done {
		return st, err
	}
	s, err := svc.newSwitch(ctx, name, r)
	if err != nil {
		return status.Status{}, svc.env.NeedsSource(name, "a switchover, unlike a failover,", err)
	}
	if r.Reverse {
		if err := s.mayReverse(ctx); err != nil {
			return status.Status{}, err
		}
		if err := s.checkTwoPhaseForReverse(ctx); err != nil {
			return status.Status{}, err
		}
	}
	if err := s.planFence(ctx, r); err != nil {
		return status.Status{}, err
	}
	if err := s.checkRoute(ctx); err != nil {
		return status.Status{}, err
	}
	if r.DryRun {
		return s.preview(ctx)
	}
	if err := s.awaitCoordinators(ctx); err != nil {
		return status.Status{}, err
	}
	defer s.end()
	defer svc.deps.Routes.Reserve(name)()
	if err := s.begin(ctx); err != nil {
		return status.Status{}, err
	}
	ends, err := s.decide(ctx)
	if err != nil {
		return status.Status{}, s.restoreAddresses(ctx, err)
	}
	moveAddresses := sync.OnceValue(func() *status.Route { return svc.deps.Routes.Promoted(ctx, name, nil) })
	st, err := svc.deps.Promote(ctx, peer.Request{Mirror: name, StartID: s.start, Switchover: true}, func() {
		if len(s.markers) > 0 {
			return // they must precede the clients' writes, and need their partitions promoted
		}
		first := s.busy()
		first = first[:min(len(first), int(s.link.Settings().PromotionBatch))]
		route, warnings := moveAddresses(), s.reportCompleted(ctx, first)
		if route.LetsClientsIn() && len(warnings) == 0 && r.Usable != nil {
			r.Usable()
		}
	})
	if err != nil {
		return st, err
	}
	st.Add(note.Warning.Of(status.FindingCutFailed).For(s.cutWarnings()...),
		note.Warning.Of("unfenced").For(s.unfencedWarning()), note.Warning.Of("late-markers").For(s.writeLateMarkers(ctx)...))
	st.AddRoute(moveAddresses())
	st.Add(note.Fix.Of("not-completed").For(s.reportCompleted(ctx, s.list)...),
		note.Warning.Of("open-transactions").For(slices.Concat(s.abortedWords(), s.strandedWords())...),
		note.Outcome.Of("fence").Says("The fence stays at Kafka until you return or unfence.").For(s.fenceKept()...),
		s.lateWrites(ctx, ends))
	reportNotSwitched(&st, s.notSwitched())
	if r.Reverse {
		st.Message = append(st.Message, s.reverse(ctx))
	}
	return st, nil
}

// preview returns the result of a dry run.
func (s *sides) preview(ctx context.Context) (status.Status, error) {
	st, err := s.svc.deps.Status(ctx, s.name)
	st.Add(note.Outcome.Of("plan").For(slices.Concat(s.routePlan(), s.plan())...),
		note.Warning.Of("unfenced").For(s.unfencedWarning()),
		note.Warning.Of("kept-copies").For(s.keptPlan()...), note.Warning.Of("stale-offsets").For(s.coordinatorsPlan(ctx)...),
		s.openAsKnown(ctx))
	reportNotSwitched(&st, s.notSwitched())
	return st, err
}

// decide stops the source's writers, drains it and commits the promotion, or else lifts the fences.
// It returns the source's end offsets.
func (s *sides) decide(ctx context.Context) (ends map[types.TopicPartition]types.Offset, err error) {
	s.fenceQuiet(ctx)
	if s.quietTook >= s.timeout { // the clients would be disconnected for nothing
		err = fmt.Errorf("the quiet partitions were not fenced within %s: raise --timeout", s.timeout)
	} else {
		err = s.cutAddresses(ctx)
	}
	if err == nil {
		ends, err = s.fenceAndDrain(ctx)
	}
	if err == nil {
		err = s.complete(ends)
	}
	if err == nil {
		ends, err = s.syncDrained(ctx, ends, s.syncGroups)
	}
	if err == nil && s.tidemark { // any other source was listed with its last end offsets
		err = s.refreshUnmirrored(ctx)
	}
	if err == nil {
		s.markers, s.markersErr = s.lateMarkers(ctx)
		err = s.order(ctx)
		if refused := (*core.Refusal)(nil); err != nil && s.attempt.IsZero() && s.fence == nil && !errors.As(err, &refused) {
			return nil, err // nothing says whether it was committed
		}
	}
	if err != nil {
		if words := s.reopen(); !s.isOrdered() {
			return nil, fmt.Errorf("mirror %s: the switchover was canceled: %w; %s", s.name, err, words)
		}
		s.svc.env.Logger.Warn("a switchover's promotion was committed but the response was lost; continuing", "mirror", s.name, "err", err)
	}
	return ends, nil
}

// sides is a switchover under way.
type sides struct {
	svc    *Service
	link   *host.Link
	groups *groupsync.Syncer // nil in a rollback
	name   string
	start  string
	// began is this node as it began, attempt what the mirror's record calls it: zero if nothing does.
	began    core.Holder
	beganAt  types.Millis
	attempt  meta.Attempt
	timeout  time.Duration
	settle   time.Duration
	tidemark bool
	reverses bool
	// repeatable are the ids that the source has spared because of their names, and must abort after all.
	repeatable []string
	list       []switched
	// mayMissFences is set if this attempt has superseded an unfinished one, or partitions have left its list.
	mayMissFences bool
	// quietEnds are the final ends of the partitions that were fenced first, which took quietTook.
	quietEnds map[types.TopicPartition]types.Offset
	quietTook time.Duration
	// settledAt is the time until which the drained end offsets of an unfenced source must stay unchanged.
	settledAt time.Time
	// kept are the partitions of kept copies, which are promoted without being drained.
	kept map[meta.PartitionID]bool
	// unmirrored names the selected partitions that stay at the source.
	unmirrored []string
	// groupsInUse have members here, and therefore lack the source's offsets.
	groupsInUse []string
	// aborted are the transactional ids whose open transaction the source has aborted.
	aborted []string
	// abortErr is why Kafka has not aborted the others at the last attempt.
	abortErr error
	// fence is nil for a Tidemark source, and with noFence.
	fence *meta.SourceFence
	// hasSetFence is set once Kafka may have got it.
	hasSetFence bool
	// noFence is set if the operator has stopped the source's producers.
	noFence bool
	// cut is nil unless the route hook was asked to cut the source's addresses. stranded are the
	// producers whose transactions that has left undecided at the source.
	cut      *meta.Route
	stranded map[types.ProducerID]bool
	// markers and markersErr are the result of lateMarkers.
	markers    []types.TopicPartition
	markersErr error
}

// switched is one partition with its source's leader.
type switched struct {
	id     meta.PartitionID
	tp     types.TopicPartition
	leader types.BrokerID
}

func (svc *Service) newSwitch(ctx context.Context, name string, r status.SwitchoverRequest) (*sides, error) {
	st, err := svc.deps.Status(ctx, name)
	if err != nil {
		return nil, err
	}
	if st.State != status.StateRunning {
		return nil, fmt.Errorf("mirror %s is %s: %w; a switchover needs a running mirror and its source", name, st.State, status.ErrState)
	}
	if len(st.Partitions) == 0 {
		return nil, fmt.Errorf("mirror %s has no partitions to switch over: %w; wait until it has found its topics",
			name, status.ErrState)
	}
	for _, p := range st.Partitions {
		// A partition raises its epoch for a moment after each election or lifted fence at the source.
		mirroring := p.State == meta.MirrorMirroring || p.State == meta.MirrorEpochFencing
		if !mirroring && p.Promotion == nil && !p.Kept {
			return nil, fmt.Errorf("mirror %s: %s-%d is %s (%s): %w; a switchover needs every partition mirroring", name, p.Topic, p.Partition, p.State, status.OrNone(p.Reason), status.ErrState)
		}
	}
	s := &sides{svc: svc, name: name, reverses: r.Reverse, timeout: mirrorconfig.Duration(r.TimeoutMs), settle: mirrorconfig.Duration(r.SettleMs)}
	if s.link, s.groups = svc.deps.Running(name); s.link == nil {
		return nil, fmt.Errorf("mirror %s is not running on this node yet: %w; try again", name, status.ErrState)
	}
	if s.timeout <= 0 {
		s.timeout = switchTimeout
	}
	if s.settle <= 0 {
		s.settle = switchSettle
	}
	s.start = s.link.Record().StartID
	if err := host.IsPresent(s.link.Record(), r.StartID); err != nil {
		return nil, err
	}
	if err := s.find(ctx); err != nil || !s.tidemark {
		return s, err
	}
	return s, host.CheckPeerLevel(ctx, name, s.link.Client)
}

// errNothingLeft says that another verb has promoted everything meanwhile.
var errNothingLeft = errors.New("nothing is left to switch over: the mirror has since been failed over")

// find learns who leads the source's partitions, and whether the source can be fenced.
// Where it fails, what was known stays: whatever is closed then is opened by it.
func (s *sides) find(ctx context.Context) error {
	client, err := s.link.Source()
	if err != nil {
		return err
	}
	md, err := currentMetadata(ctx, client)
	if err != nil {
		return err
	}
	topics := make(map[string]*source.Topic, len(md.Topics))
	for i := range md.Topics {
		topics[md.Topics[i].Name] = &md.Topics[i]
	}
	image := s.svc.env.Node.Image()
	var list []switched
	tidemark, leaders, kept := true, sourceLeaders{}, map[meta.PartitionID]bool{}
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if p.Record == nil || !(peer.Request{Mirror: s.name}).IsOf(t, p) {
				continue
			}
			tp := types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number}
			if topics[tp.Topic] == nil && sourceloss.IsKept(s.link.SourceLoss(), tp.Topic, p.Record) {
				kept[p.ID] = true
				continue
			}
			if at := topics[tp.Topic]; at != nil && sourceloss.IsOrphan(p.Record) {
				return fmt.Errorf("topic %s exists at the source again and is not being mirrored: %w; see `tidemark mirror status %s`", tp.Topic, status.ErrState, s.name)
			}
			if at := topics[tp.Topic]; at != nil && len(at.Partitions) > int(t.Record.Partitions) {
				return fmt.Errorf("topic %s has %d partitions at the source and %d here: %w; try again after the next metadata refresh (mirror.metadata.refresh.ms) creates them",
					tp.Topic, len(at.Partitions), t.Record.Partitions, status.ErrState)
			}
			leader, isTidemark, err := leaders.find(ctx, client, tp, md, topics[tp.Topic])
			if err != nil {
				return err
			}
			tidemark = tidemark && isTidemark
			list = append(list, switched{id: p.ID, tp: tp, leader: leader})
		}
	}
	// Invariant I-262: a switchover goes on only with partitions that it may promote.
	if len(list)+len(kept) == 0 && !s.svc.env.Rules.SwitchesNothing {
		return fmt.Errorf("mirror %s: %w", s.name, errNothingLeft)
	}
	s.mayMissFences = s.mayMissFences || len(list) < len(s.list)
	s.list, s.kept, s.tidemark = list, kept, tidemark && (len(list) > 0 || len(kept) == 0)
	s.unmirrored = s.findUnmirrored(image, md)
	return nil
}

func (s *sides) plan() []string {
	if s.fence != nil {
		return s.fencePlan()
	}
	if s.tidemark {
		return []string{fmt.Sprintf("%s would be fenced at the source, drained within %s, and made writable here.",
			phrase.Count(len(s.list), "partition"), s.timeout)}
	}
	if s.willCut() {
		return []string{fmt.Sprintf("%d partitions would become writable here once their end offsets are unchanged for %s, "+
			"within %s. Stop any producer that reaches the source by other addresses.", len(s.list), s.settle, s.timeout)}
	}
	return []string{fmt.Sprintf("%d partitions would become writable here once their end offsets are unchanged for %s, "+
		"within %s.", len(s.list), s.settle, s.timeout)}
}

// fenceAndDrain closes the source to writes and waits until all of it is here; it gives the ends that were reached.
func (s *sides) fenceAndDrain(ctx context.Context) (map[types.TopicPartition]types.Offset, error) {
	ctx, cancel := clock.WithTimeout(ctx, s.timeout-s.quietTook)
	defer cancel()
	if s.fence != nil {
		s.hasSetFence = true
		if err := sourcefence.Set(ctx, s.svc.env, s.link.Record(), s.fence); err != nil {
			return nil, fmt.Errorf("cannot fence Kafka: %w", err)
		}
		s.settle = max(s.settle, sizefence.ApplyPause)
	}
	if !s.tidemark {
		return s.awaitStill(ctx)
	}
	ends, err := s.drainFenced(ctx)
	if err != nil || len(s.stranded) == 0 {
		return ends, err
	}
	if s.repeatable, err = s.findRepeatable(ctx); err != nil || len(s.repeatable) == 0 {
		return ends, err
	}
	return s.drainFenced(ctx)
}

// drainFenced fences a Tidemark source, ends its transactions and waits until all its records are here.
func (s *sides) drainFenced(ctx context.Context) (map[types.TopicPartition]types.Offset, error) {
	c, err := s.close(ctx)
	if err != nil {
		return nil, err
	}
	s.svc.env.Logger.Info("the source is fenced", "mirror", s.name, "partitions", len(c.ends))
	if c.transactions {
		if err := s.endTransactions(ctx); err != nil {
			return nil, err
		}
		s.svc.env.Logger.Info("the source's transactions have ended", "mirror", s.name, "aborted", len(s.aborted))
	}
	for c.open != "" {
		if !host.Sleep(ctx, switchLook) {
			return nil, fmt.Errorf("transactions did not end within %s: at the source %s; abort a hanging transaction there with kafka-transactions abort", s.timeout, c.open)
		}
		if next, err := s.close(ctx); err == nil { // else its leader may move: what stood stands
			c = next
		}
	}
	s.awaitBusy(ctx, c.ends)
	for {
		behind := s.behind(c.ends)
		if behind == "" {
			return c.ends, nil
		}
		if !host.Sleep(ctx, switchLook) {
			return nil, fmt.Errorf("not drained within %s: %s", s.timeout, behind)
		}
	}
}

// closed is a source whose fences stand.
type closed struct {
	ends map[types.TopicPartition]types.Offset
	// open names a transaction that still wants a marker, "" if there is none: the ends are final then.
	open         string
	transactions bool // the source coordinates some
}

// close fences every partition whose final end is not known yet, and returns the ends of all.
func (s *sides) close(ctx context.Context) (closed, error) {
	c := closed{ends: make(map[types.TopicPartition]types.Offset, len(s.list))}
	maps.Copy(c.ends, s.quietEnds)
	answers, err := s.askTwice(ctx, s.busy, askFence)
	for _, f := range answers {
		if f.Fault != "" {
			err = errors.Join(err, fmt.Errorf("cannot fence %s: %s", f.TopicPartition, f.Fault))
		}
		c.ends[f.TopicPartition] = f.LogEnd
		c.transactions = c.transactions || f.Transactions
		if open := s.awaited(f.Open); len(open) > 0 && c.open == "" {
			c.open = openWords(f.TopicPartition, open)
		}
	}
	if err == nil {
		err = s.complete(c.ends)
	}
	if s.svc.env.Rules.SwitchesOpen {
		c.open, c.transactions = "", false
	}
	return c, err
}

// complete refuses ends of which a partition is missing: it would count as drained.
func (s *sides) complete(ends map[types.TopicPartition]types.Offset) error {
	for _, p := range s.list {
		if _, ok := ends[p.tp]; !ok {
			return fmt.Errorf("%s: the source did not report its end offset", p.tp)
		}
	}
	return nil
}

// behind names a partition that lacks records of its source, is unchecked, or has an open
// transaction. It returns "" if there is none.
func (s *sides) behind(ends map[types.TopicPartition]types.Offset) string {
	have := s.ends()
	for _, p := range s.list {
		if have[p.tp].end < ends[p.tp] {
			return fmt.Sprintf("%s is at %d of %d", p.tp, have[p.tp].end, ends[p.tp])
		}
		if have[p.tp].unchecked {
			return fmt.Sprintf("%s has compaction gaps or damage, and is still being compared with the source", p.tp)
		}
	}
	// Invariant I-271: a switchover promotes no copy in which a transaction is open. The
	// copies end where their source does, and that is final: what none of them has open stays so.
	for _, p := range s.list {
		if list := s.awaited(have[p.tp].open); len(list) > 0 && !s.svc.env.Rules.SwitchesOpen {
			return openWords(p.tp, list)
		}
	}
	return ""
}

// ends returns the state of the given copies, or else of all, as their leaders report it. The partitions
// of a broker that does not respond are missing.
func (s *sides) ends(only ...switched) map[types.TopicPartition]copyState {
	request := peer.Request{Mirror: s.name}
	for _, p := range only {
		request.Only = append(request.Only, p.id)
	}
	list, _ := s.svc.peers.Everywhere(s.link.Ctx, peer.OpEnds, request, peer.QueryTimeout)
	out := make(map[types.TopicPartition]copyState, len(list))
	for _, o := range list {
		if o.Plan != nil {
			out[o.TopicPartition] = copyState{end: o.Plan.LogEnd, open: o.Open, unchecked: o.Unchecked, busy: o.Busy, confirmedIn: o.ConfirmedIn}
		}
	}
	return out
}

// copyState is a mirrored partition's high watermark and open transactions.
type copyState struct {
	end         types.Offset
	open        []peer.OpenTxn
	unchecked   bool
	busy        bool
	confirmedIn types.LeaderEpoch
}

// awaitStill waits until the source's end offsets have stopped moving and are reached here. Clients that a hook has
// disconnected commit nothing more, so their groups can then be copied during the rest of the settle time.
func (s *sides) awaitStill(ctx context.Context) (map[types.TopicPartition]types.Offset, error) {
	least := s.settle
	if s.isCut() {
		least /= 3
	}
	last, err := s.sourceEnds(ctx)
	since := clock.Now(ctx)
	var earlier map[types.TopicPartition]types.Offset
	for {
		if !host.Sleep(ctx, max(switchLook, s.settle/10)) {
			return nil, s.unstill(earlier, last)
		}
		now, errNow := s.sourceEnds(ctx)
		if err = errNow; errors.Is(err, errNothingLeft) {
			return nil, err
		}
		if err != nil {
			continue
		}
		if !maps.Equal(last, now) {
			earlier, last = last, now
			since = clock.Now(ctx)
			continue
		}
		if clock.Since(ctx, since) < least {
			continue
		}
		if s.findStranded(ctx); s.behind(now) == "" {
			s.settledAt = since.Add(s.settle)
			return now, nil
		}
	}
}

// unstill says why the switchover from a source that cannot be fenced has timed out. earlier has the ends before their last change.
func (s *sides) unstill(earlier, ends map[types.TopicPartition]types.Offset) error {
	behind := s.behind(ends)
	if behind == "" {
		var growing []string
		for tp, end := range ends {
			if earlier[tp] != end {
				growing = append(growing, tp.String())
			}
		}
		behind = "the last writes went to " + phrase.Names(growing)
	}
	why, have := "stop its producers first", s.ends()
	if slices.ContainsFunc(s.list, func(p switched) bool { return have[p.tp].unchecked }) {
		why = "run tidemark mirror wait " + s.name + " first"
	}
	if slices.ContainsFunc(s.list, func(p switched) bool { return len(s.awaited(have[p.tp].open)) > 0 }) {
		why += ", including transactional ones: an open transaction ends after transaction.timeout.ms, or with kafka-transactions abort there"
		if s.isCut() && !s.hasACLFence() {
			why += "; the switchover aborts it itself if the mirror's user has Read on __transaction_state and Describe on the " +
				"transactional ids, and the user of --admin-config, or else the mirror's, has Write on them"
		}
		if s.abortErr != nil {
			why += ": " + s.abortErr.Error()
		}
	}
	return fmt.Errorf("the source's end offsets are still advancing, or the mirror has not reached them, after %s: %s (%s)", s.timeout, why, behind)
}

// sourceEnds asks the source where its partitions end, as a consumer sees them.
func (s *sides) sourceEnds(ctx context.Context) (map[types.TopicPartition]types.Offset, error) {
	client, err := s.link.Source()
	if err != nil {
		return nil, err
	}
	if err := s.find(ctx); err != nil {
		return nil, err
	}
	byLeader := map[types.BrokerID][]source.OffsetQuery{}
	for _, p := range s.list {
		byLeader[p.leader] = append(byLeader[p.leader], source.OffsetQuery{TopicPartition: p.tp, CurrentEpoch: types.NoLeaderEpoch, Timestamp: source.Latest})
	}
	responses, err := askEach(ctx, slices.Sorted(maps.Keys(byLeader)),
		func(broker types.BrokerID) (map[types.TopicPartition]source.OffsetAnswer, error) {
			return client.ListOffsets(ctx, broker, byLeader[broker])
		})
	if err != nil {
		return nil, err
	}
	out := map[types.TopicPartition]types.Offset{}
	for _, answers := range responses {
		for tp, a := range answers {
			if a.Code != 0 {
				return nil, fmt.Errorf("%s: the source returned %s", tp, a.Code)
			}
			out[tp] = a.Offset
		}
	}
	return out, s.complete(out)
}

// all returns the partitions that are switched over.
func (s *sides) all() []switched { return s.list }

// askTwice is askAbout. If anything fails, it looks up the leaders and repeats the request once.
func (s *sides) askTwice(ctx context.Context, partitions func() []switched, what string) ([]fenced, error) {
	responses, err := s.askAbout(ctx, partitions(), what)
	if errors.Is(err, status.ErrState) {
		return nil, err
	}
	moved := slices.ContainsFunc(responses, func(f fenced) bool { return f.Fault != "" })
	if (moved || err != nil) && s.find(ctx) == nil && host.Sleep(ctx, switchLook) {
		return s.askAbout(ctx, partitions(), what)
	}
	return responses, err
}

// askAbout sends one request to each of the source's brokers that leads some of the partitions.
func (s *sides) askAbout(ctx context.Context, partitions []switched, what string) ([]fenced, error) {
	client, err := s.link.Source()
	if err != nil {
		return nil, err
	}
	if isFence(what) && s.isCanceled() {
		return nil, fmt.Errorf("another node has canceled this switchover: %w", status.ErrState)
	}
	byLeader := map[types.BrokerID]*asked{}
	for _, p := range partitions {
		q := byLeader[p.leader]
		if q == nil {
			q = &asked{ClusterID: s.svc.env.Node.ClusterID(), StartID: s.start, Attempt: s.attempt}
			byLeader[p.leader] = q
		}
		q.add(p)
	}
	var all []fenced
	var faults []error
	for _, broker := range slices.Sorted(maps.Keys(byLeader)) {
		q := byLeader[broker]
		body, err := json.Marshal(q)
		if err != nil {
			return nil, err
		}
		raw, err := client.Verb(ctx, broker, what, body, host.ForSize(s.svc.env.Node.Image(), peer.QueryTimeout))
		var list []fenced
		if err == nil {
			err = json.Unmarshal(raw, &list)
		}
		if err != nil {
			faults = append(faults, err)
		}
		all = append(all, list...)
	}
	return all, errors.Join(faults...)
}

func (q *asked) add(p switched) {
	n := len(q.Topics)
	if n == 0 || q.Topics[n-1].ID != p.id.Topic {
		q.Topics = append(q.Topics, askedTopic{ID: p.id.Topic, Name: p.tp.Topic})
		n++
	}
	q.Topics[n-1].Partitions = append(q.Topics[n-1].Partitions, p.id.Number)
}

// reopen gives the attempt up and takes the fences back, with patience. A source that stays
// closed is asked again by whoever has the time (FinishRollback), or, without an attempt,
// is the operator's to open (mirror reopen). It says in words what has become of both sides.
func (s *sides) reopen() string {
	const runsOn = "mirroring continues"
	if s.fence != nil {
		return s.cancelFence()
	}
	if !s.tidemark {
		return runsOn
	}
	ctx, cancel := clock.WithTimeout(s.svc.env.Ctx, s.timeout)
	defer cancel()
	if !s.attempt.IsZero() {
		if _, err := s.svc.giveUp(ctx, s.name, s.attempt, func(core.Holder) bool { return true }); err != nil {
			return fmt.Sprintf("this request did not lift its fences: %v", err)
		}
	}
	for n := 1; ; n++ {
		s.dropPromoted()
		answers, err := s.askTwice(ctx, s.all, askReopen)
		for _, f := range answers {
			if reason, _ := core.ReasonOf(f.Fault); reason == core.StaleRequest && !s.attempt.IsZero() {
				continue // no fence of this attempt stands there
			}
			if f.Fault != "" {
				err = errors.Join(err, fmt.Errorf("%s: %s", f.TopicPartition, f.Fault))
			}
		}
		if err == nil && !s.attempt.IsZero() && !s.leavesFences() {
			err = s.returned(ctx)
		}
		if err == nil {
			s.link.Health.OK(host.SyncSwitch)
			return "the source accepts writes as before, and " + runsOn + s.svc.stayClosedWords(s.name, s.start, s.beganAt)
		}
		s.link.Health.Failed(host.SyncSwitch, err)
		s.svc.env.Logger.Error("cannot lift the source's fence yet", "mirror", s.name, "err", err)
		if !host.Sleep(ctx, s.link.Backoff(n)) || s.find(ctx) != nil && ctx.Err() != nil {
			if !s.attempt.IsZero() {
				return fmt.Sprintf("%s; the source's fence will be lifted once it responds (%v)", runsOn, err)
			}
			s.svc.env.Logger.Error("the source is still fenced; run `tidemark mirror reopen` there", "mirror", s.name)
			return fmt.Sprintf("%s, but the source is still fenced (%v): run `tidemark mirror reopen` there", runsOn, err)
		}
	}
}

// switchedAlready answers a switchover of a start that has ended in the meantime:
// the client's first answer was lost, or another verb was quicker.
func (svc *Service) switchedAlready(ctx context.Context, name string, r status.SwitchoverRequest) (status.Status, bool, error) {
	e, ok := svc.env.Node.Image().Mirror(name)
	if !ok || r.DryRun || r.StartID == "" || e.Record.StartID != r.StartID || e.Record.Want != meta.WantStopped {
		return status.Status{}, false, nil
	}
	st, err := svc.deps.Promote(ctx, peer.Request{Mirror: name, StartID: r.StartID}, nil) // finishes what a crash left
	if err != nil {
		return st, true, err
	}
	if !slices.ContainsFunc(st.Partitions, status.PartitionStatus.IsWritable) && st.OmittedPartitions == 0 {
		return status.Status{}, true, fmt.Errorf("mirror %s has ended, and none of its partitions is writable here: %w; "+
			"`tidemark mirror list` shows whether another mirror has its topics now", name, status.ErrState)
	}
	st.Message = append(st.Message, fmt.Sprintf("This mirror has already failed over (generation %s). No switchover was performed by this request.", r.StartID))
	st.AddRoute(svc.deps.Routes.Promoted(ctx, name, nil))
	st.Message = append(st.Message, svc.repeatCompleted(ctx, e.Record)...)
	left := e.Record.NotSwitched
	if left != nil && left.StartID != r.StartID {
		left = nil
	}
	reportNotSwitched(&st, left)
	if r.Reverse {
		st.Message = append(st.Message, fmt.Sprintf("To go back to Apache Kafka, use `tidemark mirror return %s`. To see whether a Tidemark source mirrors this cluster, run `tidemark mirror status %s-back` there.", name, name))
	}
	return st, true, nil
}
