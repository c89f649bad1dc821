package groupsync

import (
	"maps"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
)

// reportStreamsGroups names the streams groups that would behave differently after a failover.
func (r *groupRound) reportStreamsGroups(add func(names []string, area verdict.Area, level verdict.Level, detail, fix string)) {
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
