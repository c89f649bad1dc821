package admin

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/ids"
	"tidemark/internal/broker/metadata"
	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// Topics changes topics by metadata transactions (api.Topics). A change is done
// when this node's image shows it and its partitions have been told.
type Topics struct {
	session *metadata.Session
	o       TopicOptions
}

// TopicOptions are the dependencies of Topics.
type TopicOptions struct {
	Config *config.Broker
	IDs    ids.Source
	// LogLevel is the level of the node's log; nil if it cannot change.
	LogLevel   *slog.LevelVar
	NewTopicID func() types.TopicID
	// AwaitServed waits until this node's partitions of a topic have applied the current image.
	AwaitServed func(context.Context, types.TopicID)
	// CoordinatorTopic returns the request with which a coordinator creates the named topic; false for other topics.
	CoordinatorTopic func(name string) (api.CreateTopic, bool)
	// CheckCreation returns the error for a topic whose name is reserved for a mirror.
	CheckCreation func(ctx context.Context, topic string, isAutomatic bool) error
	Gate          Gate
	Reserved      Reserved
}

// NewTopics returns a Topics that commits through session.
func NewTopics(session *metadata.Session, o TopicOptions) *Topics {
	return &Topics{session: session, o: o}
}

// Create implements api.Topics.
func (t *Topics) Create(ctx context.Context, r api.CreateTopic) (api.CreatedTopic, error) {
	if err := control.ValidTopicName(r.Name); err != nil {
		return api.CreatedTopic{}, KafkaError(err)
	}
	if strings.HasPrefix(r.Name, api.ViewPrefix) {
		return api.CreatedTopic{}, wire.Errorf(wire.ErrInvalidTopic, "Names that begin with %s are reserved for the vault.", api.ViewPrefix)
	}
	r = t.withCoordinators(r)
	configs := make(map[string]string, len(r.Configs))
	for k, v := range r.Configs {
		if v == nil {
			return api.CreatedTopic{}, wire.Errorf(wire.ErrInvalidConfig, "Config %s has no value.", k)
		}
		configs[k] = *v
	}
	if err := config.ValidateTopic(configs); err != nil {
		return api.CreatedTopic{}, wire.Errorf(wire.ErrInvalidConfig, "%s", plainText(err))
	}
	req, err := t.createRequest(r, configs)
	if err != nil {
		return api.CreatedTopic{}, err
	}
	made := api.CreatedTopic{Partitions: req.Partitions, ReplicationFactor: int16(req.ReplicationFactor), Configs: t.entries(configs, nil)}
	build := func(i *meta.Image) ([]meta.Plan, error) {
		return control.CreateTopic(i, req, t.session.Me(), t.session.Limits())
	}
	subject := Subject{Topic: r.Name, IsAutomatic: r.IsAutomatic, IsLocal: req.Internal || r.ValidateOnly}
	err = t.o.Gate(ctx, subject, func() error {
		if err := t.o.CheckCreation(ctx, r.Name, r.IsAutomatic); err != nil {
			return err
		}
		return t.commit(ctx, Subject{IsLocal: true}, r.ValidateOnly, build) // it has passed the gate
	})
	if err != nil {
		return api.CreatedTopic{}, err
	}
	if r.ValidateOnly {
		return made, nil
	}
	made.ID = req.ID
	t.o.AwaitServed(ctx, req.ID)
	return made, nil
}

// withCoordinators completes a request for a coordinator's own topic with what its
// coordinator would ask for, wherever the request says nothing. A client that looks at such
// a topic before its first use has it made (auto.create.topics.enable); with one partition
// and a topic's usual retention it would lose committed offsets with their age.
func (t *Topics) withCoordinators(r api.CreateTopic) api.CreateTopic {
	own, ok := t.o.CoordinatorTopic(r.Name)
	if !ok {
		return r
	}
	configs := maps.Clone(own.Configs)
	maps.Copy(configs, r.Configs)
	r.Configs = configs
	if len(r.Assignments) == 0 && r.Partitions == -1 {
		r.Partitions = own.Partitions
	}
	if len(r.Assignments) == 0 && r.ReplicationFactor == -1 {
		r.ReplicationFactor = own.ReplicationFactor
	}
	return r
}

