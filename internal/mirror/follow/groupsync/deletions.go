package groupsync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
)

// An offset is deleted here once the group's coordinator at the source, which had it, has responded without it in a
// later round too. A group that is merely not listed is no evidence, because Kafka omits those without a coordinator.
// Offsets that vanish while their group has no coordinator were lost with a disk or in an unclean election, so they stay.
// The second round also lets all brokers learn of a deleted topic, whose offsets stay with its kept copy.

// missingOffsets are those of one group that were copied, and that the source no longer shows.
type missingOffsets struct {
	// round found the last of them missing.
	round uint64
	// seenAt has when the source last had each. A promotion since then makes the offset this cluster's own.
	seenAt map[types.TopicPartition]types.Millis
	share  bool
	// hadNoCoordinator is set if the source has reported that since the offsets went missing.
	hadNoCoordinator bool
}

// noteMissing compares a group's last offsets with the present ones. It includes the groups that other nodes
// coordinate, so that every node can recognize a loss. The caller holds g.mu.
func (g *Syncer) noteMissing(name string, s *syncedGroup, present groupOffsets, round uint64) {
	if s.emptied || s.round > round {
		return
	}
	for tp := range s.targets {
		if _, has := present[tp]; has {
			continue
		}
		m := g.missing[name]
		m.seenAt = maps.Clone(m.seenAt) // a round reads the old map without the lock
		if m.seenAt == nil {
			m.seenAt = map[types.TopicPartition]types.Millis{}
		}
		m.round = round
		m.share = s.kind == "share"
		m.seenAt[tp] = s.seenAt
		g.missing[name] = m
	}
}

// noteMissedDeletions compares this round with what the history knew of the source when the sync started. It thus finds
// the offsets that were deleted while the node was down. The round must have listed all groups.
func (r *groupRound) noteMissedDeletions() {
	filter := r.link.Filter()
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, last := range r.beforeStart {
		s := r.groups[name]
		if s != nil && s.err != "" { // a later round may be able to read it
			continue
		}
		delete(r.beforeStart, name)
		if !filter.Group(name) {
			continue
		}
		earlier := &syncedGroup{targets: map[types.TopicPartition]meta.Revision{}, seenAt: last.At}
		for at, offset := range last.Offsets {
			earlier.targets[at.TopicPartition] = 0
			if offset.Metadata == group.ShareStart {
				earlier.kind = "share"
			}
		}
		if earlier.kind == "share" && !r.copiesShareGroups() {
			continue
		}
		var present groupOffsets
		if s != nil {
			present = s.source
		}
		r.noteMissing(name, earlier, present, r.number)
	}
}

// copyDeletions deletes the offsets that an earlier round found missing, if the source confirms that.
// Those that it leaves in place expire by the offsets' retention.
func (r *groupRound) copyDeletions(ctx context.Context) error {
	r.mu.Lock()
	due := maps.Clone(r.missing)
	r.mu.Unlock()
	isLast := r.finalSyncs.Load() > 0
	maps.DeleteFunc(due, func(_ string, m missingOffsets) bool { return m.round >= r.number && !isLast })
	if len(due) == 0 {
		return nil
	}
	deleted := r.confirmMissing(ctx, due)
	topics, err := r.describeTopics(ctx, deleted)
	if err != nil {
		return err
	}
	foreign := r.foreignPartitions(ctx, r.link.Node.Image(), deleted, topics)
	isLoss := r.looksLikeLoss(ctx, deleted, due)
	for _, name := range slices.Sorted(maps.Keys(deleted)) {
		maps.DeleteFunc(deleted[name], func(tp types.TopicPartition, _ source.CommittedOffset) bool {
			return foreign[tp] || r.isPinned(name, tp) || !r.isMirroredSince(tp, due[name].seenAt[tp])
		})
		if due[name].hadNoCoordinator && !isLoss {
			r.announceLoss(name, deleted[name], due[name])
		}
		if due[name].hadNoCoordinator || isLoss {
			r.keep(name, deleted[name])
			deleted[name] = nil
		}
		r.link.Past.SeeDeletedOffsets(r.link.Name, name, slices.Collect(maps.Keys(deleted[name])))
		err := r.deleteOffsets(ctx, name, deleted[name])
		if errors.Is(err, wire.ErrNotCoordinator) {
			r.leaveToCoordinator(name, deleted[name], due[name].seenAt)
		} else if err != nil {
			r.failDeletion(name, err)
			continue
		}
		r.mu.Lock()
		if r.missing[name].round == due[name].round {
			delete(r.missing, name)
		}
		r.mu.Unlock()
	}
	return nil
}

// keep remembers offsets that stay, so that the status names their group.
func (g *Syncer) keep(name string, offsets groupOffsets) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(offsets) > 0 {
		maps.Copy(offsets, g.kept[name])
		g.kept[name] = offsets
	}
}

// forgetKept drops the groups whose kept offsets the source has again, or that this node no longer has.
func (r *groupRound) forgetKept(ctx context.Context) {
	r.mu.Lock()
	kept := maps.Clone(r.kept)
	r.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(kept)) {
		stored, _, err := r.link.Groups.Positions(ctx, name)
		stays := err != nil && !errors.Is(err, errcode.NotCoordinator)
		for tp := range kept[name] {
			_, isStored := stored[tp]
			stays = stays || isStored && r.Dropped(name, tp) && r.isMirrored(tp)
		}
		if !stays {
			r.mu.Lock()
			delete(r.kept, name)
			r.mu.Unlock()
		}
	}
}

func (r *groupRound) failDeletion(name string, err error) {
	r.fail(fmt.Errorf("group %q: cannot delete the offsets that the source has deleted: %w", name, err))
}

