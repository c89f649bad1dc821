// Package sourcefence sets, keeps and removes the fence that stops the writers of an Apache Kafka source. A fence is in
// the mirror's record before Kafka gets it, so any node can remove it after a crash.
package sourcefence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/role/sizefence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// Dial connects to a mirror's source with the given properties, or else the mirror's.
func Dial(env *host.Env, rec *meta.MirrorRecord, props map[string]string) (source.Writer, error) {
	if err := env.CheckProperties(props); err != nil {
		return source.Writer{}, err
	}
	if len(props) == 0 {
		props = rec.ClientConfig
	}
	return env.DialWriter(rec.Bootstrap, props, rec.SourceClusterID)
}

// Kind is a way to stop writers.
type Kind int

// The kinds of fence.
const (
	// SizeLimit stops every client; see package sizefence.
	SizeLimit Kind = iota
	// ACLs need an authorizer, and do not stop super users.
	ACLs
)

// Plan checks that topics can be fenced, and changes nothing.
func Plan(
	ctx context.Context, env *host.Env, rec *meta.MirrorRecord, props map[string]string, topics []string, kind Kind,
) (*meta.SourceFence, error) {
	if rec.SourceFence != nil {
		return nil, fmt.Errorf("an earlier fence is still in place; remove it with `tidemark mirror unfence %s`", rec.Name)
	}
	f, err := plan(ctx, env, rec, props, topics, kind)
	if err != nil || kind != SizeLimit {
		return f, err
	}
	// A switchover relies on the fence at once. One that is kept after a failover has to do with the brokers that are left.
	admin, err := Dial(env, rec, props)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	return f, sizefence.CheckBrokers(ctx, admin, f.Limited)
}

// plan also works while a fence is in place, whose limited topics it then includes.
func plan(
	ctx context.Context, env *host.Env, rec *meta.MirrorRecord, props map[string]string, topics []string, kind Kind,
) (*meta.SourceFence, error) {
	image, me := env.Node.Image(), env.Node.Me()
	if kind == SizeLimit && image.FeatureLevel(meta.FeatureMetadata) < meta.LevelLatest {
		return nil, errors.New("this cluster cannot store the topics' earlier settings until you run `tidemark cluster upgrade`")
	}
	admin, err := Dial(env, rec, props)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	f := &meta.SourceFence{ID: env.IDs.Fresh(), Broker: me.ID, BrokerEpoch: me.Epoch, Restore: host.RestoreOf(image), ClientConfig: props}
	if rec.SourceFence != nil {
		f.Limited = rec.SourceFence.Limited
	}
	if kind == ACLs {
		f.Denied, f.Open, err = aclfence.Plan(ctx, admin, topics)
		return f, err
	}
	f.Limited, err = sizefence.Plan(ctx, admin, topics, f.Limited, rec.Return)
	switch {
	case source.CodeOf(err) == errcode.TopicAuthorizationFailed:
		return nil, fmt.Errorf("%s lacks AlterConfigs or DescribeConfigs on the topics; pass another user's properties with --admin-config",
			admin.Config().Principal())
	case err == nil && len(f.Limited) == 0:
		return nil, errors.New("the source has none of the topics")
	}
	return f, err
}

// Select returns the part of a fence that covers some topics, or nil if there is none.
func Select(f *meta.SourceFence, keep func(topic string) bool) *meta.SourceFence {
	if f == nil {
		return nil
	}
	part, drop := *f, func(topic string) bool { return !keep(topic) }
	part.Denied, part.Open = slices.DeleteFunc(slices.Clone(f.Denied), drop), slices.DeleteFunc(slices.Clone(f.Open), drop)
	part.Limited = slices.DeleteFunc(slices.Clone(f.Limited), func(t meta.LimitedTopic) bool { return drop(t.Name) })
	if len(part.Denied)+len(part.Limited) == 0 {
		return nil
	}
	return &part
}

// Set records a planned fence and then applies it. Keep or Cancel must follow, also after an error.
func Set(ctx context.Context, env *host.Env, rec *meta.MirrorRecord, f *meta.SourceFence) error {
	err := env.Update(ctx, rec.Name, func(rec *meta.MirrorRecord) error {
		if rec.SourceFence != nil {
			return errors.New("another switchover has fenced the source")
		}
		rec.SourceFence = f
		return nil
	})
	if err != nil {
		return err
	}
	if len(f.Limited) > 0 { // for an operator who loses this cluster before the switchover ends
		env.Logger.Info("fencing Kafka", "mirror", rec.Name, "undo", sizefence.EarlierValues(f.Limited))
	}
	return applyAs(ctx, env, rec, f.ClientConfig, f)
}

