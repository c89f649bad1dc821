package migration

import (
	"fmt"

	"tidemark/internal/core/meta"
)

// haltOperations adds to a plan the halts of unfinished returns and restores, and returns their mirrors' names.
// It edits the stored values, so the parts of a large record stay as they are.
func haltOperations(plan *meta.Plan, keys meta.Keys, kvs []meta.KV) (mirrors []string) {
	for _, kv := range kvs {
		if key, err := keys.Parse(kv.Key); err != nil || key.Kind != meta.KeyMirror {
			continue
		}
		rec, err := meta.DecodeMirror(kv.Key, kv.Value)
		if err != nil || rec.Writing() == nil { // nothing works on a mirror that cannot be read
			continue
		}
		plan.If = append(plan.If, meta.ModRevisionIs(kv.Key, kv.ModRevision))
		if halt(rec.Writing()) {
			mirrors = append(mirrors, rec.Name)
		}
		plan.Then = append(plan.Then, meta.Put(kv.Key, rec.Encode()))
	}
	return mirrors
}

// halt stops an operation whose plan lacks what this version relies on, unless it has to finish.
func halt(r *meta.Return) (isHalted bool) {
	name := "return"
	if r.ToSource != nil {
		name = "restore"
	}
	switch {
	case r.Phase == meta.ReturnAborting || r.IsUndoing():
		return false
	case r.ToSource == nil && r.Committed(): // Kafka is the primary, so there is no way back
		return false
	case r.Phase == meta.ReturnMirroring: // the topics are complete at the source
		if r.Halted != "" && r.HaltCode == "" && !r.Checked {
			r.HaltCode = meta.HaltOutcome // levels below 7 stored no code, and an abort must keep the old copies
		}
		return false
	}
	message := fmt.Sprintf("an older version began this %s, and this version cannot resume it; abort it and plan it again", name)
	if r.Halted != "" {
		message += ". Before the upgrade, it had halted with: " + r.Halted
	}
	r.Halted, r.HaltCode = message, meta.HaltMigrated
	if r.Phase == meta.ReturnVerifying { // clients that were being moved stay here
		r.HandoverAt, r.ReleasedAt = 0, 0
	}
	return true
}
