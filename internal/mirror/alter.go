package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/mirror/exposure"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// Alteration says what of a mirror is to be different; nil and empty fields stay as they are.
type Alteration struct {
	Bootstrap []string `json:"bootstrap,omitempty"`
	// ClientConfig replaces all properties of the source's client; nil keeps them.
	ClientConfig map[string]string `json:"clientConfig,omitempty"`
	Topics       *string           `json:"topics,omitempty"`
	Exclude      *string           `json:"exclude,omitempty"`
	Groups       *string           `json:"groups,omitempty"`
	// Settings are set, Unset are settings that go back to the node's.
	Settings map[string]string `json:"settings,omitempty"`
	Unset    []string          `json:"unset,omitempty"`
	// DryRun: only say what would change.
	DryRun bool `json:"dryRun,omitempty"`
}

// Altered says what an alteration changed, or would change. No secret is in it.
type Altered struct {
	DryRun   bool     `json:"dryRun"`
	Changes  []string `json:"changes"`
	Warnings []string `json:"warnings"`
}

// Alter changes what a mirror copies, where from, and how. What it has copied
// already stays: a topic that is left out from now on goes on until it is failed over or deleted.
func (m *Mirrors) Alter(ctx context.Context, name string, a Alteration) (Altered, error) {
	out := Altered{DryRun: a.DryRun}
	change := func(rec *meta.MirrorRecord) error {
		next, err := a.apply(m, rec)
		if err != nil {
			return err
		}
		out.Changes, out.Warnings = differences(rec, &next), m.leftOut(&next)
		if warning := mirrorconfig.StaleFlags(rec, &next); warning != "" {
			out.Warnings = append(out.Warnings, warning)
		}
		*rec = next
		return nil
	}
	if err := a.tryCredentials(ctx, m, name); err != nil {
		return out.orEmpty(), err
	}
	if a.DryRun {
		e, ok := m.env.Node.Image().Mirror(name)
		if !ok {
			return out, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
		}
		rec := *e.Record
		err := change(&rec)
		return out.orEmpty(), err
	}
	err := m.env.Update(ctx, name, change)
	if err == nil && len(out.Changes) > 0 {
		m.env.Logger.Info("mirror altered", "mirror", name, "changes", strings.Join(out.Changes, "; "))
	}
	return out.orEmpty(), err
}

// credentialsTimeout allows for TLS and SASL with a distant broker.
const credentialsTimeout = 10 * time.Second

// tryCredentials fails if the source rejects new client properties, or a node is too open for them.
// They can still be changed while the source is down.
func (a *Alteration) tryCredentials(ctx context.Context, m *Mirrors, name string) error {
	e, ok := m.env.Node.Image().Mirror(name)
	if !ok || a.ClientConfig == nil {
		return nil
	}
	next, err := a.apply(m, e.Record)
	if err != nil {
		return err
	}
	if err := exposure.CheckChange(ctx, m.env, m.peers, e.Record, &next); err != nil {
		return err
	}
	client, done, err := m.env.ClientOf(&next)
	if err != nil {
		return err
	}
	defer done()
	ctx, cancel := clock.WithTimeout(ctx, credentialsTimeout)
	defer cancel()
	if _, err := client.Metadata(ctx, []string{}); source.IsRejection(err) {
		return fmt.Errorf("mirror %s: %w: the new client properties do not work, so nothing was changed: %w", name,
			mirrorconfig.ErrSpec, err)
	}
	return nil
}

func (a Altered) orEmpty() Altered {
	if a.Changes == nil {
		a.Changes = []string{}
	}
	if a.Warnings == nil {
		a.Warnings = []string{}
	}
	return a
}

