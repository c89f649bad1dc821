package planning

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/pace"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// reader reads both clusters for a return or a restore.
type reader struct {
	env     *host.Env
	peers   *peer.Router
	leaders *tasks.Dispatcher
	image   *meta.Image
	// rec is the mirror's record. Its settings are the node's if they are invalid.
	rec       *meta.MirrorRecord
	settings  *config.Mirror
	filter    *mirrorconfig.Filter
	aclFilter mirrorconfig.ACLFilter
	// ret has the operation's id, and says how to reach Kafka.
	ret *meta.Return
	// kafka connects as the user who writes, and mirror as the one with which the mirror reads afterwards.
	kafka, mirror source.Writer
	// hasAdmin is set if those have different properties.
	hasAdmin bool
	view     kafkastate.View
	topics   []string // sorted
	// namesakes are the topics that Kafka has and that were deleted here.
	namesakes planrecord.Namesakes
	// facts has what has been read so far.
	facts *returnplan.Facts
	began types.Millis
	// progress is shown to operators until endProgress is called.
	progress    *progress
	endProgress func()
	// outputs is nil until readCommits has needed it.
	outputs *outputsRead
}

// connect prepares the connections that ret describes. The caller closes the reader.
func (svc *Service) connect(rec *meta.MirrorRecord, ret *meta.Return) (r *reader, err error) {
	env, mirrorConfig := svc.env, rec.ClientConfig
	if len(ret.MirrorConfig) > 0 {
		mirrorConfig = ret.MirrorConfig
	}
	if len(ret.ClientConfig) == 0 {
		ret.ClientConfig = mirrorConfig
	}
	r = &reader{
		env: env, peers: svc.peers, leaders: tasks.NewDispatcher(env, svc.peers), image: env.Node.Image(),
		rec: rec, ret: ret, hasAdmin: !maps.Equal(ret.ClientConfig, mirrorConfig), began: env.Node.Now(),
	}
	r.settings, _ = mirrorconfig.SettingsOf(env.Config.Mirror, rec.Settings)
	var failures [4]error
	r.filter, failures[0] = mirrorconfig.NewFilter(rec)
	r.aclFilter, failures[1] = mirrorconfig.NewACLFilter(r.settings.ACLInclude, r.settings.ACLExclude)
	r.kafka, failures[2] = env.DialWriter(ret.Bootstrap, ret.ClientConfig, ret.ClusterID)
	r.mirror, failures[3] = env.DialWriter(ret.Bootstrap, mirrorConfig, ret.ClusterID)
	if err := cmp.Or(failures[:]...); err != nil { // nothing connects before its first request
		return nil, err
	}
	r.facts = &returnplan.Facts{
		Now: r.began, Nodes: len(slices.Collect(r.image.Brokers())),
		Mirror: returnplan.Mirror{Name: rec.Name, SourceClusterID: rec.SourceClusterID, User: userOf(r.mirror.Config())},
		Kafka: returnplan.Kafka{
			ClusterID: ret.ClusterID, User: userOf(r.kafka.Config()), Access: map[string]returnplan.Access{},
		},
	}
	r.progress, r.endProgress = svc.running.add(rec.Name)
	return r, nil
}

func (r *reader) close() {
	r.endProgress()
	r.kafka.Close()
	r.mirror.Close()
}

func userOf(c *source.Config) returnplan.User {
	return returnplan.User{Principal: c.Principal(), IsGuessed: !c.KnowsPrincipal()}
}

func failureOf(err error) *returnplan.Failure {
	if err == nil {
		return nil
	}
	code := source.CodeOf(err)
	return &returnplan.Failure{Code: code, Text: err.Error(), IsRetried: code != source.CodeNone && !kafkaadmin.IsRefusal(err)}
}

// rejectionOf separates an error code from Kafka, which is a fact, from any other error.
func rejectionOf(err error) (*returnplan.Failure, error) {
	if source.CodeOf(err) == source.CodeNone {
		return nil, err
	}
	return failureOf(err), nil
}

func deniedOf(allowed source.Operations) (denied returnplan.Operations) {
	for _, operation := range slices.Sorted(maps.Keys(returnplan.OperationNames)) {
		if !allowed.Allows(int8(operation)) {
			denied = append(denied, operation)
		}
	}
	return denied
}

