package telemetry

import "github.com/prometheus/client_golang/prometheus"

// ReadinessStat is one mirror's verdict and readiness check.
type ReadinessStat struct {
	Mirror, Verdict string
	// Items holds each item's worst result: 0 pass, 1 warn, 2 fail.
	Items map[string]int
}

type readinessCollector struct {
	assess                func() []ReadinessStat
	verdict, ready, check *prometheus.Desc
}

// NewReadinessCollector exports what assess returns at each scrape.
func NewReadinessCollector(assess func() []ReadinessStat) prometheus.Collector {
	return &readinessCollector{
		assess:  assess,
		verdict: prometheus.NewDesc("tidemark_mirror_verdict", "1 for the mirror's completeness verdict (complete, incomplete or unknown), 0 for the others.", []string{"mirror", "state"}, nil),
		ready:   prometheus.NewDesc("tidemark_mirror_ready", "1 if no item of mirror check fails.", []string{"mirror"}, nil),
		check:   prometheus.NewDesc("tidemark_mirror_check", "Result of one item of mirror check: 0 pass, 1 warn, 2 fail.", []string{"mirror", "item"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (c *readinessCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.verdict
	ch <- c.ready
	ch <- c.check
}

// Collect implements prometheus.Collector.
func (c *readinessCollector) Collect(ch chan<- prometheus.Metric) {
	flag := map[bool]float64{true: 1}
	for _, s := range c.assess() {
		for _, state := range []string{"complete", "incomplete", "unknown"} {
			ch <- prometheus.MustNewConstMetric(c.verdict, prometheus.GaugeValue, flag[state == s.Verdict], s.Mirror, state)
		}
		worst := 0
		for item, result := range s.Items {
			worst = max(worst, result)
			ch <- prometheus.MustNewConstMetric(c.check, prometheus.GaugeValue, float64(result), s.Mirror, item)
		}
		ch <- prometheus.MustNewConstMetric(c.ready, prometheus.GaugeValue, flag[worst < 2], s.Mirror)
	}
}
