package metasync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"tidemark/internal/broker/clients/quota"
	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// SyncQuotas names the sync of client quotas.
const SyncQuotas = "quotas"

type quotaSource interface {
	Quotas(ctx context.Context) ([]source.Quota, error)
}

// quotaSync returns the sync of client quotas, which runs as often as that of topic configs.
func (syncer *Syncer) quotaSync(src quotaSource) *accessSync {
	var isDenied atomic.Bool
	round := func(ctx context.Context, _ securitySource) (string, error) {
		listed, err := src.Quotas(ctx)
		isDenied.Store(hasSourceCode(err, source.CodeClusterAuthFailed))
		if isUnlisted := isDenied.Load() || errors.Is(err, source.ErrTooOld); isUnlisted || err == nil {
			syncer.noQuotas.Store(isUnlisted)
		}
		note, err := syncer.syncQuotas(ctx, listed, err)
		if note.Area = verdict.Features; note.Detail != "" {
			syncer.link.Health.Note(SyncQuotas, []verdict.Note{note})
		}
		return note.Detail, err
	}
	interval := func(s *config.Mirror) types.Millis {
		if isDenied.Load() { // each denial is a line in the source's audit log
			return max(s.ConfigSyncMs, types.Millis(inspectInterval.Milliseconds()))
		}
		return s.ConfigSyncMs
	}
	return &accessSync{name: SyncQuotas, what: "the source's quotas", area: verdict.Features, interval: interval, round: round}
}

// syncQuotas copies the source's quotas. If they cannot be listed or appear to be lost, those
// copied earlier stay.
func (syncer *Syncer) syncQuotas(ctx context.Context, listed []source.Quota, err error) (verdict.Note, error) {
	warning := func(detail, fix string) verdict.Note {
		return verdict.Note{Level: verdict.Warn, Detail: detail, Fix: fix}
	}
	link, image := syncer.link, syncer.link.Node.Image()
	switch cfg := link.Client.Config(); {
	case errors.Is(err, source.ErrTooOld):
		return warning("quotas are not copied: the source cannot list them", "set them here with kafka-configs.sh"), nil
	case hasSourceCode(err, source.CodeClusterAuthFailed):
		return warning("quotas are not copied: "+cfg.Principal()+" may not read the cluster's configs", cfg.GrantCommand("DescribeConfigs", source.ClusterResource)), nil
	case err != nil:
		return verdict.Note{}, err
	}
	wanted, unsupported := supportedQuotas(listed)
	if err := syncer.adoptQuotas(ctx, wanted); err != nil {
		return verdict.Note{}, err
	}
	next, removed, err := syncer.withHeldQuotas(ctx, image, wanted)
	if err != nil {
		return verdict.Note{}, err
	}
	plan := func(i *meta.Image) ([]meta.Plan, error) {
		return control.MirrorQuotas(i, link.Name, next, link.Node.Me(), link.Node.Limits()), nil
	}
	if pending, _ := plan(image); len(pending) > 0 {
		if err = errElsewhere; syncer.writesSecurity(image) {
			err = link.CommitAll(ctx, plan)
		}
		if err != nil {
			return warning("changes to the source's quotas have not been copied yet", ""), err
		}
		for _, item := range removed {
			syncer.removed(quotaRemovals, "", item)
		}
	}
	return quotaNote(link.Node.Image(), wanted, unsupported), nil
}

// withHeldQuotas adds the quotas that must stay to the source's, and names those to be removed.
func (syncer *Syncer) withHeldQuotas(ctx context.Context, image *meta.Image, wanted map[meta.Entity]map[string]string) (next map[meta.Entity]map[string]string, removed []string, err error) {
	var listing sourceloss.Listing
	next = maps.Clone(wanted)
	copied := func(visit func(e meta.Entity, key, value, item string)) {
		for e := range image.EntityConfigs() {
			for key, value := range e.Record.Configs {
				if e.ID.Group == "" && e.Record.Mirror == syncer.link.Name {
					visit(e.ID, key, value, fmt.Sprintf("%s=%s of %s", key, value, e.ID.Clients()))
				}
			}
		}
	}
	copied(func(e meta.Entity, key, _, item string) {
		listing.Add(item, e.Clients(), wanted[e][key] != "", false)
	})
	keep, err := syncer.hold(ctx, quotaRemovals, listing)
	copied(func(e meta.Entity, key, value, item string) {
		if keep[item] {
			configs := map[string]string{key: value}
			maps.Copy(configs, next[e])
			next[e] = configs
		}
	})
	return next, slices.DeleteFunc(listing.Missing, func(item string) bool { return keep[item] }), err
}

// supportedQuotas converts the source's quotas, and returns the keys of those that cannot be enforced here.
func supportedQuotas(listed []source.Quota) (wanted map[meta.Entity]map[string]string, unsupported []string) {
	wanted = map[meta.Entity]map[string]string{}
	for _, q := range listed {
		var e meta.Entity
		known := len(q.Entity) > 0
		for _, part := range q.Entity {
			known = known && quota.Select(&e, part.Type, part.Name) == nil
		}
		configs := map[string]string{}
		for _, v := range q.Values {
			if text, err := quota.Format(v.Key, v.Value); known && err == nil {
				configs[v.Key], wanted[e] = text, configs
			} else {
				unsupported = append(unsupported, v.Key)
			}
		}
	}
	slices.Sort(unsupported)
	return wanted, slices.Compact(unsupported)
}

func quotaNote(image *meta.Image, wanted map[meta.Entity]map[string]string, unsupported []string) verdict.Note {
	differing := 0
	for e, configs := range wanted {
		if !maps.Equal(image.ConfigsOf(e), configs) {
			differing++
		}
	}
	note := verdict.Note{Level: verdict.Pass, Detail: phrase.Count(len(wanted)-differing, "client quota") + " copied"}
	if differing > 0 {
		note.Level, note.Detail = verdict.Warn, fmt.Sprintf("%s; %d overridden here", note.Detail, differing)
	}
	if len(unsupported) > 0 {
		note.Level, note.Detail = verdict.Warn, note.Detail+"; not enforced here: "+phrase.Names(unsupported)
	}
	return note
}
