package sharedsteps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// guardInterval is the least time between two readings of the settings. Kafka applies retention every five minutes by default.
const guardInterval = 2 * time.Second

var errPostponed = errors.New("the postponed settings are due")

// guardMemory is what the guard keeps from one driver to the next.
type guardMemory struct {
	// unwritten is set from the end of a postponement until Kafka has the postponed settings.
	unwritten atomic.Bool

	mu       sync.Mutex
	reverted []string // the keys that somebody else has changed; guarded by mu
}

func (m *guardMemory) revertedKeys() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return strings.Join(m.reverted, ", ")
}

// noteReverted adds one remark for each key, however often it is changed.
func (d *Steps) noteReverted(key string, on []string) {
	d.memory.mu.Lock()
	defer d.memory.mu.Unlock()
	if !slices.Contains(d.memory.reverted, key) {
		d.memory.reverted = append(d.memory.reverted, key)
		d.Progress.Remarks.Add(fmt.Sprintf("Somebody else changed %s of %s at Kafka during the copy. If that is a topic operator, "+
			"pause it: it will change the setting again, and Kafka may then delete records.", key, phrase.Names(on)))
	}
}

// Guard keeps the copy's settings in force during a step, because a topic operator may revert them.
func (d *Steps) Guard(ctx context.Context, run running.Step) error {
	if _, err := d.enforceSettings(ctx); halts.IsPermanent(err) {
		return err
	}
	if err := d.CheckFinalSettings(ctx); err != nil {
		return err
	}
	stepping, stop := context.WithCancel(ctx)
	defer stop()
	interrupted := make(chan error, 1)
	go func() {
		defer stop()
		interrupted <- d.watchSettings(stepping)
	}()
	err := run(stepping)
	stop()
	if cause := <-interrupted; cause != nil && err != nil {
		err = cause
	}
	if errors.Is(err, errPostponed) || halts.Code(err) == meta.HaltRefused && d.HasPostponed() {
		return d.endPostponement(ctx)
	}
	if !halts.IsPermanent(err) {
		return err
	}
	if changed, failed := d.enforceSettings(ctx); changed && failed == nil && halts.Code(err) == meta.HaltRefused {
		return errors.New(err.Error()) // without its code, it is retried
	}
	if keys := d.memory.revertedKeys(); keys != "" {
		return fmt.Errorf("%w. Somebody else has changed %s at Kafka; pause the topic operator, if there is one", err, keys)
	}
	return err
}

// watchSettings returns when the step has ended, or with the reason to interrupt it.
func (d *Steps) watchSettings(ctx context.Context) error {
	for pause := guardInterval; host.Sleep(ctx, pause); {
		if d.HasPostponed() && d.untilPostponed() <= 0 {
			return errPostponed
		}
		began := clock.Now(ctx)
		if _, err := d.enforceSettings(ctx); halts.IsPermanent(err) {
			return err
		}
		pause = min(max(guardInterval, 4*clock.Since(ctx, began)), time.Minute)
	}
	return nil
}

// ProtectHalted writes the postponed settings of a halted return in time. It could not resume once its records have expired.
func (d *Steps) ProtectHalted(ctx context.Context) error {
	if !d.Ret.Prepared || !d.Ret.Phase.IsBeforeCutover() {
		return nil
	}
	if d.HasPostponed() {
		host.Sleep(ctx, d.untilPostponed())
		return d.endPostponement(ctx) // it does nothing once the driver is replaced
	}
	if !d.memory.unwritten.Load() {
		return nil
	}
	return d.WithKafka(ctx, func(ctx context.Context) error {
		if _, err := d.enforceSettings(ctx); !halts.IsPermanent(err) { // resuming reports a rejection
			return err
		}
		return nil
	})
}

// untilPostponed returns the time until the postponed settings are due.
func (d *Steps) untilPostponed() time.Duration {
	return mirrorconfig.Duration(max(0, d.Ret.StartedAt+writeback.PostponeMs-d.Env.Node.Now()))
}

func (d *Steps) HasPostponed() bool {
	return slices.ContainsFunc(d.Ret.Topics, func(t meta.ReturnTopic) bool { return t.UnderRetention })
}

