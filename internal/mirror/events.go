package mirror

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vault"
)

// Events gives the event log, oldest first: what the journal has, and beside it
// every cut that the vault knows and every promotion that the metadata knows: a
// crash may have come before their line was written, and cuts within the cluster have no other.
func (m *Mirrors) Events() []status.Event {
	list := m.env.Journal.List()
	inVault, promoted := map[string]bool{}, map[promotionKey]bool{}
	for _, e := range list {
		if e.VaultID != "" {
			inVault[e.VaultID] = true
		}
		if e.Kind == eventlog.Promoted {
			promoted[promotionKey{e.Topic, e.Partition, e.To}] = true
		}
	}
	image := m.env.Node.Image()
	if m.env.Vault != nil {
		entries, err := m.env.Vault.List()
		if err != nil {
			m.env.Logger.Warn("cannot list the vault for the event log", "err", err)
		}
		for i := range entries {
			if e := &entries[i]; !inVault[e.ID] && e.Damaged == "" && !e.IsImported() {
				list = append(list, m.cutEvent(image, e))
			}
		}
	}
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if p.Record != nil && p.Record.Leader == m.env.Node.NodeID() {
				list = append(list, m.promotionEvents(t.Record.Name, p, promoted)...)
			}
		}
	}
	slices.SortStableFunc(list, func(a, b status.Event) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Seq, b.Seq)) })
	return list
}

// promotionKey tells one promotion of a partition from another.
type promotionKey struct {
	topic     string
	partition int32
	end       types.Offset
}

// cutEvent is what a manifest says of its cut.
func (m *Mirrors) cutEvent(image *meta.Image, e *vault.Entry) status.Event {
	name := types.TopicPartition{Topic: e.Topic, Partition: e.Partition}
	out := status.Event{
		Seq: int64(e.At) * 1000, Node: m.env.Node.NodeID(), At: e.At, Kind: string(core.CutDone), Topic: e.Topic, Partition: e.Partition,
		From: e.From, To: e.To, Records: e.Records, VaultID: e.ID, OrderedBy: e.OrderedBy,
		Message: fmt.Sprintf("%s: %d records (offsets %d to %d) were truncated because of %s, %s; vault entry %s", name, e.Records, e.From, e.To-1, e.Cause, status.OrderText(e.OrderedBy), e.ID),
	}
	if rec, _ := image.Partition(e.TopicID, e.Partition); rec != nil && rec.Mirror != nil {
		out.Mirror = rec.Mirror.Name
	}
	return out
}

// promotionEvents are the promotions of a partition that known lacks.
func (m *Mirrors) promotionEvents(topic string, p *meta.Partition, known map[promotionKey]bool) []status.Event {
	var out []status.Event
	for _, made := range p.Record.Promotions {
		if known[promotionKey{topic, p.ID.Number, made.LogEnd}] {
			continue
		}
		name := types.TopicPartition{Topic: topic, Partition: p.ID.Number}
		out = append(out, status.Event{
			Seq: int64(made.At) * 1000, Node: m.env.Node.NodeID(), At: made.At, Mirror: made.Mirror, Kind: eventlog.Promoted,
			Topic: topic, Partition: p.ID.Number, From: made.LogEnd, To: made.LogEnd,
			Message: fmt.Sprintf("%s: failed over at offset %d in epoch %d", name, made.LogEnd, made.PromotedEpoch),
		})
	}
	return out
}

// RecordNodeEvent adds an event that concerns no single mirror or partition to the node's
// event log, and logs it.
func (m *Mirrors) RecordNodeEvent(kind, message string, warning bool) {
	m.env.Journal.Add(slog.New(slog.DiscardHandler), status.Event{At: m.env.Node.Now(), Kind: kind, Partition: -1, From: types.NoOffset, To: types.NoOffset, Message: message})
	level := slog.LevelInfo
	if warning {
		level = slog.LevelWarn
	}
	m.env.Logger.Log(m.env.Ctx, level, message, "kind", kind)
}

// RecordRequest adds the event of a request to the admin API, which has logged it.
func (m *Mirrors) RecordRequest(kind, mirror, caller, message string) {
	if _, exists := m.env.Node.Image().Mirror(mirror); !exists {
		mirror = ""
	}
	m.env.Journal.Add(slog.New(slog.DiscardHandler), status.Event{
		At: m.env.Node.Now(), Kind: kind, Mirror: mirror, Caller: caller, Partition: -1, From: types.NoOffset,
		To: types.NoOffset, Message: message,
	})
}
