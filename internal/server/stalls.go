package server

import (
	"fmt"

	"tidemark/internal/broker/health/stall"
	"tidemark/internal/core/control"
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
		disk := &stall.Disk{Dir: dir}
		defer disk.Close()
		probes = append(probes, stall.Probe{Dir: dir, Run: disk.Write})
	}
	failedBinds := 0
	b.stalls.Run(b.ctx, probes, func(s stall.State) {
		// Its clients would wait for their stuck requests, and be told that it still leads.
		// MetadataHangs implies that the other voters have a quorum, and so have newer metadata.
		isReplaced := (s.DiskHangs || s.MetadataHangs) && b.session.Lapsed() && !b.partitions.IsFollowed()
		if isReplaced && isDispensable(b) {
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

// standsDown is metadata.Options.StandsDown. A node keeps a registration that has outlasted a stall. For a new one it
// waits until its disks are steady, unless a partition needs it.
func standsDown(b *Broker, registered bool) bool {
	s := b.stalls.State()
	if s.DiskHangs || s.MetadataHangs {
		return isDispensable(b)
	}
	return !registered && len(s.Dirs) > 0 && isDispensable(b) && !isMissed(b)
}

// isMissed reports whether a partition with a replica here takes no writes.
func isMissed(b *Broker) bool {
	image := b.Image()
	for p := range image.Partitions() {
		if r := p.Record; r != nil && b.self.IsReplica(r) && (control.NeedsLeader(image, r) || !r.HasMinISR()) {
			return true
		}
	}
	return false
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
