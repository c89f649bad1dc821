package metasync

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/returnplan/returnway"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/source"
)

// discover looks at the source again and again (mirror.metadata.refresh.ms): it
// makes topics and partitions that are new there, shows the copiers whom they
// follow, and copies topic configs.
func (syncer *Syncer) discover() {
	ctx, fails := source.Skipping(syncer.link.Ctx, syncer.link.IsSilent), 0
	var configsAt time.Time
	var watchesIDs bool
	for syncer.link.Ctx.Err() == nil {
		s := syncer.link.Settings()
		if !watchesIDs && len(syncer.withoutSourceID(syncer.link.Node.Image())) > 0 {
			watchesIDs = true
			syncer.link.Spawn(func() { syncer.watchIDs(ctx) })
		}
		if !syncer.link.IsRunning() {
			_, _ = clock.Wait(syncer.link.Ctx, clock.Forever, syncer.woken) // the loop looks at the context
			continue
		}
		asked := syncer.configsDue.Swap(false)
		syncer.link.Health.Begin(host.SyncMetadata, host.SyncTopics, host.SyncConfigs)
		m, err := syncer.ListTopics(ctx)
		if syncer.link.Ctx.Err() == nil {
			syncer.link.Past.SeeContact(syncer.link.Name, s.MetadataRefreshMs, err == nil)
		}
		if err != nil {
			fails++
			syncer.sourceFailed(err)
			host.Sleep(syncer.link.Ctx, syncer.link.Backoff(fails))
			continue
		}
		fails = 0
		syncer.warnUnsaved(syncer.rememberBrokers(syncer.link.Ctx, m))
		syncer.warnUnsaved(syncer.rememberLeftOut(syncer.link.Ctx, m))
		syncer.replicaOffline.Store(slices.ContainsFunc(m.Topics, hasOfflineReplica))
		due := asked || clock.Since(syncer.link.Ctx, configsAt) >= mirrorconfig.Duration(s.ConfigSyncMs)
		if due {
			syncer.brokers.Store(syncer.inheritSettings(ctx, m))
		}
		topics := syncer.takeTopics(ctx, m)
		syncer.refreshed(m)
		if due {
			configsAt = clock.Now(syncer.link.Ctx)
			if err := syncer.syncConfigs(ctx, m, topics); err != nil {
				syncer.link.NoteFault(host.SyncConfigs, err)
			} else {
				syncer.link.Health.OK(host.SyncConfigs)
			}
		}
		syncer.copiers.Tick()
		syncer.waitRefresh(mirrorconfig.Duration(s.MetadataRefreshMs))
	}
}

// waitRefresh waits for the next look; a change of the record ends the wait.
func (syncer *Syncer) waitRefresh(d time.Duration) {
	_, _ = clock.Wait(syncer.link.Ctx, d, syncer.woken) // the loop looks at the context
}

// refresh asks for the source's metadata and makes sure who answers (R26).
func (syncer *Syncer) refresh(ctx context.Context) (*source.Metadata, error) {
	client, err := syncer.link.Source()
	if err != nil {
		return nil, err
	}
	m, err := client.Metadata(ctx, nil)
	if err != nil {
		return nil, err
	}
	known := syncer.link.Record().SourceClusterID
	switch {
	case m.ClusterID == syncer.link.Node.ClusterID() && syncer.link.Config.ClusterID != "":
		return nil, &source.Error{Kind: source.ErrOtherCluster, Sentence: "the source has the id that cluster.id " +
			"(or KAFKA_CLUSTER_ID) gives this cluster itself; if that is Kafka's id, remove the setting and start the " +
			"standby with new directories, and otherwise point the mirror at another cluster"}
	case m.ClusterID == syncer.link.Node.ClusterID():
		return nil, &source.Error{Kind: source.ErrOtherCluster, Sentence: "the source is this cluster itself; point the mirror at another cluster"}
	case m.ClusterID == "":
		return nil, &source.Error{Kind: source.ErrProtocol, Sentence: "the source reports no cluster id"}
	case known == "":
		if known, err = syncer.keepClusterID(ctx, m.ClusterID); err != nil {
			return nil, err
		}
	}
	client.Pin(known)
	return m, host.OtherCluster(known, m.ClusterID)
}

