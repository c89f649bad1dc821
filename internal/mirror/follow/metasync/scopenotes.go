package metasync

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/report/inspect"
	"tidemark/internal/protocol/source"
)

const (
	SyncInspect     = "inspection"
	inspectInterval = time.Minute
)

// inspectLoop inspects the source periodically, and when a check asks for it.
func (syncer *Syncer) inspectLoop(client inspect.Client) {
	var probeErr error
	advertised := &inspect.Advertised{Node: syncer.link.Config, ClusterID: syncer.link.Node.ClusterID()}
	for wait, fails := securityPatience, 0; syncer.link.Ctx.Err() == nil; {
		_, _ = clock.Wait(syncer.link.Ctx, wait, syncer.inspectDue) // the loop checks the context
		if down, met := syncer.link.Health.Last(host.SyncMetadata); !met || down != "" || !syncer.link.IsRunning() {
			wait = securityPatience
			continue
		}
		syncer.avoidCutOffBrokers(syncer.link.Ctx)
		differences := syncer.inheritBeforeInspection(syncer.link.Ctx)
		found, err := inspect.Source(syncer.link.Ctx, client, inspect.Scope{Topics: syncer.link.Record().Topics,
			Includes: syncer.link.Filter().Topic}, syncer.link.Config)
		if err != nil {
			fails++
			wait = syncer.link.Backoff(fails) + securityPatience
			syncer.link.NoteFault(SyncInspect, err)
			continue
		}
		wait, fails = inspectInterval, 0
		syncer.inspection.Store(found)
		own := syncer.advertisedNotes(advertised, found)
		probeErr = probeBootstrap(syncer.link.Ctx, syncer.probe, probeErr != nil, func(err error) {
			syncer.link.Health.Note(SyncInspect, slices.Concat(found.Notes, differences, own, syncer.bootstrapNotes(err)))
			syncer.link.Health.OK(SyncInspect)
		})
	}
}

// avoidCutOffBrokers turns to another broker if the metadata is outdated. The check fails until the next inspection.
func (syncer *Syncer) avoidCutOffBrokers(ctx context.Context) {
	client, canAsk := syncer.link.Client.(interface {
		source.Witnesses
		Avoid([]source.Broker)
	})
	if !canAsk {
		return
	}
	brokers, err := source.CutOff(ctx, client)
	if err != nil { // the inspection reports it
		return
	}
	syncer.link.Health.Note(host.SyncMetadata, inspect.CutOffNotes(brokers))
	if len(brokers) > 0 {
		syncer.link.Logger.Warn("the source's metadata lists brokers that the others do not; asking another broker",
			"mirror", syncer.link.Name, "brokers", brokers)
		client.Avoid(brokers)
		syncer.Wake()
	}
}

// advertisedNotes reports this node's addresses that do not lead here.
func (syncer *Syncer) advertisedNotes(advertised *inspect.Advertised, found *inspect.Findings) []verdict.Note {
	link := syncer.link
	me, registered := link.Node.Image().Broker(link.Node.NodeID())
	if !registered {
		return nil
	}
	return advertised.Notes(link.Ctx, me.Record.Endpoints, slices.Concat(found.Addresses, link.Config.Route.Addresses))
}

// Inspection returns the result of the last successful inspection, or nil.
func (syncer *Syncer) Inspection() *inspect.Findings { return syncer.inspection.Load() }

