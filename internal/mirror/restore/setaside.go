package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/keptcopies"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/setaside"
)

// planFromSetAside plans a restore that undoes the deletion of topics which have been set aside. For any other
// restore it returns nil.
func (s *Service) planFromSetAside(
	ctx context.Context, mirror string, r status.RestoreRequest, selected selection,
) (*plan, error) {
	at, isTime := status.ParseTime(strings.TrimSpace(r.At))
	if !isTime || len(selected.names) == 0 || len(selected.patterns) > 0 {
		return nil, nil
	}
	copies, missing := s.d.SetAside.List(ctx, mirror, setaside.Filter{Topics: selected.names})
	p, offsets := newPlan(mirror, at, r), groupOffsets{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(selected.names))) {
		i := slices.IndexFunc(copies, func(c *keptcopies.Copy) bool { return c.Name == name && c.Undoes(at) })
		if i < 0 {
			return nil, nil
		}
		c := copies[i]
		switch err := s.addTopic(p, c.Deletion.Topic, c.Original, offersOf(copies, c.ID)); {
		case errors.Is(err, errIncomplete):
			return nil, outOfReach{error: errors.Join(err, missing)}
		case err != nil:
			return nil, err
		}
		for _, o := range c.Offsets {
			offset := status.PastOffset{Topic: name, Partition: o.Partition, Offset: o.Offset, Metadata: o.Metadata}
			offsets[o.Group] = append(offsets[o.Group], offset)
		}
	}
	for _, c := range copies {
		p.setAside = append(p.setAside, c.Key())
	}
	for _, list := range offsets {
		slices.SortFunc(list, func(a, b status.PastOffset) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
	}
	p.addGroups(offsets)
	p.warn()
	return p, nil
}

// offersOf returns the replicas of a topic. An attempt that failed may have left another copy of it.
func offersOf(copies []*keptcopies.Copy, topic types.TopicID) map[meta.PartitionID][]offer {
	offers := map[meta.PartitionID][]offer{}
	for _, c := range copies {
		if c.ID != topic {
			continue
		}
		for _, node := range slices.Sorted(maps.Keys(c.Replicas)) {
			for _, r := range c.Replicas[node] {
				id := meta.PartitionID{Topic: topic, Number: r.Partition}
				o := offer{Topic: topic, Partition: r.Partition, Extent: r.Extent, node: node}
				o.Source = &history.SourceRange{Start: r.SourceStart}
				i := slices.IndexFunc(offers[id], func(other offer) bool { return other.node == node })
				if i < 0 {
					offers[id] = append(offers[id], o)
				} else if o.End > offers[id][i].End {
					offers[id][i] = o
				}
			}
		}
	}
	return offers
}

func changeOf(c *keptcopies.Copy) status.DestructiveChange {
	n := history.Notice{Mirror: c.Mirror, Kind: history.TopicDeleted, Topic: c.Name, Before: c.Before}
	return status.DestructiveChange{At: c.DeletedAt, Before: c.Before, Kind: n.Kind, Topic: c.Name, Size: c.Records(),
		Detail: "the topic was deleted", Command: command(n)}
}

// addSetAside lists the deletions that only a set-aside copy can still undo.
func (s *Service) addSetAside(ctx context.Context, h *status.History) {
	copies, missing := s.d.SetAside.List(ctx, h.Mirror, setaside.Filter{})
	if missing != nil && len(h.Incomplete) == 0 {
		h.Incomplete = append(h.Incomplete, leftOut(missing))
	}
	if len(copies) == keptcopies.MaxListed {
		h.Incomplete = append(h.Incomplete, fmt.Sprintf("Only the newest %d set-aside copies are listed. "+
			"A restore with --topic names the times of that topic's.", keptcopies.MaxListed))
	}
	undone := map[string][]types.Millis{}
	for _, change := range h.Changes {
		if change.Kind == history.TopicDeleted {
			undone[change.Topic] = append(undone[change.Topic], change.Before)
		}
	}
	for _, c := range copies {
		if !slices.ContainsFunc(undone[c.Name], c.Undoes) {
			h.Changes = append(h.Changes, changeOf(c))
		}
	}
	slices.SortStableFunc(h.Changes, func(a, b status.DestructiveChange) int { return cmp.Compare(a.At, b.At) })
}

// SetAsideAdvice says how to restore the set-aside copies of some topics. It is empty if there are none.
func (s *Service) SetAsideAdvice(ctx context.Context, mirror string, topics []string) string {
	if len(topics) == 0 {
		return ""
	}
	copies, _ := s.d.SetAside.List(ctx, mirror, setaside.Filter{Topics: topics}) // the advice adds to another error
	var commands []string
	for _, c := range copies[max(len(copies)-commandsShown, 0):] {
		commands = append(commands, "`"+changeOf(c).Command+"`")
	}
	if len(commands) == 0 {
		return ""
	}
	return "; a topic that the source has deleted comes back with " + strings.Join(commands, " or ")
}

const (
	// recentMs is how far back a failover names deleted topics.
	recentMs      types.Millis = 24 * 3600 * 1000
	commandsShown              = 3
)

// LeftOut names the topics that the source has recently deleted, for the result of a failover. Recreated ones count
// only if the source appears to have lost its state.
func (s *Service) LeftOut(ctx context.Context, mirror string) []note.Note {
	since := s.d.Node.Now() - recentMs
	copies, _ := s.d.SetAside.List(ctx, mirror, setaside.Filter{Since: since}) // the failover reports missing nodes
	rec, err := s.mirror(mirror)
	isLost := err == nil && rec.SourceLoss != nil
	var names, commands []string
	for _, c := range slices.Backward(copies) {
		if _, exists := s.d.Node.Image().TopicByName(c.Name); exists && !isLost || slices.Contains(names, c.Name) {
			continue
		}
		names = append(names, c.Name)
		if len(commands) < commandsShown {
			commands = append(commands, changeOf(c).Command)
		}
	}
	if len(names) == 0 {
		return nil
	}
	severity, text := note.Notice, "The source deleted these topics in the last day, so they are left out"
	if isLost {
		severity = note.Loss
		text = "The source deleted or recreated these topics before its removals were held, so they lack their records"
	}
	if len(names) > commandsShown {
		commands = append(commands, "tidemark mirror history "+source.ShellWord(mirror))
	}
	return severity.Of("deleted-topics").Says("%s", text).About(names...).
		Asks("Restore any that you need.", commands...).
		For(fmt.Sprintf("%s: %s. Restore any that you need: `%s`.",
			text, phrase.Names(names), strings.Join(commands, "`, `")))
}