// endPostponement records that all settings apply, so that an abort knows of them. The next driver writes them.
func (d *Steps) endPostponement(ctx context.Context) error {
	return d.Update(ctx, func(r *meta.Return) {
		d.memory.unwritten.Store(true)
		for i := range r.Topics {
			r.Topics[i].UnderRetention = false
		}
	})
}

// guardedValues returns the values that the copy relies on, apart from those that its steps change.
func (d *Steps) guardedValues() source.ConfigValues {
	all := source.ConfigValues{source.AllBrokers: writeback.Values(d.Ret.Settings, writeback.During)}
	for _, t := range d.Ret.Topics {
		values := writeback.Values(writeback.Applied(t), writeback.During)
		maps.DeleteFunc(values, func(_ string, value *string) bool { return value == nil })
		if d.Ret.Fillers == writeback.FillersWritten {
			delete(values, writeback.CompactionLag)
			delete(values, writeback.MaxCompactionLag)
		}
		if d.Ret.IsUndoing() && IsExposed(t.Settings) {
			delete(values, writeback.CleanupPolicy)
		}
		all[t.Name] = values
	}
	return all
}

// enforceSettings reads the copy's settings back, and writes those of a changed topic again.
func (d *Steps) enforceSettings(ctx context.Context) (differed bool, err error) {
	values := d.guardedValues()
	changed, err := kafkaadmin.Changed(ctx, d.Kafka, values)
	if err != nil || len(changed) == 0 {
		return false, err
	}
	view, err := kafkastate.ReadView(ctx, d.Kafka, tasks.TopicsOf(d.Parts))
	if err != nil {
		return false, err
	}
	again, byKey := source.ConfigValues{}, map[string][]string{}
	for name, keys := range changed {
		if at := view.Topics[name]; name != source.AllBrokers && (at == nil || at.ID != d.Ret.Topic(name).KafkaID) {
			continue // it is somebody else's topic now
		}
		if at := view.Topics[name]; at != nil && isTakenBack(d.Ret.Topic(name), at) {
			continue // the guest's way halts for that
		}
		again[name] = values[name]
		for _, key := range keys {
			byKey[key] = append(byKey[key], cmp.Or(name, "the brokers"))
		}
	}
	if len(again) == 0 {
		return false, nil
	}
	keys := slices.Sorted(maps.Keys(byKey))
	if !d.memory.unwritten.Load() {
		d.Env.Logger.Warn("somebody else has changed settings at Kafka; setting them again", "mirror", d.Mirror.Name, "keys", keys)
		for _, key := range keys {
			d.noteReverted(key, byKey[key])
		}
	}
	err = d.Configure(ctx, view, again)
	if kafkaadmin.IsRefusal(err) {
		return true, halts.Errorf(meta.HaltSettings, "the copy needs another %s than Kafka has, and cannot set it: %w",
			strings.Join(keys, ", "), err)
	}
	if err == nil {
		d.memory.unwritten.Store(false)
		host.Sleep(ctx, running.ApplyPause)
	}
	return true, err
}

// isTakenBack reports whether one of Kafka's own brokers leads a partition that a guest has truncated.
func isTakenBack(t *meta.ReturnTopic, at *source.Topic) bool {
	for n, p := range at.Partitions[:min(len(at.Partitions), len(t.Partitions))] {
		if t.Partitions[n].ProvedIn > 0 && p.Leader != types.NoBroker {
			return true
		}
	}
	return false
}

// IsExposed reports whether retention applies to a topic only because of its temporary cleanup.policy.
func IsExposed(settings []meta.ReturnSetting) bool {
	temporary := map[string]bool{}
	for _, s := range settings {
		temporary[s.Key] = s.During != s.After
		if s.Key == writeback.CleanupPolicy && strings.Contains(s.After, "delete") {
			return false
		}
	}
	suspendsRetention := temporary[writeback.RetentionMs] || temporary[writeback.RetentionBytes]
	return temporary[writeback.CleanupPolicy] && !suspendsRetention
}
