package mirror

import (
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/keptcopies"
	"tidemark/internal/mirror/follow/metasync"
	"tidemark/internal/mirror/follow/rateshare"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
)

// syncKept names the expiry of kept copies in a mirror's health.
const syncKept = "kept-copies"

// limits enforces a mirror's optional limits. Each has a goroutine only while it has work.
type limits struct {
	link               *host.Link
	rate               rateshare.Divider
	kept               *keptcopies.Expiry
	dividing, expiring host.Duty
}

func newLimits(link *host.Link, peers *peer.Router, metadata *metasync.Syncer, copies *keptcopies.Service) *limits {
	l := &limits{
		link: link,
		rate: rateshare.Divider{
			Throttle: link.Throttle, Others: rateshare.FromPeers(link.Node, peers, link.Name),
			Total: func() int64 { return link.Settings().TotalBytesPerSec },
		},
		kept: &keptcopies.Expiry{
			Name: link.Name, Node: link.Node, Mirror: link, ListTopics: metadata.ListTopics,
			Copies: copies, Settings: link.Settings, Removed: metadata.Wake, Lapsed: link.Lapsed,
			Retention: func() types.Millis { return mirrorconfig.KeptRetention(link.Record(), link.Settings()) },
			Report: func(err error) {
				if err != nil {
					link.NoteFault(syncKept, err)
				} else {
					link.Health.OK(syncKept)
				}
			},
		},
	}
	l.kept.Brokers, _ = link.Client.(keptcopies.Brokers)
	if link.Vault != nil && link.VaultWriter != nil {
		l.kept.Vault = struct {
			host.VaultLister
			purger
		}{link.Vault, link.VaultWriter}
	}
	return l
}

type purger interface{ Purge(id string) error }

// apply starts what the present settings ask for.
func (l *limits) apply() {
	if l.rate.Total() > 0 {
		l.dividing.Ask(l.link.Spawn, func() {
			l.rate.Run(l.link.Ctx)
			l.link.ResetShare() // the last division may have overtaken the limit's removal
		})
	}
	if l.kept.Retention() >= 0 || l.kept.Copies != nil {
		l.expiring.Ask(l.link.Spawn, func() {
			l.kept.Run(l.link.Ctx)
			l.link.Health.Forget(syncKept)
		})
	}
}

func (m *Mirrors) dividerOf(name string) *rateshare.Divider {
	if r := m.run(name); r != nil {
		return &r.limits.rate
	}
	return nil
}
