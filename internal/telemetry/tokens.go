package telemetry

import "github.com/prometheus/client_golang/prometheus"

var tokenFileValid = healthDesc("tidemark_http_token_file_valid",
	"1 if a token file of the admin API can be loaded. With 0, new tokens do not apply and the node cannot restart.", "setting")

// TokenCollector exports which token files the function reports as valid at each scrape.
type TokenCollector func() map[string]bool

// Describe implements prometheus.Collector.
func (TokenCollector) Describe(ch chan<- *prometheus.Desc) { ch <- tokenFileValid }

// Collect implements prometheus.Collector.
func (read TokenCollector) Collect(ch chan<- prometheus.Metric) {
	for setting, valid := range read() {
		ch <- prometheus.MustNewConstMetric(tokenFileValid, prometheus.GaugeValue, asFloat(valid), setting)
	}
}
