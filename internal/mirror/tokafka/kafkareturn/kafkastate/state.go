package kafkastate

import (
	"cmp"
	"context"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/protocol/source"
)

// Scope says what to read of Kafka.
type Scope struct {
	// Topics are sorted.
	Topics []string
	// Groups selects the groups. Without it, none is read.
	Groups func(name string) bool
	// Shares, if set, narrows the share groups. Kafka cannot describe one while its share coordinator is unavailable.
	Shares func(name string) bool
	// GroupSettings adds the configs of the groups that these changes concern.
	GroupSettings []meta.GroupSetting
	// Configs adds the topics' settings. Acls adds the ACLs if the user may list them, without those of fences.
	Configs, Acls bool
	fences        []*meta.SourceFence
	Quotas        bool
}

// Snapshot is what has been read of Kafka.
type Snapshot struct {
	outcome.State
	Groups Groups
}

// Read reads the state that a preview starts from, and that the end of an operation is compared with.
func Read(ctx context.Context, kafka source.Writer, what Scope) (s Snapshot, err error) {
	s.Offsets = map[outcome.Position]types.Offset{}
	s.Topics, err = readTopics(ctx, kafka, what.Topics, what.Configs)
	if err != nil {
		return s, err
	}
	if what.Groups != nil {
		if err := s.readPositions(ctx, kafka, what); err != nil {
			return s, err
		}
	}
	s.GroupSettings, err = kafkaaccess.GroupSettings(ctx, kafka, what.GroupSettings)
	if err != nil {
		return s, err
	}
	if what.Quotas {
		s.Quotas, err = kafkaaccess.Quotas(ctx, kafka)
		if err != nil {
			return s, err
		}
	}
	if !what.Acls {
		return s, nil
	}
	acls, err := kafkaaccess.ACLs(ctx, kafka, what.fences...)
	switch source.CodeOf(err) {
	case errcode.ClusterAuthorizationFailed, errcode.SecurityDisabled:
		return s, nil
	}
	s.ACLs = acls
	return s, err
}

func readTopics(ctx context.Context, kafka source.Writer, names []string, withConfigs bool) (map[string]outcome.Topic, error) {
	topics := map[string]outcome.Topic{}
	if len(names) == 0 {
		return topics, nil
	}
	view, err := ReadView(ctx, kafka, names)
	if err != nil {
		return nil, err
	}
	spans, _, err := view.spans(ctx, kafka, names, source.ErrGuest) // an amendment also reads topics that are being copied
	if err != nil {
		return nil, err
	}
	access, err := kafka.TopicAccess(ctx, names)
	if err != nil {
		return nil, err
	}
	var configs map[string]source.TopicConfigs
	if withConfigs {
		configs, err = kafkaadmin.Describe(ctx, kafka, view.Existing(names))
	}
	for name, span := range spans {
		c := configs[name]
		err = cmp.Or(err, source.Rejection("describe configs of "+name, c.Code, nil))
		topics[name] = outcome.Topic{ID: span.ID, Replicas: access[name].Replicas, Own: c.Set, Defaults: c.Inherited, Starts: span.Starts, Ends: span.Ends}
	}
	return topics, err
}

func (s *Snapshot) readPositions(ctx context.Context, kafka source.Writer, what Scope) (err error) {
	s.Groups, err = readListed(ctx, kafka, what.Topics, func(l source.GroupListing) bool {
		skipped := l.IsShare() && what.Shares != nil && !what.Shares(l.ID)
		return what.Groups(l.ID) && !skipped
	})
	if err != nil {
		return err
	}
	s.Running = s.Groups.Active
	for _, o := range s.Groups.On(what.Topics) {
		s.Offsets[outcome.PositionOf(o)] = o.Offset
	}
	return nil
}

// AllGroups selects every group.
func AllGroups(string) bool { return true }
