package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/archive"
	"tidemark/internal/storage/history"
)

// outOfReach is the error for a time or a topic that the history does not have.
type outOfReach struct {
	error
	inGap bool
}

func (e outOfReach) Unwrap() error { return e.error }

func (s *Service) needsArchive(err error) (outOfReach, bool) {
	cause, ok := errors.AsType[outOfReach](err)
	return cause, ok && s.d.Archive != nil
}

// pointAt reads an archive's state at a time, and rejects a time inside a gap.
func (s *Service) pointAt(ctx context.Context, ix *archive.Index, at types.Millis, noConsistent bool) (*archive.Point, error) {
	times := ix.Listing.Times()
	if len(times) == 0 {
		return nil, fmt.Errorf("%w: the archive is empty", status.ErrState)
	}
	if at < times[0] {
		return nil, fmt.Errorf("%w: the archive reaches from %s to %s", mirrorconfig.ErrSpec,
			status.TimeText(ix.Listing.Beginning()), status.TimeText(times[len(times)-1]))
	}
	point, err := ix.ChooseAt(ctx, at, chooser(noConsistent))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: %w", status.ErrState, err)
	case point.Time == 0 && len(point.Damage) > 0:
		return nil, fmt.Errorf("%w: the archive's state at %s cannot be read, because %w", status.ErrState, status.TimeText(at), point.Damage[0])
	case at-point.Time > point.Tolerance():
		return nil, fmt.Errorf("%w: the archive has nothing of %s; the last time before it is %s", mirrorconfig.ErrSpec, status.TimeText(at), status.TimeText(point.Time))
	}
	for i, t := range point.Topics { // they keep the defaults that they had, where this cluster has others
		configs := map[string]string{}
		for key, value := range point.Cluster.Defaults {
			if value != s.d.Config.TopicText(nil, key) {
				configs[key] = value
			}
		}
		maps.Copy(configs, t.Configs)
		point.Topics[i].Configs = configs
	}
	return point, nil
}

func isWritable(t catalog.Topic) bool { return t.Writable }

// notOfSource says why archived topics are not a state of the mirror's present source, or returns "".
func (s *Service) notOfSource(point *archive.Point, mirror string, topics []catalog.Topic) string {
	if slices.ContainsFunc(topics, func(t catalog.Topic) bool { return t.Writable && t.Mirror != "" }) {
		return "mirror " + mirror + " had been failed over then"
	}
	if i := slices.IndexFunc(topics, isWritable); i >= 0 {
		return "topic " + topics[i].Name + " was not mirrored then"
	}
	present, exists := s.d.Node.Image().Mirror(mirror)
	for _, m := range point.Cluster.Mirrors {
		if exists && m.Name == mirror && m.SourceClusterID != present.Record.SourceClusterID {
			return fmt.Sprintf("mirror %s copied cluster %q then", mirror, m.SourceClusterID)
		}
	}
	return ""
}

// withoutLocalGroups leaves out the groups whose offsets on mirrored topics were their own members', and names them.
func withoutLocalGroups(point *archive.Point, topics []catalog.Topic) (_ *archive.Point, names []string) {
	if slices.ContainsFunc(topics, isWritable) {
		return point, nil
	}
	others := *point
	others.Groups = maps.Clone(point.Groups)
	for name := range archivedOffsets(point, topics) {
		if point.Groups[name].HasMembers {
			names = append(names, name)
			delete(others.Groups, name)
		}
	}
	slices.Sort(names)
	return &others, names
}

// subjectAt returns the source's group offsets or ACLs from the history, or else from the archive.
func (s *Service) subjectAt(
	ctx context.Context, mirror string, r status.RestoreRequest, subject history.Subject,
) (types.Millis, sourceState, error) {
	if r.Archive != "" {
		return s.archivedSubject(ctx, mirror, r, subject, outOfReach{})
	}
	_, at, state, err := s.stateAt(ctx, mirror, r.At, nil, subject)
	if cause, ok := s.needsArchive(err); ok {
		return s.archivedSubject(ctx, mirror, r, subject, cause)
	}
	return at, state, err
}

