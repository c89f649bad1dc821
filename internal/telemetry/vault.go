package telemetry

import "github.com/prometheus/client_golang/prometheus"

// VaultStat is what a scrape tells of the vault.
type VaultStat struct {
	Entries         int
	Bytes, MaxBytes int64 // MaxBytes below 0: no bound
	DroppedRecords  int64 // since the start
}

// NewVaultCollector makes the collector of how full the vault is.
func NewVaultCollector(look func() VaultStat) prometheus.Collector {
	c := &collector{}
	entries := c.gauge("tidemark_vault_entries", "Entries in the vault.")
	bytes := c.gauge("tidemark_vault_bytes", "Size of the vault in bytes.")
	limit := c.gauge("tidemark_vault_max_bytes", "Vault size limit (vault.max.bytes); -1 for none. A full vault blocks truncation.")
	dropped := c.counter("tidemark_vault_dropped_records_total", "Uncommitted records dropped because the vault was full.")
	c.collect = func(ch chan<- prometheus.Metric) {
		s := look()
		entries.send(ch, float64(s.Entries))
		bytes.send(ch, float64(s.Bytes))
		limit.send(ch, float64(s.MaxBytes))
		dropped.send(ch, float64(s.DroppedRecords))
	}
	return c
}