func (t *Topics) createRequest(r api.CreateTopic, configs map[string]string) (control.CreateTopicRequest, error) {
	effective := t.o.Config.Topic(configs)
	req := control.CreateTopicRequest{
		Name: r.Name, ID: t.o.NewTopicID(), Partitions: r.Partitions, ReplicationFactor: int(r.ReplicationFactor),
		Configs: configs, MinISR: int(effective.MinInsyncReplicas), Internal: api.IsInternalTopic(r.Name), TimelineID: t.o.IDs.Fresh(),
	}
	if len(r.Assignments) > 0 {
		if r.Partitions != -1 || r.ReplicationFactor != -1 {
			return req, wire.Errorf(wire.ErrInvalidRequest, "A topic with replica assignments must not specify partitions or replication factor.")
		}
		req.Assignment = make([][]types.BrokerID, len(r.Assignments))
		for n, replicas := range r.Assignments {
			if n < 0 || int(n) >= len(req.Assignment) {
				return req, wire.Errorf(wire.ErrInvalidReplicaAssignment, "Partitions must be assigned from 0 without a gap.")
			}
			req.Assignment[n] = replicas
		}
		req.Partitions = int32(len(req.Assignment))
		req.ReplicationFactor = len(req.Assignment[0])
		return req, nil
	}
	if req.Partitions == -1 {
		req.Partitions = t.o.Config.Current().NumPartitions
	}
	if req.ReplicationFactor == -1 {
		req.ReplicationFactor = int(DefaultReplicas(t.o.Config.Current(), t.session.Image()))
	}
	switch {
	case req.Partitions < 1:
		return req, wire.Errorf(wire.ErrInvalidPartitions, "Number of partitions must be at least 1, not %d.", r.Partitions)
	case req.Partitions > t.o.Config.CreateTopicPolicyMaxPerReq:
		return req, wire.Errorf(wire.ErrPolicyViolation, "Number of partitions must be at most %d (create.topics.max.partitions.per.request).", t.o.Config.CreateTopicPolicyMaxPerReq)
	case req.ReplicationFactor < 1:
		return req, wire.Errorf(wire.ErrInvalidReplicationFactor, "Replication factor must be at least 1, not %d.", r.ReplicationFactor)
	}
	return req, nil
}

// DefaultReplicas returns default.replication.factor. An inherited one was chosen for the
// source's brokers, and is capped at the number of nodes here.
func DefaultReplicas(current *config.Broker, image *meta.Image) int16 {
	if !current.Inherits("default.replication.factor") {
		return current.DefaultReplicationFactor
	}
	return int16(control.ReplicasFor(image, int(current.DefaultReplicationFactor)))
}

// Delete implements api.Topics.
func (t *Topics) Delete(ctx context.Context, id types.TopicID) error {
	subject := Subject{IsLocal: true}
	if topic, ok := t.session.Image().Topic(id); ok {
		subject = Subject{Topic: topic.Record.Name}
	}
	return t.o.Gate.commit(ctx, t.session, subject, func(i *meta.Image) ([]meta.Plan, error) {
		topic, ok := i.Topic(id)
		if !ok {
			return nil, wire.ErrUnknownTopicID
		}
		if err := t.refuseMirrored(i, topic, "deleted"); err != nil {
			return nil, err
		}
		if mirror := lastToReturn(i, id); mirror != "" {
			return nil, wire.Errorf(wire.ErrPolicyViolation, "Topic %s is the last one that mirror %s has yet to return, so no return "+
				"could carry its deletion or the other changes made here. Return it, and delete it at Kafka.", topic.Record.Name, mirror)
		}
		return control.DeleteTopicOnRequest(i, topic, t.session.Me())
	})
}

// lastToReturn returns the mirror whose stay continues only because of a topic, unless a return is taking that topic.
func lastToReturn(i *meta.Image, id types.TopicID) string {
	for e := range i.Mirrors() {
		if !i.IsBetweenReturns(e.Record) || e.Record.Return.Active() && !e.Record.Return.Committed() {
			continue
		}
		others := slices.DeleteFunc(slices.Clone(e.Record.Stay.Remaining), func(other types.TopicID) bool { return other == id })
		if !i.IsBetweenReturns(&meta.MirrorRecord{Stay: &meta.Stay{Remaining: others}}) {
			return e.ID
		}
	}
	return ""
}

// refuseMirrored protects what a mirror writes.
func (t *Topics) refuseMirrored(i *meta.Image, topic *meta.Topic, what string) error {
	for p := range i.PartitionsOf(topic.ID) {
		if p.Record != nil && p.Record.IsMirror() {
			return wire.Errorf(wire.ErrPolicyViolation, "Topic %s can't be %s: mirror %q copies it; "+
				"make this change at its source, or fail the mirror over first.", topic.Record.Name, what, p.Record.Mirror.Name)
		}
	}
	return nil
}