// keepClusterID writes down which cluster the mirror follows, at the first connect, and gives
// it: another node may have connected first.
func (syncer *Syncer) keepClusterID(ctx context.Context, id string) (known string, err error) {
	err = syncer.link.Update(ctx, syncer.link.Name, func(rec *meta.MirrorRecord) error {
		if rec.SourceClusterID == "" {
			rec.SourceClusterID = id
		}
		known = rec.SourceClusterID
		return nil
	})
	return known, err
}

// sourceFailed notes that the source can't be looked at. Another cluster at its
// address stops every partition (R26).
func (syncer *Syncer) sourceFailed(err error) {
	if syncer.link.Ctx.Err() != nil {
		return
	}
	if syncer.link.Health.Failed(host.SyncMetadata, err) {
		syncer.link.Logger.Warn("cannot connect to the source; retrying", "mirror", syncer.link.Name, "err", err)
	} else if syncer.link.Health.IsToldAgain(host.SyncMetadata) {
		lasting, _ := syncer.link.Health.Lasting(host.SyncMetadata)
		syncer.link.Logger.Warn("still cannot connect to the source; retrying", "mirror", syncer.link.Name, "for", lasting.Round(time.Second).String(), "err", err, "wayOut", host.SourceWayOut(syncer.link.Record(), err))
	}
	if errors.Is(err, source.ErrOtherCluster) {
		var se *source.Error
		id := "another one"
		if errors.As(err, &se) && se.ClusterID != "" {
			id = se.ClusterID
		}
		for _, c := range syncer.copiers.All() {
			c.Refresh(core.Source{ClusterID: id, LeaderEpoch: types.NoLeaderEpoch, LogStart: types.NoOffset, LogEnd: types.NoOffset})
		}
	}
}

// refreshed shows every copier what the look says of its partition. Ends are
// those of the fetch sessions, which are newer than any look.
func (syncer *Syncer) refreshed(m *source.Metadata) {
	topics := topicsByName(m)
	lasted, _ := syncer.link.Health.Lasting(host.SyncMetadata)
	back := syncer.link.Health.OK(host.SyncMetadata)
	if back {
		syncer.link.Logger.Info("reconnected to the source", "mirror", syncer.link.Name, "after", lasted.Round(time.Millisecond).String())
	}
	recording := syncer.link.Past.IsOn(syncer.link.Name)
	for _, c := range syncer.copiers.All() {
		if recording {
			c.RecordSourceRange()
		}
		if back {
			c.Send(core.RetryNow{})
		}
		t := topics[c.Name().Topic]
		if t == nil || t.Code != 0 || int(c.Name().Partition) >= len(t.Partitions) {
			continue
		}
		s := core.Source{
			ClusterID: m.ClusterID, TopicID: t.ID, LeaderEpoch: t.Partitions[c.Name().Partition].LeaderEpoch,
			LogStart: types.NoOffset, LogEnd: types.NoOffset, LastEpoch: types.NoLeaderEpoch,
		}
		c.RetryIfKept()
		c.Refresh(s)
	}
}

func topicsByName(m *source.Metadata) map[string]*source.Topic {
	topics := make(map[string]*source.Topic, len(m.Topics))
	for i := range m.Topics {
		topics[m.Topics[i].Name] = &m.Topics[i]
	}
	return topics
}

// createsAtOnce bounds the topics that are made at one time.
const createsAtOnce = 16

// topicState is all that decides whether a mirrored topic needs a change, so that its partitions
// are read again only if it differs.
type topicState struct {
	revision   meta.Revision // of the local metadata
	sourceID   types.TopicID
	partitions int // at the source
}

