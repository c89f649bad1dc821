package sourcefence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/role/sizefence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// Impose fences promoted topics at an operator's request. It uses ACLs only if Kafka does not allow the size
// limit. Repeating it completes a fence.
func Impose(ctx context.Context, env *host.Env, rec *meta.MirrorRecord, topics []string, r status.FenceRequest) ([]string, error) {
	if err := cmp.Or(host.NotReturning(rec), host.NotRestoring(rec)); err != nil {
		return nil, err
	}
	if len(topics) == 0 {
		return nil, fmt.Errorf("mirror %s has no topic that has failed over: %w; a fence applies after a failover",
			rec.Name, status.ErrState)
	}
	f, kind, err := planKept(ctx, env, rec, r.AdminConfig, topics)
	if err != nil {
		return nil, fmt.Errorf("mirror %s: cannot fence the source: %w: %w", rec.Name, err, status.ErrState)
	}
	if r.DryRun {
		return describe(rec, f, topics, kind), nil
	}
	err = env.Update(ctx, rec.Name, func(now *meta.MirrorRecord) error {
		if now.StartID != rec.StartID || now.Return.Active() || (now.SourceFence == nil) != (rec.SourceFence == nil) || now.SourceFence != nil && now.SourceFence.ID != f.ID {
			return fmt.Errorf("mirror %s has changed meanwhile: %w; repeat the command", rec.Name, status.ErrState)
		}
		whole := *f
		if old := now.SourceFence; old != nil {
			whole.Open = union(old.Open, f.Open)
		}
		now.SourceFence = &whole
		return nil
	})
	if err != nil {
		return nil, err
	}
	added := *f
	if kind == ACLs {
		added.Limited = nil
	} else {
		added.Denied, added.Open = nil, nil
	}
	if err := applyAs(ctx, env, rec, r.AdminConfig, &added); err != nil {
		return nil, fmt.Errorf("mirror %s: the fence may be incomplete: %w; repeat the command, or run `tidemark mirror unfence %s`", rec.Name, err, rec.Name)
	}
	if now, ok := env.Node.Image().Mirror(rec.Name); !ok || now.Record.SourceFence == nil || now.Record.SourceFence.ID != f.ID {
		return nil, fmt.Errorf("mirror %s: its fence was removed while it was being set, so a part may remain: %w; "+
			"check the topics' settings and ACLs", rec.Name, status.ErrState)
	}
	if kind == SizeLimit {
		return []string{"The source rejects every write to " + phrase.Names(f.LimitedNames()) + "."}, sizefence.AwaitEffect(ctx)
	}
	exempt := "super users"
	if rec.ClientConfig["sasl.mechanism"] == "AWS_MSK_IAM" {
		exempt += " and of all IAM users, whom you must stop with an IAM policy"
	}
	return []string{"The source rejects writes to " + phrase.Names(topics) + ", except those of " + exempt + "."}, nil
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// planKept plans a permanent fence with the denials of the one in place. It grants access only
// to topics that have no ACL now.
func planKept(
	ctx context.Context, env *host.Env, rec *meta.MirrorRecord, props map[string]string, topics []string,
) (*meta.SourceFence, Kind, error) {
	old, kind := rec.SourceFence, SizeLimit
	if old != nil && !old.Kept {
		return nil, kind, errors.New("a switchover's fence is being set or removed")
	}
	f, err := plan(ctx, env, rec, props, topics, kind)
	if err != nil && !source.IsRetriable(err) {
		noLimit := err
		kind = ACLs
		f, err = plan(ctx, env, rec, props, topics, kind)
		if err != nil {
			err = fmt.Errorf("%w. ACLs are not possible either: %w", noLimit, err)
		}
	}
	if err != nil {
		return nil, kind, err
	}
	if f.Kept, f.ClientConfig = true, nil; old != nil {
		f.ID, f.Denied = old.ID, union(old.Denied, f.Denied)
	}
	return f, kind, nil
}

func describe(rec *meta.MirrorRecord, f *meta.SourceFence, topics []string, kind Kind) []string {
	if kind == SizeLimit {
		return []string{
			fmt.Sprintf("This sets %s on %s of cluster %s: %s.", sizefence.Settings, phrase.Count(len(f.Limited), "topic"),
				rec.SourceClusterID, phrase.Names(f.LimitedNames())),
			fmt.Sprintf("Every producer there then fails with MESSAGE_TOO_LARGE. A return or `tidemark mirror unfence %s` "+
				"restores the earlier values.", rec.Name),
		}
	}
	lines := []string{fmt.Sprintf("This sets DENY Write for User:* on %s of cluster %s: %s.", phrase.Count(len(topics), "topic"), rec.SourceClusterID, phrase.Names(topics))}
	if len(f.Open) > 0 {
		lines = append(lines, "If topics without ACLs are open to everyone there, these also get ALLOW All so that they stay readable: "+phrase.Names(f.Open)+".",
			"That cannot be detected if the mirror's user is a super user. The fence then stops their readers too.")
	}
	return append(lines, fmt.Sprintf("Producers there then fail with TOPIC_AUTHORIZATION_FAILED, except super users. A return or `tidemark mirror unfence %s` removes the fence.", rec.Name))
}
