package telemetry

import "github.com/prometheus/client_golang/prometheus"

// GroupStat counts the groups of one type in one state.
type GroupStat struct {
	Type, State string // as ListGroups names them
	Groups      int
}

// NewGroupCollector makes the collector of the groups that a broker coordinates. A
// state that count leaves out is not shown.
func NewGroupCollector(count func() []GroupStat) prometheus.Collector {
	c := &collector{}
	groups := c.gauge("tidemark_groups", "Groups that this broker coordinates, by type (classic, consumer or share) and state.",
		"type", "state")
	c.collect = func(ch chan<- prometheus.Metric) {
		for _, s := range count() {
			groups.send(ch, float64(s.Groups), s.Type, s.State)
		}
	}
	return c
}