// takeTopics makes what is missing here and gives the names of the mirrored topics.
func (syncer *Syncer) takeTopics(ctx context.Context, m *source.Metadata) []string {
	f := syncer.link.Filter()
	var found, fresh []*source.Topic
	var missing, left []string
	image := syncer.link.Node.Image()
	deleted := image.UnreturnedChanges(syncer.link.Name).Topics
	for i := range m.Topics {
		t := &m.Topics[i]
		if t.Code != 0 || t.Internal || !f.Topic(t.Name) || len(t.Partitions) == 0 {
			continue
		}
		_, here := image.TopicByName(t.Name)
		if e, ok := image.Mirror(syncer.link.Name); ok && isInFlux(e.Record, t.Name, here) {
			continue
		}
		if !here && slices.ContainsFunc(deleted, func(d meta.DeletedTopic) bool { return d.KafkaID == t.ID }) {
			continue // the next return deletes it at the source
		}
		if !here && f.LeavesOut(m, t.Name) {
			left = append(left, t.Name)
			continue
		}
		found = append(found, t)
		if !here {
			missing, fresh = append(missing, t.Name), append(fresh, t)
		}
	}
	syncer.inScope.Store(partitionCounts(found))
	configs, loops := syncer.sourceConfigs(ctx, missing), syncer.copiers.Loops(ctx, fresh)
	starts, first := syncer.chosenStarts(ctx, fresh), syncer.firstToCreate(image, len(found), len(missing))
	before, unchanged := syncer.unchanged.Load(), make(map[string]topicState, len(found))
	var mu sync.Mutex
	var names []string                                           // guarded by mu
	var faults []topicFault                                      // guarded by mu
	_ = clock.Each(ctx, len(found), createsAtOnce, func(i int) { // what was not begun is looked at again
		t := found[(first+i)%len(found)]
		if _, isNew := configs[t.Name]; isNew {
			syncer.copiers.AwaitRoom(ctx)
		}
		mine, err := false, loops[t.Name]
		state := topicState{syncer.link.Node.Image().Revision(), t.ID, len(t.Partitions)}
		if mine = err == nil && before != nil && (*before)[t.Name] == state; err == nil && !mine {
			mine, err = syncer.takeTopic(ctx, t, configs[t.Name], starts[t.Name])
		}
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			faults = append(faults, topicFault{t.Name, err})
		}
		if mine {
			names = append(names, t.Name)
		}
		if mine && err == nil {
			unchanged[t.Name] = state
		}
	})
	syncer.unchanged.Store(&unchanged)
	if before != nil {
		syncer.recordAdded(ctx, m, *before, unchanged)
	}
	syncer.narrowPendingStart(ctx, missing)
	slices.Sort(names)
	slices.SortFunc(faults, func(a, b topicFault) int { return strings.Compare(a.topic, b.topic) })
	syncer.topicFaults.Store(&faults)
	syncer.noteTopicFaults(syncer.link.Node.Image())
	syncer.link.Health.Note(host.SyncTopics, scopeNotes(syncer.link.Name, m, f, syncer.hasJustChanged))
	syncer.link.Health.Say(host.SyncTopics, leftOut(left))
	return names
}

// firstToCreate returns where in the list of topics this node begins. All nodes create missing
// topics, so with many of them each begins elsewhere, and they do not all attempt the same ones.
func (syncer *Syncer) firstToCreate(image *meta.Image, topics, missing int) int {
	before, nodes := 0, 0
	for b := range image.Brokers() {
		if nodes++; b.ID < syncer.link.Node.NodeID() {
			before++
		}
	}
	if missing < 4*createsAtOnce || nodes == 0 {
		return 0
	}
	return topics * before / nodes
}

// leftOutShown bounds how many topics are named that a mirror leaves out.
const leftOutShown = 3

// leftOut says which topics of drills at the source are not mirrored; empty if there are none.
func leftOut(topics []string) string {
	if len(topics) == 0 {
		return ""
	}
	slices.Sort(topics)
	names := strings.Join(topics[:min(len(topics), leftOutShown)], ", ")
	if len(topics) > leftOutShown {
		names += ", …"
	}
	return fmt.Sprintf("skipped %d drill topics at the source (%s); to mirror them, include the prefix drill. in --topics", len(topics), names)
}

// takeTopic makes one topic, or its new partitions, and reports whether it is this mirror's.
func (syncer *Syncer) takeTopic(ctx context.Context, t *source.Topic, configs topicConfigs, starts *topicStarts) (mine bool, err error) {
	image := syncer.link.Node.Image()
	here, ok := image.TopicByName(t.Name)
	if !ok {
		if image.IsDropped(t.Name) {
			return false, errors.New("the name is in use by a drill that is being created or deleted here; skip the topic with --exclude")
		}
		if named, taken := image.NameEntry(t.Name); taken {
			return false, fmt.Errorf("cannot read the topic's local metadata: %w", named.Fault)
		}
		if configs.set == nil && configs.err == nil {
			return false, nil // its old copy was still here when the configs were read
		}
		isUnknown := errors.Is(configs.err, configsDenied(source.CodeUnknownTopicOrPartition))
		if (isUnknown || source.IsRetriable(configs.err)) && syncer.hasJustChanged(t.Name) {
			return false, nil // it is deleted again, has not reached all brokers yet, or one of them is restarting
		}
		if err := syncer.createTopic(ctx, t, configs, starts); err != nil {
			return false, err
		}
		return true, nil
	}
	if err := syncer.refusal(image, here); err != nil {
		return false, err
	}
	switch _, promoted := syncer.follows(image, here.ID); {
	case promoted:
		return false, nil
	case !host.IsSourceOfAll(image, here.ID, t.ID):
		return false, nil // its partitions say TOPIC_ID_MISMATCH
	case len(t.Partitions) > int(here.Record.Partitions):
		return true, syncer.addPartitions(ctx, here, t)
	}
	return true, nil
}

