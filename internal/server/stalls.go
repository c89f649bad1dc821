package server

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/broker/health/stall"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
)

// A stalled node cannot write to the metadata store to hand over. It lets its lease expire instead, and the others
// then take over as after a crash.

// bindRetries is the number of seconds for which a node tries to get its ports back after a stall.
const bindRetries = 10

// watchStalls runs until the node closes.
func watchStalls(b *Broker) {
	var dirs []string
	for _, d := range b.dirs.Opened() {
		dirs = append(dirs, d.Path)
	}
	var probes []stall.Probe
	if b.quorum != nil {
		dirs = append(dirs, MetadataDir(b.cfg))
		probes = append(probes, stall.Probe{Run: b.quorum.AwaitOwnMember})
	}
	for _, dir := range dirs {
		synced, unsynced := &stall.Disk{Dir: dir}, &stall.Disk{Dir: dir, Name: "-unsynced"}
		defer synced.Close()
		defer unsynced.Close()
		probes = append(probes, stall.Probe{Dir: dir, Run: synced.Sync}, stall.Probe{Dir: dir, Unsynced: true, Run: unsynced.Write})
	}
	failedBinds := 0
	b.stalls.Run(b.ctx, probes, func(s stall.State) {
		pingWhileStalled(b, s)
		// Its clients would wait for their stuck requests, and be told that it still leads.
		// MetadataHangs implies that the other voters have a quorum, and so have newer metadata.
		isReplaced := (s.DiskHangs || s.MetadataHangs) && b.session.Lapsed() && !b.partitions.IsFollowed()
		if isReplaced && isDispensable(b) && (s.MetadataHangs || withdrawalHelps(b, s)) {
			b.server.TurnAway()
			return
		}
		err := b.server.Resume()
		switch {
		case err == nil:
			failedBinds = 0
		case failedBinds < bindRetries:
			failedBinds++
		default:
			b.fail(err)
		}
	}, b.logger)
}

// watchVirtualStalls is watchStalls for a node of the simulator, which has no ports to close.
func watchVirtualStalls(b *Broker, probe func(ctx context.Context, unsynced bool)) {
	dir := b.cfg.LogDirs[0]
	b.stalls.Run(b.ctx, []stall.Probe{
		{Dir: dir, Run: func(ctx context.Context) { probe(ctx, false) }},
		{Dir: dir, Unsynced: true, Run: func(ctx context.Context) { probe(ctx, true) }},
	}, func(s stall.State) { pingWhileStalled(b, s) }, b.logger)
}

func pingWhileStalled(b *Broker, s stall.State) {
	if s.DiskHangs {
		b.partitions.Ping()
	}
}

// standsDown is metadata.Options.StandsDown. A node keeps a registration that has outlasted a stall. For a new one it
// waits until its disks are steady, unless a partition needs it.
func standsDown(b *Broker, registered bool) bool {
	s := b.stalls.State()
	if s.DiskHangs && !s.MetadataHangs {
		isShared, err := b.session.AnnounceStall()
		b.stalls.IsShared.Store(isShared || err != nil)
	}
	switch {
	case len(s.Dirs) == 0 && !s.MetadataHangs, !isDispensable(b):
		return false
	case withdrawalHelps(b, s):
		return true
	}
	return !registered && weighWithdrawal(b, s).Missed == 0
}

func withdrawalHelps(b *Broker, s stall.State) bool {
	if !s.DiskHangs && !s.MetadataHangs {
		return false
	}
	isHalted := s.MetadataHangs || len(s.NoWrites) > 0
	if !isHalted && b.stalls.IsShared.Load() { // a new leader epoch would make the other node's appends wait for a sync too
		return false
	}
	return b.rules.WithdrawsForSyncs || weighWithdrawal(b, s).Helps(isHalted)
}

func weighWithdrawal(b *Broker, s stall.State) control.Withdrawal {
	hangs := func(dir string) bool {
		acksWait := b.cfg.LogFlushAcks && s.DiskHangs && slices.Contains(s.Dirs, dir)
		return acksWait || slices.Contains(s.NoWrites, dir)
	}
	return control.WeighWithdrawal(b.Image(), b.cfg.NodeID, func(id meta.PartitionID) bool { return b.partitions.IsStuck(id, hangs) })
}

// progress returns why a running node is not serving, or nil.
func progress(b *Broker) error {
	stalled := b.stalls.State()
	err := stalled.Err()
	if b.session.Lapsed() && err == nil {
		err = stall.ErrLeaseLapsed
		if b.partitions.IsFollowedByAll() {
			return fmt.Errorf("%w; %w", err, stall.ErrNotReplaced)
		}
	}
	if err != nil && b.partitions.IsFollowed() {
		return fmt.Errorf("%w; %w", err, stall.ErrStillLeads)
	}
	return err
}

func isDispensable(b *Broker) bool {
	return control.CanDoWithout(b.Image(), b.cfg.NodeID, officeNode{b}.Unclean)
}