// confirmMissing asks the source's coordinators again. It returns, for each group that could be read, the
// offsets that are still missing.
func (r *groupRound) confirmMissing(ctx context.Context, due map[string]missingOffsets) map[string]groupOffsets {
	var consumers, shares []string
	for _, name := range slices.Sorted(maps.Keys(due)) {
		if due[name].share {
			shares = append(shares, name)
		} else {
			consumers = append(consumers, name)
		}
	}
	fetched := r.fetchCommitted(ctx, consumers)
	if len(shares) > 0 && r.unlisted == nil { // Kafka reports no start offset while a share coordinator is away
		maps.Copy(fetched, r.link.Client.(shareSource).ShareOffsets(ctx, shares, ""))
	}
	missing := map[string]groupOffsets{}
	for name, at := range fetched {
		switch code := codeOf(at.Err); {
		case at.Err == nil, code == errcode.GroupIDNotFound:
		case code == source.CodeGroupAuthorizationFailed:
			missing[name] = nil // the group has been hidden from the mirror, which says nothing about its offsets
			continue
		default:
			if code == errcode.CoordinatorNotAvailable {
				r.noteNoCoordinator(name)
			}
			r.fail(fmt.Errorf("group %q: cannot confirm that the source has deleted its offsets: %w", name, at.Err))
			continue
		}
		missing[name] = groupOffsets{}
		for tp := range due[name].seenAt {
			_, has := at.Offsets[tp]
			if !has && at.Unreadable[tp] == nil && !slices.Contains(at.Unstable, tp) {
				missing[name][tp] = source.CommittedOffset{}
			}
		}
	}
	return missing
}

func (g *Syncer) noteNoCoordinator(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if m, isMissing := g.missing[name]; isMissing {
		m.hadNoCoordinator = true
		g.missing[name] = m
	}
}

// announceLoss says how the source gets a group's lost offsets back.
func (g *Syncer) announceLoss(name string, lost groupOffsets, m missingOffsets) {
	if len(lost) == 0 {
		return
	}
	at := time.UnixMilli(int64(slices.Min(slices.Collect(maps.Values(m.seenAt))))).UTC().Format(time.RFC3339Nano)
	g.link.Emit(status.Event{
		At: g.link.Node.Now(), Mirror: g.link.Name, Kind: eventlog.RemovalsHeld, Partition: -1, From: types.NoOffset, To: types.NoOffset,
		Message: fmt.Sprintf("the source has lost the offsets of group %q in %s while the group had no coordinator; they stay here "+
			"until they expire; to write them to the source, run `tidemark mirror restore %s --at %s --to-source --group=%s`",
			name, phrase.Count(len(lost), "partition"), g.link.Name, at, source.ShellWord(name)),
	})
}

func codeOf(err error) source.Code {
	if failure, ok := errors.AsType[*source.Error](err); ok {
		return failure.Code
	}
	return source.CodeNone
}

// looksLikeLoss reports whether the source has lost offsets rather than deleted them, or a restore is rewriting them.
func (r *groupRound) looksLikeLoss(ctx context.Context, deleted map[string]groupOffsets, due map[string]missingOffsets) bool {
	mirror, exists := r.link.Node.Image().Mirror(r.link.Name)
	if !exists || mirror.Record.SourceRestore.Active() || r.link.SourceLoss() != nil {
		return true
	}
	var listing sourceloss.Listing
	for name, offsets := range deleted {
		if len(offsets) > 0 {
			listing.Add(name, "", false, false)
		}
	}
	r.mu.Lock()
	for _, s := range r.groups {
		if len(s.source) > 0 && !s.emptied {
			listing.Remaining++
		}
	}
	r.mu.Unlock()
	return len(new(sourceloss.Guard).Decide(listing)) > 0 && !r.wereDeleted(ctx, due)
}

// isMirroredSince reports whether a partition has followed this mirror's source without a promotion since a time.
func (r *groupRound) isMirroredSince(tp types.TopicPartition, since types.Millis) bool {
	return r.isMirrored(tp) && !wasPromotedSince(r.link.Node.Image(), tp, since)
}

// deleteOffsets leaves a group alone that has members here.
func (r *groupRound) deleteOffsets(ctx context.Context, name string, offsets groupOffsets) error {
	unlock, err := r.lockWrites(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r.mu.Lock()
	s := r.groups[name]
	overtaken := s != nil && s.round > r.number
	r.mu.Unlock()
	if overtaken || len(offsets) == 0 {
		return nil
	}
	var list []coordinator.OffsetAndMeta
	for _, tp := range host.InOrder(offsets, host.Itself) {
		list = append(list, coordinator.OffsetAndMeta{TopicPartition: tp, Offset: types.NoOffset, Deleted: true})
	}
	result, err := r.link.Groups.SyncOffsets(ctx, name, list, nil)
	if err != nil || result.HasMembers {
		return err
	}
	r.forgetDeleted(name, offsets)
	r.announceDeletion(name, result.Applied)
	return nil
}

// forgetDeleted keeps a failover from writing the offsets again, and lets equal ones be copied again.
func (g *Syncer) forgetDeleted(name string, deleted groupOffsets) {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.groups[name]
	if s == nil {
		return
	}
	s.source = maps.Clone(s.source) // List reads the old maps without the lock
	s.pending = maps.Clone(s.pending)
	for tp := range deleted {
		delete(s.source, tp)
		delete(s.pending, tp)
	}
}

func (g *Syncer) announceDeletion(name string, deleted []coordinator.OffsetAndMeta) {
	var partitions []string
	for _, o := range deleted {
		partitions = append(partitions, o.TopicPartition.String())
	}
	if len(partitions) == 0 {
		return
	}
	g.link.Logger.Info("deleted offsets that the source has deleted",
		"mirror", g.link.Name, "group", name, "partitions", phrase.Names(partitions))
}
