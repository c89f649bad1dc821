package host

import (
	"cmp"
	"fmt"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/status"
)

// StartOf is the mirror's present start.
func (env *Env) StartOf(name string) string {
	if e, ok := env.Node.Image().Mirror(name); ok {
		return e.Record.StartID
	}
	return ""
}

// IsPresent refuses an order for another start of the mirror than the present one;
// an empty one is whichever it is. An order for topics may name their start.
func IsPresent(rec *meta.MirrorRecord, order string, topics ...string) error {
	start := order
	if len(topics) > 0 {
		start, _ = core.SplitStart(order)
	}
	if start == "" || start == rec.StartID {
		return nil
	}
	present := cmp.Or(rec.StartID, "none: it was never started")
	return fmt.Errorf("mirror %s: %s: the request is for generation %s but the current one is %s, so nothing was changed; check `tidemark mirror status %s`, and repeat the command if it still applies: %w",
		rec.Name, core.StaleRequest, order, present, rec.Name, status.ErrState)
}

// PresentStart refuses an order for another start than the present one, as this
// node's image shows it.
func (env *Env) PresentStart(name, start string, topics ...string) error {
	e, ok := env.Node.Image().Mirror(name)
	if !ok {
		return fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	return IsPresent(e.Record, start, topics...)
}

// TopicsFollow refuses an order for topics of which one was begun anew since the start that it names.
func TopicsFollow(image *meta.Image, name, order string, topics []string) error {
	for _, topic := range topics {
		t, ok := image.TopicByName(topic)
		if !ok {
			continue
		}
		for p := range image.PartitionsOf(t.ID) {
			if p.Record == nil || p.Record.Mirror == nil || p.Record.Mirror.Name != name || p.Record.Writable {
				continue
			}
			if err := core.OfEarlierStart(p.Record.Mirror, order); err != nil {
				return fmt.Errorf("mirror %s: topic %s: %w; nothing was changed: %w", name, topic, err, status.ErrState)
			}
		}
	}
	return nil
}

// RestoreOf is the restore that an image's metadata came from, empty if from none.
func RestoreOf(image *meta.Image) string {
	if c, ok := image.Cluster(); ok {
		return c.Record.RestoreID()
	}
	return ""
}