func (s *Service) archivedSubject(ctx context.Context, mirror string, r status.RestoreRequest, subject history.Subject,
	cause outOfReach) (_ types.Millis, state sourceState, _ error) {
	point, at, topics, err := s.archivedAt(ctx, mirror, r, cause)
	if err != nil {
		return 0, state, err
	}
	if why := s.notOfSource(point, mirror, topics); why != "" {
		return 0, state, fmt.Errorf("the archive does not have the source's %s at %s, because %s: %w", subject, status.TimeText(at), why, status.ErrState)
	}
	point, _ = withoutLocalGroups(point, topics)
	state = sourceState{Offsets: archivedOffsets(point, topics)}
	for _, m := range point.Cluster.Mirrors {
		if m.Name == mirror && m.Gap != nil {
			return 0, state, fmt.Errorf("the source's %s at %s are unknown, because %s: %w", subject, status.TimeText(at), sourceGapText(*m.Gap), status.ErrState)
		}
		if m.Name == mirror && m.GroupsStale && subject == history.Groups {
			return 0, state, fmt.Errorf("mirror %s could not read the source's group offsets at %s: %w", mirror, status.TimeText(at), status.ErrState)
		}
		if m.Name == mirror && m.SourceACLs != nil {
			state.ACLs, state.ACLsKnown = *m.SourceACLs, true
		}
	}
	if subject == history.Groups && point.HasAllGroups() {
		state.Read = point.GroupsAsOf()
	}
	state.Stale = subject == history.Groups && at-state.Read > point.Tolerance()
	return at, state, nil
}

func archivedOffsets(point *archive.Point, topics []catalog.Topic) map[string][]status.PastOffset {
	byID := map[types.TopicID]catalog.Topic{}
	for _, t := range topics {
		byID[t.ID] = t
	}
	offsets := map[string][]status.PastOffset{}
	for name, g := range point.Groups {
		for _, o := range g.Offsets {
			if t, ok := byID[o.Partition.Topic]; ok {
				offsets[name] = append(offsets[name], status.PastOffset{Topic: t.Name, Partition: o.Partition.Number, TopicID: t.SourceID, Offset: o.Offset, Metadata: o.Metadata})
			}
		}
	}
	return offsets
}

func pastTopic(t catalog.Topic) history.Topic {
	return history.Topic{
		ID: t.ID, Mirror: t.Mirror, Name: t.Name, Partitions: t.Partitions, ReplicationFactor: t.Replicas, MinISR: t.MinISR,
		Configs: t.Configs, SourceID: t.SourceID, Deleted: t.Deleted,
	}
}

// selectArchived returns the selected topics, or all if nothing is selected.
func selectArchived(topics []catalog.Topic, selected selection, at types.Millis) ([]catalog.Topic, error) {
	var all []history.Topic
	for _, t := range topics {
		all = append(all, history.Topic{Name: t.Name})
	}
	names, err := selected.expand(all)
	if err != nil || len(names) == 0 {
		return topics, err
	}
	for _, name := range selected.names {
		if !slices.ContainsFunc(topics, func(t catalog.Topic) bool { return t.Name == name }) {
			return nil, fmt.Errorf("%w: the archive has no topic %q at %s", mirrorconfig.ErrSpec, name, status.TimeText(at))
		}
	}
	return slices.DeleteFunc(slices.Clone(topics), func(t catalog.Topic) bool {
		_, found := slices.BinarySearch(names, t.Name)
		return !found
	}), nil
}

func (s *Service) planFromArchive(ctx context.Context, mirror string, r status.RestoreRequest, selected selection, cause outOfReach) (*plan, error) {
	point, at, topics, err := s.archivedAt(ctx, mirror, r, cause)
	if err == nil {
		topics, err = selectArchived(topics, selected, at)
	}
	if err != nil {
		return nil, err
	}
	point, err = point.RewindBeforeLag(ctx, topics)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", status.ErrState, err)
	}
	p := newPlan(mirror, at, r)
	p.Archived, p.NotOfSource = true, s.notOfSource(point, mirror, topics)
	if p.NotOfSource != "" {
		p.Warnings = append(p.Warnings, "This is not a state of the mirror's present source, because "+p.NotOfSource+".")
	}
	var local []string
	point, local = withoutLocalGroups(point, topics)
	p.warnOf(note.Loss.Of("local-groups"), local,
		"These groups are left out, because they had members on the standby and so did not have the source's offsets: %s.")
	subject := "The history does not have that time, so the records"
	if r.Archive != "" {
		subject = "The records"
	}
	p.Warnings = append(p.Warnings, fmt.Sprintf("%s are downloaded from the archive, as they were at %s.", subject,
		status.TimeText(point.Time)))
	incomplete, err := s.addArchived(p, point, topics)
	switch {
	case err != nil:
		return nil, err
	case len(incomplete) > 0 && (len(r.Topics) > 0 || len(p.topics) == 0):
		return nil, fmt.Errorf("the archive lacks a partition of %s at %s: %w; the command archive verify, given the archive.url, shows what it has", incomplete[0], status.TimeText(at), status.ErrState)
	}
	return p, nil
}

