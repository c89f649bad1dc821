package planning

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/exposure"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/deletions"
	"tidemark/internal/mirror/tokafka/kafkareturn/following"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/mirror/tokafka/truncation"
	"tidemark/internal/mirror/txn/opentxns"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/vault"
)

// gatherer reads the facts that the plan of every return needs. An answerer reads those that one asks for.
type gatherer struct {
	*reader
	// interruption is why the facts may lack some of Kafka's ACLs, quotas or users.
	interruption error
	hook         localstate.Routes
	request      status.ReturnRequest
	targets      *targets
}

// plan calls the planner until it has no open question.
func (g *gatherer) plan(ctx context.Context, plan func() returnplan.Result) (result returnplan.Result, err error) {
	err = answerer{g.reader, g.targets}.decide(ctx, func() any {
		result = plan()
		return result.Open
	})
	shown := &result.Preview
	shown.Grants, shown.Findings = g.grants(result.Permissions, shown.Findings, "check transactions")
	return result, err
}

// newGatherer checks a request, connects to Kafka and selects the topics. The caller closes it.
func (svc *Service) newGatherer(ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest) (*gatherer, error) {
	env, r := svc.env, returnplan.Normalized(r)
	if err := svc.checkReturn(rec, r); err != nil {
		return nil, err
	}
	ret := &meta.Return{
		ID: env.IDs.Fresh(), Restore: host.RestoreOf(env.Node.Image()), ClusterID: rec.SourceClusterID, Bootstrap: rec.Bootstrap,
		ClientConfig: r.AdminConfig, MirrorConfig: r.SourceConfig, MoveClients: svc.movesClients(rec, r), CopyOnly: r.CopyOnly,
	}
	if len(r.To) > 0 {
		ret.ClusterID, ret.Bootstrap = "", r.To
	}
	afterwards := &meta.MirrorRecord{Name: rec.Name, Bootstrap: ret.Bootstrap, ClientConfig: ret.MirrorConfig}
	if err := exposure.CheckChange(ctx, env, svc.peers, rec, afterwards); err != nil {
		return nil, err
	}
	reader, err := svc.connect(rec, ret)
	if err != nil {
		return nil, err
	}
	g := &gatherer{reader: reader, hook: svc.hook, request: r}
	err = inOrder(ctx, g.selectTopics, g.identifyKafka)
	if err != nil {
		g.close()
	}
	return g, err
}