// isFenced reports whether a switchover or a return has stopped a topic's writes. A new partition would accept them.
func isFenced(i *meta.Image, topic *meta.Topic) bool {
	for p := range i.PartitionsOf(topic.ID) {
		if p.Record != nil && p.Record.Fence != nil {
			return true
		}
	}
	return false
}

// AddPartitions implements api.Topics.
func (t *Topics) AddPartitions(ctx context.Context, r api.AddPartitions) error {
	var id types.TopicID
	build := func(i *meta.Image) ([]meta.Plan, error) {
		topic, ok := i.TopicByName(r.Topic)
		if !ok {
			return nil, wire.Errorf(wire.ErrUnknownTopicOrPartition, "Topic %s doesn't exist.", r.Topic)
		}
		if err := t.refuseMirrored(i, topic, "expanded"); err != nil {
			return nil, err
		}
		if isFenced(i, topic) {
			return nil, wire.Errorf(wire.ErrPolicyViolation,
				"Topic %s can't be expanded here, because another cluster is becoming its primary, or already is.", r.Topic)
		}
		if r.Count <= topic.Record.Partitions {
			return nil, wire.Errorf(wire.ErrInvalidPartitions, "Topic %s has %d partitions already; the new count %d must be higher.", r.Topic, topic.Record.Partitions, r.Count)
		}
		id = topic.ID
		return control.CreatePartitions(i, control.CreatePartitionsRequest{
			Topic: id, Count: r.Count, Assignment: r.Assignments, TimelineID: t.o.IDs.Fresh(),
			MinISR: int(t.o.Config.Topic(topic.Record.Configs).MinInsyncReplicas),
		}, t.session.Me(), t.session.Limits())
	}
	if err := t.commit(ctx, Subject{Topic: r.Topic}, r.ValidateOnly, build); err != nil || r.ValidateOnly {
		return err
	}
	t.o.AwaitServed(ctx, id)
	return nil
}

// plainText is an error's message without the sentinel in front.
func plainText(err error) string {
	return strings.ReplaceAll(err.Error(), config.ErrTopicConfig.Error()+": ", "")
}

// AlterConfigs implements api.Topics.
func (t *Topics) AlterConfigs(ctx context.Context, r api.ConfigResource, changes []api.ConfigChange, replace, validateOnly bool) error {
	switch r.Kind {
	case api.ConfigTopic:
	case api.ConfigBroker:
		return t.alterBroker(ctx, r.Name, changes, replace, validateOnly)
	case api.ConfigGroup:
		return t.alterEntity(ctx, meta.Entity{Group: r.Name}, changes, replace, validateOnly)
	case api.ConfigLogger:
		return t.alterLogger(changes, replace, validateOnly)
	default:
		return wire.Errorf(wire.ErrInvalidRequest, "Configs of resource type %d are not served.", r.Kind)
	}
	build := func(i *meta.Image) ([]meta.Plan, error) {
		topic, ok := i.TopicByName(r.Name)
		if !ok {
			return nil, wire.Errorf(wire.ErrUnknownTopicOrPartition, "Topic %s doesn't exist.", r.Name)
		}
		if err := t.refuseMirrored(i, topic, "reconfigured"); err != nil && (replace || !onlyThrottles(changes)) {
			return nil, err
		}
		next, err := t.applyChanges(topic.Record.Configs, changes, replace)
		if err != nil {
			return nil, err
		}
		keepSourceDefaults(topic.Record, next)
		minISR := int(t.o.Config.Topic(next).MinInsyncReplicas)
		plans, err := control.AlterTopicConfigs(i, topic.ID, next, minISR, t.session.Me(), t.session.Limits())
		if err != nil {
			return nil, err
		}
		changed := changedRetention(topic.ID, t.o.Config.Topic(topic.Record.Configs), t.o.Config.Topic(next))
		record, err := control.RecordChanges(i, changed, t.session.Me())
		return append(record, plans...), err
	}
	return t.commit(ctx, Subject{Topic: r.Name, IsLocal: !replace && onlyThrottles(changes)}, validateOnly, build)
}

// keepSourceDefaults gives a removed setting the value that it would have at the source, because this cluster's default
// may delete records sooner.
func keepSourceDefaults(topic *meta.TopicRecord, next map[string]string) {
	if topic.Original == nil {
		return
	}
	for key, value := range topic.Original.Defaults {
		if _, isSet := next[key]; !isSet {
			next[key] = value
		}
	}
}

// onlyThrottles reports whether changes touch nothing but replication throttles. Those name this
// cluster's brokers, so they may be set on a mirrored topic.
func onlyThrottles(changes []api.ConfigChange) bool {
	return !slices.ContainsFunc(changes, func(c api.ConfigChange) bool { return !strings.HasSuffix(c.Name, ".throttled.replicas") })
}