// apply gives the altered record, checked.
func (a *Alteration) apply(m *Mirrors, rec *meta.MirrorRecord) (meta.MirrorRecord, error) {
	s := mirrorconfig.Spec{
		Name: rec.Name, Bootstrap: rec.Bootstrap, ClientConfig: rec.ClientConfig, Topics: rec.Topics, Exclude: rec.Exclude, Groups: rec.Groups,
		Settings: maps.Clone(rec.Settings), Local: len(a.Bootstrap) == 0 && a.ClientConfig == nil,
	}
	if len(a.Bootstrap) > 0 {
		s.Bootstrap = a.Bootstrap
	}
	if a.ClientConfig != nil {
		s.ClientConfig = a.ClientConfig
	}
	for _, f := range []struct{ to, from *string }{{&s.Topics, a.Topics}, {&s.Exclude, a.Exclude}, {&s.Groups, a.Groups}} {
		if f.from != nil {
			*f.to = *f.from
		}
	}
	if s.Settings == nil {
		s.Settings = map[string]string{}
	}
	maps.Copy(s.Settings, a.Settings)
	for _, key := range a.Unset {
		if _, ok := s.Settings[key]; !ok {
			return *rec, fmt.Errorf("mirror %s: %w: setting %s is not set on this mirror", rec.Name, mirrorconfig.ErrSpec, key)
		}
		delete(s.Settings, key)
	}
	if key := config.StartPositionKey; s.Settings[key] != rec.Settings[key] {
		return *rec, fmt.Errorf("mirror %s: %w: %s can only be set when a mirror is created", rec.Name, mirrorconfig.ErrSpec, key)
	}
	want, err := s.Record(m.env.Config.Mirror)
	if err != nil {
		return *rec, err
	}
	next := *rec
	next.Bootstrap, next.ClientConfig, next.Settings = want.Bootstrap, want.ClientConfig, want.Settings
	next.Topics, next.Exclude, next.Groups = want.Topics, want.Exclude, want.Groups
	if len(next.Settings) == 0 {
		next.Settings = nil
	}
	return next, nil
}

// differences says in words how two records of a mirror differ; of client properties only the names.
func differences(old, now *meta.MirrorRecord) []string {
	var out []string
	say := func(what, a, b string) {
		if a != b {
			out = append(out, fmt.Sprintf("%s: %q becomes %q", what, a, b))
		}
	}
	say("source", strings.Join(old.Bootstrap, ","), strings.Join(now.Bootstrap, ","))
	say("topics", old.Topics, now.Topics)
	say("exclude", old.Exclude, now.Exclude)
	say("groups", old.Groups, now.Groups)
	for _, key := range bothKeys(old.ClientConfig, now.ClientConfig) {
		if old.ClientConfig[key] != now.ClientConfig[key] {
			out = append(out, "client property "+key+" changes")
		}
	}
	for _, key := range bothKeys(old.Settings, now.Settings) {
		a, had := old.Settings[key]
		b, has := now.Settings[key]
		switch {
		case had && !has:
			out = append(out, fmt.Sprintf("setting %s: %q reverts to the node's default", key, a))
		default:
			say("setting "+key, a, b)
		}
	}
	return out
}

func bothKeys(a, b map[string]string) []string {
	all := maps.Clone(a)
	if all == nil {
		all = map[string]string{}
	}
	maps.Copy(all, b)
	return slices.Sorted(maps.Keys(all))
}

// leftOut warns of topics that are mirrored and that the filters don't want any more.
func (m *Mirrors) leftOut(rec *meta.MirrorRecord) []string {
	f, err := mirrorconfig.NewFilter(rec)
	if err != nil {
		return nil
	}
	var out []string
	image := m.env.Node.Image()
	for t := range image.TopicsByName() {
		if f.Topic(t.Record.Name) {
			continue
		}
		for p := range image.PartitionsOf(t.ID) {
			if p.Record == nil || !p.Record.IsMirror() || p.Record.Mirror.Name != rec.Name {
				continue
			}
			if name := t.Record.Name; sourceloss.IsOrphan(p.Record) {
				out = append(out, fmt.Sprintf("the copy of deleted topic %s stays: drop it with `tidemark mirror drop-kept %s --topic %s`", name, rec.Name, name))
			} else {
				out = append(out, fmt.Sprintf("topic %s is already mirrored and stays so: fail it over (`tidemark mirror failover %s --topic %s`), after which you can delete it", name, rec.Name, name))
			}
			break
		}
	}
	return out
}
