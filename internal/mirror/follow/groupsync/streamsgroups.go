package groupsync

import (
	"maps"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
)

func (g *Syncer) servesStreamsGroups() bool {
	return g.link.Node.Image().FeatureLevel(meta.FeatureMetadata) >= meta.LevelStreams
}

// UnservedStreamsGroups lists the source's streams groups if this cluster's feature level is too low for them.
func (g *Syncer) UnservedStreamsGroups() (names []string) {
	if g.servesStreamsGroups() {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for name, s := range g.groups {
		if s.kind == "streams" {
			names = append(names, name)
		}
	}
	return names
}

// reportStreamsGroups names the streams groups that would behave differently after a failover.
func (r *groupRound) reportStreamsGroups(add func(names []string, area verdict.Area, level verdict.Level, detail, fix string)) {
	if !r.servesStreamsGroups() {
		add(r.streams, verdict.Features, verdict.Warn,
			"streams groups are not served at this cluster's feature level", "tidemark cluster upgrade")
		return
	}
	var denied, differing []string
	for _, name := range r.streams {
		switch s := r.shareSettingsOf(name); {
		case s == nil: // the round has failed
		case s.denied:
			denied = append(denied, name)
		case !maps.Equal(r.link.Node.Image().ConfigsOf(meta.Entity{Group: name}), s.configs):
			differing = append(differing, name)
		}
	}
	add(denied, verdict.Features, verdict.Warn, "the mirror's user may not read the settings of streams groups",
		r.link.Client.Config().GrantCommand("DescribeConfigs", source.Denied("group", denied)))
	add(differing, verdict.Features, verdict.Warn, "streams groups have other settings here than at the source",
		"compare them with kafka-configs.sh --entity-type groups")
}