// inOrder runs steps until one fails.
func inOrder(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// atOnce runs steps that share no fact, so that their round trips overlap. It returns the error of the first that has one.
func atOnce(ctx context.Context, steps ...func(context.Context) error) error {
	failures := make([]error, len(steps))
	var running sync.WaitGroup
	for i, step := range steps {
		running.Go(func() { failures[i] = step(ctx) })
	}
	running.Wait()
	return cmp.Or(failures...)
}

// selectTopics selects the writable topics. A move to another Kafka is a switchover followed by a return, so it selects
// the mirrored ones for an early preview, which shows the blockers before production moves.
func (g *gatherer) selectTopics(context.Context) error {
	r, f := g.request, g.facts
	for _, tp := range g.env.UnpromotedOf(g.rec.Name, nil) {
		f.Mirror.StillMirrored = append(f.Mirror.StillMirrored, tp.Topic)
	}
	f.Mirror.StillMirrored = slices.Compact(planrecord.Sorted(f.Mirror.StillMirrored))
	topics, skipped, err := localstate.Returnable(g.image, g.rec)
	if err != nil {
		return err
	}
	f.Early = len(topics) == 0 && len(r.To) > 0 && g.rec.Want == meta.WantRunning
	if f.Early {
		topics = f.Mirror.StillMirrored
	} else if r.Follow {
		return fmt.Errorf("a follower can begin only while all topics of mirror %s are being mirrored: %w; "+
			"after a failover, use `tidemark mirror return %[1]s --to`", g.rec.Name, status.ErrState)
	}
	for _, name := range topics {
		if len(r.Topics) == 0 || planrecord.Has(r.Topics, name) {
			g.topics = append(g.topics, name)
		} else {
			f.Unselected = append(f.Unselected, name)
		}
	}
	if len(r.Topics) == 0 {
		f.Skipped = skipped
	}
	appended := planrecord.Named(r.Append)
	for _, name := range slices.Concat(r.Topics, appended, r.Rebuild,
		planrecord.Named(slices.Concat(r.AllowExpiry, r.Renumber, r.Deliver))) {
		if !planrecord.Has(g.topics, name) {
			return fmt.Errorf("%w: %q is not a selected topic that is writable here and in the filter of mirror %s",
				mirrorconfig.ErrSpec, name, g.rec.Name)
		}
		if planrecord.Has(appended, name) && planrecord.Has(r.Rebuild, name) {
			return fmt.Errorf("%w: topic %s cannot be both appended to and rebuilt", mirrorconfig.ErrSpec, name)
		}
	}
	if len(g.topics) == 0 {
		return fmt.Errorf("mirror %s has no topic that is writable here: %w; this command applies after a failover",
			g.rec.Name, status.ErrState)
	}
	f.Mirror.Earlier = g.earlier(writeback.WrittenBy(g.rec))
	return nil
}

// earlier sorts the topics that aborted returns have written, without those that have been failed over again since.
func (g *gatherer) earlier(written []meta.ReturnTopic) []meta.ReturnTopic {
	topics := slices.DeleteFunc(slices.Clone(written), func(t meta.ReturnTopic) bool {
		first, _ := g.image.Partition(t.ID, 0)
		return first == nil || t.Promotions != len(first.Promotions)
	})
	slices.SortFunc(topics, func(a, b meta.ReturnTopic) int { return cmp.Compare(a.Name, b.Name) })
	return topics
}

// identifyKafka makes sure that all further requests go to the same cluster.
func (g *gatherer) identifyKafka(ctx context.Context) error {
	md, err := g.kafka.Metadata(ctx, []string{})
	err = markRetriable(err)
	switch {
	case errors.Is(err, source.ErrOtherCluster), errors.Is(err, source.ErrUnreachable) && len(g.request.To) == 0:
		err = fmt.Errorf("%w; to return to a new Kafka cluster, name it with --to", err)
	case err == nil && md.Tidemark:
		err = errors.New("the other cluster runs Tidemark; create a mirror of this cluster there, " +
			"run `tidemark mirror failback NAME` on it, and then a switchover")
	case err == nil && g.facts.Early && md.ClusterID == g.rec.SourceClusterID:
		err = errors.New("that Kafka is the mirror's own source, which is the primary")
	}
	if err != nil {
		return fmt.Errorf("mirror %s: %w: %w", g.rec.Name, status.ErrState, err)
	}
	g.ret.ClusterID, g.facts.Kafka.ClusterID = md.ClusterID, md.ClusterID
	g.kafka.Pin(md.ClusterID)
	g.mirror.Pin(md.ClusterID)
	return nil
}

// markRetriable marks a failure to read the facts, unless it needs an operator. A Kafka that is starting fails in many
// ways, so a preview counts the same errors as temporary that a running return retries.
func markRetriable(err error) error {
	isCause := func(kind error) bool { return errors.Is(err, kind) }
	lasting := []error{source.ErrConfig, source.ErrTooOld, source.ErrOtherCluster, mirrorconfig.ErrSpec}
	if err == nil || source.IsRejection(err) || halts.IsPermanent(err) || slices.ContainsFunc(lasting, isCause) {
		return err
	}
	return status.RetriableError{Cause: err}
}

// gather reads the facts that do not depend on the plan.
func (g *gatherer) gather(ctx context.Context) error {
	err := inOrder(ctx, g.leaveOutKept, g.readClusterAccess, g.findGroups)
	if err == nil {
		err = g.readAccess(ctx, g.topics)
	}
	g.describeMirror()
	for _, name := range g.topics {
		g.facts.Topics = append(g.facts.Topics, returnplan.Topic{Name: name})
	}
	if err != nil || !g.facts.IsReadable() {
		return err
	}
	if err := g.readTopics(ctx); err != nil {
		return err
	}
	readRest := func(ctx context.Context) error {
		return inOrder(ctx, g.readMarkerAccess, g.findTails, g.readGroups, g.readClients, g.findStaying, g.findDeletedTopics,
			g.findDeletedGroups)
	}
	return atOnce(ctx, readRest, g.readAsMirror, g.readSecurity, func(ctx context.Context) error { return findUnfenced(ctx, g) })
}

// leaveOutKept removes the kept copies that nobody has written to or named from the selection. If the mirror has
// nothing else to return, they are what the operator means.
func (g *gatherer) leaveOutKept(ctx context.Context) error {
	kept := slices.DeleteFunc(slices.Clone(g.topics), func(name string) bool {
		return !sourceloss.WasKeptTopic(g.image, g.rec, name) || Names(g.request, name)
	})
	if len(kept) == 0 {
		return nil
	}
	err := g.readView(ctx, kept)
	if source.CodeOf(err) == source.CodeTopicAuthorizationFailed { // the check of the permissions reports that
		return nil
	} else if err != nil {
		return err
	}
	written, err := g.writtenSinceFailover(ctx, kept)
	if err != nil {
		return err
	}
	kept = slices.DeleteFunc(kept, func(name string) bool { return written[name] || g.view.Topics[name] != nil })
	if len(kept) < len(g.topics) {
		g.topics = slices.DeleteFunc(g.topics, func(name string) bool { return planrecord.Has(kept, name) })
		g.facts.Kept = kept
	}
	return nil
}

// writtenSinceFailover finds those of the topics that clients have written to here.
func (g *gatherer) writtenSinceFailover(ctx context.Context, topics []string) (map[string]bool, error) {
	found, err := g.dispatch(ctx, tasks.Task{Kind: tasks.Survey, Parts: g.partsOf(topics...)})
	if err != nil {
		return nil, err
	}
	written := map[string]bool{}
	for _, r := range found.Results {
		local, _ := g.image.TopicByName(r.Topic)
		rec, _ := g.image.Partition(local.ID, r.Partition)
		if promotion := rec.LastPromotion(); promotion == nil || r.Survey.End > promotion.LogEnd {
			written[r.Topic] = true
		}
	}
	return written, nil
}

// findStaying finds what the topics that are not returned mean for running clients.
func (g *gatherer) findStaying(ctx context.Context) error {
	c := &g.facts.Clients
	if !c.Move || !c.HasHook && !c.AreSentOn {
		return nil
	}
	if c.HasHook {
		c.HookObstacle = g.hook.ReturnObstacle(g.rec, g.topics)
	}
	writable, skipped, err := localstate.Returnable(g.image, g.rec)
	if err != nil {
		return err
	}
	var kept []string
	returning := planrecord.Sorted(g.topics)
	for _, name := range slices.Concat(writable, skipped) {
		switch {
		case planrecord.Has(returning, name):
		case sourceloss.WasKeptTopic(g.image, g.rec, name):
			kept = append(kept, name)
		default:
			c.StayWritable = append(c.StayWritable, name)
		}
	}
	if len(kept) == 0 {
		return nil
	}
	written, err := g.writtenSinceFailover(ctx, kept)
	c.CopiesInUse = slices.Sorted(maps.Keys(written))
	return err
}

// partsOf returns the partitions of topics for a survey.
func (r *reader) partsOf(topics ...string) (parts []tasks.Part) {
	for _, name := range topics {
		local, _ := r.image.TopicByName(name)
		earlier := r.facts.WrittenEarlier(name)
		for n := range local.Record.Partitions {
			part := tasks.Part{TopicPartition: types.TopicPartition{Topic: name, Partition: n}, ID: local.ID}
			if earlier != nil && int(n) < len(earlier.Partitions) {
				part.Earlier, part.Series = &earlier.Partitions[n], earlier.Series
			}
			parts = append(parts, part)
		}
	}
	return parts
}

func (g *gatherer) describeMirror() {
	m, rec := &g.facts.Mirror, g.rec
	m.Want = rec.Want
	m.OffsetsAreConsistent = rec.Cut != nil && rec.Cut.StartID == rec.StartID && rec.Cut.Groups.Covered
	if fence := rec.SourceFence; fence != nil {
		m.HasFence, m.Fenced, m.Limited = true, planrecord.Sorted(fence.Denied), fence.LimitedNames()
	}
	if last := rec.Return; last != nil { // without its credentials
		m.Last = &meta.Return{
			Phase: last.Phase, Prepared: last.Prepared, Force: last.Force, Topics: last.Topics, OldOffsets: last.OldOffsets,
		}
		m.Last.OldProducerIDs = last.OldProducerIDs
	}
	g.facts.IsUpgrading = g.image.FeatureLevel(meta.FeatureMetadata) < meta.LevelLatest
	for e := range g.image.Mirrors() {
		other := e.Record.WithFollower().Return
		if other.Active() && (other.ClusterID == g.ret.ClusterID || slices.ContainsFunc(g.topics, g.image.IsReturning)) {
			m.OtherReturns = append(m.OtherReturns, e.ID)
		}
		if other := e.Record.SourceRestore; other.Active() && (other.ClusterID == g.ret.ClusterID || e.ID == rec.Name) {
			m.Restores = append(m.Restores, e.ID)
		}
	}
}

// readTopics describes the topics of both clusters, and the defaults that apply to them.
func (g *gatherer) readTopics(ctx context.Context) (err error) {
	g.targets = &targets{reader: g.reader, request: g.request}
	err = g.readView(ctx, g.topics)
	if err == nil {
		err = g.targets.read(ctx, g.topics)
	}
	if err == nil && len(g.request.Topics) == 0 && !g.facts.Early { // otherwise Kafka's other topics are not saved yet
		g.facts.Defaults, err = g.targets.plannedDefaults(ctx)
	}
	if err != nil {
		return err
	}
	for i, name := range g.topics {
		g.facts.Topics[i] = g.describeTopic(name)
	}
	return nil
}

func (g *gatherer) describeTopic(name string) returnplan.Topic {
	local, _ := g.image.TopicByName(name)
	here, at := g.env.Config.Topic(local.Record.Configs), g.view.Topics[name]
	policy := topicconfig.Policy{Node: g.env.Config, Mirror: g.settings}
	isAtSource := at != nil && g.facts.IsSource()
	t := returnplan.Topic{
		Name: name, ID: local.ID, PromotedAt: localstate.PromotedAt(g.image, local.ID), Original: originalOf(local),
		Compact: here.Compact, DeleteRetentionMs: here.DeleteRetentionMs, MinCompactionLagMs: here.MinCompactionLagMs,
		BatchBytes: int64(min(here.MaxMessageBytes, here.SegmentBytes)), OwnKeys: slices.Sorted(maps.Keys(local.Record.Configs)),
		HadOwnRetention: len(local.Record.SourceRetention) > 0 || policy.IsStandbyLimit(writeback.RetentionMs, local.Record) ||
			policy.IsStandbyLimit(writeback.RetentionBytes, local.Record),
		WasMirrored: isAtSource && host.IsSourceOfAll(g.image, local.ID, at.ID),
	}
	if plan := g.facts.Copying(name); plan != nil && plan.Recreates() {
		t.WasMirrored = plan.ReplacesMirrored
	}
	t.WasShortened = following.WasShortened(g.rec, local)
	for n := range local.Record.Partitions {
		rec, _ := g.image.Partition(local.ID, n)
		if n == 0 {
			t.Promotions = len(rec.Promotions)
		}
		p := returnplan.Partition{
			Failover: rec.LastPromotion(), StartAtFailover: writeback.StartAtFailover(rec), Replicas: rec.Replicas, Leader: rec.Leader,
			Epoch:           rec.LeaderEpoch,
			KeepsTombstones: g.image.TombstoneHold(rec, g.env.Node.Now(), meta.LongestStayMs) != nil,
			WasMirrored:     isAtSource && host.IsSourceTopic(g.image, meta.PartitionID{Topic: local.ID, Number: n}, at.ID),
		}
		if rec.Writable { // a mirrored partition may still have that of an earlier failover
			p.DeletedBelow, p.WasEmptied = rec.DeletedBelow, rec.WasEmptied
		}
		_, lagging := tasks.Followers(g.image, tasks.Part{TopicPartition: types.TopicPartition{Partition: n}, ID: local.ID})
		for _, follower := range lagging {
			p.Lagging = append(p.Lagging, *follower.Follower)
		}
		for _, replica := range rec.Replicas {
			if _, running := g.image.Broker(replica); !running {
				p.Down++
			}
		}
		t.Partitions = append(t.Partitions, p)
	}
	t.AddedInLag = t.FailedOver() - localstate.KeyPartitions(g.image, local.ID)
	t.IsRecreated = at != nil && g.rec.HasDeleted(at.ID) && t.Promotions == 0
	return t
}

// topic returns the facts of a selected topic.
func (r *reader) topic(name string) *returnplan.Topic {
	i, _ := slices.BinarySearch(r.topics, name)
	return &r.facts.Topics[i]
}

// findTails finds what `kafka truncate` has moved to the vaults.
func (g *gatherer) findTails(ctx context.Context) error {
	if len(g.rec.Truncated) == 0 || g.facts.Early {
		return nil
	}
	m := &g.facts.Mirror
	m.WasTruncated, m.Truncated = true, truncation.Brokers(g.image, g.rec)
	hasReturned := g.rec.Stay != nil && len(g.rec.Stay.Remaining) > 0
	m.MayHideMissed = hasReturned || len(g.facts.Unselected) > 0 && truncation.HasUnseenReplicas(g.image, g.rec)
	var partitions []types.TopicPartition
	for _, part := range g.partsOf(g.topics...) {
		partitions = append(partitions, part.TopicPartition)
	}
	copies, err := truncation.FindSaved(ctx, g.peers, g.rec.Name, partitions)
	if err != nil {
		return fmt.Errorf("search the vaults for truncated tails: %w", err)
	}
	for _, tp := range partitions {
		p := &g.topic(tp.Topic).Partitions[tp.Partition]
		for _, e := range slices.SortedFunc(slices.Values(copies[tp]), func(a, b truncation.Saved) int { return cmp.Compare(a.At, b.At) }) {
			isListed := slices.ContainsFunc(p.Tails, func(other returnplan.Tail) bool { return other.ID == e.ID })
			if e.Cause == vault.CauseSourceTail && !isListed {
				p.Tails = append(p.Tails, returnplan.Tail{
					ID: e.ID, Point: e.Truncated.Point, Writers: e.Writers(), Before: e.Truncated.Point - e.From,
					IsContested: slices.ContainsFunc(copies[tp], e.IsContestedBy),
				})
			}
		}
		p.MayBeCompacted = slices.ContainsFunc(m.Truncated, func(b meta.TruncatedBroker) bool {
			return b.ObstacleOf(tp) == status.ObstacleCompacted
		})
	}
	return nil
}

// findGroups finds the groups, and rides out a coordinator's move.
func (g *gatherer) findGroups(ctx context.Context) error {
	return halts.Await(ctx, func() error {
		found, err := g.leaders.FindGroups(ctx, g.rec, g.kafka, g.topics)
		g.facts.Groups.Groups = found.Groups
		return err
	})
}

// readGroups reads what Kafka has to say about the groups that move.
func (g *gatherer) readGroups(ctx context.Context) (err error) {
	groups := &g.facts.Groups
	groups.ServesShares, err = g.servesShares(ctx, groups.Shares)
	if err != nil {
		return err
	}
	if err := g.compareStreamsGroups(ctx); err != nil {
		return err
	}
	configs, err := tasks.ReturnedShareConfigs(ctx, g.kafka, g.image, g.rec, tasks.GroupSet{Groups: groups.Groups}, nil)
	if err != nil {
		return err
	}
	groups.Settings, err = g.groupSettings(ctx, configs)
	return err
}

func (g *gatherer) readClients(ctx context.Context) error {
	var found tasks.Report
	err := halts.Await(ctx, func() (err error) { // rides out a node's restart
		found, err = g.leaders.Dispatch(ctx, g.rec.Name, tasks.Task{Kind: tasks.Clients}, nil)
		return err
	})
	c := &g.facts.Clients
	*c = returnplan.Clients{
		Connected: clientinfo.Merge(found.Clients), At: g.env.Node.Now(), Move: g.ret.MoveClients,
		HasHook: g.hook.Enabled(), AreSentOn: g.env.Config.Route.SendsClientsOn(),
	}
	c.LacksAddresses = c.HasHook && len(g.env.Config.Route.Addresses) == 0
	c.HaveLeftSource = g.hook.HaveLeftSource(g.rec)
	if c.Move && c.HasHook && !g.ret.CopyOnly && !g.facts.Early {
		c.HookFailure = failureOf(g.hook.CheckTarget(ctx, g.rec, g.topics))
	}
	_, c.UseTransactions = g.image.TopicByName(transactions.StateTopic)
	if c.UseTransactions {
		ids, err := opentxns.TwoPhaseIDs(ctx, g.peers, g.rec.Name)
		c.TwoPhase = returnplan.Listing[string]{Items: ids, Failure: failureOf(err)}
		c.FailedCommits = g.readFailedCommits(ctx)
	}
	return err
}

// findDeletedTopics finds the topics that were deleted here and not at Kafka.
func (g *gatherer) findDeletedTopics(ctx context.Context) error {
	if g.facts.Early {
		return nil
	}
	c := &g.facts.Changes
	c.IsIncomplete = g.rec.CurrentStay().Incomplete
	_, c.SaversNeeded = deletions.Savers(g.image)
	topics, hidden, err := deletions.Topics(ctx, g.kafka, g.image, g.rec)
	if names := slices.Concat(planrecord.DeletedNames(topics), hidden); err == nil && len(names) > 0 {
		err = g.readAccess(ctx, names)
	}
	c.Topics = returnplan.Listing[meta.DeletedTopic]{Items: topics, Failure: failureOf(err)}
	c.Hidden = hidden
	g.namesakes = planrecord.NamesakesOf(topics)
	return ctx.Err()
}

// findDeletedGroups also covers the writable topics that the return leaves here, because it ends the stay.
func (g *gatherer) findDeletedGroups(ctx context.Context) (err error) {
	search := deletions.GroupSearch{
		Deleted: g.rec.CurrentStay().Offsets, Selects: g.filter.Group, Here: tasks.GroupSet{Groups: g.facts.Groups.Groups},
		Topics:    planrecord.Sorted(slices.Concat(g.topics, g.facts.Unselected, g.facts.Kept)),
		Recreated: slices.DeleteFunc(slices.Clone(g.topics), func(name string) bool { return !g.topic(name).IsRecreated }),
	}
	if g.facts.Early || len(search.Deleted)+len(search.Recreated) == 0 {
		return nil
	}
	if len(search.Topics) > len(g.topics) {
		search.Here, err = g.leaders.FindGroups(ctx, g.rec, g.kafka, search.Topics)
	}
	if err == nil {
		g.facts.Changes.Groups, err = search.Find(ctx, g.kafka)
	}
	unselected := slices.DeleteFunc(planrecord.OffsetTopics(g.facts.Changes.Groups.Offsets), func(name string) bool {
		return planrecord.Has(g.topics, name)
	})
	if err == nil && len(unselected) > 0 {
		err = g.readAccess(ctx, unselected)
	}
	g.facts.Changes.Groups.Failure = failureOf(err)
	return ctx.Err()
}

// readAsMirror reads what the mirror's user may do, and the topics that it would mirror afterwards.
func (g *gatherer) readAsMirror(ctx context.Context) error {
	access, err := g.mirror.TopicAccess(ctx, g.topics)
	m := &g.facts.Mirror
	m.LoginFailure = failureOf(err)
	m.Denied = map[string]returnplan.Operations{}
	for name, a := range access {
		if !a.Allows(int8(acl.Read)) || !a.Allows(int8(acl.DescribeConfigs)) {
			m.Denied[name] = deniedOf(a.Operations)
		}
	}
	g.facts.Kafka.ShowsNoOperator = g.showsNoOperator(ctx)
	g.facts.OnlyAtKafka = listed(g.mirror, g.kafka, func(kafka source.Writer) (names []string, err error) {
		md, err := kafka.Metadata(ctx, nil)
		if err != nil {
			return nil, err
		}
		for _, t := range md.Topics {
			if _, exists := g.image.TopicByName(t.Name); !exists && !t.Internal && g.filter.Topic(t.Name) {
				names = append(names, t.Name)
			}
		}
		return names, nil
	})
	return ctx.Err()
}

// showsNoOperator reports whether neither Kafka's listeners nor its topics have the names that Strimzi gives them.
func (g *gatherer) showsNoOperator(ctx context.Context) bool {
	md, err := g.kafka.Metadata(ctx, nil)
	if err != nil || slices.ContainsFunc(md.Topics, func(t source.Topic) bool { return strings.Contains(t.Name, "strimzi") }) {
		return false
	}
	settings, err := g.kafka.BrokerSettings(ctx, md.Controller)
	return err == nil && !kafkaadmin.HasStrimzisListener(settings)
}