// follows reports whether a topic here belongs to this mirror, and whether it has been promoted.
func (syncer *Syncer) follows(image *meta.Image, id types.TopicID) (follows, promoted bool) {
	for p := range image.PartitionsOf(id) {
		if p.Record == nil || p.Record.Mirror == nil || p.Record.Mirror.Name != syncer.link.Name {
			return false, false
		}
		promoted = promoted || p.Record.IsOwn()
	}
	return true, promoted
}

// isEarlier reports whether a topic was promoted under an earlier start of a mirror of this name.
func (syncer *Syncer) isEarlier(image *meta.Image, id types.TopicID) bool {
	for p := range image.PartitionsOf(id) {
		if p.Record != nil && p.Record.Mirror != nil && p.Record.Mirror.StartID != syncer.link.Record().StartID {
			return true
		}
	}
	return false
}

// errNotRunning says that a mirror was paused, failed over or started anew while
// something was to be made for it.
var errNotRunning = errors.New("the mirror is no longer running")

// whileRunning makes plans for n new partitions, whose mirror parts plan is given.
// They hold only while the mirror runs in this start.
//
// Invariant I-260 (R23, R25): nothing is made for a mirror that was failed over: it
// would be promoted at once, empty, on a history of its own.
func (syncer *Syncer) whileRunning(
	image *meta.Image, n int, plan func([]meta.MirrorState, control.Limits) ([]meta.Plan, error),
) ([]meta.Plan, error) {
	e, ok := image.Mirror(syncer.link.Name)
	unasked := syncer.link.Rules.MadeUnasked
	if !ok || e.Record.Want != meta.WantRunning && !unasked {
		return nil, errNotRunning
	}
	states := slices.Repeat([]meta.MirrorState{*core.NewMirrored(syncer.link.Name, e.Record.StartID)}, n)
	plans, err := plan(states, syncer.link.Node.Limits().Leaving(1))
	for i := range plans {
		if unasked {
			break
		}
		plans[i].If = append(slices.Clip(plans[i].If), meta.ModRevisionIs(image.Keys().Mirror(syncer.link.Name), e.ModRevision))
	}
	return plans, err
}

func (syncer *Syncer) createTopic(ctx context.Context, t *source.Topic, configs topicConfigs, starts *topicStarts) error {
	if configs.set == nil {
		return fmt.Errorf("cannot read its configs from the source: %w", configs.err)
	}
	id := t.ID
	if id.IsZero() {
		id = syncer.link.IDs.FreshTopic()
	}
	if starts.err != nil {
		return fmt.Errorf("cannot determine its start position: %w", starts.err)
	}
	if err := syncer.endCutOf(ctx, id); err != nil {
		return err
	}
	set, policy := configs.set, syncer.configPolicy()
	resolved := policy.Resolve(configs.at, nil)
	req := control.CreateTopicRequest{
		Name: t.Name, ID: id, Partitions: int32(len(t.Partitions)),
		Configs: set, MinISR: int(syncer.link.Config.Topic(set).MinInsyncReplicas), TimelineID: syncer.link.IDs.Fresh(),
		SourceRetention: resolved.SourceRetention, Original: policy.Original(t, configs.at, resolved),
	}
	err := syncer.link.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		req.ReplicationFactor = host.Replicas(image, syncer.link.Settings())
		dropNewerFields(image, req.Original)
		return syncer.whileRunning(image, len(t.Partitions), func(states []meta.MirrorState, limits control.Limits) ([]meta.Plan, error) {
			for i := range states {
				states[i].ChosenStart = starts.offsets[i]
			}
			req.Mirrors = states
			return control.CreateTopic(image, req, syncer.link.Node.Me(), limits)
		})
	})
	if errors.Is(err, control.ErrTopicExists) {
		return nil // another node of this cluster has just made it
	}
	if other, collides := syncer.link.Node.Image().NameCollision(t.Name); collides && err != nil {
		return fmt.Errorf("cannot create it: %w; remove %s here, with `tidemark mirror drop-kept` if it is a kept copy", err, other)
	}
	if err != nil {
		return fmt.Errorf("cannot create it: %w", err)
	}
	syncer.link.Logger.Info("topic found at the source", "mirror", syncer.link.Name, "topic", t.Name, "partitions", len(t.Partitions), "replicas", req.ReplicationFactor)
	return nil
}

