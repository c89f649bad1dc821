package metasync

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/source"
)

// securityPatience is how often a sync that waits for its turn looks whether it has come.
const securityPatience = 250 * time.Millisecond

// lastingFailures is how many rounds in a row must fail, although the source responds, before the verdict stops waiting.
const lastingFailures = 3

// accessSync is the loop that copies the source's ACLs, users or quotas.
type accessSync struct {
	name, what string
	area       verdict.Area
	// interval is negative if the sync is disabled. It may be called from any goroutine.
	interval func(*config.Mirror) types.Millis
	round    func(context.Context, securitySource) (detail string, err error)

	due chan struct{}
	// readAt is when the last round began that copied all that can be copied.
	readAt atomic.Int64
}

// accessSyncs returns those that the mirror's client supports. The simulator's supports none.
func (syncer *Syncer) accessSyncs() []*accessSync {
	if _, ok := syncer.link.Client.(securitySource); !ok {
		return nil
	}
	list := []*accessSync{
		{name: host.SyncACLs, what: "the source's ACLs", area: verdict.ACLs, round: syncer.syncACLs,
			interval: func(s *config.Mirror) types.Millis { return s.ACLSyncMs }},
		{name: host.SyncScram, what: "the source's users", area: verdict.Users, round: syncer.syncScram,
			interval: func(s *config.Mirror) types.Millis { return s.ScramSyncMs }},
	}
	if client, ok := syncer.link.Client.(quotaSource); ok {
		list = append(list, syncer.quotaSync(client))
	}
	for _, s := range list {
		s.due = make(chan struct{}, 1)
	}
	return list
}

// runAccessSync runs a sync at its interval and on request, while the mirror runs and the source has been met.
func (syncer *Syncer) runAccessSync(s *accessSync) {
	link, fails := syncer.link, 0
	for wait := securityPatience; ; {
		if _, err := clock.Wait(link.Ctx, wait, s.due); err != nil {
			return
		}
		every := s.interval(link.Settings())
		_, met := link.Health.Last(host.SyncMetadata)
		if every < 0 || !link.IsRunning() || !met || syncer.failbackIn(link.Node.Image()).isUnbegun() {
			wait = securityPatience
			continue
		}
		began := link.Node.Now()
		detail, err := s.round(link.Ctx, link.Client.(securitySource))
		link.Health.Say(s.name, detail)
		switch {
		case errors.Is(err, errElsewhere):
			wait = securityPatience
			continue
		case err != nil:
			fails++
			link.NoteFault(s.name, err)
			wait = max(link.Backoff(fails), securityPatience)
			if errors.Is(err, source.ErrAuth) { // each denial is a line in the source's audit log
				wait = max(wait, mirrorconfig.Duration(every))
			}
		default:
			fails, wait = 0, mirrorconfig.Duration(every)
			link.Health.OK(s.name)
		}
		if err == nil || isLasting(err, fails) {
			s.readAt.Store(int64(began))
		}
	}
}

// failback says what a failback has left of this cluster's time as the primary. It is empty if there was none.
type failback struct {
	// own has the selected topics that are writable here, or can be again.
	own map[string]bool
	// mayGoBack is set if a partition can still be abandoned, and hasCopied if one no longer can.
	mayGoBack, hasCopied bool
	// followsReturn is set if the topics in own are those that a return has left here.
	followsReturn bool
	// leftWritable is set if it has taken all rights, but has been abandoned or rejected for some partitions.
	leftWritable bool
}

func (syncer *Syncer) failbackIn(image *meta.Image) (f failback) {
	e, exists := image.Mirror(syncer.link.Name)
	if !exists || !e.Record.FailedBack {
		return f
	}
	f.own, f.followsReturn = map[string]bool{}, e.Record.Return != nil
	filter := syncer.link.Filter()
	for t := range image.TopicsByName() {
		if !t.Record.IsProduction() || !filter.Topic(t.Record.Name) {
			continue
		}
		for p := range image.PartitionsOf(t.ID) {
			switch rec := p.Record; {
			case rec == nil:
			case rec.Writable:
				made := rec.LastPromotion()
				f.own[t.Record.Name] = true
				isUntaken := made == nil || made.StartID != e.Record.StartID
				f.leftWritable = f.leftWritable || e.Record.TookRights && !f.followsReturn && isUntaken
			case core.MayGoBack(rec):
				f.own[t.Record.Name], f.mayGoBack = true, true
			case rec.IsMirror() && rec.Mirror.Name == syncer.link.Name && rec.Mirror.Copied:
				f.hasCopied = true
			}
		}
	}
	return f
}

// isUnbegun reports whether nothing has been copied yet. This cluster can then be the primary again, with all its rights.
func (f failback) isUnbegun() bool { return len(f.own) > 0 && !f.hasCopied }

// keeps reports whether this cluster's applications may still need an ACL that the source lacks.
func (f failback) keeps(b acl.Binding) bool {
	if namesOneTopic(b) {
		return f.own[b.Name] && (f.mayGoBack || !f.followsReturn)
	}
	return f.mayGoBack || f.isUnbegun()
}

func namesOneTopic(b acl.Binding) bool {
	return b.Resource == acl.Topic && b.Pattern == acl.Literal && b.Name != acl.Wildcard
}

// isLasting reports whether more rounds would copy no more, so that the failure is a finding and no reason to wait.
func isLasting(err error, fails int) bool {
	if errors.Is(err, source.ErrUnreachable) || errors.Is(err, source.ErrTimeout) || errors.Is(err, source.ErrThrottled) {
		return false
	}
	return errors.Is(err, source.ErrAuth) || errors.Is(err, source.ErrTooOld) || fails >= lastingFailures
}

// Readings dates this node's copy of the source's ACLs, users and quotas.
func (syncer *Syncer) Readings() (list []verdict.Reading) {
	for _, s := range syncer.access {
		if s.interval(syncer.link.Settings()) >= 0 {
			list = append(list, verdict.Reading{Area: s.area, What: s.what, At: types.Millis(s.readAt.Load())})
		}
	}
	return list
}
