package txnlog

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"hash/crc32"
	"maps"
	"slices"

	"tidemark/internal/core/standby/adoption"
)

// snapshot is the body of a version 1 checkpoint, which releases up to 0.4.0 wrote.
type snapshot struct {
	progress
	Instances map[string]*adoption.Instance
}

// loadSnapshot reads a version 1 file. The caller holds mu.
func (r *Reader) loadSnapshot(raw []byte, headerBytes int) error {
	end := len(raw) - crc32.Size
	if end < headerBytes || crc32.ChecksumIEEE(raw[:end]) != binary.BigEndian.Uint32(raw[end:]) {
		return errChecksum
	}
	var s snapshot
	if err := json.Unmarshal(raw[headerBytes:end], &s); err != nil {
		return err
	}
	type named struct {
		id string
		*adoption.Instance
	}
	maps.DeleteFunc(s.Instances, func(_ string, in *adoption.Instance) bool { return in == nil })
	byAge := make([]named, 0, len(s.Instances))
	for id, in := range s.Instances {
		byAge = append(byAge, named{id, in})
	}
	slices.SortFunc(byAge, func(a, b named) int { return cmp.Or(cmp.Compare(a.StartedBy, b.StartedBy), cmp.Compare(a.id, b.id)) })
	r.progress, r.ids, r.changed = s.progress, newTable(len(byAge)), true // the next save converts the file
	for _, n := range byAge {
		r.ids.put(n.id, n.Instance)
	}
	return nil
}