func (r *reader) readClusterAccess(ctx context.Context) error {
	allowed, err := r.kafka.ClusterAccess(ctx)
	r.facts.Kafka.Denied = deniedOf(allowed)
	return err
}

func (r *reader) readAccess(ctx context.Context, topics []string) error {
	all, err := r.kafka.TopicAccess(ctx, topics)
	for _, name := range topics {
		at := all[name]
		access := returnplan.Access{Denied: deniedOf(at.Operations), Replicas: at.Replicas, Placement: at.Placement}
		access.Offline = kafkastate.OfflineReplicas([]string{name}, all)
		for _, c := range at.InSync {
			access.InSync = append(access.InSync, returnplan.ReplicaCount{Partition: c.Partition, InSync: c.InSync, Replicas: c.Replicas})
		}
		r.facts.Kafka.Access[name] = access
	}
	return err
}

func (r *reader) readView(ctx context.Context, topics []string) (err error) {
	_ = halts.Await(ctx, func() error { // if that lasts, the plan names the partition
		r.view, err = kafkastate.ReadView(ctx, r.kafka, topics)
		if err == nil && r.view.IsNewOnGuest() {
			return source.ErrGuest
		}
		return nil
	})
	if err != nil {
		return err
	}
	r.facts.Kafka.Brokers = len(r.view.Brokers)
	r.facts.Kafka.IsTidemark = r.view.Tidemark
	r.facts.Kafka.HasZooKeeper = r.view.HasZooKeeper
	r.facts.Kafka.Topics = map[string]*returnplan.KafkaTopic{}
	for name, t := range r.view.Topics {
		at := &returnplan.KafkaTopic{ID: t.ID, Partitions: len(t.Partitions)}
		for _, p := range t.Partitions {
			at.Epochs = append(at.Epochs, p.LeaderEpoch)
			if p.HasGuest {
				at.WithGuest = append(at.WithGuest, p.Partition)
			}
		}
		r.facts.Kafka.Topics[name] = at
	}
	return nil
}

func (r *reader) readMarkerAccess(ctx context.Context) (err error) {
	if !r.view.Tidemark {
		r.facts.Kafka.TakesMarkers, err = r.kafka.MayAppendMarkers(ctx, r.topics[0])
	}
	return err
}

// dispatch has the leaders run a task, and rides out an election. Any partition's error is an error.
func (r *reader) dispatch(ctx context.Context, t tasks.Task) (found tasks.Report, err error) {
	t.Kafka = tasks.ConnectionOf(r.ret)
	err = halts.Await(ctx, func() (err error) {
		found, err = r.leaders.Dispatch(ctx, r.rec.Name, t, r.progress.follow(t))
		return cmp.Or(err, found.Failure())
	})
	return found, err
}

// verification tries each permission, because Kafka lists them only to users with Describe on the cluster.
func (r *reader) verification(
	ctx context.Context, q returnplan.VerificationQuestion,
) (v returnplan.Verification, err error) {
	v.IsOff = true
	for _, b := range r.view.Brokers {
		value, own, err := r.kafka.BrokerConfig(ctx, b.ID, writeback.Verification)
		if source.CodeOf(err) == errcode.ClusterAuthorizationFailed {
			v = returnplan.Verification{IsHidden: true}
			break
		} else if err != nil {
			return v, err
		}
		v.IsOff = v.IsOff && value != "true"
		v.IsPinned = v.IsPinned || own && value == "true"
	}
	if v.IsOff || q.OnlyReads {
		return v, nil
	}
	off := source.ConfigValues{source.AllBrokers: {writeback.Verification: new("false")}}
	v.Rejection, err = rejectionOf(r.kafka.AlterConfigs(ctx, off, true))
	if err != nil || v.Rejection != nil || v.IsHidden {
		return v, err
	}
	present, err := r.kafka.ConfigsAt(ctx, r.view.Controller, off)
	v.Value = present[source.AllBrokers][writeback.Verification]
	if err == nil {
		v.HasOtherProducers, err = r.hasOtherTransactors(ctx)
	}
	return v, err
}

func (r *reader) groupSettings(ctx context.Context, wanted tasks.ShareConfigs) (returnplan.GroupSettings, error) {
	changes, rejected, err := kafkaaccess.PlanGroupSettings(ctx, r.kafka, wanted, nil)
	settings := returnplan.GroupSettings{Changes: changes, Rejected: map[string]*returnplan.Failure{}}
	for name, cause := range rejected {
		settings.Rejected[name] = failureOf(cause)
	}
	return settings, err
}

