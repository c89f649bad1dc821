package meta

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
)

// A mirror's record can outgrow one value of the store, because it lists every partition of a
// consistent failover or a return. Its large fields are then stored in
// parts, each under the digest of its content. An image always has the complete record.

// MirrorPartVersion is the version of a MirrorPartRecord.
const MirrorPartVersion = 1

const (
	// wholeMirrorBytes is the size up to which a mirror's record is one value.
	wholeMirrorBytes = 768 << 10
	// inlineFieldBytes is the size up to which a field of a larger record stays in it.
	inlineFieldBytes = 16 << 10
	// mirrorPartBytes is what fits into one transaction in base64.
	mirrorPartBytes = 512 << 10
)

// MirrorPartRecord is a piece of the JSON of one field of a mirror's record.
type MirrorPartRecord struct {
	V    int    `json:"v"`
	Data []byte `json:"data"`
}

// MirrorPart is an entry of an image. Its id is the mirror's name, a slash and the digest.
type MirrorPart = Entry[string, MirrorPartRecord]

// MirrorParts is the prefix of the keys of a mirror's parts. A part's digest completes its key.
func (k Keys) MirrorParts(mirror string) string { return k.mirrorPart(mirror + "/") }

func (k Keys) mirrorPart(id string) string { return k.root + "mirror-parts/" + id }

func parseMirrorPartKey(key, arg string) (Key, error) {
	mirror, digest, _ := strings.Cut(arg, "/")
	if mirror == "" || len(digest) != hex.EncodedLen(sha256.Size) {
		return Key{}, fmt.Errorf("%q: %w", key, ErrKey)
	}
	return Key{Kind: KeyMirrorPart, Name: arg}, nil
}

// Encode writes the record in its current version.
func (r MirrorPartRecord) Encode() []byte { r.V = MirrorPartVersion; return encode(r) }

func (r *MirrorPartRecord) check() error { return nil }

func (r *MirrorPartRecord) digest() string {
	sum := sha256.Sum256(r.Data)
	return hex.EncodeToString(sum[:])
}

func decodeMirrorPart(key string, data []byte) (*MirrorPartRecord, error) {
	rec, err := decode[MirrorPartRecord](key, data, MirrorPartVersion)
	if err == nil && !strings.HasSuffix(key, "/"+rec.digest()) {
		return nil, &ValueError{Key: key, Err: fmt.Errorf("%w: its content has another digest", ErrValue)}
	}
	return rec, err
}

// MirrorParts walks the stored parts of a mirror by digest, including unused and unreadable ones.
func (i *Image) MirrorParts(mirror string) iter.Seq2[string, *MirrorPart] {
	return func(yield func(string, *MirrorPart) bool) {
		for id, part := range i.mirrorParts.from(mirror + "/") {
			if digest, own := strings.CutPrefix(id, mirror+"/"); !own || !yield(digest, part) {
				return
			}
		}
	}
}

// largeField is a field of a mirror's record that grows with the cluster.
type largeField struct {
	pointer any
	clear   func()
}

func large[T any](p *T) largeField {
	return largeField{pointer: p, clear: func() { *p = *new(T) }}
}

