package metasync

import (
	"context"
	"slices"
	"time"

	"tidemark/internal/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/verdict"
	"tidemark/internal/source"
)

// brokersRemembered bounds the addresses in a mirror's record. Up to half are live brokers, and
// the rest were live earlier, so that a restarting broker causes no write.
const brokersRemembered = 32

// rememberBrokers stores the source's addresses in the mirror's record if any is new.
func (syncer *Syncer) rememberBrokers(ctx context.Context, md *source.Metadata) error {
	link := syncer.link
	var live []string
	for _, b := range md.Brokers {
		live = append(live, b.Address())
	}
	slices.Sort(live)
	live = live[:min(len(live), brokersRemembered/2)]
	image, bootstrap := link.Node.Image(), link.Record().Bootstrap
	e, ok := image.Mirror(link.Name)
	if !ok || !canRecord(image) || !syncer.writesSecurity(image) || withBrokers(e.Record.SourceBrokers, bootstrap, live) == nil {
		return nil
	}
	return link.Update(ctx, link.Name, func(rec *meta.MirrorRecord) error {
		if next := withBrokers(rec.SourceBrokers, bootstrap, live); next != nil && link.Fits(rec) {
			rec.SourceBrokers = next
		}
		return nil
	})
}

// withBrokers returns the remembered addresses with the live ones in front, or nil if none is new.
func withBrokers(old *meta.SourceBrokers, bootstrap, live []string) *meta.SourceBrokers {
	var known []string
	if old != nil && slices.Equal(old.Bootstrap, bootstrap) {
		known = old.Addresses
	}
	if !slices.ContainsFunc(live, func(address string) bool { return !slices.Contains(known, address) }) {
		return nil
	}
	all := slices.Concat(live, slices.DeleteFunc(slices.Clone(known), func(address string) bool { return slices.Contains(live, address) }))
	return &meta.SourceBrokers{Bootstrap: bootstrap, Addresses: all[:min(len(all), brokersRemembered)]}
}

// probeTimeout is short enough for a check to wait for the result.
const probeTimeout = 2500 * time.Millisecond

// bootstrapNotes warns if the mirror depends on brokers that it has learned.
func (syncer *Syncer) bootstrapNotes() []verdict.Note {
	client, ok := syncer.link.Client.(interface{ ProbeBootstrap(context.Context) error })
	if !ok {
		return nil
	}
	ctx, cancel := clock.WithTimeout(syncer.link.Ctx, probeTimeout)
	defer cancel()
	err := client.ProbeBootstrap(ctx)
	if err == nil {
		return nil
	}
	return []verdict.Note{{Area: verdict.Listeners, Level: verdict.Warn, Fix: "tidemark mirror alter " + syncer.link.Name + " --source HOST:PORT",
		Detail: "no configured address of the source responds, so the mirror relies on brokers that it has learned: " + verdict.Brief(err.Error())}}
}
