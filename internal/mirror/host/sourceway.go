package host

import (
	"errors"
	"fmt"
	"strings"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/protocol/source"
)

// SourceWayOut says what an operator can do about a source that can't be used; empty
// where the error isn't the source's, or says it itself.
func SourceWayOut(rec *meta.MirrorRecord, err error) string {
	var way string
	switch {
	case errors.Is(err, source.ErrOtherCluster):
		way = core.OtherCluster.WayOut()
	case errors.Is(err, source.ErrAuth), source.IsRejection(err), errors.Is(err, source.ErrConfig):
		way = core.SourceAuth.WayOut()
	case errors.Is(err, source.ErrTooOld):
		way = core.SourceTooOld.WayOut()
	case errors.Is(err, source.ErrUnreachable), errors.Is(err, source.ErrTimeout), errors.Is(err, source.ErrTLS):
		way = fmt.Sprintf("check that it is running at %s, or change the address with `tidemark mirror alter NAME --source HOST:PORT`", strings.Join(rec.Bootstrap, ","))
	}
	return strings.ReplaceAll(way, "NAME", rec.Name)
}

// NeedsSource adds to the error of a verb that asks the source, and changed nothing before
// it did, what can be done about it. Errors that aren't the source's stay as they are.
func (env *Env) NeedsSource(name, verb string, err error) error {
	e, ok := env.Node.Image().Mirror(name)
	if err == nil || !ok {
		return err
	}
	way := SourceWayOut(e.Record, err)
	if way == "" {
		return err
	}
	return fmt.Errorf("mirror %s: %s needs the source, which is unavailable: %w; %s. Nothing was changed: fix the cause and run the command again", name, verb, err, way)
}
