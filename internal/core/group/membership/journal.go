// Package membership holds what consumer groups (KIP-848) and streams groups (KIP-1071) have in common: changes that
// can be undone until they are durable, the members' deadlines, and the checks of member epochs and instance ids.
package membership

import (
	"cmp"
	"maps"
	"slices"
)

// Key identifies what a record sets. A later record with the same key replaces it.
type Key struct {
	Kind int8   // Kafka's key type
	Name string // a member id or a regular expression, if the key has one
}

func (k Key) compare(l Key) int {
	return cmp.Or(cmp.Compare(k.Kind, l.Kind), cmp.Compare(k.Name, l.Name))
}

// Journal applies records to a group at once, and remembers them until their write has succeeded or failed.
type Journal[R any] struct {
	key     func(R) Key
	current func(Key) R
	apply   func(R)

	changes []R
	// undo has the earlier value for each of changes.
	undo []R
	// inDoubt has the keys for which the log may hold another value than the group.
	inDoubt map[Key]bool
}

// NewJournal returns an empty journal. current returns the record that sets a key to its present value.
func NewJournal[R any](key func(R) Key, current func(Key) R, apply func(R)) Journal[R] {
	return Journal[R]{key: key, current: current, apply: apply}
}

// Write applies a record, and adds it to the changes.
func (j *Journal[R]) Write(r R) {
	j.undo = append(j.undo, j.current(j.key(r)))
	j.apply(r)
	j.changes = append(j.changes, r)
}

// Repairs returns the present values of the keys that are in doubt.
func (j *Journal[R]) Repairs() (records []R) {
	for _, k := range slices.SortedFunc(maps.Keys(j.inDoubt), Key.compare) {
		records = append(records, j.current(k))
	}
	return records
}

// Changes returns the records to write next: the repairs, and then what has changed since the last Keep or Drop.
func (j *Journal[R]) Changes() []R {
	if len(j.inDoubt) == 0 {
		return j.changes
	}
	return append(j.Repairs(), j.changes...)
}

// HasChanged reports whether anything has changed since the last Keep or Drop.
func (j *Journal[R]) HasChanged() bool { return len(j.changes) > 0 }

// IsDurable reports whether the log is known to equal the group.
func (j *Journal[R]) IsDurable() bool { return len(j.changes) == 0 && len(j.inDoubt) == 0 }

// Keep follows a successful write of the changes.
func (j *Journal[R]) Keep() {
	j.changes, j.undo = nil, nil
	j.inDoubt = nil
}

// Drop undoes the changes after a failed write. The log may have them nevertheless, so their keys are in doubt.
func (j *Journal[R]) Drop() {
	j.revert()
	j.Doubt(j.changes)
	j.changes, j.undo = nil, nil
}

// Doubt makes the next write repeat the values of these records' keys.
func (j *Journal[R]) Doubt(records []R) {
	if j.inDoubt == nil {
		j.inDoubt = map[Key]bool{}
	}
	for _, r := range records {
		j.inDoubt[j.key(r)] = true
	}
}

// AsKept calls f with the group as it was before the changes.
func (j *Journal[R]) AsKept(f func()) {
	j.revert()
	f()
	for _, r := range j.changes {
		j.apply(r)
	}
}

func (j *Journal[R]) revert() {
	for _, r := range slices.Backward(j.undo) {
		j.apply(r)
	}
}
