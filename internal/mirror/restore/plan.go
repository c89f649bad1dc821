package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/archive"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/setaside"
)

var opPlan = newOperation[planRequest, []offer]("history-plan", peer.OperationTimeout)

type planRequest struct {
	At     types.Millis    `json:"at"`
	Topics []history.Topic `json:"topics"`
}

func (s *Service) planHere(_ context.Context, mirror string, r planRequest) (offers []offer, err error) {
	past, err := s.d.History.At(mirror, r.At)
	gap, inGap := errors.AsType[history.GapError](err)
	switch {
	case inGap:
	case errors.Is(err, history.ErrNoHistory):
		return nil, nil
	case err != nil:
		return nil, err
	}
	for _, t := range r.Topics {
		for n := range t.Partitions {
			id := meta.PartitionID{Topic: t.ID, Number: n}
			extent, err := past.Extent(id)
			if errors.Is(err, history.ErrNotHeld) {
				continue
			}
			o := offer{Topic: t.ID, Partition: n, Extent: extent, Watched: past.Watched(), Source: past.Source(id)}
			if inGap {
				o.Gap, err = &gap.Gap, gap
			}
			if err != nil {
				o.Fault = err.Error()
			}
			offers = append(offers, o)
		}
	}
	return offers, nil
}

// plan is a restore that has been worked out.
type plan struct {
	status.Restore
	topics []plannedTopic // in the order of Topics
	// recordsAt is the time of the logs. It is later than At only for deleted topics.
	recordsAt types.Millis
	// noConsistent keeps the records after the last consistent point.
	noConsistent bool
	// downloads has each node's part of a restore from the archive. It is nil for one from the history.
	downloads map[types.BrokerID]archive.Request
	// setAside is nil unless the records come from these copies.
	setAside []setaside.Key
}

type plannedTopic struct {
	history.Topic
	partitions []plannedPartition
}

func (s *Service) plan(ctx context.Context, mirror string, r status.RestoreRequest) (*plan, error) {
	if r.Prefix == "" {
		return nil, fmt.Errorf("%w: a restore on the standby needs a prefix for its topics and groups, as in `--prefix old.`", mirrorconfig.ErrSpec)
	}
	selected, err := parseSelection(r.Topics)
	if err != nil {
		return nil, err
	}
	if r.Archive != "" {
		return s.planFromArchive(ctx, mirror, r, selected, outOfReach{})
	}
	p, errSetAside := s.planFromSetAside(ctx, mirror, r, selected)
	if _, isIncomplete := errors.AsType[outOfReach](errSetAside); p != nil || errSetAside != nil && !isIncomplete {
		return p, errSetAside
	}
	p, err = s.planFromHistory(ctx, mirror, r, selected)
	_, isOutOfReach := errors.AsType[outOfReach](err)
	if cause, ok := s.needsArchive(err); ok {
		p, err = s.planFromArchive(ctx, mirror, r, selected, cause)
	}
	switch {
	case err != nil && errSetAside != nil:
		return nil, errSetAside
	case err != nil && isOutOfReach:
		return nil, fmt.Errorf("%w%s", err, s.SetAsideAdvice(ctx, mirror, selected.names))
	}
	return p, err
}

func newPlan(mirror string, at types.Millis, r status.RestoreRequest) *plan {
	return &plan{
		recordsAt: at, noConsistent: r.NoConsistent, Restore: status.Restore{
			Mirror: mirror, At: at, Prefix: r.Prefix, DryRun: r.DryRun, Groups: []status.RestoredGroup{},
			Warnings: []string{}, Message: []string{},
		},
	}
}

func (s *Service) planFromHistory(ctx context.Context, mirror string, r status.RestoreRequest, selected selection) (*plan, error) {
	all, at, state, err := s.stateAt(ctx, mirror, r.At, selected.names, history.Groups)
	if err != nil {
		return nil, err
	}
	names, err := selected.expand(state.Topics)
	if err != nil {
		return nil, err
	}
	if _, err := all.resolve(status.TimeText(at), names); err != nil {
		return nil, err
	}
	p := newPlan(mirror, at, r)
	topics, err := p.selectTopics(all, state.Topics, names)
	if err != nil {
		return nil, err
	}
	offers, missing := s.offersAt(ctx, mirror, at, topics)
	if missing != nil {
		p.addWarning(note.Loss.Of("missing"), leftOut(missing))
	}
	offers = s.includeLastRecords(ctx, p, all, topics, offers)
	for _, t := range topics {
		switch err := s.addTopic(p, t, state.Originals[t.Name], offers); {
		case errors.Is(err, errIncomplete) && len(r.Topics) == 0:
			p.addWarning(note.Loss.Of("left-out"), fmt.Sprintf("Topic %s is left out: %v.", t.Name, err))
		case err != nil:
			return nil, errors.Join(err, missing)
		}
	}
	if len(p.topics) == 0 {
		return nil, fmt.Errorf("no topic can be restored to %s: %w. %s", status.TimeText(at), status.ErrState, p.Warnings[len(p.Warnings)-1])
	}
	offsets := groupOffsets{}
	maps.Copy(offsets, state.Offsets)
	s.makeConsistent(ctx, p, all, offsets)
	p.addGroups(offsets)
	if state.Stale {
		p.Warnings = append(p.Warnings, "Groups may be behind or missing: "+state.staleness("group offsets")+".")
	}
	p.warn()
	return p, nil
}

