package preview

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

const (
	// maxEpochs bounds the requests to the source, which reveals one epoch per request.
	maxEpochs      = 32
	historyTimeout = 5 * time.Second
)

// History is one partition's leader epochs and timelines on both clusters.
type History struct {
	Local  LogHistory `json:"local"`
	Source LogHistory `json:"source"`
	// SourceError is why Source has only the offsets that were last recorded.
	SourceError string `json:"sourceError,omitempty"`
	// Failback is what a failback would do; nil while the partition is being mirrored.
	Failback *status.PartitionPlan `json:"failback,omitempty"`
}

// LogHistory describes the offsets [Start, End) of one log. Epochs has the newest ones, oldest first.
type LogHistory struct {
	Start     types.Offset    `json:"start"`
	End       types.Offset    `json:"end"`
	Epochs    []EpochRange    `json:"epochs"`
	Timelines []TimelineStart `json:"timelines"`
}

// EpochRange is the offsets [From, To) that one leader epoch wrote.
type EpochRange struct {
	Epoch types.LeaderEpoch `json:"epoch"`
	From  types.Offset      `json:"from"`
	To    types.Offset      `json:"to"`
}

// TimelineStart is where a timeline begins.
type TimelineStart struct {
	ID          string            `json:"id"`
	FirstEpoch  types.LeaderEpoch `json:"firstEpoch"`
	FirstOffset types.Offset      `json:"firstOffset"`
}

func newLogHistory(start, end types.Offset, timelines timeline.List) LogHistory {
	h := LogHistory{Start: start, End: end, Epochs: []EpochRange{}, Timelines: []TimelineStart{}}
	for _, t := range timelines {
		h.Timelines = append(h.Timelines, TimelineStart(t))
	}
	return h
}

// prepend adds an older epoch that begins at from, unless it has no offsets in the log.
func (h *LogHistory) prepend(epoch types.LeaderEpoch, from types.Offset) {
	r := EpochRange{Epoch: epoch, From: max(from, h.Start), To: h.End}
	if len(h.Epochs) > 0 {
		r.To = h.Epochs[0].From
	}
	if r.From < r.To && len(h.Epochs) < maxEpochs {
		h.Epochs = slices.Insert(h.Epochs, 0, r)
	}
}

// History compares a partition that this node leads with the same partition at a mirror's source.
func (planner *Planner) History(ctx context.Context, name string, tp types.TopicPartition) (History, error) {
	image := planner.env.Node.Image()
	mirror, ok := image.Mirror(name)
	if !ok {
		return History{}, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	led := planner.env.LedHere(image, func(t *meta.Topic, p *meta.Partition) bool {
		return t.Record.Name == tp.Topic && p.ID.Number == tp.Partition
	})
	if len(led) == 0 {
		return History{}, fmt.Errorf("this node does not lead %s: %w", tp, status.ErrState)
	}
	view, open := led[0].Partition.View()
	if !open {
		return History{}, fmt.Errorf("the log of %s is not open: %w", tp, status.ErrState)
	}
	id, rec := host.PartitionByName(image, tp)
	h := History{Local: newLogHistory(view.LogStart, view.LogEnd, rec.Timelines), Source: newLogHistory(types.NoOffset, types.NoOffset, nil)}
	for _, e := range slices.Backward(view.History.Entries()) {
		h.Local.prepend(e.Epoch, e.Start)
	}
	if rec.Mirror != nil && rec.Mirror.Name == name {
		seen := image.SourceOffsets(id, rec.Mirror)
		h.Source.Start, h.Source.End = seen.Start, seen.End
	}
	ctx, cancel := clock.WithTimeout(ctx, historyTimeout)
	defer cancel()
	if err := planner.addSource(ctx, &h, mirror.Record, led, !host.IsRunningMirror(image, rec, name)); err != nil {
		h.SourceError = err.Error()
	}
	return h, nil
}

// addSource adds the source's side of the one partition in led, and optionally the failback plan.
func (planner *Planner) addSource(ctx context.Context, h *History, mirror *meta.MirrorRecord, led []host.LedPartition, plan bool) error {
	settings, err := mirrorconfig.SettingsOf(planner.env.Config.Mirror, mirror.Settings)
	if err != nil {
		return err
	}
	client, done, err := planner.env.ClientOf(mirror)
	if err != nil {
		return err
	}
	defer done()
	tp := led[0].Name
	md, err := client.Metadata(ctx, []string{tp.Topic})
	if err != nil {
		return err
	}
	seen := copier.ViewSource(ctx, planner.env, settings, client, md, led)
	if err := seen.Fault(tp); err != nil {
		return err
	}
	at := seen.Source(tp)
	h.Source = newLogHistory(at.LogStart, at.LogEnd, at.Timelines)
	if plan {
		o := planner.previewOne(ctx, &Candidates{Settings: settings, Seen: seen}, led[0], peer.Request{Mirror: mirror.Name, Rollback: true})
		if h.Failback = o.Plan; o.Plan == nil {
			h.Failback = &status.PartitionPlan{Topic: tp.Topic, Partition: tp.Partition, CutAt: types.NoOffset, LogEnd: types.NoOffset, Refused: o.Sentence()}
		}
	}
	return h.Source.readEpochs(ctx, client, tp, md.Topics[0].Partitions[tp.Partition])
}

// readEpochs walks the source's epochs backwards: each begins where the one before it ends.
func (h *LogHistory) readEpochs(ctx context.Context, client host.Source, tp types.TopicPartition, at source.Partition) error {
	epoch := at.LeaderEpoch
	for range maxEpochs {
		if epoch <= 0 {
			h.prepend(epoch, h.Start)
			return nil
		}
		responses, err := client.EpochEnds(ctx, at.Leader, []source.EpochQuery{{TopicPartition: tp, CurrentEpoch: at.LeaderEpoch, Epoch: epoch - 1}})
		if err != nil {
			return err
		}
		earlier := responses[tp]
		if earlier.Code != 0 {
			return fmt.Errorf("read the leader epochs: %w", earlier.Code)
		}
		if earlier.End < 0 {
			return errors.New("the source does not report this log's leader epochs")
		}
		if h.prepend(epoch, earlier.End); earlier.End <= h.Start {
			return nil
		}
		epoch = earlier.Epoch
	}
	return nil
}
