package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"slices"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive/bucket"
	"tidemark/internal/storage/batch"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

const (
	packBytesAhead = 128 << 20
	// skipBytesMax is how much of a pack is read in vain rather than with another request.
	skipBytesMax = 1 << 20
)

// sink receives what read finds. An error ends the read.
type sink struct {
	// batches gets each partition's batches in order.
	batches func(id catalog.PartitionID, batches []byte) error
	// lost is told of records that cannot be read, before any batch that follows them.
	lost func(Hole) error
}

// wanted is the rest of a partition that has not been found in a manifest yet.
type wanted struct {
	runs      []catalog.Run
	next, end types.Offset
	// last is the order of the last manifest that had something for it.
	last catalog.Order
}

// wantedRun is finished once its partition has been found up to end.
type wantedRun struct {
	of    *wanted
	order catalog.Order
	end   types.Offset
}

// piece is the part of an extent that belongs to a chain.
type piece struct {
	catalog.Extent
	from, to types.Offset
}

// span is a range of a pack.
type span struct {
	pack, versionID string
	written         types.Millis
	pieces          []piece
}

func (s span) size() int64 {
	last := s.pieces[len(s.pieces)-1]
	return last.Position + last.Size - s.pieces[0].Position
}

func (s span) hole(p piece, problem string) Hole {
	return Hole{
		Partition: p.Partition, From: p.from, To: p.to, Damage: Damage{Object: s.pack, Problem: problem}, Since: s.written,
	}
}

// reading finds the extents of some partitions. It reads each manifest and each pack once.
type reading struct {
	*Index
	wanted map[catalog.PartitionID]*wanted
	// runs has each stream's unfinished runs, oldest first, and last the order of the point's newest manifest.
	runs map[string][]wantedRun
	last catalog.Order
	sink sink
	// damaged are the manifests that could not be read.
	damaged []damagedManifest
	err     error
}

type damagedManifest struct {
	name catalog.Name
	Damage
}

// read passes on the batches of the partitions in from, beginning at those offsets. It returns the
// damaged manifests that it came across, whether or not they were needed.
func (ix *Index) read(ctx context.Context, p *Point, from map[catalog.PartitionID]types.Offset, to sink) (damaged []damagedManifest, err error) {
	r := ix.newReading(p, from, to)
	type fetched struct {
		span
		data [][]byte // nil for a piece that is lost
		err  error
	}
	for f := range ahead(ctx, bySize(packBytesAhead, span.size), r.spans(ctx), func(ctx context.Context, s span) fetched {
		data, err := ix.fetch(ctx, s)
		return fetched{s, data, err}
	}) {
		if err := errors.Join(r.err, r.deliver(f.span, f.data, f.err)); err != nil {
			return nil, err
		}
	}
	return r.damaged, r.finish()
}

func (ix *Index) newReading(p *Point, from map[catalog.PartitionID]types.Offset, to sink) *reading {
	r := &reading{Index: ix, wanted: map[catalog.PartitionID]*wanted{}, runs: map[string][]wantedRun{}, sink: to}
	for id, next := range from {
		if part := p.Partitions[id]; next < part.End {
			r.wanted[id] = &wanted{runs: part.Chain.Runs, next: next, end: part.End}
		}
	}
	for _, w := range r.wanted {
		end := w.end
		for _, run := range slices.Backward(w.runs) {
			r.runs[run.Stream] = append(r.runs[run.Stream], wantedRun{w, run.Order, end})
			end = min(end, run.From)
		}
	}
	for _, runs := range r.runs {
		slices.SortFunc(runs, func(a, b wantedRun) int { return cmp.Compare(a.order, b.order) })
	}
	for _, n := range p.Used {
		r.last = max(r.last, n.Order)
	}
	return r
}

// finish reports the partitions whose last extents were not found.
func (r *reading) finish() error {
	for id, w := range r.wanted {
		if r.err == nil {
			r.reportGap(id, w, w.end)
		}
	}
	return r.err
}

// names yields the manifests that can have extents of unfinished runs. A quiet partition's runs are short,
// so the manifests between them are not read.
func (r *reading) names(yield func(catalog.Name) bool) {
	for _, n := range r.Listing {
		runs := r.runs[n.Stream]
		for len(runs) > 0 && runs[0].of.next >= runs[0].end {
			runs = runs[1:]
			r.runs[n.Stream] = runs
		}
		needed := len(runs) > 0 && runs[0].order <= n.Order && n.Order <= r.last
		if needed && !yield(n) {
			return
		}
	}
}

func (r *reading) spans(ctx context.Context) iter.Seq[span] {
	return func(yield func(span) bool) {
		for m := range r.manifests(ctx, r.names) {
			if damage, ok := errors.AsType[Damage](m.err); ok {
				r.damaged = append(r.damaged, damagedManifest{m.name, damage})
				continue
			}
			r.err = m.err
			if r.err != nil {
				return
			}
			previous, hasPrevious := catalog.ParseName(m.Previous)
			if hasPrevious && r.versionsOf(previous) == nil && previous.Order > r.Listing.Oldest() {
				r.damaged = append(r.damaged, damagedManifest{previous, Damage{r.path(m.Previous), problemMissing}})
			}
			for _, pack := range m.Packs {
				for _, s := range r.spansOf(m.name, pack) {
					if r.err != nil || !yield(s) {
						return
					}
				}
			}
			if r.err != nil || len(r.wanted) == 0 {
				return
			}
		}
	}
}

