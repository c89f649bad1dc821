package metasync

import (
	"context"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/follow/inherit"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/protocol/source"
)

// These keep one unreachable broker from holding up the discovery of topics. A node's first read gets
// longer, because topics store the source's defaults as their own settings until it has succeeded.
const (
	describeBrokerTimeout      = 5 * time.Second
	firstDescribeBrokerTimeout = 30 * time.Second
)

// inheritSettings makes the source's broker settings this cluster's defaults. Every node does so before it
// creates or compares topics, which would otherwise get those values as their own. It returns nil if the
// source does not show them.
func (syncer *Syncer) inheritSettings(ctx context.Context, md *source.Metadata) *inherit.Reading {
	link, last := syncer.link, syncer.brokers.Load()
	client, ok := link.Client.(inherit.Brokers)
	if !ok || link.SourceLoss() != nil {
		return last
	}
	timeout := firstDescribeBrokerTimeout
	if _, hasRead := link.Node.Image().Inherited().Nodes[link.Node.NodeID()]; hasRead {
		timeout = describeBrokerTimeout
	}
	bounded, cancel := clock.WithTimeout(ctx, timeout)
	defer cancel()
	before := inherit.Stored(link.Node.Image(), md.ClusterID)
	if last != nil {
		before = last.Values // the stored defaults can lag
	}
	reading, err := inherit.ReadAll(bounded, client, md.BrokerIDs(), syncer.replicaOffline.Load(), before)
	if err == nil {
		syncer.warnUnsaved(syncer.storeInherited(ctx, md, reading.Values))
		return &reading
	}
	// The inspection reports the error, and topics keep the source's values meanwhile.
	link.Logger.Debug("cannot read the source's broker settings", "mirror", link.Name, "err", err)
	if source.CodeOf(err) != source.CodeNone {
		return nil
	}
	return &reading
}

func hasOfflineReplica(t source.Topic) bool {
	return slices.ContainsFunc(t.Partitions, func(p source.Partition) bool { return p.HasOffline })
}

func (syncer *Syncer) storeInherited(ctx context.Context, md *source.Metadata, values inherit.Values) error {
	link := syncer.link
	offer := inherit.Offer{
		Mirror: link.Name, ClusterID: md.ClusterID, Values: values, Excluded: link.Settings().ConfigExclude, Node: link.Config,
	}
	var before, next meta.InheritedConfigs
	err := link.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		before, next = image.Inherited(), image.Inherited()
		e, exists := image.Mirror(link.Name)
		if exists && e.Record.Want == meta.WantRunning && e.Record.SourceClusterID == md.ClusterID {
			next = inherit.Next(image, offer)
		}
		if next.Equal(before) {
			return nil, nil
		}
		plan, err := control.InheritBrokerConfigs(image, e, next, link.Node.Me())
		return []meta.Plan{plan}, err
	})
	if err == nil && !maps.Equal(before.Configs, next.Configs) {
		link.Logger.Info("broker settings inherited from the source", "mirror", link.Name, "configs", next.Configs)
	}
	return err
}

// inheritBeforeInspection keeps an inspection from reporting a change that the next config sync would inherit.
// It returns the findings about brokers that disagree.
func (syncer *Syncer) inheritBeforeInspection(ctx context.Context) []verdict.Note {
	md, err := syncer.link.Client.Metadata(ctx, []string{})
	if err != nil { // the inspection reports it
		return nil
	}
	if reading := syncer.inheritSettings(ctx, md); reading != nil {
		return reading.Notes()
	}
	return nil
}

// configPolicy returns the rules for copying topic configs, with what the cluster has inherited.
func (syncer *Syncer) configPolicy() topicconfig.Policy {
	policy, image := syncer.link.ConfigPolicy(), syncer.link.Node.Image()
	if e, exists := image.Mirror(syncer.link.Name); exists {
		policy.Defaults = inherit.DefaultsOf(image, e.Record.SourceClusterID)
	}
	return policy
}
