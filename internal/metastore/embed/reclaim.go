package embed

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/storage/mvcc"

	"tidemark/internal/base/clock"
)

const (
	// reclaimPercent of the quota is the database size at which a member reclaims space.
	reclaimPercent = 90
	reclaimTimeout = time.Minute
)

// reclaimLoop keeps the database below its quota until the server closes. Once etcd has
// raised NOSPACE it rejects writes, also after a restart, until the alarm is cleared, and a
// single member has no port on which an operator could do that.
func (s *Server) reclaimLoop() {
	for wait := s.o.reclaimEvery; ; {
		if clock.Sleep(s.ctx, wait) != nil {
			return
		}
		done := make(chan error, 1)
		go func() { done <- s.reclaim() }() // a fatal etcd error stops the calling goroutine
		select {
		case <-s.ended.done:
			return
		case err := <-done:
			if err == nil || s.ctx.Err() != nil {
				wait = s.o.reclaimEvery
				continue
			}
			wait = min(2*wait, time.Minute)
			s.o.Logger.Error("metadata store is near its quota and cannot reclaim space; retrying", "err", err)
		}
	}
}

// reclaim compacts, defragments and clears NOSPACE if needed. Every member defragments its
// own database; one that is still full raises the alarm again.
func (s *Server) reclaim() error {
	if !s.mu.TryLock() {
		return nil // the member is restarting or admitting another
	}
	e := s.etcd
	s.mu.Unlock()
	if e == nil || s.ended.hasCome() {
		return nil
	}
	server, limit := e.Server, s.o.quotaBytes/100*reclaimPercent
	before := server.Backend().Size()
	if before < limit && len(spaceAlarms(server)) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, reclaimTimeout)
	defer cancel()
	_, err := server.Compact(ctx, &pb.CompactionRequest{Revision: server.KV().Rev(), Physical: true})
	if err != nil && !errors.Is(err, mvcc.ErrCompacted) {
		return fmt.Errorf("compact: %w", err)
	}
	if free, live := freeBytes(s.o.Dir), server.Backend().SizeInUse(); free < live {
		return fmt.Errorf("defragmenting needs %d MiB in %s, which has %d MiB free", live>>20, s.o.Dir, free>>20)
	}
	if err := server.Defragment(); err != nil {
		return fmt.Errorf("defragment: %w", err)
	}
	after := server.Backend().Size()
	if after < s.o.quotaBytes {
		for _, id := range spaceAlarms(server) {
			if _, err := server.Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: id, Alarm: pb.AlarmType_NOSPACE}); err != nil {
				return fmt.Errorf("clear the NOSPACE alarm: %w", err)
			}
		}
	}
	if after >= limit {
		return fmt.Errorf("live metadata takes %d MiB of the %d MiB quota; delete unused topics", after>>20, s.o.quotaBytes>>20)
	}
	s.o.Logger.Warn("metadata store was near its quota and has been compacted and defragmented", "bytesBefore", before, "bytesAfter", after)
	return nil
}

// spaceAlarms lists the members that have raised NOSPACE.
func spaceAlarms(server *etcdserver.EtcdServer) (members []uint64) {
	for _, a := range server.Alarms() {
		if a.Alarm == pb.AlarmType_NOSPACE {
			members = append(members, a.MemberID)
		}
	}
	return members
}
