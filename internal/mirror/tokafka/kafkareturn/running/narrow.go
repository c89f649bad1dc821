package running

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// Narrowed runs a step as if a part of the plan were the whole operation. It stores nothing, and returns the version of
// that part which the step would have stored, or nil. Nothing else may use the operation meanwhile.
func (d *Operation) Narrowed(ctx context.Context, part *meta.Return, step Step) (next *meta.Return, err error) {
	whole, parts := d.Ret, d.Parts
	defer func() { d.Ret, d.Parts, d.intercept = whole, parts, nil }()
	d.Ret, d.Parts = part, nil
	for _, t := range part.Topics {
		d.Parts = append(d.Parts, tasks.PartsOf(t)...)
	}
	d.intercept = func(change Change) {
		next = part.Clone()
		change(next)
	}
	err = step(ctx)
	return next, err
}