// comparedMost bounds the partitions of a topic that the plan of its growth compares.
const comparedMost = 50

// mirroredStill holds while no partition of a topic, of the first ones at least, is written: a
// failover of single topics changes their partitions alone. What is made beside it would be
// promoted empty, or stay a mirror's in a topic that clients write to (I-260).
func mirroredStill(image *meta.Image, id types.TopicID) (holds []meta.Compare) {
	for p := range image.PartitionsOf(id) {
		if len(holds) < comparedMost {
			holds = append(holds, meta.ModRevisionIs(image.Keys().Partition(id, p.ID.Number), p.ModRevision))
		}
	}
	return holds
}

func (syncer *Syncer) addPartitions(ctx context.Context, here *meta.Topic, t *source.Topic) error {
	count := int32(len(t.Partitions))
	err := syncer.link.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		now, ok := image.Topic(here.ID)
		if _, promoted := syncer.follows(image, here.ID); promoted || !ok || now.Record.Partitions >= count {
			return nil, nil // a topic that was failed over meanwhile grows no more by its source
		}
		req := control.CreatePartitionsRequest{
			Topic: here.ID, Count: count, MinISR: int(syncer.link.Config.Topic(now.Record.Configs).MinInsyncReplicas),
			TimelineID: syncer.link.IDs.Fresh(),
		}
		added := int(count - now.Record.Partitions)
		return syncer.whileRunning(image, added, func(states []meta.MirrorState, limits control.Limits) ([]meta.Plan, error) {
			for i := range states {
				states[i].SourceTopicID = t.ID // differs from ours after a source upgrade
				if image.FeatureLevel(meta.FeatureMetadata) >= meta.LevelLatest {
					states[i].AddedAt = syncer.link.Node.Now()
				}
			}
			req.Mirrors = states
			unchanged := mirroredStill(image, here.ID)
			plans, err := control.CreatePartitions(image, req, syncer.link.Node.Me(), limits.Leaving(len(unchanged)))
			for i := range plans {
				plans[i].If = append(slices.Clip(plans[i].If), unchanged...)
			}
			return plans, err
		})
	})
	if err != nil {
		return fmt.Errorf("cannot create new partitions: %w", err)
	}
	syncer.link.Logger.Info("partitions found at the source", "mirror", syncer.link.Name, "topic", t.Name, "partitions", count)
	return nil
}

// endCutOf takes a topic that is about to be made again out of the cut: what that says is
// of the one that was deleted.
func (syncer *Syncer) endCutOf(ctx context.Context, id types.TopicID) error {
	speaks := func(cut *meta.ConsistentCut) bool { return cut != nil && len(cut.Offsets[id.String()]) > 0 }
	if e, ok := syncer.link.Node.Image().Mirror(syncer.link.Name); !ok || !speaks(e.Record.Cut) {
		return nil
	}
	return syncer.link.Update(ctx, syncer.link.Name, func(rec *meta.MirrorRecord) error {
		if rec.Want == meta.WantRunning && speaks(rec.Cut) { // else what is made is told as NOT_IN_CUT, or isn't made
			rec.Cut = host.CutWithout(rec.Cut, func(topic string, _ int32) bool { return topic == id.String() })
		}
		return nil
	})
}

// isInFlux reports whether a restore has given a topic a temporary log start and settings, or a failover or a return is
// creating it from its cutover copy.
func isInFlux(rec *meta.MirrorRecord, topic string, isHere bool) bool {
	if ret := rec.Return; !isHere && ret.Active() && returnway.Of(ret).KeepsBatches && ret.Topic(topic) != nil {
		return true
	}
	return rec.IsTakingBack(topic) || rec.IsRestoring(topic) && (!isHere || rec.SourceRestore.ToSource.Changed)
}
