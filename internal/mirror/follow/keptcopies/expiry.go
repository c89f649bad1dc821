package keptcopies

import (
	"context"
	"errors"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/setaside"
	"tidemark/internal/storage/vault"
)

const (
	// The expiry checks once in each retention period, within these bounds.
	minCheckMs, maxCheckMs = 100, 10_000
	// maxReadableMs is how long a deleted topic stays a topic here, unless that is over a tenth of its retention.
	maxReadableMs types.Millis = 5 * 60_000
	// maxSweepMs is the longest time between two searches for what has been set aside for too long.
	maxSweepMs     types.Millis = 3600_000
	confirmTimeout              = 5 * time.Second
)

// Vault has the records that a mirror has set aside at a gap.
type Vault interface {
	List() ([]vault.Entry, error)
	Purge(id string) error
}

// Expiry sets one mirror's copies of deleted and recreated topics aside, and deletes them when they reach an age.
type Expiry struct {
	Name   string
	Node   Node
	Mirror Mirror
	// Copies, Brokers and Vault are nil if nothing can be set aside.
	Copies  *Service
	Brokers Brokers
	Vault   Vault
	// Retention returns the mirror.kept.retention.ms that is in force.
	Retention func() types.Millis
	Settings  func() *config.Mirror
	// ListTopics asks the source, so nothing expires while that is away.
	ListTopics func(context.Context) (*source.Metadata, error)
	// Lapsed, unless nil, reports that the node's lease may be over. It may then have missed a failover.
	Lapsed func() bool
	// Removed is called after topics may have been deleted here.
	Removed func()
	// Report receives the result of each check.
	Report func(error)

	// recreated has the topics that the last check found recreated, and when that was first seen.
	recreated map[types.TopicID]types.Millis
	sweptAt   types.Millis
}

// Run checks until ctx ends or there is nothing that it could do.
func (e *Expiry) Run(ctx context.Context) {
	for retention := e.Retention(); retention >= 0 || e.Copies != nil; retention = e.Retention() {
		e.Report(errors.Join(e.dropExpired(ctx), e.setAsideDue(ctx), e.sweep(ctx)))
		pause := types.Millis(maxCheckMs)
		if retention >= 0 {
			pause = min(pause, retention)
		}
		if e.Copies != nil {
			pause = min(pause, e.Settings().MetadataRefreshMs)
		}
		if clock.Sleep(ctx, time.Duration(max(pause, minCheckMs))*time.Millisecond) != nil {
			return
		}
	}
}

func (e *Expiry) isController(image *meta.Image) bool {
	c, elected := image.Controller()
	return elected && c.Record.Broker == e.Node.Me().ID
}

func (e *Expiry) job(listing *source.Metadata) Job {
	return Job{Name: e.Name, Node: e.Node, Mirror: e.Mirror, Copies: e.Copies, Source: listing}
}

func (e *Expiry) dropExpired(ctx context.Context) error {
	image := e.Node.Image()
	if !e.isController(image) || !e.mayExpire(image) {
		return nil
	}
	var expired []setaside.Key
	for t := range image.TopicsByName() {
		if e.isExpired(image, t) {
			expired = append(expired, setaside.Key{ID: t.ID})
		}
	}
	if len(expired) == 0 {
		return nil
	}
	listing, err := e.ListTopics(ctx)
	if err != nil {
		return err
	}
	job := e.job(listing)
	job.allows = e.isExpired
	listed := job.listed()
	expired = slices.DeleteFunc(expired, func(key setaside.Key) bool {
		t, _ := image.Topic(key.ID)
		return listed[t.Record.Name] != nil
	})
	if e.Brokers != nil && len(expired) > 0 {
		expired, err = job.confirmed(ctx, e.Brokers, image, expired)
		if err != nil {
			return err
		}
	}
	for _, key := range expired {
		t, _ := image.Topic(key.ID)
		if err := job.drop(ctx, t.ID, nil); err != nil {
			return err
		}
		job.announce(t.Record.Name, "it was older than mirror.kept.retention.ms")
	}
	return nil
}

// mayExpire is false while an operator may need the copies: after the source has lost its state or its topics'
// settings, which can cause a gap, during a restore at the source, just after a return, and unless the mirror is running.
func (e *Expiry) mayExpire(image *meta.Image) bool {
	mirror, exists := image.Mirror(e.Name)
	if e.Retention() < 0 || !exists || mirror.Record.Want != meta.WantRunning {
		return false
	}
	if e.Lapsed != nil && e.Lapsed() || slices.Contains(mirror.Record.HeldRemovals, host.SyncConfigs) {
		return false
	}
	if ended := mirror.Record.HoldEndedAt; ended > 0 && e.Node.Now()-ended < e.Retention() {
		return false
	}
	if ret := mirror.Record.Return; ret != nil && e.Node.Now()-ret.OpenedAt < min(stayBefore(ret), e.Retention()) {
		return false
	}
	return !mirror.Record.SourceRestore.Active() && mirror.Record.SourceLoss == nil && e.Mirror.SourceLoss() == nil
}

// stayBefore returns how long this cluster had been the primary at a return's cutover. Nothing could be restored at the
// source during that time, so the operator gets it back.
func stayBefore(ret *meta.Return) (stay types.Millis) {
	for _, t := range ret.Topics {
		if t.PromotedAt > 0 {
			stay = max(stay, ret.OpenedAt-t.PromotedAt)
		}
	}
	return stay
}