// offersAt returns what the nodes can restore of topics. The error names those that did not respond.
func (s *Service) offersAt(
	ctx context.Context, mirror string, at types.Millis, topics []history.Topic,
) (map[meta.PartitionID][]offer, error) {
	nodes, missing := opPlan.askAll(ctx, s, mirror, planRequest{at, topics})
	offers := map[meta.PartitionID][]offer{}
	for _, n := range nodes {
		for _, o := range n.Body {
			id := meta.PartitionID{Topic: o.Topic, Number: o.Partition}
			o.node = n.Node
			offers[id] = append(offers[id], o)
		}
	}
	return offers, missing
}

func (p *plan) selectTopics(all survey, then []history.Topic, names []string) (topics []history.Topic, err error) {
	for _, name := range names {
		if !slices.ContainsFunc(then, func(t history.Topic) bool { return t.Name == name }) {
			return nil, fmt.Errorf("topic %s was not being mirrored at %s: %w", name, status.TimeText(p.At), status.ErrState)
		}
	}
	var short []string
	for _, t := range then {
		switch reach, ok := all.topic(t.Name); {
		case len(names) > 0 && !slices.Contains(names, t.Name):
		case !ok || reach.From > p.At:
			short = append(short, t.Name)
		default:
			topics = append(topics, t)
		}
	}
	p.warnOf(note.Loss.Of("short-history"), short,
		"These topics are left out, because their history does not reach that far: %s.")
	return topics, nil
}

var errIncomplete = fmt.Errorf("%w", status.ErrState)

func (s *Service) addTopic(p *plan, t history.Topic, original *history.Original, offers map[meta.PartitionID][]offer) error {
	shown := status.RestoredTopic{Topic: control.CopyName(p.Prefix, t.Name), Of: t.Name, TopicID: t.ID,
		Configs: map[string]string{}, Overrides: map[string]string{"retention.ms": "-1", "retention.bytes": "-1"}}
	if err := s.checkName(shown.Topic, p.Prefix); err != nil {
		return err
	}
	if maps.Copy(shown.Configs, t.Configs); s.d.Config.Topic(t.Configs).Compact {
		never := fmt.Sprint(int64(math.MaxInt64))
		shown.Overrides["min.compaction.lag.ms"], shown.Overrides["max.compaction.lag.ms"] = never, never
	}
	if original != nil {
		shown.Source = &status.SourceTopic{Configs: map[string]string{}, Replicas: original.Replicas}
		maps.Copy(shown.Source.Configs, original.Configs)
	}
	planned, compacted := plannedTopic{Topic: t}, s.isCompacted(t)
	for n := range t.Partitions {
		part, fault := choose(offers[meta.PartitionID{Topic: t.ID, Number: n}], compacted)
		if fault != "" {
			return fmt.Errorf("cannot restore %s-%d to %s (%s): %w", t.Name, n, status.TimeText(p.At), fault, errIncomplete)
		}
		planned.partitions = append(planned.partitions, part)
		shown.Partitions = append(shown.Partitions, status.RestoredPartition{Partition: n, Start: part.Start, End: part.End, Bytes: part.Bytes})
		if shown.Source != nil {
			shown.Source.Starts = append(shown.Source.Starts, part.sourceStart())
		}
	}
	p.topics, p.Topics = append(p.topics, planned), append(p.Topics, shown)
	return nil
}

// isCompacted reports whether a topic was compacted at the chosen time, or is now.
func (s *Service) isCompacted(t history.Topic) bool {
	present, exists := s.d.Node.Image().Topic(t.ID)
	return s.d.Config.Topic(t.Configs).Compact || exists && s.d.Config.Topic(present.Record.Configs).Compact
}