// scopeNotes reports how many of the source's topics are visible, and which are left out.
func scopeNotes(mirror string, md *source.Metadata, f *mirrorconfig.Filter, isNew func(string) bool) []verdict.Note {
	var unlisted, platform, withoutID []string
	filtered, visible := filteredOut(md, f), 0
	for _, t := range md.Topics {
		if t.Internal || mirrorconfig.IsBrokersOwn(t.Name) {
			continue
		}
		visible++
		if f.IsPlatforms(t.Name) {
			platform = append(platform, t.Name)
		}
		if f.Topic(t.Name) && (t.Code != 0 || len(t.Partitions) == 0) && !isNew(t.Name) {
			unlisted = append(unlisted, t.Name)
		}
		if f.Topic(t.Name) && t.Code == 0 && t.ID.IsZero() {
			withoutID = append(withoutID, t.Name)
		}
	}
	notes := []verdict.Note{{Area: verdict.Topics, Level: verdict.Pass, Detail: phrase.Count(visible, "topic") + " visible at the source"}}
	if visible == 0 {
		notes[0].Level = verdict.Warn
	}
	if len(platform) > 0 {
		notes[0].Detail += "; left out as the platform's own: " + phrase.Names(platform)
	}
	if len(filtered) > 0 {
		notes[0].Level, notes[0].Kind, notes[0].Fix = verdict.Warn, verdict.Chosen, "tidemark mirror alter "+mirror+" --topics RE --exclude RE"
		notes[0].Detail += "; left out by the mirror's filter: " + phrase.Names(filtered)
	}
	notes = append(notes, inspect.StateTopics(mirror, filtered)...)
	if len(withoutID) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Topics, Level: verdict.Warn, ID: "no-topic-ids",
			Detail: "the source has no topic ids for " + phrase.Names(withoutID) +
				", so a topic that is recreated quickly can be appended to its old copy",
			Fix: "upgrade the source to Kafka 2.8, or wait for the event SOURCE_TOPIC_GONE before you recreate a topic"})
	}
	if len(unlisted) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Topics, Level: verdict.Fail, Kind: verdict.Unproven, Detail: "the source lists no partitions for " + phrase.Names(unlisted)})
	}
	return notes
}

// MissingTopics reports the topics in scope that could not be created or extended here.
func (syncer *Syncer) MissingTopics(image *meta.Image) (notes []verdict.Note) {
	var denied, others []string
	var cause error
	for _, f := range syncer.currentFaults(image) {
		if errors.Is(f.err, configsDenied(errcode.TopicAuthorizationFailed)) {
			denied = append(denied, f.topic)
		} else if others = append(others, f.topic); cause == nil {
			cause = f.err
		}
	}
	if len(denied) > 0 {
		cfg := syncer.link.Client.Config()
		fix := cfg.GrantCommand("DescribeConfigs", source.Denied("topic", denied))
		notes = append(notes,
			verdict.Note{Area: verdict.Topics, Level: verdict.Fail, Detail: phrase.Names(denied) + ": not mirrored: the source denies reading the topic's configs", Fix: fix},
			verdict.Note{Area: verdict.Permissions, Level: verdict.Fail, Detail: fmt.Sprintf("%s needs DESCRIBE_CONFIGS on %s", cfg.Principal(), phrase.Names(denied)), Fix: fix})
	}
	if len(others) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Topics, Level: verdict.Fail, Detail: phrase.Names(others) + ": not mirrored: " + phrase.Brief(cause.Error()), Fix: "tidemark mirror describe " + syncer.link.Name})
	}
	if pending := syncer.pendingTopics(image); len(pending) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Topics, Level: verdict.Pass, Kind: verdict.Lagging,
			Detail: "not mirrored yet: " + phrase.Names(pending)})
	}
	return notes
}

func partitionCounts(topics []*source.Topic) *map[string]int {
	counts := make(map[string]int, len(topics))
	for _, t := range topics {
		counts[t.Name] = len(t.Partitions)
	}
	return &counts
}

// pendingTopics returns those of the last listing that are missing here or lack partitions, as while they are
// being created, or after their old copy was dropped.
func (syncer *Syncer) pendingTopics(image *meta.Image) (names []string) {
	listed := syncer.inScope.Load()
	if listed == nil || !syncer.link.IsRunning() {
		return nil
	}
	for name, partitions := range *listed {
		here, exists := image.TopicByName(name)
		if !exists {
			names = append(names, name)
			continue
		}
		if int(here.Record.Partitions) >= partitions {
			continue
		}
		if follows, promoted := syncer.follows(image, here.ID); follows && !promoted {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
