package telemetry

import "github.com/prometheus/client_golang/prometheus"

// collector exports values that are read at each scrape.
type collector struct {
	descs   []*prometheus.Desc
	collect func(ch chan<- prometheus.Metric)
}

// metric is one name that a collector exports.
type metric struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
}

func (c *collector) add(kind prometheus.ValueType, name, help string, labels []string) metric {
	desc := prometheus.NewDesc(name, help, labels, nil)
	c.descs = append(c.descs, desc)
	return metric{desc, kind}
}

func (c *collector) gauge(name, help string, labels ...string) metric {
	return c.add(prometheus.GaugeValue, name, help, labels)
}

func (c *collector) counter(name, help string) metric {
	return c.add(prometheus.CounterValue, name, help, nil)
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range c.descs {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) { c.collect(ch) }

func (m metric) send(ch chan<- prometheus.Metric, value float64, labels ...string) {
	ch <- prometheus.MustNewConstMetric(m.desc, m.kind, value, labels...)
}
