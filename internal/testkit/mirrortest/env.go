package mirrortest

import (
	"context"
	"errors"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

// NewEnv returns an environment that closes with the test. By default it has the default
// configuration and an unreachable source.
func NewEnv(t *testing.T, o host.Options) *host.Env {
	if o.Config == nil {
		o.Config = config.Default()
	}
	if o.Connect == nil {
		o.Connect = func(*source.Config, string) host.Source { return AwaySource{} }
	}
	env := host.NewEnv(o)
	t.Cleanup(env.Close)
	return env
}

// NewLink returns the link of a running mirror, which closes with the test. Its client is
// src, or the environment's if src is nil.
func NewLink(t *testing.T, env *host.Env, name string, src host.Source) *host.Link {
	link := host.NewLink(env, &meta.MirrorRecord{Name: name, Want: meta.WantRunning, StartID: "s", Bootstrap: []string{"h:1"}})
	if src != nil {
		link.Client = unclosed{src}
	}
	t.Cleanup(link.Close)
	return link
}

// unclosed saves fake sources from implementing Close.
type unclosed struct{ host.Source }

func (unclosed) Close() {}

// AwaySource is a source that can't be reached.
type AwaySource struct{ host.Source }

func (AwaySource) Metadata(context.Context, []string) (*source.Metadata, error) {
	return nil, errors.New("no route")
}

func (AwaySource) Close() {}

// ErrGone is the error of an unreachable source.
var ErrGone = &source.Error{Kind: source.ErrUnreachable, Broker: "h:1", Op: "connect", Sentence: "can't be reached"}
