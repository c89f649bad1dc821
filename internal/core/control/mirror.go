package control

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
)

// CreateMirror writes a new mirror's record.
func CreateMirror(image *meta.Image, record meta.MirrorRecord, me Me) (meta.Plan, error) {
	if err := me.registered(image); err != nil {
		return meta.Plan{}, err
	}
	if err := validMirrorName(record.Name); err != nil {
		return meta.Plan{}, err
	}
	if _, ok := image.Mirror(record.Name); ok {
		return meta.Plan{}, fmt.Errorf("mirror %s: %w", record.Name, ErrMirrorExists)
	}
	if len(record.Bootstrap) == 0 {
		return meta.Plan{}, fmt.Errorf("mirror %s has no source address: %w", record.Name, ErrInvalidRequest)
	}
	key := image.Keys().Mirror(record.Name)
	return checked(meta.Plan{
		Why:  "create mirror " + record.Name,
		If:   []meta.Compare{me.compare(image), meta.Absent(key)},
		Then: []meta.Op{meta.Put(key, record.Encode())},
	}), nil
}

// mirrorNameBytesMax keeps names short enough for a label and a table.
const mirrorNameBytesMax = 100

func validMirrorName(name string) error {
	if name == "" || len(name) > mirrorNameBytesMax || strings.IndexFunc(name, func(r rune) bool { return !topicNameRune(r) }) >= 0 {
		return fmt.Errorf("mirror name %q: 1 to %d letters, digits, '.', '_' and '-': %w", name, mirrorNameBytesMax, ErrInvalidRequest)
	}
	return nil
}

// partsDeletedMax keeps an update within any store's limit. The next one deletes the rest.
const partsDeletedMax = defaultOps - 1

// UpdateMirror replaces the mirror's record in the image. The plans must be committed in order.
// The last one writes the record; those before it store the new parts of a large record, and
// change nothing that readers see.
//
// All plans compare the record's revision, and parts are only deleted together with a write of
// the record. So no part that the new record needs can disappear before it is written.
func UpdateMirror(image *meta.Image, record meta.MirrorRecord, me Me) ([]meta.Plan, error) {
	if err := me.registered(image); err != nil {
		return nil, err
	}
	old, ok := image.Mirror(record.Name)
	if !ok {
		return nil, fmt.Errorf("mirror %s: %w", record.Name, ErrUnknownMirror)
	}
	ret := old.Record.Return
	returned := ret.Active() && ret.Committed() && ret.ClusterID == record.SourceClusterID
	if old.Record.SourceClusterID != "" && record.SourceClusterID != old.Record.SourceClusterID && !returned {
		return nil, fmt.Errorf("mirror %s follows cluster %s, not %q: %w", record.Name, old.Record.SourceClusterID, record.SourceClusterID, ErrInvalidRequest)
	}
	value, parts := record.EncodeInParts()
	key, prefix := image.Keys().Mirror(record.Name), image.Keys().MirrorParts(record.Name)
	last := meta.Plan{
		Why:  fmt.Sprintf("mirror %s: %s", record.Name, record.Want),
		If:   []meta.Compare{me.compare(image), meta.ModRevisionIs(key, old.ModRevision)},
		Then: []meta.Op{meta.Put(key, value)},
	}
	damaged := map[string]meta.Revision{}
	for digest, stored := range image.MirrorParts(record.Name) {
		switch _, needed := parts[digest]; {
		case needed && stored.Fault == nil:
			delete(parts, digest)
		case needed:
			damaged[digest] = stored.ModRevision
		case len(last.Then) <= partsDeletedMax:
			last.Then = append(last.Then, meta.Delete(prefix+digest))
		}
	}
	var plans []meta.Plan
	for _, digest := range slices.Sorted(maps.Keys(parts)) {
		plans = append(plans, checked(meta.Plan{
			Why:  "store a part of mirror " + record.Name,
			If:   append(slices.Clone(last.If), meta.ModRevisionIs(prefix+digest, damaged[digest])),
			Then: []meta.Op{meta.Put(prefix+digest, parts[digest].Encode())},
		}))
	}
	return append(plans, checked(last)), nil
}

// DeleteMirror deletes a mirror's record and its parts. It is refused with ErrMirrorInUse
// while a partition still follows the mirror: only a promotion makes one writable.
func DeleteMirror(image *meta.Image, name string, me Me) (meta.Plan, error) {
	if err := me.registered(image); err != nil {
		return meta.Plan{}, err
	}
	old, ok := image.Mirror(name)
	if !ok {
		return meta.Plan{}, fmt.Errorf("mirror %s: %w", name, ErrUnknownMirror)
	}
	if old.Record.WithFollower().Return.Active() {
		return meta.Plan{}, fmt.Errorf("mirror %s is returning to Kafka; finish or abort that first: %w", name, ErrInvalidRequest)
	}
	if old.Record.SourceRestore.Active() {
		return meta.Plan{}, fmt.Errorf("mirror %s is restoring its source; finish or abort that first: %w", name, ErrInvalidRequest)
	}
	following := 0
	for p := range image.Partitions() {
		if p.Record != nil && p.Record.IsMirror() && p.Record.Mirror.Name == name {
			following++
		}
	}
	if following > 0 {
		return meta.Plan{}, fmt.Errorf("mirror %s: %w: %d; fail over first, or delete their topics", name, ErrMirrorInUse, following)
	}
	key := image.Keys().Mirror(name)
	return checked(meta.Plan{
		Why:  "delete mirror " + name,
		If:   []meta.Compare{me.compare(image), meta.ModRevisionIs(key, old.ModRevision)},
		Then: []meta.Op{meta.Delete(key), meta.DeletePrefix(image.Keys().MirrorParts(name))},
	}), nil
}
