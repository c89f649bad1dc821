package mirrors

import (
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/workload"
	"tidemark/internal/storage/batch"
)

// newestKeys gives the highest offset of each key in batches, of those in [from, to).
func newestKeys(raws [][]byte, from, to types.Offset) map[string]types.Offset {
	newest := map[string]types.Offset{}
	for _, raw := range raws {
		h, err := batch.ParseHeader(raw)
		if err != nil || h.IsControl() {
			continue
		}
		for it := batch.Records(raw, nil); it.Next(); {
			if o := it.Record.Offset; it.Record.Key != nil && o >= from && o < to {
				newest[string(it.Record.Key)] = o
			}
		}
	}
	return newest
}

// rawOf gives what the leader of a partition has of it, nil for nobody; start is its log's.
func (f tideFar) rawOf(id meta.PartitionID) (raws [][]byte, start types.Offset) {
	r := f.c.record(id)
	if r == nil || f.c.Machine(r.Leader) == nil || !f.c.Machine(r.Leader).Serves() {
		return nil, 0
	}
	h := f.c.Machine(r.Leader).Held(id)
	if h == nil {
		return nil, 0
	}
	v, open := h.Part.View()
	if !open {
		return nil, 0
	}
	got, err := workload.ReadFrom(h.Part.Log(), v.LogStart)
	if err != nil {
		return nil, 0
	}
	for i := range got {
		raws = append(raws, got[i].Raw)
	}
	return raws, v.LogStart
}

// rawOf is tideFar's, of what consumers may read.
func (f kafkaFar) rawOf(id meta.PartitionID) (raws [][]byte, start types.Offset) {
	if id.Topic != f.s.Topic || int(id.Number) >= len(f.s.Parts) || f.s.Parts[id.Number].Leader < 0 {
		return nil, 0
	}
	p := f.s.Parts[id.Number]
	r := p.Replicas[p.Leader]
	aborted := false // the model has one transactional producer, so the next marker decides
	for _, b := range slices.Backward(r.Batches) {
		h, _ := batch.ParseHeader(b.Raw)
		if marker, err := batch.ParseMarker(b.Raw); err == nil {
			aborted = marker.Kind == batch.Abort
		}
		if b.Compacted { // the model compacts any batch, and the mirror may have copied a replica that lacks this one
			continue
		}
		if b.Next <= r.HighWatermark && !(aborted && h.IsTransactional()) {
			raws = append(raws, b.Raw)
		}
	}
	slices.Reverse(raws)
	return raws, r.Start
}

// keysKept is Convergence on a compacted topic: of each key that its source has, a
// mirror has a record as new. What its own compaction dropped for newer records that a
// cut took later it has from its source again (docs/internals/adr/0027).
func (a *arbiter) keysKept(m *cluster.Machine, h *cluster.Held, l *siteLog, mine []workload.Batch, far farCluster) {
	var theirs [][]byte
	var start types.Offset
	switch f := far.(type) {
	case tideFar:
		theirs, start = f.rawOf(h.ID)
	case kafkaFar:
		theirs, start = f.rawOf(h.ID)
	}
	raws := make([][]byte, len(mine))
	for i := range mine {
		raws[i] = mine[i].Raw
	}
	want := newestKeys(theirs, max(start, l.start), l.end)
	have := newestKeys(raws, l.start, l.end)
	for _, key := range slices.Sorted(maps.Keys(want)) {
		if o, ok := have[key]; !ok || o < want[key] {
			a.fail("Convergence", "%s %s at the end: its source has key %q at %d, the mirror at %d or nowhere (%t); its log is [%d, %d), compacted to %d", m.Name, h.Part.Name(), key, want[key], o, ok, l.start, l.end, h.Part.Log().Cleaned())
			return
		}
	}
	if len(want) > 0 {
		a.w.k.Probe("end: a compacted mirror has its source's keys")
	}
}