func (s *Service) checkName(name, prefix string) error {
	if prefix == "" {
		return nil // a rebuild has checked its names
	}
	image := s.d.Node.Image()
	if err := control.ValidTopicName(name); err != nil {
		return fmt.Errorf("%w: %w", mirrorconfig.ErrSpec, err)
	}
	if name[0] == '_' && name[1] == '_' {
		return fmt.Errorf("%w: names that start with two underscores are for internal topics; choose another prefix", mirrorconfig.ErrSpec)
	}
	if _, taken := image.NameEntry(name); taken {
		return fmt.Errorf("topic %s exists: %w; choose another prefix, or delete an earlier restore with --prefix %s --discard", name, status.ErrState, source.ShellWord(prefix))
	}
	if s.d.IsSourceTopic(name) {
		return fmt.Errorf("topic %s exists at a mirror's source: %w; choose another prefix", name, status.ErrState)
	}
	return nil
}

// addGroups adds the offsets in the restored topics, none of them beyond a partition's end.
func (p *plan) addGroups(offsets map[string][]status.PastOffset) {
	topics := map[string]plannedTopic{}
	for _, t := range p.topics {
		topics[t.Name] = t
	}
	var cleared []string
	for _, name := range slices.Sorted(maps.Keys(offsets)) {
		g := status.RestoredGroup{Group: p.Prefix + name, Of: name}
		for _, o := range offsets[name] {
			t := topics[o.Topic]
			if t.HasOffsetsOf(o.TopicID) && o.Partition >= 0 && int(o.Partition) < len(t.partitions) {
				lowered := min(o.Offset, t.partitions[o.Partition].End)
				metadata := group.MetadataAt(o.Metadata, o.Offset, lowered)
				if metadata != o.Metadata {
					cleared = append(cleared, name)
				}
				o.Offset, o.Metadata = lowered, metadata
				g.Offsets = append(g.Offsets, o)
			}
		}
		if len(g.Offsets) > 0 {
			p.Groups = append(p.Groups, g)
		}
	}
	if len(cleared) > 0 {
		p.Warnings = append(p.Warnings, "These groups get lower offsets without their commits' metadata, "+
			"and may repeat records: "+phrase.Names(slices.Compact(cleared))+".")
	}
}

// warn says how the copy may differ from the source at the chosen time.
func (p *plan) warn() {
	var short, unchecked, deleted, behind []string
	for _, t := range p.topics {
		for n, part := range t.partitions {
			name := fmt.Sprintf("%s-%d", t.Name, n)
			if part.End+part.afterPoint < part.High {
				short = append(short, fmt.Sprintf("%s (%d instead of %d)", name, part.End, part.High))
			}
			if at := part.source; at != nil && at.End > part.High {
				behind = append(behind, fmt.Sprintf("%s (%d of %d)", name, part.High, at.End))
			} else if at != nil && at.Unreachable {
				behind = append(behind, name+" (it was not being copied)")
			}
			if part.Unchecked {
				unchecked = append(unchecked, name)
			}
		}
		if t.Deleted {
			deleted = append(deleted, t.Name)
		}
	}
	p.warnOf(note.Loss.Of("truncated"), short, "These partitions end early, because their logs have been truncated since "+
		"or the best replica no longer has the history: %s. Truncated records are in the vault.")
	p.warnOf(note.Loss.Of("behind"), behind,
		"The standby was behind the source at that time, so these partitions can lack records that the source had: %s.")
	p.warnOf(note.Warning.Of("unchecked"), unchecked,
		"These partitions had not been compared with the source, and may hold deleted keys or aborted records: %s.")
	p.warnOf(note.Warning.Of("deleted"), deleted,
		"The source had already deleted these topics, which are restored as they were before that, "+
			"and not at a consistent point: %s.")
}

func (p *plan) warnOf(kind note.Note, names []string, format string) {
	if len(names) > 0 {
		p.addWarning(kind, fmt.Sprintf(format, phrase.Names(names)))
	}
}

// record returns a restored partition's record. It keeps the original's replicas where it can.
func (p *plan) record(image *meta.Image, t plannedTopic, n int32, r core.ForkRequest) meta.PartitionRecord {
	replicas := make([]types.BrokerID, 0, t.ReplicationFactor)
	for _, m := range r.InSync {
		replicas = append(replicas, m.ID)
	}
	var others []types.BrokerID
	if original, _ := image.Partition(t.ID, n); original != nil {
		others = original.Target()
	}
	live := liveBrokers(image)
	if i := slices.Index(live, replicas[0]); i >= 0 && p.downloads != nil { // spreads the followers
		live = slices.Concat(live[i:], live[:i])
	}
	others = slices.Concat(others, live, control.Members(image))
	for _, id := range others {
		if len(replicas) < t.ReplicationFactor && !slices.Contains(replicas, id) {
			replicas = append(replicas, id)
		}
	}
	return core.Fork(&meta.PartitionRecord{Replicas: replicas, MinISR: t.MinISR}, r)
}

func (p *plan) addWarning(kind note.Note, text string) {
	p.Warnings, p.Findings = append(p.Warnings, text), append(p.Findings, kind.For(text)...)
}