func applyAs(ctx context.Context, env *host.Env, rec *meta.MirrorRecord, props map[string]string, f *meta.SourceFence) error {
	admin, err := Dial(env, rec, props)
	if err != nil {
		return err
	}
	defer admin.Close()
	if err := sizefence.Apply(ctx, admin, f.Limited); err != nil {
		return err
	}
	reader, err := Dial(env, rec, nil)
	if err != nil {
		return err
	}
	defer reader.Close()
	// The fence may stand for long. Lifting it must not delete a grant that the user has added since.
	return aclfence.ApplyNoting(ctx, admin, reader, f, func() error {
		return env.Update(ctx, rec.Name, func(now *meta.MirrorRecord) error {
			if now.SourceFence != nil && now.SourceFence.ID == f.ID {
				next := *now.SourceFence
				next.Open = slices.DeleteFunc(slices.Clone(next.Open), func(topic string) bool { return slices.Contains(f.Open, topic) })
				now.SourceFence = &next
			}
			return nil
		})
	})
}

// Keep makes a fence permanent, in the record that decides the promotion.
func Keep(rec *meta.MirrorRecord, id string) error {
	if f := rec.SourceFence; f == nil || f.ID != id || f.Canceled {
		return errors.New("the fence has been removed")
	}
	kept := *rec.SourceFence
	kept.Kept, kept.ClientConfig, rec.SourceFence = true, nil, &kept
	return nil
}

// IsAbandoned reports whether a fence belongs to a switchover that will not complete.
func IsAbandoned(image *meta.Image, f *meta.SourceFence) bool {
	if f == nil || f.Kept {
		return false
	}
	epoch, alive := image.BrokerEpoch(f.Broker)
	return f.Canceled || !alive || epoch != f.BrokerEpoch
}

// Cancel removes the fence of a failed switchover. It keeps the fence if the mirror has been
// failed over, or if restored metadata could hide that.
func Cancel(ctx context.Context, env *host.Env, name, id string) (kept bool, err error) {
	if err := awaitOwnWrites(ctx, env, name); err != nil {
		return false, err
	}
	var canceled *meta.MirrorRecord
	err = env.Update(ctx, name, func(rec *meta.MirrorRecord) error {
		f := rec.SourceFence
		if canceled, kept = nil, false; f == nil || f.ID != id {
			return nil
		}
		if kept = !f.Canceled && (f.Kept || rec.Want == meta.WantStopped || f.Restore != host.RestoreOf(env.Node.Image())); kept {
			return Keep(rec, id)
		}
		next := *f
		next.Canceled, rec.SourceFence, canceled = true, &next, rec
		return nil
	})
	if err != nil || canceled == nil {
		return kept, err
	}
	return false, lift(ctx, env, canceled, canceled.SourceFence.ClientConfig)
}

// Withdraw is Cancel for the node that has set a fence. The controller may have canceled and forgotten the fence while
// this node was stalled, and so before Kafka got it.
func Withdraw(ctx context.Context, env *host.Env, name string, f *meta.SourceFence) (kept bool, err error) {
	if err := awaitOwnWrites(ctx, env, name); err != nil {
		return false, err
	}
	var own *meta.MirrorRecord
	err = env.Update(ctx, name, func(rec *meta.MirrorRecord) error {
		own = nil
		isCanceled := rec.SourceFence != nil && rec.SourceFence.ID == f.ID && rec.SourceFence.Canceled
		if isForgotten := rec.SourceFence == nil && rec.Want != meta.WantStopped; isForgotten || isCanceled {
			canceled := *f
			canceled.Canceled = true
			rec.SourceFence, own = cmp.Or(rec.SourceFence, &canceled), rec
		}
		return nil
	})
	switch {
	case err != nil:
		return false, err
	case own != nil:
		return false, lift(ctx, env, own, f.ClientConfig)
	}
	return Cancel(ctx, env, name, f.ID)
}