func (r *reading) spansOf(manifest catalog.Name, pack catalog.Pack) (spans []span) {
	var end int64
	for _, e := range pack.Extents {
		p, ok := r.take(manifest, e)
		if !ok || e.Size == 0 {
			continue
		}
		if len(spans) == 0 || e.Position < end || e.Position-end > skipBytesMax {
			spans = append(spans, span{pack: r.path(pack.Name), versionID: pack.VersionID, written: manifest.Time})
		}
		last := &spans[len(spans)-1]
		last.pieces, end = append(last.pieces, p), e.Position+e.Size
	}
	return spans
}

// take returns what a chain needs of an extent.
func (r *reading) take(manifest catalog.Name, e catalog.Extent) (piece, bool) {
	w := r.wanted[e.Partition]
	if w == nil || r.err != nil {
		return piece{}, false
	}
	i := slices.IndexFunc(w.runs, func(run catalog.Run) bool { return run.Stream == manifest.Stream && run.ID == e.Run })
	to := min(e.To, w.end)
	if i >= 0 && i+1 < len(w.runs) {
		to = min(to, w.runs[i+1].From)
	}
	if i < 0 || to <= max(w.next, e.From) {
		return piece{}, false
	}
	if e.From > w.next {
		r.reportGap(e.Partition, w, e.From)
	}
	p := piece{e, max(w.next, e.From), to}
	w.next, w.last = to, manifest.Order
	if w.next == w.end {
		delete(r.wanted, e.Partition)
	}
	return p, true
}

// reportGap names the manifest that must have had a partition's next offset.
func (r *reading) reportGap(id catalog.PartitionID, w *wanted, to types.Offset) {
	var run catalog.Run
	for _, candidate := range w.runs {
		if candidate.From <= w.next {
			run = candidate
		}
	}
	h := Hole{Partition: id, From: w.next, To: to, Since: run.At}
	h.Damage = Damage{Object: r.path(catalog.ManifestDir + "*-" + run.Stream + "-*"), Problem: problemMissing}
	for _, m := range r.damaged {
		if m.name.Stream == run.Stream && m.name.Order >= max(run.Order, w.last) {
			h.Damage, h.Since = m.Damage, m.name.Time
			break
		}
	}
	r.err = r.sink.lost(h)
}

// fetch reads the version that was written. If that fails, it tries every version of the name.
func (ix *Index) fetch(ctx context.Context, s span) (data [][]byte, err error) {
	data = make([][]byte, len(s.pieces))
	err = ix.fetchVersion(ctx, s, s.versionID, data)
	if err == nil {
		return data, nil
	}
	versions, errList := bucket.List(ctx, ix.bucket, s.pack)
	if errList != nil {
		return data, fmt.Errorf("%v, and its versions cannot be listed: %w", err, errList)
	}
	if !slices.ContainsFunc(versions, func(o bucket.Object) bool {
		return o.Name == s.pack && !o.DeleteMarker && (s.versionID == "" || o.VersionID == s.versionID)
	}) {
		err = Damage{s.pack, problemShort} // without s3:ListBucket, S3 denies the read of an object that does not exist
	}
	for _, o := range versions {
		if _, damaged := errors.AsType[Damage](err); damaged && o.Name == s.pack && !o.DeleteMarker {
			err = ix.fetchVersion(ctx, s, o.VersionID, data)
		}
	}
	return data, err
}

// fetchVersion fills in the pieces that match their checksums, and returns a Damage if any is still missing.
func (ix *Index) fetchVersion(ctx context.Context, s span, versionID string, data [][]byte) error {
	first, size := s.pieces[0], s.size()
	if size > objectBytesMax || slices.ContainsFunc(s.pieces, func(p piece) bool { return min(p.Position, p.Size) < 0 || max(p.Position, p.Size) > objectBytesMax }) {
		return Damage{s.pack, "has an impossible extent"}
	}
	raw, err := ix.bucket.Get(ctx, s.pack, versionID, first.Position, size)
	if errors.Is(err, bucket.ErrNotFound) {
		return Damage{s.pack, problemShort}
	} else if err != nil {
		return fmt.Errorf("cannot read %s: %w", s.pack, err)
	}
	for i, p := range s.pieces {
		if extent := raw[p.Position-first.Position:][:p.Size]; data[i] == nil && crc32.Checksum(extent, castagnoli) == p.CRC32C {
			data[i] = extent
		}
		if data[i] == nil {
			err = Damage{s.pack, problemChecksum}
		}
	}
	return err
}

func (r *reading) deliver(s span, data [][]byte, fetchErr error) error {
	damage, damaged := errors.AsType[Damage](fetchErr)
	if fetchErr != nil && !damaged {
		return fetchErr
	}
	for i, p := range s.pieces {
		batches, err := clip(data[i], p.from, p.to)
		switch {
		case data[i] == nil:
			err = r.sink.lost(s.hole(p, damage.Problem))
		case err != nil:
			err = r.sink.lost(s.hole(p, "has an invalid batch: "+err.Error()))
		case len(batches) > 0:
			err = r.sink.batches(p.Partition, batches)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// clip returns the batches whose last offsets are at least from and below to.
func clip(batches []byte, from, to types.Offset) ([]byte, error) {
	begin, end := 0, 0
	it := batch.Iterate(batches)
	for it.Next() && it.Header.LastOffset() < to {
		end += len(it.Raw)
		if it.Header.LastOffset() < from {
			begin = end
		}
	}
	return batches[begin:end], it.Err()
}
