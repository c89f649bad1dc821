package mirrorconfig

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/standby/adoption"
)

// settingFields are the settings that a mirror may have of its own, over the node's.
var settingFields = map[string]func(to, from *config.Mirror){
	"gap.policy":                        func(to, from *config.Mirror) { to.GapPolicy = from.GapPolicy },
	config.StartPositionKey:             func(to, from *config.Mirror) { to.StartPosition = from.StartPosition },
	"mirror.epoch.headroom":             func(to, from *config.Mirror) { to.EpochHeadroom = from.EpochHeadroom },
	"mirror.promotion.batch.partitions": func(to, from *config.Mirror) { to.PromotionBatch = from.PromotionBatch },
	"mirror.switchover.quiet.ms":        func(to, from *config.Mirror) { to.SwitchoverQuietMs = from.SwitchoverQuietMs },
	"mirror.promotion.step":             func(to, from *config.Mirror) { to.PromotionStep = from.PromotionStep },
	"mirror.metadata.refresh.ms":        func(to, from *config.Mirror) { to.MetadataRefreshMs = from.MetadataRefreshMs },
	"mirror.group.sync.ms":              func(to, from *config.Mirror) { to.GroupSyncMs = from.GroupSyncMs },
	"mirror.transaction.sample.ms":      func(to, from *config.Mirror) { to.TransactionSampleMs = from.TransactionSampleMs },
	"mirror.transaction.keep.ids":       func(to, from *config.Mirror) { to.TransactionKeepIDs = from.TransactionKeepIDs },
	"mirror.transaction.abort.ids":      func(to, from *config.Mirror) { to.TransactionAbortIDs = from.TransactionAbortIDs },
	"mirror.config.sync.ms":             func(to, from *config.Mirror) { to.ConfigSyncMs = from.ConfigSyncMs },
	"mirror.config.exclude":             func(to, from *config.Mirror) { to.ConfigExclude = from.ConfigExclude },
	"mirror.retention.ms":               func(to, from *config.Mirror) { to.RetentionMs = from.RetentionMs },
	"mirror.retention.bytes":            func(to, from *config.Mirror) { to.RetentionBytes = from.RetentionBytes },
	"mirror.history.ms":                 func(to, from *config.Mirror) { to.HistoryMs = from.HistoryMs },
	"mirror.history.topics":             func(to, from *config.Mirror) { to.HistoryTopics = from.HistoryTopics },
	"mirror.rpo.ms":                     func(to, from *config.Mirror) { to.RPOMs = from.RPOMs },
	"mirror.check.accept":               func(to, from *config.Mirror) { to.CheckAccept = from.CheckAccept },
	"mirror.acl.sync.ms":                func(to, from *config.Mirror) { to.ACLSyncMs = from.ACLSyncMs },
	"mirror.acl.include":                func(to, from *config.Mirror) { to.ACLInclude = from.ACLInclude },
	"mirror.acl.exclude":                func(to, from *config.Mirror) { to.ACLExclude = from.ACLExclude },
	"mirror.scram.sync.ms":              func(to, from *config.Mirror) { to.ScramSyncMs = from.ScramSyncMs },
	"mirror.throttle.bytes.per.second":  func(to, from *config.Mirror) { to.ThrottleBytesPerSec = from.ThrottleBytesPerSec },
	"mirror.fetch.max.bytes":            func(to, from *config.Mirror) { to.FetchMaxBytes = from.FetchMaxBytes },
	"mirror.partition.fetch.bytes":      func(to, from *config.Mirror) { to.PartitionFetchBytes = from.PartitionFetchBytes },
	"mirror.fetch.min.bytes":            func(to, from *config.Mirror) { to.FetchMinBytes = from.FetchMinBytes },
	"mirror.fetch.idle.wait.ms":         func(to, from *config.Mirror) { to.FetchIdleWaitMs = from.FetchIdleWaitMs },
	"mirror.fetch.max.wait.ms":          func(to, from *config.Mirror) { to.FetchMaxWaitMs = from.FetchMaxWaitMs },
	"mirror.fetchers.per.source.broker": func(to, from *config.Mirror) { to.FetchersPerSource = from.FetchersPerSource },
	"mirror.inflight.max.bytes":         func(to, from *config.Mirror) { to.MaxInflightBytes = from.MaxInflightBytes },
	"mirror.request.timeout.ms":         func(to, from *config.Mirror) { to.RequestTimeoutMs = from.RequestTimeoutMs },
	"mirror.retry.backoff.ms":           func(to, from *config.Mirror) { to.RetryBackoffMs = from.RetryBackoffMs },
	"mirror.retry.backoff.max.ms":       func(to, from *config.Mirror) { to.RetryBackoffMaxMs = from.RetryBackoffMaxMs },
	"mirror.verify.interval.ms":         func(to, from *config.Mirror) { to.VerifyIntervalMs = from.VerifyIntervalMs },
	"mirror.verify.bytes.per.second":    func(to, from *config.Mirror) { to.VerifyBytesPerSec = from.VerifyBytesPerSec },
	"mirror.watch.source.ms":            func(to, from *config.Mirror) { to.WatchSourceMs = from.WatchSourceMs },
	"mirror.kip1279.enable":             func(to, from *config.Mirror) { to.KIP1279 = from.KIP1279 },
	"mirror.replication.factor":         func(to, from *config.Mirror) { to.ReplicationFactor = from.ReplicationFactor },

	"mirror.max.connections.per.source.broker": func(to, from *config.Mirror) { to.MaxConnections = from.MaxConnections },
	"mirror.total.throttle.bytes.per.second":   func(to, from *config.Mirror) { to.TotalBytesPerSec = from.TotalBytesPerSec },
	"mirror.kept.retention.ms":                 func(to, from *config.Mirror) { to.KeptRetentionMs = from.KeptRetentionMs },
}

// SettingsOf lays a mirror's own settings over the node's. With an error the node's are given.
func SettingsOf(node config.Mirror, own map[string]string) (*config.Mirror, error) {
	out := node
	settings := make([]config.Setting, 0, len(own))
	for _, key := range slices.Sorted(maps.Keys(own)) {
		if settingFields[key] == nil {
			return &node, fmt.Errorf("%w: %s is not a mirror setting; valid settings are %s", ErrSpec, key, strings.Join(slices.Sorted(maps.Keys(settingFields)), ", "))
		}
		settings = append(settings, config.Setting{Key: key, Value: own[key], Source: config.SourceFlag})
	}
	resolved, _, err := config.Resolve(settings)
	if err != nil {
		return &node, fmt.Errorf("%w: %w", ErrSpec, err)
	}
	for key := range own {
		settingFields[key](&out, &resolved.Mirror)
	}
	if _, set := own[config.StartPositionKey]; set {
		if _, err := config.ParseStartPosition(out.StartPosition); err != nil {
			return &node, fmt.Errorf("%w: %w", ErrSpec, err)
		}
	}
	if _, err := NewACLFilter(out.ACLInclude, out.ACLExclude); err != nil {
		return &node, err
	}
	return &out, nil
}

// TransactionNames returns the expressions that choose the transactions to keep. SettingsOf has validated them.
func TransactionNames(s *config.Mirror) adoption.Names {
	return adoption.Names{Keep: s.TransactionKeepIDs, Abort: s.TransactionAbortIDs}
}