// awaitOwnWrites precedes a cancellation. The controller then lifts the fence too, and knows nothing of a change that
// is still on its way from this node.
func awaitOwnWrites(ctx context.Context, env *host.Env, mirror string) error {
	e, exists := env.Node.Image().Mirror(mirror)
	if !exists {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, aclfence.PropagationTimeout)
	defer cancel()
	return env.KafkaWrites.AwaitOrphans(ctx, e.Record.SourceClusterID)
}

func lift(ctx context.Context, env *host.Env, rec *meta.MirrorRecord, props map[string]string) error {
	admin, err := Dial(env, rec, props)
	if err != nil {
		return err
	}
	defer admin.Close()
	if err := remove(ctx, admin, rec.SourceFence); err != nil {
		return err
	}
	return env.Update(ctx, rec.Name, func(now *meta.MirrorRecord) error {
		if now.SourceFence != nil && now.SourceFence.ID == rec.SourceFence.ID {
			now.SourceFence = nil
		}
		return nil
	})
}

// remove returns once Kafka accepts writes, so that clients can be sent there.
func remove(ctx context.Context, admin source.Writer, f *meta.SourceFence) error {
	if err := aclfence.Remove(ctx, admin, f); err != nil || len(f.Limited) == 0 {
		return err
	}
	if err := sizefence.Remove(ctx, admin, f.Limited, nil); err != nil {
		return err
	}
	return sizefence.AwaitEffect(ctx)
}

// RemoveAfterRollback removes the size limit from topics of which the source is the primary again. It has only the
// mirror's own user. A fence with ACLs is left to the operator.
func RemoveAfterRollback(ctx context.Context, env *host.Env, name string, topics []string) error {
	e, exists := env.Node.Image().Mirror(name)
	if !exists || e.Record.SourceFence == nil || aclfence.HasACLs(e.Record.SourceFence) {
		return nil
	}
	sorted := slices.Sorted(slices.Values(topics))
	isBack := func(topic string) bool {
		_, found := slices.BinarySearch(sorted, topic)
		return found
	}
	part := Select(e.Record.SourceFence, isBack)
	if part == nil || !part.Kept {
		return nil
	}
	admin, err := Dial(env, e.Record, nil)
	if err != nil {
		return err
	}
	defer admin.Close()
	if err := remove(ctx, admin, part); err != nil {
		return err
	}
	return env.Update(ctx, name, func(now *meta.MirrorRecord) error {
		if now.SourceFence != nil && now.SourceFence.ID == part.ID {
			now.SourceFence = Select(now.SourceFence, func(topic string) bool { return !isBack(topic) })
		}
		return nil
	})
}

// Unfence removes a mirror's fence at an operator's request.
func Unfence(ctx context.Context, env *host.Env, rec *meta.MirrorRecord, r status.UnfenceRequest) ([]string, error) {
	f := rec.SourceFence
	switch {
	case f == nil:
		return nil, fmt.Errorf("mirror %s has no fence at its source: %w", rec.Name, status.ErrState)
	case rec.Return.Active() || !f.Kept && !f.Canceled:
		return nil, fmt.Errorf("mirror %s: a switchover or return in progress relies on the fence: %w", rec.Name, status.ErrState)
	case r.DryRun:
		return []string{"The source would accept writes again to " + phrase.Names(f.Topics()) + "."}, nil
	}
	if err := lift(ctx, env, rec, r.AdminConfig); err != nil {
		return nil, fmt.Errorf("mirror %s: cannot remove the fence: %w; --admin-config must name a user with %s",
			rec.Name, err, permissionsFor(f))
	}
	return []string{"The source accepts writes again to " + phrase.Names(f.Topics()) + "."}, nil
}

// Left says what stays at Kafka if a mirror forgets its fence, or returns "". f may be nil.
func Left(f *meta.SourceFence) string {
	switch {
	case f == nil:
		return ""
	case len(f.Limited) == 0:
		return "The source keeps the fence's ACLs, which you can remove with kafka-acls.sh."
	}
	return "The source keeps rejecting writes to " + phrase.Names(f.LimitedNames()) + ". " + sizefence.EarlierValues(f.Limited)
}

func permissionsFor(f *meta.SourceFence) string {
	var needed []string
	if len(f.Limited) > 0 {
		needed = append(needed, "AlterConfigs on the topics")
	}
	if aclfence.HasACLs(f) {
		needed = append(needed, "Alter on the cluster")
	}
	return strings.Join(needed, " and ")
}
