package mirrorcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/operator/cli/cmdenv"
)

// replayPartitions replays several partitions at once, and each one's entries in order. A failure leaves out only the
// later entries of its partition. tails are all of the operation's entries.
func (c *vaultReplayCmd) replayPartitions(
	ctx context.Context, s cmdenv.Streams, list []removedRecords, tails []status.SavedTail,
) ([]replay.Result, error) {
	results, failures := make([]replay.Result, len(list)), make([]error, len(list))
	shared := &lockedWriter{to: s.Err}
	s.Err = shared
	if c.Restore != "" {
		s.Err = io.Discard // the summary replaces the notes about single entries
	}
	searches := keySearches(list)
	var lanes errgroup.Group
	lanes.SetLimit(replayLanes)
	for _, indexes := range lanesOf(list) {
		lanes.Go(func() error {
			for _, i := range indexes {
				one := c.forEntry(list[i].purpose, tails, shared)
				one.search = searches[list[i].tail.Topic]
				out, err := one.replay(ctx, s, list[i].entry)
				if err != nil {
					failures[i] = fmt.Errorf("%s, entry %s: %w", list[i].partition(), list[i].tail.Entry, err)
					break
				}
				results[i] = out
			}
			return nil
		})
	}
	_ = lanes.Wait() // the lanes report through failures
	return slices.DeleteFunc(results, func(r replay.Result) bool { return r.Entry == "" }), incompleteError(list, failures)
}

// keySearches returns a search for each topic, which covers all of its entries.
func keySearches(list []removedRecords) map[string]*replay.KeySearch {
	entries := map[string][]replay.Held{}
	for _, r := range list {
		entries[r.tail.Topic] = append(entries[r.tail.Topic], replay.Held{Entry: r.entry.Entry, Open: r.entry.open})
	}
	searches := map[string]*replay.KeySearch{}
	for topic, held := range entries {
		searches[topic] = replay.NewKeySearch(held...)
	}
	return searches
}

// lanesOf returns the indexes of the entries that must be replayed in order. Those are a partition's, or a whole topic's
// if some are placed by their keys, which then come last among those of their generation.
func lanesOf(list []removedRecords) map[types.TopicPartition][]int {
	placed := map[string][]int{}
	for i, r := range list {
		if len(r.tail.Repartitioned) > 0 {
			placed[r.tail.Topic] = append(placed[r.tail.Topic], i)
		}
	}
	lanes := map[types.TopicPartition][]int{}
	for i, r := range list {
		lane := r.partition()
		if placed[lane.Topic] != nil {
			lane.Partition = 0
		}
		if len(r.tail.Repartitioned) == 0 {
			lanes[lane] = append(lanes[lane], i)
		}
	}
	for topic, last := range placed {
		lane := types.TopicPartition{Topic: topic}
		lanes[lane] = append(lanes[lane], last...)
		slices.SortStableFunc(lanes[lane], func(a, b int) int { return list[a].tail.Generation - list[b].tail.Generation })
	}
	return lanes
}

// forEntry returns the command that replays one of an operation's entries.
func (c vaultReplayCmd) forEntry(purpose replay.Purpose, all []status.SavedTail, progress io.Writer) *vaultReplayCmd {
	c.Yes = true
	c.purpose = purpose
	c.tails = all
	c.progress = progress
	return &c
}

// incompleteError names every partition that has failed, and gives the first failure's cause.
func incompleteError(list []removedRecords, failures []error) error {
	first := slices.IndexFunc(failures, func(err error) bool { return err != nil })
	if first < 0 {
		return nil
	}
	var names []string
	for i, err := range failures {
		if err != nil {
			names = append(names, list[i].partition().String())
		}
	}
	return fmt.Errorf("the replay is incomplete for %s: %w", phrase.Names(names), failures[first])
}

func (r removedRecords) partition() types.TopicPartition {
	return types.TopicPartition{Topic: r.tail.Topic, Partition: r.tail.Partition}
}

type lockedWriter struct {
	mu sync.Mutex
	to io.Writer
}

func (w *lockedWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.to.Write(p)
}