func (e *Expiry) isExpired(image *meta.Image, t *meta.Topic) bool {
	since := keptSince(image, e.Name, t)
	return since > 0 && e.Node.Now()-since >= e.Retention() && e.mayExpire(image)
}

// setAsideDue sets the due copies aside, once the source's brokers have confirmed that their topics are gone.
func (e *Expiry) setAsideDue(ctx context.Context) error {
	image := e.Node.Image()
	mirror, exists := image.Mirror(e.Name)
	if !e.Copies.IsOn() || e.Brokers == nil || !e.isController(image) || !exists ||
		mirror.Record.Want != meta.WantRunning {
		e.recreated = nil
		return nil
	}
	keys := e.due(image, mirror.Record)
	if len(keys) == 0 {
		return nil
	}
	listing, err := e.ListTopics(ctx)
	if err != nil {
		return err
	}
	job := e.job(listing)
	listed := job.listed()
	keys = slices.DeleteFunc(keys, func(key setaside.Key) bool {
		t, _ := image.Topic(key.ID)
		at := listed[t.Record.Name]
		return !job.mayRemove(mirror.Record, t) || !job.isOrphan(image, t, at) || at != nil && at.ID.IsZero()
	})
	if len(keys) == 0 {
		return nil
	}
	if keys, err = job.confirmed(ctx, e.Brokers, image, keys); err != nil || len(keys) == 0 {
		return err
	}
	defer e.Removed()
	return job.setAside(ctx, image, keys)
}

// due returns the copies that have been readable for long enough, and those that the last check had found recreated.
// That pause lets a removal of many topics be seen as a whole.
func (e *Expiry) due(image *meta.Image, rec *meta.MirrorRecord) (keys []setaside.Key) {
	now, readable := e.Node.Now(), maxReadableMs
	if retention := e.Retention(); retention >= 0 {
		readable = min(readable, retention/10)
	}
	recreated := map[types.TopicID]types.Millis{}
	for t := range image.TopicsByName() {
		first, _ := image.Partition(t.ID, 0)
		if !sourceloss.IsOrphan(first) || first.Mirror.Name != e.Name || !e.job(nil).mayRemove(rec, t) {
			continue
		}
		if since := keptSince(image, e.Name, t); since > 0 && now-since >= readable {
			keys = append(keys, setaside.Key{ID: t.ID, DeletedAt: since})
		}
		if !sourceloss.IsReplaced(first) {
			continue
		}
		recreated[t.ID] = now
		if since, seen := e.recreated[t.ID]; seen {
			recreated[t.ID] = since
			keys = append(keys, setaside.Key{ID: t.ID, DeletedAt: since})
		}
	}
	e.recreated = recreated
	return keys
}

// sweep deletes what this node has set aside for too long, or has missed a purge of.
func (e *Expiry) sweep(ctx context.Context) (faults error) {
	image, now, retention := e.Node.Image(), e.Node.Now(), e.Retention()
	mirror, exists := image.Mirror(e.Name)
	every := maxSweepMs
	if retention >= 0 {
		every = min(every, retention/20)
	}
	if !e.Copies.IsOn() || !exists || now >= e.sweptAt && now-e.sweptAt < every {
		return nil
	}
	e.sweptAt = now
	for topic, purge := range mirror.Record.Purges {
		faults = errors.Join(faults, e.Copies.RemoveHere(e.Name, Purged(topic, purge.At)))
	}
	if !e.mayExpire(image) {
		return faults
	}
	expired := setaside.Filter{Before: max(e.Copies.history.OlderThan(retention), 1)}
	gaps, err := e.expiredGaps(mirror.Record, expired.Before)
	if len(gaps) == 0 && !e.Copies.store.Has(e.Name, expired) {
		return errors.Join(faults, err)
	}
	_, err = e.ListTopics(ctx) // nothing expires while the source is out of reach
	if err != nil || !e.mayExpire(e.Node.Image()) {
		return errors.Join(faults, err)
	}
	for _, id := range gaps {
		faults = errors.Join(faults, e.Vault.Purge(id))
	}
	return errors.Join(faults, e.Copies.RemoveHere(e.Name, expired))
}

// Purged selects the copies that a purge of a topic's history erases.
func Purged(topic string, at types.Millis) setaside.Filter {
	return setaside.Filter{Topics: []string{topic}, Before: at + 1}
}

// expiredGaps returns the vault entries of gaps before a time. A mirror keeps them if it is meant to keep records for
// longer than its source.
func (e *Expiry) expiredGaps(rec *meta.MirrorRecord, before types.Millis) (ids []string, err error) {
	s := e.Settings()
	hasOwnRetention := s.RetentionMs != config.SourceRetention || s.RetentionBytes != config.SourceRetention
	if e.Vault == nil || hasOwnRetention {
		return nil, nil
	}
	entries, err := e.Vault.List()
	for _, entry := range entries {
		isOwn := entry.GapOf == e.Name && entry.At >= rec.CreatedAt
		if isOwn && entry.At < before && entry.Damaged == "" && entry.CanExpire() {
			ids = append(ids, entry.ID)
		}
	}
	return ids, err
}
