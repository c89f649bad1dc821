package archive

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive/bucket"
)

// A long listing is divided into ranges of about pagesPerRange pages, of which rangesAtOnce are read together.
const (
	pagesPerRange = 3
	rangesAtOnce  = 16
)

// scanner lists one directory of an archive. Its names begin with their orders.
type scanner struct {
	bucket bucket.Bucket
	id     string
	dir    string
}

// scanned is a part of a listing.
type scanned struct {
	objects []bucket.Object
	// next is the order of the object that follows, or 0.
	next catalog.Order
	err  error
}

func (s scanner) orderOf(o bucket.Object) (catalog.Order, bool) {
	return catalog.OrderOf(strings.TrimPrefix(o.Name, s.id+"/"))
}

// scan lists the archive's objects with orders in a range. If to is 0, the range ends in the first page.
func (s scanner) scan(ctx context.Context, from, to catalog.Order) (r scanned) {
	prefix, after := s.id+"/"+s.dir, ""
	if from > 0 {
		after = fmt.Sprintf("%s%015d", prefix, from)
	}
	r.err = s.bucket.Scan(ctx, prefix, after, func(page []bucket.Object, last bool) bool {
		for i, o := range page {
			order, ours := s.orderOf(o)
			switch {
			case !ours:
				continue
			case to > 0 && order >= to:
				r.next = order
				return false
			case to == 0 && !last && i >= len(page)/2:
				to = order + 1
			}
			r.objects = append(r.objects, o)
		}
		return true
	})
	return r
}

// each passes on the objects from an order on, sorted by name, for as long as take returns true.
func (s scanner) each(ctx context.Context, from catalog.Order, take func([]bucket.Object) bool) error {
	r := s.scan(ctx, from, 0)
	more := r.err == nil && take(r.objects)
	var width catalog.Order
	if more && r.next > 0 {
		first, _ := s.orderOf(r.objects[0])
		width = (r.next - first) * 2 * pagesPerRange
	}
	for ranges := 1; more && r.next > 0; ranges = min(4*ranges, rangesAtOnce) {
		starts := make([]catalog.Order, ranges)
		for i := range starts {
			starts[i] = r.next + catalog.Order(i)*width
		}
		fetch := func(ctx context.Context, start catalog.Order) scanned { return s.scan(ctx, start, start+width) }
		for r = range ahead(ctx, share[catalog.Order](ranges), slices.Values(starts), fetch) {
			more = r.err == nil && take(r.objects)
			if !more {
				break
			}
		}
	}
	if r.err != nil {
		return fmt.Errorf("cannot list the archive: %w", r.err)
	}
	return nil
}

// List lists the manifests of an archive.
func List(ctx context.Context, b bucket.Bucket, id string) (*Index, error) {
	return listFrom(ctx, b, id, 0)
}

// listFrom leaves out the manifests below an order, as if they had been pruned.
func listFrom(ctx context.Context, b bucket.Bucket, id string, from catalog.Order) (*Index, error) {
	ix := newIndex(b, id)
	if err := ix.listAgain(ctx, from, func() {}); err != nil {
		return nil, err
	}
	return ix, nil
}

func newIndex(b bucket.Bucket, id string) *Index {
	return &Index{
		ID: id, bucket: b, later: map[catalog.Name][]version{}, streams: map[string]string{}, writers: map[string]types.BrokerID{},
	}
}

func (ix *Index) scanner(dir string) scanner { return scanner{ix.bucket, ix.ID, dir} }

// listAgain replaces the listing from an order on. It calls grown after each part.
func (ix *Index) listAgain(ctx context.Context, from catalog.Order, grown func()) error {
	ix.drop(func(n catalog.Name) bool { return n.Order >= from })
	return ix.scanner(catalog.ManifestDir).each(ctx, from, func(objects []bucket.Object) bool {
		ix.add(objects)
		grown()
		return true
	})
}

// add appends the manifests among objects, which are sorted by name and follow all that are listed.
func (ix *Index) add(objects []bucket.Object) {
	var previous catalog.Name
	for _, o := range objects {
		name, ok := catalog.ParseName(ix.relative(o.Name))
		if !ok || o.DeleteMarker {
			continue
		}
		// The parts of a name would keep all of it in memory.
		if ix.streams[name.Stream] == "" {
			stream := strings.Clone(name.Stream)
			ix.streams[stream] = stream
		}
		name.Stream = ix.streams[name.Stream]
		name.Sum = strings.Clone(name.Sum)
		v := version{o.VersionID, o.Size}
		if name == previous {
			ix.later[name] = append(ix.later[name], v)
			continue
		}
		previous = name
		at := len(ix.Listing)
		for at > 0 && ix.Listing[at-1].Compare(name) > 0 { // only among names of one order
			at--
		}
		ix.Listing = slices.Insert(ix.Listing, at, name)
		ix.first = slices.Insert(ix.first, at, v)
		ix.writers[name.Stream] = name.Node
	}
}

func (ix *Index) drop(gone func(catalog.Name) bool) {
	kept := 0
	for i, name := range ix.Listing {
		if gone(name) {
			delete(ix.later, name)
			continue
		}
		ix.Listing[kept] = name
		ix.first[kept] = ix.first[i]
		kept++
	}
	ix.Listing = ix.Listing[:kept]
	ix.first = ix.first[:kept]
}

// follow brings an uploader's index up to date. It lists only the beginning, which a prune moves, and the
// last orders, among which a slow node's manifests can still appear. Only the nodes' newest states stay readable.
func (ix *Index) follow(ctx context.Context, overlap catalog.Order) error {
	var from catalog.Order
	if n := len(ix.Listing); n > 0 {
		from = ix.Listing[n-1].Order - overlap
	}
	if from <= ix.Listing.Oldest() {
		return ix.listAgain(ctx, 0, ix.forgetOldVersions)
	}
	manifests, oldest := ix.scanner(catalog.ManifestDir), from
	err := manifests.each(ctx, 0, func(objects []bucket.Object) bool {
		i := slices.IndexFunc(objects, func(o bucket.Object) bool { return !o.DeleteMarker })
		if i >= 0 {
			oldest, _ = manifests.orderOf(objects[i])
		}
		return i < 0
	})
	if err != nil {
		return err
	}
	ix.drop(func(n catalog.Name) bool { return n.Order < oldest })
	return ix.listAgain(ctx, from, ix.forgetOldVersions)
}

// forgetOldVersions keeps only the times and streams of the manifests before each node's last two full ones.
func (ix *Index) forgetOldVersions() {
	fulls := map[types.BrokerID]int{}
	for i := range slices.Backward(ix.Listing) {
		switch n := &ix.Listing[i]; {
		case n.Sum == "":
		case fulls[n.Node] >= 2:
			delete(ix.later, *n)
			ix.first[i] = version{}
			n.Sum = ""
		case n.Full:
			fulls[n.Node]++
		}
	}
}

// readable returns each node's manifests that forgetOldVersions has kept.
func (ix *Index) readable() map[types.BrokerID][]catalog.Name {
	var kept catalog.Listing
	for _, n := range ix.Listing {
		if n.Sum != "" {
			kept = append(kept, n)
		}
	}
	return kept.UpTo(Newest)
}
