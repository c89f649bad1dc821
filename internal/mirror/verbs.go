package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/exposure"
	"tidemark/internal/mirror/follow/refetch"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// Create writes a new mirror; it doesn't start it. What the spec says is checked
// as far as that is possible without the source.
func (m *Mirrors) Create(ctx context.Context, spec mirrorconfig.Spec) error {
	rec, err := spec.Record(m.env.Config.Mirror)
	if err != nil {
		return err
	}
	if err := exposure.CheckChange(ctx, m.env, m.peers, nil, &rec); err != nil {
		return err
	}
	rec.CreatedAt = m.env.Node.Now()
	if m.setAside.IsOn() {
		rec.DefaultKeptMs = mirrorconfig.DefaultKeptMs
	}
	if err := mirrorconfig.PlanStart(&rec, m.env.Config.Mirror); err != nil {
		return fmt.Errorf("mirror %s: %w", spec.Name, err)
	}
	err = m.env.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		plan, err := control.CreateMirror(image, rec, m.env.Node.Me())
		if err != nil {
			return nil, err
		}
		plans, err := control.Disown(image, rec.Name, m.env.Node.Me(), m.env.Node.Limits())
		return append(plans, plan), err
	})
	switch {
	case errors.Is(err, control.ErrMirrorExists):
		return fmt.Errorf("%w: %s; choose another name, or delete it first", status.ErrExists, spec.Name)
	case errors.Is(err, control.ErrInvalidRequest):
		return fmt.Errorf("%w: %w", mirrorconfig.ErrSpec, err)
	}
	return err
}

// Start begins the mirroring. On a mirror that runs it changes nothing.
func (m *Mirrors) Start(ctx context.Context, name string) error {
	return m.env.Update(ctx, name, m.toStart)
}

// Reconnect gives an existing mirror the source addresses and client properties
// of spec, as after a change of its password, and tells what was done in words;
// nothing where they are as they were. What it mirrors stays: the names of
// selections that spec wants otherwise are in the words too.
func (m *Mirrors) Reconnect(ctx context.Context, s mirrorconfig.Spec) (words []string, err error) {
	want, err := s.Record(m.env.Config.Mirror)
	if err != nil {
		return nil, err
	}
	if e, ok := m.env.Node.Image().Mirror(s.Name); ok {
		if err := exposure.CheckChange(ctx, m.env, m.peers, e.Record, &want); err != nil {
			return nil, err
		}
	}
	err = m.env.Update(ctx, s.Name, func(rec *meta.MirrorRecord) error {
		words = nil
		for _, sel := range []struct{ name, old, now string }{
			{"topics", rec.Topics, want.Topics}, {"exclude", rec.Exclude, want.Exclude}, {"groups", rec.Groups, want.Groups},
		} {
			if sel.old != sel.now {
				words = append(words, fmt.Sprintf("%s stays %q as at the mirror's creation, not %q", sel.name, sel.old, sel.now))
			}
		}
		was := cmp.Or(rec.Settings[config.StartPositionKey], "earliest")
		if now := want.Settings[config.StartPositionKey]; now != "" && now != was {
			words = append(words, fmt.Sprintf("start position %q is ignored: it applies only when a mirror is created", now))
		}
		if slices.Equal(rec.Bootstrap, want.Bootstrap) && maps.Equal(rec.ClientConfig, want.ClientConfig) {
			return errUnchanged
		}
		words = append(words, "the source's addresses or client properties were updated")
		rec.Bootstrap, rec.ClientConfig = want.Bootstrap, want.ClientConfig
		return nil
	})
	if errors.Is(err, errUnchanged) {
		return words, nil
	}
	return words, err
}

// errUnchanged avoids a write, so that an ordinary restart does not depend on one.
var errUnchanged = errors.New("the mirror's record is unchanged")

// Delete forgets a mirror that was never started or has been failed over.
//
// A running mirror without partitions is paused first. Another node may have created a topic
// for it that this node's image does not show yet; after the pause the image shows it, and
// no further one can be created.
func (m *Mirrors) Delete(ctx context.Context, name string) error {
	paused := false
	err := m.env.Update(ctx, name, func(rec *meta.MirrorRecord) error {
		_, err := control.DeleteMirror(m.env.Node.Image(), name, m.env.Node.Me())
		if err == nil && rec.Want == meta.WantRunning {
			rec.Want, paused = meta.WantPaused, true
		}
		return err
	})
	if err != nil {
		return deleteFault(name, err)
	}
	err = m.env.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		plan, err := control.DeleteMirror(image, name, m.env.Node.Me())
		return []meta.Plan{plan}, err
	})
	if paused && errors.Is(err, control.ErrMirrorInUse) {
		if failed := m.env.Update(ctx, name, toResume); failed != nil {
			err = fmt.Errorf("%w (it was paused and could not be resumed: %w)", err, failed)
		}
	}
	return deleteFault(name, err)
}

// deleteFault says what is in the way of forgetting a mirror.
func deleteFault(name string, err error) error {
	switch {
	case errors.Is(err, control.ErrUnknownMirror):
		return fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	case errors.Is(err, control.ErrMirrorInUse):
		return fmt.Errorf("mirror %s: %w: %w; fail it over first (a partition becomes writable only that way), or delete its topics", name, status.ErrState, err)
	}
	return err
}

// spec is what an operator may see of a mirror's settings.
func spec(rec *meta.MirrorRecord) mirrorconfig.Spec {
	return mirrorconfig.Spec{
		Name: rec.Name, Bootstrap: rec.Bootstrap, ClientConfig: source.Redact(rec.ClientConfig), Topics: rec.Topics,
		Exclude: rec.Exclude, Groups: rec.Groups, Settings: rec.Settings,
	}
}

// Refetch restores the records that the source has below the log start of this node's replicas.
func (m *Mirrors) Refetch(ctx context.Context, name string, req refetch.Request) ([]refetch.Result, error) {
	image, r := m.env.Node.Image(), m.run(name)
	if _, ok := image.Mirror(name); !ok {
		return nil, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	if r == nil || !r.link.IsRunning() || r.link.Client == nil {
		return nil, fmt.Errorf("mirror %s is not running: %w; only a running mirror can refetch", name, status.ErrState)
	}
	if i := slices.IndexFunc(req.Topics, func(t string) bool { return !host.IsMirrored(image, name, t) }); i >= 0 {
		return nil, fmt.Errorf("mirror %s does not mirror a topic %s: %w", name, req.Topics[i], mirrorconfig.ErrSpec)
	}
	return r.copiers.Refetch(ctx, req)
}