// largeFields lists the fields by their paths. It first copies the structs that hold them, so
// that changing the fields leaves the record alone of which r is a shallow copy.
func (r *MirrorRecord) largeFields() map[string]largeField {
	fields := map[string]largeField{"purges": large(&r.Purges), "leftOut": large(&r.LeftOut)}
	fields["renumbered"] = large(&r.Renumbered)
	fields["cutoverCopies"] = large(&r.CutoverCopies)
	fields["loweredOffsets"] = large(&r.LoweredOffsets)
	fields["stay"] = large(&r.Stay)
	fields["truncated"] = large(&r.Truncated)
	addFence := func(path string, fence **SourceFence) {
		if f := detach(fence); f != nil {
			fields[path+".denied"], fields[path+".open"] = large(&f.Denied), large(&f.Open)
			fields[path+".limited"] = large(&f.Limited)
		}
	}
	addFence("sourceFence", &r.SourceFence)
	if cut := detach(&r.Cut); cut != nil {
		fields["cut.offsets"], fields["cut.compacted"] = large(&cut.Offsets), large(&cut.Compacted)
		fields["cut.groups.offsets"] = large(&cut.Groups.Offsets)
	}
	for path, ret := range map[string]*Return{
		"return": detach(&r.Return), "follower": detach(&r.Follower), "sourceRestore": detach(&r.SourceRestore),
	} {
		if ret == nil {
			continue
		}
		fields[path+".topics"], fields[path+".earlier"] = large(&ret.Topics), large(&ret.Earlier)
		fields[path+".groupEffects"], fields[path+".notes"] = large(&ret.GroupEffects), large(&ret.Notes)
		fields[path+".oldOffsets"], fields[path+".accepted"] = large(&ret.OldOffsets), large(&ret.Accepted)
		fields[path+".committing"], fields[path+".findings"] = large(&ret.Committing), large(&ret.Findings)
		fields[path+".acls"], fields[path+".quotas"] = large(&ret.ACLs), large(&ret.Quotas)
		fields[path+".groupSettings"] = large(&ret.GroupSettings)
		fields[path+".deletions"] = large(&ret.Deletions)
		if f := detach(&ret.Following); f != nil && ret.IsFollower {
			fields[path+".following.sharedAcls"] = large(&f.SharedACLs)
		}
		if to := detach(&ret.ToSource); to != nil {
			fields[path+".toSource.unfinished"], fields[path+".toSource.finish"] = large(&to.Unfinished), large(&to.Finish)
			fields[path+".toSource.offsets"] = large(&to.Offsets)
			fields[path+".toSource.addAcls"], fields[path+".toSource.removeAcls"] = large(&to.AddACLs), large(&to.RemoveACLs)
			addFence(path+".toSource.fence", &to.Fence)
		}
	}
	return fields
}

// detach replaces a pointer that is not nil with one to a copy, and returns it.
func detach[T any](p **T) *T {
	if *p != nil {
		*p = new(**p)
	}
	return *p
}

// EncodeInParts returns the record's value and, by digest, the parts that it refers to.
// A record that fits into one value has none.
func (r MirrorRecord) EncodeInParts() (value []byte, parts map[string]MirrorPartRecord) {
	if value = r.Encode(); len(value) <= wholeMirrorBytes {
		return value, nil
	}
	r.Parts, parts = map[string][]string{}, map[string]MirrorPartRecord{}
	for path, field := range r.largeFields() {
		text := encode(field.pointer)
		if len(text) <= inlineFieldBytes {
			continue
		}
		field.clear()
		for data := range slices.Chunk(text, mirrorPartBytes) {
			part := MirrorPartRecord{Data: data}
			digest := part.digest()
			r.Parts[path], parts[digest] = append(r.Parts[path], digest), part
		}
	}
	return r.Encode(), parts
}

// putMirror decodes a mirror's record and joins it with its parts, which must have been put.
func (e *imageEdit) putMirror(kv KV, name string) error {
	return putEntry(e.mirrors, name, kv, func(key string, data []byte) (*MirrorRecord, error) {
		rec, err := DecodeMirror(key, data)
		if err != nil || len(rec.Parts) == 0 {
			return rec, err
		}
		fields := rec.largeFields()
		for _, path := range slices.Sorted(maps.Keys(rec.Parts)) {
			if err := e.joinParts(name, rec.Parts[path], fields[path].pointer); err != nil {
				return nil, &ValueError{Key: key, Err: fmt.Errorf("%w: %s: %w", ErrValue, path, err)}
			}
		}
		rec.Parts = nil
		if err := rec.check(); err != nil {
			return nil, &ValueError{Key: key, Err: fmt.Errorf("%w: %w", ErrValue, err)}
		}
		return rec, nil
	})
}

func (e *imageEdit) joinParts(mirror string, digests []string, field any) error {
	if field == nil {
		return errors.New("the record has no such field")
	}
	var text strings.Builder
	for _, digest := range digests {
		part, ok := e.mirrorParts.get(mirror + "/" + digest)
		if !ok || part.Record == nil {
			return fmt.Errorf("part %s is missing or damaged", digest)
		}
		text.Write(part.Record.Data)
	}
	dec := json.NewDecoder(strings.NewReader(text.String()))
	dec.DisallowUnknownFields()
	return dec.Decode(field)
}