// applyChanges returns a topic's validated configs after the changes. As in Kafka, any key may be deleted.
func (t *Topics) applyChanges(now map[string]string, changes []api.ConfigChange, replace bool) (map[string]string, error) {
	next := maps.Clone(now)
	if next == nil || replace {
		next = make(map[string]string)
	}
	for _, c := range changes {
		if c.Op != api.ConfigDelete && !config.IsTopicConfig(c.Name) {
			return nil, wire.Errorf(wire.ErrInvalidConfig, "%s", plainText(config.ValidateTopic(map[string]string{c.Name: ""})))
		}
		if c.Op != api.ConfigDelete && c.Value == nil {
			if replace {
				continue // AlterConfigs: null is the default
			}
			return nil, wire.Errorf(wire.ErrInvalidConfig, "Config %s needs a value.", c.Name)
		}
		if (c.Op == api.ConfigAppend || c.Op == api.ConfigSubtract) && !config.IsTopicList(c.Name) {
			return nil, wire.Errorf(wire.ErrInvalidConfig, "Config %s is not a list: nothing can be appended or subtracted.", c.Name)
		}
		switch c.Op {
		case api.ConfigSet:
			next[c.Name] = *c.Value
		case api.ConfigDelete:
			delete(next, c.Name)
		case api.ConfigAppend, api.ConfigSubtract:
			next[c.Name] = config.EditList(t.o.Config.TopicText(next, c.Name), *c.Value, c.Op == api.ConfigAppend)
		default:
			return nil, wire.Errorf(wire.ErrInvalidRequest, "Unknown operation %d on config %s.", c.Op, c.Name)
		}
	}
	if err := config.ValidateTopic(next); err != nil {
		return nil, wire.Errorf(wire.ErrInvalidConfig, "%s", plainText(err))
	}
	return next, nil
}

// DescribeConfigs implements api.Topics.
func (t *Topics) DescribeConfigs(_ context.Context, r api.ConfigResource, names []string) ([]api.ConfigEntry, error) {
	switch r.Kind {
	case api.ConfigTopic:
		topic, ok := t.session.Image().TopicByName(r.Name)
		if !ok {
			return nil, wire.Errorf(wire.ErrUnknownTopicOrPartition, "Topic %s doesn't exist.", r.Name)
		}
		return t.entries(topic.Record.Configs, names), nil
	case api.ConfigGroup:
		return apiEntries(t.o.Config.DescribeGroup(mirror.GroupConfigs(t.session.Image(), r.Name)), names), nil
	case api.ConfigLogger:
		return apiEntries(t.describeLogger(), names), nil
	case api.ConfigBroker:
		all := metadata.BrokerConfigs(t.session.Image(), types.NoBroker)
		if r.Name == "" {
			return apiEntries(config.DescribeClusterDefaults(all), names), nil
		}
		if r.Name != fmt.Sprint(t.o.Config.NodeID) {
			return nil, wire.Errorf(wire.ErrInvalidRequest, "Unexpected broker id, expected %d, but received %s.", t.o.Config.NodeID, r.Name)
		}
		dynamic := config.DescribeDynamic(metadata.BrokerConfigs(t.session.Image(), t.o.Config.NodeID), all)
		return apiEntries(append(t.o.Config.DescribeBroker(), dynamic...), names), nil
	default:
		return nil, wire.Errorf(wire.ErrInvalidRequest, "Configs of resource type %d are not served.", r.Kind)
	}
}

func (t *Topics) entries(configs map[string]string, names []string) []api.ConfigEntry {
	return apiEntries(t.o.Config.DescribeTopic(configs), names)
}

func apiEntries(entries []config.Entry, names []string) []api.ConfigEntry {
	var wanted map[string]bool
	if names != nil {
		wanted = make(map[string]bool, len(names))
		for _, n := range names {
			wanted[n] = true
		}
	}
	out := make([]api.ConfigEntry, 0, len(entries))
	for _, e := range entries {
		if wanted != nil && !wanted[e.Name] {
			continue
		}
		c := api.ConfigEntry{
			Name: e.Name, Source: api.ConfigSource(e.Source), Type: api.ConfigType(e.Kind), ReadOnly: e.ReadOnly, Sensitive: e.Sensitive, Documentation: e.Doc,
		}
		if !e.Sensitive {
			c.Value = &e.Value
		}
		for _, s := range e.Synonyms {
			c.Synonyms = append(c.Synonyms, api.ConfigSynonym{Name: s.Name, Value: &s.Value, Source: api.ConfigSource(s.Source)})
		}
		out = append(out, c)
	}
	return out
}
