package groupsync

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/source"
)

// A share group's start offsets are copied like committed offsets. Its settings are copied too,
// because they decide, for example, whether its consumers get aborted records.

// deadLetterTopic is the group config that enables Kafka's dead-letter queue.
const deadLetterTopic = "errors.deadletterqueue.topic.name"

// shareSource is a source that can have share groups.
type shareSource interface {
	ShareOffsets(ctx context.Context, groups []string, metadata string) map[string]source.GroupOffsets
	GroupConfigs(ctx context.Context, groups []string) (map[string]source.TopicConfigs, error)
}

// shareSettings are a share group's configs at the source. They are immutable.
type shareSettings struct {
	readAt  time.Time
	configs map[string]string
	// denied is set if the mirror's user may not read them, and invalid if this cluster rejects them.
	denied, invalid bool
	hasDeadLetters  bool
}

// deniedRetry is long, because each denial is a line in the source's audit log.
const deniedRetry = 30 * time.Second

// copiesShareGroups reports whether this cluster can store share groups.
func (r *groupRound) copiesShareGroups() bool {
	_, readable := r.link.Client.(shareSource)
	return readable && r.link.Node.Image().FeatureLevel(meta.FeatureMetadata) >= meta.LevelCheckedPlans
}

func (r *groupRound) isShare(name string) bool {
	_, found := slices.BinarySearch(r.share, name)
	return found
}

// fetchStartOffsets reads share groups. A partition that cannot be read keeps its last start offset,
// and fails the round if it is mirrored. It stays in Unreadable only if none is known.
func (r *groupRound) fetchStartOffsets(ctx context.Context, names []string) map[string]source.GroupOffsets {
	fetched := r.link.Client.(shareSource).ShareOffsets(ctx, names, group.ShareStart)
	for _, name := range names {
		at := fetched[name]
		if r.unlisted != nil { // the silent broker may be a share coordinator
			for _, tp := range at.Unstarted {
				at.Unreadable[tp] = fmt.Errorf("cannot confirm that %s has no start offset: %w", tp, r.unlisted)
			}
		}
		if err := at.FirstUnreadable(r.isMirrored); err != nil {
			r.fail(fmt.Errorf("group %q: %w", name, err))
		}
		r.note(name, func(s *syncedGroup) {
			for tp := range at.Unreadable {
				last, known := s.source[tp]
				if known && !s.emptied {
					at.Offsets[tp] = last
					delete(at.Unreadable, tp)
				}
			}
		})
	}
	return fetched
}

func (r *groupRound) isMirrored(tp types.TopicPartition) bool {
	_, rec := host.PartitionByName(r.link.Node.Image(), tp)
	return rec != nil && rec.IsMirror() && rec.Mirror.Name == r.link.Name
}

// copyShareSettings reads the settings that are due, and writes those that differ here. Only the
// controller's node writes in an ordinary round, so that nodes do not undo each other's work.
func (r *groupRound) copyShareSettings(ctx context.Context) error {
	isLast := r.finalSyncs.Load() > 0
	for chunk := range slices.Chunk(r.dueShareSettings(clock.Now(ctx), isLast), groupsPerRound) {
		r.fail(r.readShareSettings(ctx, chunk))
	}
	wanted := map[meta.Entity]map[string]string{}
	for _, name := range r.share {
		if s := r.shareSettingsOf(name); s != nil && !s.denied && !s.invalid {
			wanted[meta.Entity{Group: name}] = s.configs
		}
	}
	controller, elected := r.link.Node.Image().Controller()
	writes := isLast || elected && controller.Record.Broker == r.link.Node.NodeID()
	if len(wanted) == 0 || !writes || r.link.SourceLoss() != nil {
		return nil
	}
	return r.link.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		return control.MirrorEntityConfigs(image, r.link.Name, wanted, r.link.Node.Me(), r.link.Node.Limits()), nil
	})
}

func (r *groupRound) shareSettingsOf(name string) (settings *shareSettings) {
	r.note(name, func(s *syncedGroup) { settings = s.share })
	return settings
}

func (r *groupRound) dueShareSettings(now time.Time, all bool) []string {
	return slices.DeleteFunc(slices.Clone(r.share), func(name string) bool {
		s, interval := r.shareSettingsOf(name), mirrorconfig.Duration(r.link.Settings().ConfigSyncMs)
		if s != nil && s.denied {
			interval = max(interval, deniedRetry)
		}
		return !all && s != nil && now.Sub(s.readAt) < interval
	})
}

func (r *groupRound) readShareSettings(ctx context.Context, names []string) error {
	described, err := r.link.Client.(shareSource).GroupConfigs(ctx, names)
	if err != nil {
		return fmt.Errorf("cannot read the settings of share groups: %w", err)
	}
	for _, name := range names {
		at, listed := described[name]
		if !listed || at.Code != source.CodeNone && at.Code != source.CodeGroupAuthorizationFailed {
			r.fail(fmt.Errorf("cannot read the settings of share group %q: %v", name, at.Code))
			continue
		}
		next := &shareSettings{readAt: clock.Now(ctx), configs: configuredShareSettings(at), denied: at.Code != source.CodeNone, hasDeadLetters: at.Set[deadLetterTopic] != ""}
		next.invalid = r.link.Config.ValidateGroup(next.configs) != nil
		r.note(name, func(s *syncedGroup) { s.share = next })
	}
	return nil
}

// configuredShareSettings returns the values that somebody has set, on the group or on the source's brokers.
func configuredShareSettings(at source.TopicConfigs) map[string]string {
	configs := map[string]string{}
	for _, key := range config.ShareGroupKeys() {
		if value, own := at.Set[key]; own {
			configs[key] = value
		} else if value, inherited := at.Inherited[key]; inherited && !at.Default[key] {
			configs[key] = value
		}
	}
	return configs
}

// reportShareGroups names the share groups that would behave differently after a failover.
func (r *groupRound) reportShareGroups(add func(names []string, area verdict.Area, level verdict.Level, detail, fix string)) {
	var denied, differing, deadLetters []string
	image := r.link.Node.Image()
	for _, name := range r.share {
		s := r.shareSettingsOf(name)
		switch {
		case s == nil: // the round has failed
			continue
		case s.denied:
			denied = append(denied, name)
		case !maps.Equal(image.ConfigsOf(meta.Entity{Group: name}), s.configs):
			differing = append(differing, name)
		}
		if s.hasDeadLetters {
			deadLetters = append(deadLetters, name)
		}
	}
	add(r.uncopied, verdict.Features, verdict.Fail, "share groups are not copied at this cluster's feature level", "tidemark cluster upgrade")
	add(denied, verdict.Features, verdict.Fail, "the mirror's user may not read the settings, such as the isolation level, of share groups",
		r.link.Client.Config().GrantCommand("DescribeConfigs", source.Denied("group", denied)))
	add(differing, verdict.Features, verdict.Warn, "share groups have other settings here than at the source",
		"compare them with kafka-configs.sh --entity-type groups; the mirror leaves a group alone whose configs were changed here")
	add(deadLetters, verdict.Features, verdict.Warn, "dead-letter queues are not served, so rejected records are only skipped after a failover, in share groups",
		"have these applications write rejected records to a topic themselves")
}
