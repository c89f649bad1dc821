// Package applications finds the exactly-once applications that a restore takes back in time.
//
// Such an application commits its input offsets in the transactions that write its output. It stays
// exact only if all of its topics that have changed since the chosen time are restored together.
package applications

import (
	"context"
	"maps"
	"slices"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// Topic is what has happened to a topic since the chosen time.
type Topic struct {
	Name    string
	Writers writeback.TailWriters
	// Moved are the groups whose offsets differ, or may differ, from those of that time.
	Moved []string
	// Unrestorable is set if the standby does not have the topic as it was then.
	Unrestorable bool
}

// Source reads the facts on demand, because a large cluster has too many.
type Source interface {
	// Commits returns the transactional offset commits of at least these groups, and AllCommits those of every group.
	Commits(ctx context.Context, groups []string) []writeback.OffsetCommit
	AllCommits(ctx context.Context) []writeback.OffsetCommit
	// Outputs lists the topics in which a producer has had transactions at any time.
	Outputs(types.ProducerID) []string
	// Topic describes a topic that is not being restored.
	Topic(ctx context.Context, name string) (Topic, error)
}

// Application is a group, with those of its topics that have changed. The lists are sorted.
type Application struct {
	Group           string
	Inputs, Outputs []string
	// OutputUnknown is set if no topic shows any of its producers.
	OutputUnknown bool
}

// Found holds the applications that depend on restored topics, directly or through each other.
type Found struct {
	Applications []Application
	// Topics has every topic that was examined, and Missing names those that must be restored too.
	Topics  map[string]Topic
	Missing []string
}

// Find follows the applications from the restored topics.
func Find(ctx context.Context, source Source, restored []Topic) (Found, error) {
	found := Found{Topics: map[string]Topic{}}
	linked, seen := map[string]bool{}, map[string]bool{}
	for _, t := range restored {
		found.Topics[t.Name], linked[t.Name] = t, true
	}
	for queue := slices.Clone(restored); len(queue) > 0; queue = queue[1:] {
		for _, group := range groupsOf(ctx, source, queue[0]) {
			if seen[group] {
				continue
			}
			seen[group] = true
			app, err := found.describe(ctx, source, group)
			if err != nil {
				return found, err
			}
			found.Applications = append(found.Applications, app)
			for _, name := range slices.Concat(app.Inputs, app.Outputs) {
				if !linked[name] {
					linked[name] = true
					queue, found.Missing = append(queue, found.Topics[name]), append(found.Missing, name)
				}
			}
		}
	}
	slices.Sort(found.Missing)
	return found, nil
}

// groupsOf returns the exactly-once groups that have read or written a topic since the chosen time.
func groupsOf(ctx context.Context, source Source, t Topic) (groups []string) {
	commits := source.Commits(ctx, t.Moved)
	isUnexplained := func(id types.ProducerID) bool {
		return !slices.ContainsFunc(commits, func(c writeback.OffsetCommit) bool { return c.Producer == id })
	}
	if slices.ContainsFunc(t.Writers.Producers, isUnexplained) {
		commits = source.AllCommits(ctx)
	}
	for _, c := range commits {
		reads := c.Topic == t.Name && slices.Contains(t.Moved, c.Group)
		if reads || slices.Contains(t.Writers.Producers, c.Producer) {
			groups = append(groups, c.Group)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

func (f Found) describe(ctx context.Context, source Source, group string) (app Application, err error) {
	app = Application{Group: group, OutputUnknown: true}
	producers, inputs := map[types.ProducerID]bool{}, map[string]bool{}
	for _, c := range source.Commits(ctx, []string{group}) {
		if c.Group == group {
			producers[c.Producer], inputs[c.Topic] = true, true
		}
	}
	candidates := slices.Collect(maps.Keys(inputs))
	for id := range producers {
		for _, name := range source.Outputs(id) {
			candidates, app.OutputUnknown = append(candidates, name), false
		}
	}
	for _, name := range candidates {
		if _, known := f.Topics[name]; known {
			continue
		}
		f.Topics[name], err = source.Topic(ctx, name)
		if err != nil {
			return app, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(f.Topics)) {
		t := f.Topics[name]
		if inputs[name] && slices.Contains(t.Moved, group) {
			app.Inputs = append(app.Inputs, name)
		}
		if slices.ContainsFunc(t.Writers.Producers, func(id types.ProducerID) bool { return producers[id] }) {
			app.Outputs, app.OutputUnknown = append(app.Outputs, name), false
		}
	}
	return app, nil
}
