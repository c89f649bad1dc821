package pointfinder

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
)

var operation = peer.Operation[question, answer]{Name: "restore-point", Timeout: peer.StatusTimeout, Field: peer.FieldRestore}

const (
	// scanBytes bounds what one search reads of a log.
	scanBytes = 64 << 20
	// commitWait is how long a leader waits for its followers to copy what it has read.
	commitWait = time.Second
)

// question asks a node about the partitions that it leads.
type question struct {
	// Ends asks for their high watermarks. From asks for their transactions, from these offsets on.
	Ends bool                      `json:"ends,omitempty"`
	From map[string][]types.Offset `json:"from,omitempty"`
}

type answer struct {
	Partitions int `json:"partitions"`
	// LagMs is the age of the oldest recovery point, or core.Never if one is unknown.
	LagMs types.Millis    `json:"lagMs"`
	Facts []core.TxnFacts `json:"facts,omitempty"`
}

// includes reports whether a partition takes part in the points of a mirror, or in the cluster's own.
func includes(mirror string, t *meta.Topic, rec *meta.PartitionRecord) bool {
	switch {
	case rec == nil:
		return false
	case mirror == restorepoint.Own:
		return t.Record.IsProduction() && !rec.IsMirror()
	}
	return host.FollowsSource(rec, mirror)
}

func partitionsOf(image *meta.Image, mirror string) (list []types.TopicPartition) {
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if includes(mirror, t, p.Record) {
				list = append(list, types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number})
			}
		}
	}
	return list
}

// ask combines the answers of all leaders, and fails unless they cover the expected number of partitions.
func (f *Finder) ask(ctx context.Context, mirror string, partitions int, q question) (all answer, err error) {
	answers, err := operation.Everywhere(ctx, f.d.Peers, mirror, q)
	for _, a := range answers {
		all = answer{
			Partitions: all.Partitions + a.Partitions, LagMs: max(all.LagMs, a.LagMs), Facts: append(all.Facts, a.Facts...),
		}
	}
	if all.Partitions != partitions {
		return all, errors.Join(fmt.Errorf("the leaders reported %d of %d partitions", all.Partitions, partitions), err)
	}
	return all, nil
}

func (f *Finder) answerHere(ctx context.Context, r peer.Header, q question) (answer, error) {
	image, copiers, copied := f.d.Node.Image(), f.d.Copiers(r.Mirror), f.d.Node.Now()
	led := f.d.LedHere(image, func(t *meta.Topic, p *meta.Partition) bool { return includes(r.Mirror, t, p.Record) })
	var a answer
	var served []host.LedPartition
	for _, l := range led {
		view, open := l.Partition.View()
		rec, _ := image.Partition(l.ID.Topic, l.ID.Number)
		if !open || rec.IsMirror() && (copiers == nil || rec.Mirror.State == meta.MirrorStarting) {
			continue // the node that asks notices that it is missing
		}
		served = append(served, l)
		if rec.IsMirror() {
			copied = min(copied, copiers.Copier(l.ID).CompleteAt(view.HighWatermark, image.SourceOffsets(l.ID, rec.Mirror)))
		}
		if q.Ends {
			a.Facts = append(a.Facts, core.TxnFacts{TopicPartition: l.Name, End: view.HighWatermark})
		}
	}
	a.Partitions = len(served)
	a.LagMs = f.d.Node.Now() - copied
	if copied <= 0 {
		a.LagMs = core.Never
	}
	var err error
	if q.From != nil {
		a.Facts, err = transactionsOf(ctx, served, q.From)
	}
	return a, err
}

// transactionsOf reads the logs. It returns once what it has read is committed, so that any later state includes it.
func transactionsOf(ctx context.Context, led []host.LedPartition, from map[string][]types.Offset) ([]core.TxnFacts, error) {
	facts := make([]core.TxnFacts, len(led))
	for i, l := range led {
		starts := from[l.Name.Topic]
		if int(l.Name.Partition) >= len(starts) {
			return nil, fmt.Errorf("%s is new", l.Name)
		}
		f, err := copier.TxnFactsFrom(ctx, l, starts[l.Name.Partition], scanBytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", l.Name, err)
		}
		facts[i] = *f
		peer.Progress(ctx)
	}
	ctx, cancel := clock.WithTimeout(ctx, commitWait)
	defer cancel()
	for i, l := range led {
		for view, _ := l.Partition.View(); view.HighWatermark < facts[i].End; view, _ = l.Partition.View() {
			if host.Sleep(ctx, 2*time.Millisecond) {
				continue
			}
			if facts[i].HasTransactions() {
				return nil, fmt.Errorf("the followers of %s are behind", l.Name)
			}
			facts[i].From, facts[i].End = view.HighWatermark, view.HighWatermark
		}
	}
	return facts, nil
}
