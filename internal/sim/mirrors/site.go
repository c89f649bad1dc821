package mirrors

import (
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	src "tidemark/internal/protocol/source"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kernel"
)

// site is one Tidemark cluster of the run, with its checker. It implements cluster.Host.
type site struct {
	*cluster.Cluster
	w     *world
	judge *siteJudge
}

const siteNames = "ABC"

// addSite makes a Tidemark cluster.
func (w *world) addSite(number int) {
	name, m := siteNames[number:number+1], w.mutation
	c := &site{w: w}
	c.Cluster = cluster.New(w.k, w.net, w.o.clusterOptions(),
		&cluster.Mutation{Rules: m.nodeRules(), Change: m.change, NoVault: m.noVault, VaultLate: m.vaultLate},
		cluster.Site{ID: "cluster-" + name, Prefix: name + " ", Number: number, Host: c})
	c.judge = newSiteJudge(w.check, c)
	w.sites = append(w.sites, c)
	w.fars = append(w.fars, tideFar{c})
}

// siteOf finds the site of a cluster.
func (w *world) siteOf(c *cluster.Cluster) *site { return w.sites[c.Number] }

// Checker implements cluster.Host.
func (c *site) Checker() cluster.Observer { return c.judge }

// Connect implements cluster.Host.
func (c *site) Connect(m *cluster.Machine, p *kernel.Process, cfg *src.Config) host.Source {
	l := &link{w: c.w, m: m, p: p, cfg: cfg, far: c.w.farAt(cfg.Bootstrap)}
	if c.w.o.Distant {
		return distantLink{l}
	}
	return l
}

// Configure implements cluster.Host.
func (c *site) Configure(cfg *config.Broker) {
	o := c.w.o
	m := &cfg.Mirror
	m.MetadataRefreshMs, m.GroupSyncMs, m.ConfigSyncMs, m.WatchSourceMs = 1500, 1000, 20_000, 5000
	m.RetryBackoffMs, m.RetryBackoffMaxMs, m.FetchMaxWaitMs, m.RequestTimeoutMs = 100, 2000, 500, 5000
	m.EpochHeadroom, m.PartitionFetchBytes, m.ReplicationFactor = o.Headroom, int32(o.FetchBytes), int16(c.Options.Replicas)
	m.GapPolicy, m.PromotionStep = "fail", o.PromotionStep
	if o.ContinueOverGap {
		m.GapPolicy = "continue"
	}
	m.KIP1279 = o.KIP1279
	if o.Batches {
		m.PromotionBatch, m.SwitchoverQuietMs = 1, o.QuietMs
	}
	if o.GroupSync > 0 {
		m.GroupSyncMs = types.Millis(o.GroupSync.Milliseconds())
	}
	if o.RetentionBytes > 0 {
		m.RetentionBytes, cfg.LogRetentionCheckIntervalMs = o.RetentionBytes, 4000
	}
	if o.ExpiryCheckMs > 0 {
		cfg.LogRetentionCheckIntervalMs, cfg.Offsets.RetentionCheckMs = o.ExpiryCheckMs, o.ExpiryCheckMs
	}
	cfg.Vault.MaxBytes = o.VaultBytes
	cfg.Offsets.TopicPartitions, cfg.Offsets.TopicReplicationFactor = 1, int16(c.Options.Replicas)
}

// record gives the record of a partition as the store has it, nil for none.
func (c *site) record(id meta.PartitionID) *meta.PartitionRecord { return c.judge.records[id] }

// restartUnopened restarts the brokers whose log of a partition failed to open. A file that
// can't be read is its partition's trouble alone, for as long as the process lives.
func (c *site) restartUnopened(p *meta.Partition) {
	for _, m := range c.Machines {
		if !m.Serves() {
			continue
		}
		if part, ok := m.Node.Broker().Partition(p.ID.Topic, p.ID.Number); ok {
			if _, open := part.View(); !open {
				m.RestartLater("a partition isn't open")
			}
		}
	}
}

func (c *site) mirrorRecords() []*meta.MirrorRecord {
	var out []*meta.MirrorRecord
	for _, m := range c.Machines {
		if m.Serves() {
			for e := range m.Node.Image().Mirrors() {
				out = append(out, e.Record)
			}
			return out
		}
	}
	return out
}