func (r *reader) servesShares(ctx context.Context, shares []string) (bool, error) {
	if len(shares) == 0 {
		return false, nil
	}
	return r.kafka.ServesShareGroups(ctx, shares[0])
}

// readCommits reads the coordinators' log only once, although a restore asks for the commits of many sets of groups.
func (r *reader) readCommits(ctx context.Context, groups []string, since types.Millis) (writeback.Commits, error) {
	commits, err := asEitherUser(r, func(kafka source.Writer) (writeback.Commits, error) {
		return tasks.ReadCommits(ctx, kafka, groups, since)
	})
	if err != nil || len(commits.List) == 0 {
		return commits, err
	}
	if r.outputs == nil || r.outputs.since != since {
		r.outputs = &outputsRead{since: since}
		r.outputs.found, r.outputs.err = asEitherUser(r, func(kafka source.Writer) (tasks.Outputs, error) {
			return tasks.ReadOutputs(ctx, kafka, since)
		})
	}
	r.outputs.found.AddTo(commits.List)
	if r.outputs.err != nil {
		commits.StateUnread = r.outputs.err.Error()
	}
	return commits, nil
}

// outputsRead is the result of reading the coordinators' log back to a time.
type outputsRead struct {
	since types.Millis
	found tasks.Outputs
	err   error
}

// asEitherUser repeats a denied read as the mirror's user, who needs the same permissions for a consistent failover.
func asEitherUser[T any](r *reader, read func(source.Writer) (T, error)) (T, error) {
	found, err := read(r.kafka)
	if source.CodeOf(err) == source.CodeTopicAuthorizationFailed {
		return read(r.mirror)
	}
	return found, err
}

// stateOf describes what has been read of sorted topics.
func stateOf(s kafkastate.Snapshot, topics []string) returnplan.State {
	state := returnplan.State{
		Topics: s.Topics, Offsets: s.Groups.On(topics), Active: s.Groups.Active, Denied: s.Groups.Denied,
		Unstarted: map[string][]string{},
	}
	for _, name := range topics {
		state.Unstarted[name] = s.Groups.UnstartedOn([]string{name})
	}
	return state
}

func (r *reader) measureLink(ctx context.Context, q returnplan.LinkQuestion) (returnplan.Link, error) {
	if r.facts.Took == 0 { // the measurements do not count
		r.facts.Took = r.env.Node.Now() - r.began
	}
	measured, err := pace.LinkOf(ctx, r.kafka, r.view, r.ret)
	link := returnplan.Link{RoundTrip: measured.RoundTrip}
	if err != nil || q.Connections == 0 {
		return link, err
	}
	brokers := (&source.Metadata{Brokers: r.view.Brokers}).BrokerIDs()
	link.BytesPerSecond, err = source.MeasureSpeed(ctx, r.kafka, brokers, q.Connections)
	link.Failure = failureOf(err)
	return link, nil
}

func (r *reader) rehearsal() kafkaadmin.Rehearsal {
	return kafkaadmin.Rehearsal{Kafka: r.kafka, ID: r.ret.ID}
}

func (r *reader) rehearse(ctx context.Context, q returnplan.RehearsalQuestion) (verdict returnplan.Rehearsal, err error) {
	var outlook kafkaadmin.Outlook
	err = r.rehearsal().CheckDeletion(ctx, r.view.Controller)
	if err == nil && len(q.Topics) > 0 {
		outlook, err = r.rehearsal().Check(ctx, r.view.Controller, q.Topics)
	}
	if err != nil {
		verdict.Rejection, err = rejectionOf(err)
		return verdict, err
	}
	if len(outlook.Rejected) > 0 {
		verdict.Blocker = findings.RejectedRehearsal(outlook.Rejected)
	}
	verdict.Denied = outlook.Denied
	for topics := range slices.Chunk(outlook.Denied, source.NamesPerGrant) {
		prefixes := make([]string, len(topics))
		for i, name := range topics {
			prefixes[i] = kafkaadmin.Prefix(name)
		}
		on := source.Resources("topic", prefixes) + " --resource-pattern-type prefixed"
		verdict.Grants = append(verdict.Grants, r.kafka.Config().GrantCommand(kafkaadmin.RehearsalRights, on)+"  # optional: the rehearsal")
	}
	return verdict, nil
}
