package aclfence

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// dial connects to a mirror's source with the given properties, or else the mirror's.
func dial(env *host.Env, rec *meta.MirrorRecord, props map[string]string) (source.Writer, error) {
	if err := env.CheckProperties(props); err != nil {
		return source.Writer{}, err
	}
	if len(props) == 0 {
		props = rec.ClientConfig
	}
	return env.DialWriter(rec.Bootstrap, props, rec.SourceClusterID)
}

// Plan checks that topics can be fenced, and changes nothing.
func Plan(ctx context.Context, env *host.Env, rec *meta.MirrorRecord, props map[string]string, topics []string) (*meta.SourceFence, error) {
	image, me := env.Node.Image(), env.Node.Me()
	if rec.SourceFence != nil {
		return nil, fmt.Errorf("an earlier fence is still in place; remove it with `tidemark mirror unfence %s`", rec.Name)
	}
	admin, err := dial(env, rec, props)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	access, err := admin.ClusterAccess(ctx)
	if err != nil {
		return nil, err
	}
	if !access.Allows(int8(acl.Alter)) {
		return nil, fmt.Errorf("%s lacks Alter on the cluster; pass another user's properties with --admin-config", admin.Config().Principal())
	}
	existing, err := admin.TopicACLs(ctx, types.NoBroker)
	if err != nil {
		return nil, err
	}
	f := &meta.SourceFence{ID: env.IDs.Fresh(), Broker: me.ID, BrokerEpoch: me.Epoch, Restore: host.RestoreOf(image), ClientConfig: props}
	f.Denied, f.Open = plan(existing, topics)
	return f, nil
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
	return applyAs(ctx, env, rec, f.ClientConfig, f)
}

func applyAs(ctx context.Context, env *host.Env, rec *meta.MirrorRecord, props map[string]string, f *meta.SourceFence) error {
	admin, err := dial(env, rec, props)
	if err != nil {
		return err
	}
	defer admin.Close()
	reader, err := dial(env, rec, nil)
	if err != nil {
		return err
	}
	defer reader.Close()
	// The fence may stand for long. Lifting it must not delete a grant that the user has added since.
	return ApplyNoting(ctx, admin, reader, f, func() error {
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
		return errors.New("the ACL fence has been lifted")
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

// awaitOwnWrites precedes a cancellation. The controller then lifts the fence too, and knows nothing of a denial that
// is still on its way from this node.
func awaitOwnWrites(ctx context.Context, env *host.Env, mirror string) error {
	e, exists := env.Node.Image().Mirror(mirror)
	if !exists {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, propagationTimeout)
	defer cancel()
	return env.KafkaWrites.AwaitOrphans(ctx, e.Record.SourceClusterID)
}

func lift(ctx context.Context, env *host.Env, rec *meta.MirrorRecord, props map[string]string) error {
	admin, err := dial(env, rec, props)
	if err != nil {
		return err
	}
	defer admin.Close()
	if err := Remove(ctx, admin, rec.SourceFence); err != nil {
		return err
	}
	return env.Update(ctx, rec.Name, func(now *meta.MirrorRecord) error {
		if now.SourceFence != nil && now.SourceFence.ID == rec.SourceFence.ID {
			now.SourceFence = nil
		}
		return nil
	})
}

// Unfence removes a mirror's fence at an operator's request.
func Unfence(ctx context.Context, env *host.Env, rec *meta.MirrorRecord, r status.UnfenceRequest) ([]string, error) {
	f := rec.SourceFence
	switch {
	case f == nil:
		return nil, fmt.Errorf("mirror %s has no ACL fence at its source: %w", rec.Name, status.ErrState)
	case rec.Return.Active() || !f.Kept && !f.Canceled:
		return nil, fmt.Errorf("mirror %s: a switchover or return in progress relies on the fence: %w", rec.Name, status.ErrState)
	case r.DryRun:
		return []string{"The source would accept writes again to " + phrase.Names(f.Denied) + "."}, nil
	}
	if err := lift(ctx, env, rec, r.AdminConfig); err != nil {
		return nil, fmt.Errorf("mirror %s: cannot remove the ACL fence: %w; --admin-config must name a user with Alter on the cluster", rec.Name, err)
	}
	return []string{"The source accepts writes again to " + phrase.Names(f.Denied) + "."}, nil
}