// addArchived plans topics, each partition with one node that downloads it. It returns those that lack a partition.
func (s *Service) addArchived(p *plan, point *archive.Point, topics []catalog.Topic) (incomplete []string, err error) {
	nodes := liveBrokers(s.d.Node.Image())
	if len(nodes) == 0 {
		return nil, fmt.Errorf("no broker is registered: %w", status.ErrState)
	}
	downloaders, assigned := point.Assign(topics, nodes), map[types.BrokerID][]catalog.PartitionID{}
	members := len(control.Members(s.d.Node.Image()))
	var behind, fewer []string
	for _, t := range topics {
		if len(point.Missing(t)) > 0 {
			incomplete = append(incomplete, t.Name)
			continue
		}
		offers := map[meta.PartitionID][]offer{}
		for n := range t.Partitions {
			id := catalog.PartitionID{Topic: t.ID, Number: n}
			node := downloaders[id]
			part := point.Partitions[id]
			offers[meta.PartitionID(id)], assigned[node] = []offer{archivedOffer(part, node)}, append(assigned[node], id)
			if p.At-part.AsOf > point.Tolerance() {
				behind = append(behind, fmt.Sprintf("%s-%d (%s)", t.Name, n, status.TimeText(part.AsOf)))
			}
		}
		if t.Replicas > members {
			fewer = append(fewer, t.Name)
		}
		past := pastTopic(t)
		past.MinISR = max(min(past.MinISR, members), 1)
		if err := s.addTopic(p, past, (*history.Original)(t.Source), offers); err != nil {
			return nil, err
		}
	}
	p.downloads = map[types.BrokerID]archive.Request{}
	for node, partitions := range assigned {
		p.downloads[node] = point.Request(partitions)
	}
	offsets, stored := archivedOffsets(point, topics), point.StoredTopics()
	for _, origin := range slices.Sorted(maps.Keys(stored)) {
		p.endAt(point.Choices[origin], stored[origin])
		p.setTransactionalOffsets(point.Choices[origin], offsets)
	}
	p.addGroups(offsets)
	p.warnOf(note.Loss.Of("incomplete"), incomplete,
		"These topics are left out, because the archive lacks one of their partitions at that time: %s.")
	p.warnOf(note.Loss.Of("archive-behind"), behind, "The archive has only an earlier state of these partitions: %s.")
	p.warnOf(note.Warning.Of("fewer-replicas"), fewer,
		"These topics get fewer replicas than they had, because too few nodes are running: %s.")
	p.warnOfArchive(point, topics)
	p.warn()
	return incomplete, nil
}

func archivedOffer(part catalog.Partition, node types.BrokerID) offer {
	o := offer{node: node, Extent: history.Extent{
		Start: part.Start, High: part.End, End: part.End, LastEpoch: part.Tail.Epoch, Transactional: part.Transactional, Unchecked: part.Unchecked, Bytes: part.Bytes,
	}}
	if at := part.Source; at.Known {
		o.Source = &history.SourceRange{Start: at.Start, End: at.End, Unreachable: at.Unreachable}
	}
	return o
}

func sourceGapText(g catalog.SourceGap) string {
	text := cmp.Or(gapCauses[g.Cause], g.Cause)
	if g.Since > 0 {
		text += "; the last known time is " + status.TimeText(g.Since)
	}
	return text
}

func (p *plan) warnOfArchive(point *archive.Point, topics []catalog.Topic) {
	for _, m := range point.Cluster.Mirrors {
		mirrored := slices.ContainsFunc(topics, func(t catalog.Topic) bool { return t.Mirror == m.Name && !t.Writable })
		if mirrored && m.Gap == nil && m.GroupsStale {
			p.Warnings = append(p.Warnings, fmt.Sprintf("Groups may be behind or missing, because mirror %s could not read the source's offsets at that time.", m.Name))
		}
		if mirrored && m.Gap != nil {
			p.addWarning(note.Loss.Of("source-gap"),
				fmt.Sprintf("Mirror %s can lack records that its source had at that time (%s), because %s.", m.Name,
					m.Gap.Cause, sourceGapText(*m.Gap)))
		}
	}
	if point.RewoundTo > 0 && point.Restarted {
		p.addWarning(note.Warning.Of("groups-restarted"), restartedText)
	} else if point.RewoundTo > 0 {
		p.warnOfRewind(point.RewoundTo)
	}
	p.warnOfNewGroups(point.NewGroups)
	for _, d := range point.Damage {
		p.Warnings = append(p.Warnings, fmt.Sprintf("An earlier state of one node is used, because %v.", d))
	}
	switch asOf := point.GroupsAsOf(); {
	case !point.HasAllGroups():
		p.Warnings = append(p.Warnings, "Groups may be missing, because the archive lacks some group coordinators at that time.")
	case p.At-asOf > point.Tolerance():
		p.Warnings = append(p.Warnings, fmt.Sprintf("Groups may be behind or missing: some were last archived at %s.", status.TimeText(asOf)))
	}
}
