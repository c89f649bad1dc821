package asclient

import (
	"slices"
	"sync/atomic"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
)

// guardedPlan is the version of the return for whose topics the last guard has passed, or nil.
type guardedPlan struct{ atomic.Pointer[meta.Return] }

// rememberGuard keeps an amendment of the plan from repeating the last guard, which reads all mirrored records. A return
// that halts or stops short of its cutover forgets it.
func (d *Return) rememberGuard() {
	memory := running.Remember[guardedPlan](d.Progress)
	if d.Ret.Following == nil || d.Ret.Halted != "" || d.Ret.CopyOnly {
		memory.Store(nil)
		return
	}
	guarded := memory.Load()
	d.isGuarded = guarded != nil && !slices.ContainsFunc(d.Ret.Topics, func(t meta.ReturnTopic) bool {
		return !t.Recopy && (guarded.Topic(t.Name) == nil || guarded.Topic(t.Name).ID != t.ID)
	})
	complete := d.OnUpdate
	d.OnUpdate = func(rec *meta.MirrorRecord, next *meta.Return) {
		complete(rec, next)
		memory.Store(nil)
		if d.isGuarded && next.Halted == "" {
			memory.Store(d.Ret)
		}
	}
}
