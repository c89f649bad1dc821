package metasync

import (
	"context"
	"errors"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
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
	if !ok || !syncer.writesSecurity(image) || withBrokers(e.Record.SourceBrokers, bootstrap, live) == nil {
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

const (
	// quickProbe is short enough for a check to wait for the result.
	quickProbe = 2500 * time.Millisecond
	// patientProbe allows for TLS and SASL with a distant and busy broker.
	patientProbe = 15 * time.Second
)

// probeBootstrap reports whether a configured address responds. An address that was not failing and is only
// slow counts as good, until a longer probe has failed too. It returns the final error.
func probeBootstrap(ctx context.Context, probe func(context.Context) error, failing bool, report func(error)) error {
	quick, cancel := clock.WithTimeout(ctx, quickProbe)
	defer cancel()
	err := probe(quick)
	if errors.Is(err, source.ErrTimeout) && !failing {
		report(nil)
		patient, cancel := clock.WithTimeout(ctx, patientProbe)
		defer cancel()
		err = probe(patient)
	}
	report(err)
	return err
}

func (syncer *Syncer) probe(ctx context.Context) error {
	if client, ok := syncer.link.Client.(interface{ ProbeBootstrap(context.Context) error }); ok {
		return client.ProbeBootstrap(ctx)
	}
	return nil
}

// bootstrapNotes reports after a failed probe that the mirror depends on open connections, or on brokers that it has learned.
func (syncer *Syncer) bootstrapNotes(err error) []verdict.Note {
	if err == nil {
		return nil
	}
	if source.IsRejection(err) {
		return []verdict.Note{{Area: verdict.Permissions, Level: verdict.Fail,
			Fix: "tidemark mirror alter " + syncer.link.Name + " --source-config FILE",
			Detail: "new connections to the source are rejected, so mirroring stops when the open ones end: " +
				phrase.Brief(err.Error())}}
	}
	return []verdict.Note{{Area: verdict.Listeners, Level: verdict.Warn, Fix: "tidemark mirror alter " + syncer.link.Name + " --source HOST:PORT",
		Detail: "no configured address of the source responds, so the mirror relies on brokers that it has learned: " + phrase.Brief(err.Error())}}
}
