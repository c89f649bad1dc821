package tasks

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/protocol/source"
)

// groupsHere lists the groups that this broker coordinates. The task's topics are sorted.
func groupsHere(ctx context.Context, env *host.Env, t *Task) (groups []planrecord.LocalGroup, err error) {
	if _, err := env.Groups.ClampAt(ctx, nil, t.Offices); err != nil { // lowers nothing; waits until all groups are loaded
		return nil, err
	}
	listed, code := env.GroupTable.List(ctx, nil, nil)
	for _, l := range listed {
		entries, failed := env.GroupTable.Offsets(ctx, l.Group)
		code = cmp.Or(code, failed)
		g := planrecord.LocalGroup{Name: l.Group, Active: l.State != group.Empty && l.State != group.Dead}
		g.Topology = l.Topology.Fingerprint()
		g.Members, g.ShortestSessionMs, g.LongestSessionMs = l.Members, l.ShortestSession, l.LongestSession
		if l.ProtocolType != "" {
			g.Type = l.Type
		}
		if l.HeardAt > 0 {
			g.SilentMs = env.Node.Now() - l.HeardAt
		}
		for _, e := range entries {
			if _, ok := slices.BinarySearch(t.Topics, e.Topic); ok {
				g.Active = g.Active || e.Unstable
				g.Offsets = append(g.Offsets, planrecord.Position{
					TopicPartition: e.TopicPartition, Offset: e.Offset, Metadata: e.Metadata,
				})
			}
		}
		if len(g.Offsets) > 0 {
			groups = append(groups, g)
		}
	}
	if code != errcode.None {
		return nil, code
	}
	return groups, nil
}

// GroupSet is the cluster's groups with offsets on returned topics.
type GroupSet struct {
	planrecord.Groups
	// Occupied are the listings of ActiveAtKafka.
	Occupied []source.GroupListing
}

// LocalGroups lists the groups with offsets on sorted topics here.
func (d *Dispatcher) LocalGroups(ctx context.Context, rec *meta.MirrorRecord, topics []string) (set GroupSet, err error) {
	filter, err := mirrorconfig.NewFilter(rec)
	if err != nil {
		return set, err
	}
	var found Report
	err = d.peers.WithCoordinators(func(offices []coordinator.Office) (err error) {
		found, err = d.Dispatch(ctx, rec.Name, Task{Kind: Groups, Topics: topics, Offices: offices}, nil)
		return err
	})
	if err != nil {
		return set, err
	}
	slices.SortFunc(found.Groups, func(a, b planrecord.LocalGroup) int { return strings.Compare(a.Name, b.Name) })
	for _, g := range found.Groups {
		if !filter.Group(g.Name) {
			set.Filtered = append(set.Filtered, g.Name)
			continue
		}
		if set.Moving, set.Names = append(set.Moving, g), append(set.Names, g.Name); g.Active {
			set.ActiveHere = append(set.ActiveHere, g.Name)
		}
		if g.Offsets[0].Metadata == group.ShareStart {
			set.Shares = append(set.Shares, g.Name)
		}
	}
	return set, nil
}

// FindGroups adds Kafka's groups to LocalGroups.
func (d *Dispatcher) FindGroups(
	ctx context.Context, rec *meta.MirrorRecord, kafka source.Writer, topics []string,
) (set GroupSet, err error) {
	set, err = d.LocalGroups(ctx, rec, topics)
	if err != nil {
		return set, err
	}
	listed, err := ListGroups(ctx, kafka)
	set.AddKafkas(listed)
	return set, err
}

// ListGroups lists the groups of all of Kafka's present brokers.
func ListGroups(ctx context.Context, kafka source.Writer) ([]source.GroupListing, error) {
	if _, err := kafka.Metadata(ctx, []string{}); err != nil {
		return nil, err
	}
	return kafka.Groups(ctx)
}

// AddKafkas adds what Kafka lists to the local groups.
func (set *GroupSet) AddKafkas(listed []source.GroupListing) {
	for _, l := range listed {
		set.AtKafka = append(set.AtKafka, l.ID)
		if l.IsShare() {
			set.SharesAtKafka = append(set.SharesAtKafka, l.ID)
		}
		if _, moves := slices.BinarySearch(set.Names, l.ID); !moves || l.IsShare() != planrecord.Has(set.Shares, l.ID) {
			continue
		}
		if kafkastate.IsActive(l) {
			set.ActiveAtKafka, set.Occupied = append(set.ActiveAtKafka, l.ID), append(set.Occupied, l)
		}
		if l.ProtocolType != "" && (l.Type == "" || strings.EqualFold(l.Type, "classic")) {
			set.Expiring = append(set.Expiring, l.ID)
		}
	}
}

// Idle fails while a group has members on either side.
func (set GroupSet) Idle() error {
	if len(set.ActiveHere) > 0 {
		return fmt.Errorf("stop the consumers of these groups on Tidemark: %s", phrase.Names(set.ActiveHere))
	}
	if len(set.ActiveAtKafka) > 0 {
		return fmt.Errorf("stop the consumers of these groups on Kafka, or wait for their sessions to time out: %s",
			phrase.Names(set.ActiveAtKafka))
	}
	return nil
}
