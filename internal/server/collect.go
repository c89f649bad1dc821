package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"tidemark/internal/core/control"
	"tidemark/internal/core/group"
	"tidemark/internal/telemetry"
)

// newPartitionCollector makes the gauges of this node's partitions.
func newPartitionCollector(b *Broker) prometheus.Collector {
	return telemetry.NewPartitionCollector(b.partitions.Stats, func() int { return len(control.Outages(b.Image())) }, int(b.cfg.MetricsPartitionsMax))
}

// newGroupCollector makes the gauges of the groups that this node coordinates.
func newGroupCollector(b *Broker) prometheus.Collector {
	return telemetry.NewGroupCollector(func() []telemetry.GroupStat {
		var list []telemetry.GroupStat
		s := b.services.Load()
		if s == nil {
			return nil
		}
		n := s.groups.Count(b.ctx)
		for _, k := range group.Kinds() {
			list = append(list, telemetry.GroupStat{Type: k.Type, State: k.State.String(), Groups: n[k]})
		}
		return list
	})
}

// newNetCollector makes the metrics of this node's listeners.
func newNetCollector(b *Broker) prometheus.Collector {
	return telemetry.NewNetCollector(func() telemetry.NetStat {
		s := b.server.Stats()
		return telemetry.NetStat{
			Open: s.Open.Load(), Accepted: s.Accepted.Load(), Refused: s.Refused.Load(),
			Requests: s.Requests.Load(), BytesIn: s.BytesIn.Load(), BytesOut: s.BytesOut.Load(),
			Faulty: s.Faulty.Load(), Idle: s.Idle.Load(), Stalled: s.Stalled.Load(), Panics: s.Panics.Load(), Wait: s.MemoryWaits.Load(),
			ResponsesLimited: s.ResponsesLimited.Load(),
		}
	})
}
