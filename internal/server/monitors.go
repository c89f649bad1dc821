package server

import (
	"time"

	"tidemark/internal/broker/monitor"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/scrub"
)

const (
	monitorEvery      types.Millis = 1000
	storeMonitorEvery types.Millis = 30_000
	deletedFilesEvery types.Millis = 60_000
)

// startMonitors connects package monitor to the node's state and its event log.
func (b *Broker) startMonitors() {
	var outages monitor.Outages
	b.chores.every(monitorEvery, func() {
		b.recordEvents(b.elected.Poll())
		b.recordEvents(outages.Poll(b.leaderless.List(b.Image)))
	})
	var damage monitor.Damage
	b.chores.every(monitorEvery, func() { b.recordEvents(damage.Poll(b.partitions.MindDamage(b.chores.ctx))) })
	for _, d := range b.dirs.Opened() {
		disk := monitor.Disk{Path: d.Path}
		b.chores.every(monitorEvery, func() { b.recordEvents(disk.Poll(d.LacksRoom())) })
	}
	if external, ok := b.store.(monitor.Etcd); ok {
		store, failing := monitor.Store{Etcd: external}, false
		b.chores.every(storeMonitorEvery, func() {
			events, err := store.Poll(b.chores.ctx, time.Now(), b.Image().Revision())
			b.recordEvents(events)
			if err != nil && !failing && b.chores.ctx.Err() == nil {
				b.logger.Warn("cannot check the size and history of etcd", "err", err)
			}
			failing = err != nil
		})
	}
}

// startScrub has every replica of this node verified in the background.
func (b *Broker) startScrub() {
	dirs := b.dirs.Opened()
	if len(dirs) == 0 {
		return
	}
	o := scrub.Options{
		FS: dirs[0].FS, Dir: dirs[0].Path, Logger: b.logger, Now: b.opts.Now,
		Replicas: func() (all []scrub.Replica) {
			for p := range b.partitions.All() {
				all = append(all, p)
			}
			return all
		},
		Completed: func(began types.Millis) { b.metrics.Log.ScrubBegan.Set(float64(began) / 1000) },
	}
	b.chores.after(0, func() { scrub.Run(b.chores.ctx, o) })
	b.chores.every(deletedFilesEvery, func() { b.partitions.FindDeletedFiles(b.chores.ctx) })
}

func (b *Broker) recordEvents(events []monitor.Event) {
	for _, e := range events {
		b.Mirrors().RecordNodeEvent(e.Kind, e.Message, e.Warning)
	}
}
