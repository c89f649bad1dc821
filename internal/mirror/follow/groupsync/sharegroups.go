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
	ConfiguredGroups(ctx context.Context) ([]string, error)
}

// configuredGroups is the source's last list of the groups that have configs, whether they exist or not.
type configuredGroups struct {
	names []string
	due   time.Time
	// readAt is zero if the source denies the list or has none.
	readAt time.Time
}

// shareSettings are a share or streams group's configs at the source. They are immutable.
type shareSettings struct {
	readAt  time.Time
	configs map[string]string
	// denied is set if the mirror's user may not read them, and invalid if this cluster rejects them.
	denied, invalid bool
	hasDeadLetters  bool
}

// deniedRetry is long, because each denial is a line in the source's audit log.
const deniedRetry = 30 * time.Second

// copiesShareGroups reports whether the source's client can read share groups.
func (r *groupRound) copiesShareGroups() bool {
	_, readable := r.link.Client.(shareSource)
	return readable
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
func (r *groupRound) copyShareSettings(ctx context.Context, listed []source.GroupListing) error {
	isLast := r.finalSyncs.Load() > 0
	if r.unlisted == nil && r.copiesShareGroups() {
		r.fail(r.listConfigured(ctx, isLast))
		r.selectConfigured(listed)
	}
	for chunk := range slices.Chunk(r.dueShareSettings(clock.Now(ctx), isLast), groupsPerRound) {
		r.fail(r.readShareSettings(ctx, chunk))
	}
	wanted := map[meta.Entity]map[string]string{}
	for _, name := range r.withSettings() {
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

// listConfigured asks for the groups that have configs, if that is due. A source before Kafka 4.1 has no such list, and the
// check of the broker settings reports a missing grant.
func (r *groupRound) listConfigured(ctx context.Context, isLast bool) error {
	now := clock.Now(ctx)
	r.mu.Lock()
	last := r.configured
	r.mu.Unlock()
	isAskedFor := !last.readAt.IsZero() && r.isAskedFor(last.readAt)
	if now.Before(last.due) && !isLast && !isAskedFor {
		return nil
	}
	interval := mirrorconfig.Duration(r.link.Settings().ConfigSyncMs)
	readAt := now
	names, err := r.link.Client.(shareSource).ConfiguredGroups(ctx)
	switch code := codeOf(err); {
	case code == source.CodeUnsupportedVersion, code == source.CodeClusterAuthFailed:
		interval = max(interval, deniedRetry)
		readAt = time.Time{}
	case err != nil:
		return fmt.Errorf("cannot list the groups that have settings: %w", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.configured = configuredGroups{names, now.Add(interval), readAt}
	return nil
}

// selectConfigured finds the groups that do not exist at the source and have settings there, or copied ones here.
func (r *groupRound) selectConfigured(listed []source.GroupListing) {
	r.mu.Lock()
	defer r.mu.Unlock()
	selected := map[string]bool{}
	for _, name := range r.configured.names {
		selected[name] = true
	}
	for e := range r.link.Node.Image().EntityConfigs() {
		if e.ID.Group != "" && e.Record.Mirror == r.link.Name {
			selected[e.ID.Group] = true
		}
	}
	for _, l := range listed {
		delete(selected, l.ID)
	}
	filter := r.link.Filter()
	r.configuredOnly = slices.DeleteFunc(slices.Sorted(maps.Keys(selected)), func(name string) bool { return !filter.Group(name) })
	for _, name := range r.streams {
		selected[name] = true
	}
	maps.DeleteFunc(r.shares, func(name string, _ *shareSettings) bool { return !selected[name] && !r.isShare(name) })
}

// withSettings returns the groups whose settings are copied.
func (r *groupRound) withSettings() []string {
	names := slices.Concat(r.share, r.configuredOnly)
	if r.copiesShareGroups() {
		names = append(names, r.streams...)
	}
	return names
}

// shareSettingsOf returns nil until a group's settings have been read.
func (r *groupRound) shareSettingsOf(name string) *shareSettings {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.shares[name]
}

func (r *groupRound) dueShareSettings(now time.Time, all bool) []string {
	return slices.DeleteFunc(r.withSettings(), func(name string) bool {
		s, interval := r.shareSettingsOf(name), mirrorconfig.Duration(r.link.Settings().ConfigSyncMs)
		switch {
		case all || s == nil:
			return false
		case s.denied:
			interval = max(interval, deniedRetry)
		case r.isAskedFor(s.readAt):
			return false
		}
		return now.Sub(s.readAt) < interval
	})
}

func (r *groupRound) readShareSettings(ctx context.Context, names []string) error {
	began := clock.Now(ctx)
	described, err := r.link.Client.(shareSource).GroupConfigs(ctx, names)
	if err != nil {
		return fmt.Errorf("cannot read the settings of share groups: %w", err)
	}
	bounds, err := r.readShareBounds(ctx, described)
	if err != nil {
		return fmt.Errorf("cannot read the source's bounds for the settings of share groups: %w", err)
	}
	for _, name := range names {
		at, listed := described[name]
		if !listed || at.Code != source.CodeNone && at.Code != source.CodeGroupAuthorizationFailed {
			r.fail(fmt.Errorf("cannot read the settings of share group %q: %v", name, at.Code))
			continue
		}
		next := &shareSettings{
			readAt: began, configs: configuredShareSettings(at),
			denied: at.Code != source.CodeNone, hasDeadLetters: at.Set[deadLetterTopic] != "",
		}
		if !r.isShare(name) {
			maps.DeleteFunc(next.configs, func(key, _ string) bool { return at.Set[key] == "" })
		}
		for _, key := range config.MirroredGroupKeys() {
			if value, own := at.Set[key]; own && config.IsStreamsGroupKey(key) {
				next.configs[key] = value
			}
		}
		bounds.clamp(next.configs)
		next.invalid = r.link.Config.ValidateGroup(next.configs) != nil
		r.mu.Lock()
		r.shares[name] = next
		r.mu.Unlock()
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
	unreadable := slices.DeleteFunc(slices.Clone(r.configuredOnly), func(name string) bool {
		s := r.shareSettingsOf(name)
		return s == nil || !s.denied && !s.invalid
	})
	add(unreadable, verdict.Features, verdict.Warn,
		"the settings of groups that do not exist yet are denied to the mirror's user, or invalid here",
		"compare them with kafka-configs.sh --entity-type groups")
	add(denied, verdict.Features, verdict.Fail, "the mirror's user may not read the settings, such as the isolation level, of share groups",
		r.link.Client.Config().GrantCommand("DescribeConfigs", source.Denied("group", denied)))
	add(differing, verdict.Features, verdict.Warn, "share groups have other settings here than at the source",
		"compare them with kafka-configs.sh --entity-type groups; the mirror leaves a group alone whose configs were changed here")
	add(deadLetters, verdict.Features, verdict.Warn, "dead-letter queues are not served, so rejected records are only skipped after a failover, in share groups",
		"have these applications write rejected records to a topic themselves")
}
