package archive

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive/bucket"
)

// objectBytesMax bounds what a manifest or an extent can make a reader allocate.
const objectBytesMax = 1 << 30

// Damage is the error for an object of which no version can be used.
type Damage struct {
	Object  string `json:"object"`
	Problem string `json:"problem"`
}

func (d Damage) Error() string { return fmt.Sprintf("object %s %s", d.Object, d.Problem) }

const (
	problemMissing  = "is missing"
	problemShort    = "is missing or too short"
	problemChecksum = "does not match its checksum"
)

// Index is one archive as it was listed at one moment.
type Index struct {
	ID      string
	Listing catalog.Listing

	bucket bucket.Bucket
	// first has the oldest version of each manifest in Listing, and later those that have overwritten it, oldest first.
	first []version
	later map[catalog.Name][]version
	// streams holds one copy of each stream's name.
	streams map[string]string
	writers map[string]types.BrokerID
}

// version is what it takes to read one version of a manifest. An archive has half a million of them.
type version struct {
	id   string
	size int64
}

// versionsOf returns those of a listed manifest, oldest first.
func (ix *Index) versionsOf(name catalog.Name) []version {
	i, _ := slices.BinarySearchFunc(ix.Listing, name.Order, func(n catalog.Name, order catalog.Order) int {
		return cmp.Compare(n.Order, order)
	})
	for ; i < len(ix.Listing) && ix.Listing[i].Order == name.Order; i++ {
		if ix.Listing[i] == name {
			return append([]version{ix.first[i]}, ix.later[name]...)
		}
	}
	return nil
}

func (ix *Index) path(name string) string     { return ix.ID + "/" + name }
func (ix *Index) relative(path string) string { return path[min(len(ix.ID)+1, len(path)):] }

func encodeManifest(m *catalog.Manifest) []byte {
	var object bytes.Buffer
	w, _ := gzip.NewWriterLevel(&object, gzip.BestSpeed) // a valid level
	_ = json.NewEncoder(w).Encode(m)                     // plain structs, into memory
	_ = w.Close()
	return object.Bytes()
}

// manifest reads the oldest version that matches the checksum in the name.
func (ix *Index) manifest(ctx context.Context, name catalog.Name) (*catalog.Manifest, error) {
	path := ix.path(name.String())
	damage := Damage{path, problemMissing}
	for _, v := range ix.versionsOf(name) {
		object, err := ix.bucket.Get(ctx, path, v.id, 0, min(v.size, objectBytesMax))
		switch {
		case errors.Is(err, bucket.ErrNotFound):
		case err != nil:
			return nil, fmt.Errorf("cannot read %s: %w", path, err)
		case catalog.Sum(object) != name.Sum:
			damage.Problem = problemChecksum
		default:
			return decodeManifest(path, object)
		}
	}
	return nil, damage
}

func decodeManifest(name string, object []byte) (*catalog.Manifest, error) {
	m := new(catalog.Manifest)
	r, err := gzip.NewReader(bytes.NewReader(object))
	if err == nil {
		err = json.NewDecoder(io.LimitReader(r, objectBytesMax)).Decode(m)
	}
	if err == nil {
		err = m.Validate()
	}
	switch {
	case m.Version > catalog.Version:
		return nil, Damage{name, fmt.Sprintf("has format %d, which needs a newer release", m.Version)}
	case err != nil:
		return nil, Damage{name, "cannot be decoded: " + err.Error()}
	}
	return m, nil
}

type fetchedManifest struct {
	name catalog.Name
	*catalog.Manifest
	err error
}

// manifestBytesAhead counts compressed bytes. They take about twenty times as many in memory.
const manifestBytesAhead = 2 << 20

func (ix *Index) manifests(ctx context.Context, names iter.Seq[catalog.Name]) iter.Seq[fetchedManifest] {
	size := func(name catalog.Name) int64 { return ix.versionsOf(name)[0].size }
	return ahead(ctx, bySize(manifestBytesAhead, size), names, func(ctx context.Context, name catalog.Name) fetchedManifest {
		m, err := ix.manifest(ctx, name)
		return fetchedManifest{name, m, err}
	})
}

// Point is the state that an archive has for a time.
type Point struct {
	catalog.Point
	Archive string
	// Damage lists the manifests that could not be used. Their nodes' parts are older instead, or missing.
	Damage []Damage
	// Complete is the time of a nearby state without shortfalls, if this one has any and its user has looked for one.
	Complete types.Millis
	// Restarted is set if RewindBeforeLag has found no earlier state for some groups.
	Restarted bool
	// Choices has the consistent point of each catalog.Topic.Origin.
	Choices map[string]restorepoint.Choice

	index *Index
	nodes []catalog.NodeState
	// writers has the node of each stream.
	writers map[string]types.BrokerID
}

// pointFrom repeats the point that used these manifests, whatever has been written since.
func (ix *Index) pointFrom(ctx context.Context, used []string) (*Point, error) {
	nodes := map[types.BrokerID][]catalog.Name{}
	for _, text := range used {
		last, _ := catalog.ParseName(text)
		if ix.versionsOf(last) == nil {
			return nil, Damage{ix.path(text), problemMissing}
		}
		for _, n := range ix.Listing {
			if n.Stream == last.Stream && n.Order <= last.Order {
				nodes[last.Node] = append(nodes[last.Node], n)
			}
		}
	}
	p, err := ix.pointOf(ctx, nodes)
	if err == nil && len(p.Damage) > 0 {
		err = p.Damage[0]
	}
	return p, err
}

func (ix *Index) pointOf(ctx context.Context, nodes map[types.BrokerID][]catalog.Name) (*Point, error) {
	p := &Point{Archive: ix.ID, writers: ix.writers}
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		if err := ix.addNode(ctx, p, nodes[id]); err != nil {
			return nil, err
		}
	}
	p.Point = catalog.Merge(p.nodes, ix.Listing.Oldest())
	return p, nil
}

// addNode replays a node's manifests from the last full one that can be read, up to the first damage.
func (ix *Index) addNode(ctx context.Context, p *Point, names []catalog.Name) error {
	last := names[len(names)-1]
	for i, name := range slices.Backward(names) {
		if !name.Full {
			continue
		}
		node, err := ix.replay(ctx, names[i:])
		damage, damaged := errors.AsType[Damage](err)
		switch {
		case damaged:
			p.Damage = append(p.Damage, damage)
		case err != nil:
			return err
		}
		if node.Name.Time > 0 {
			p.nodes = append(p.nodes, node)
			return nil
		}
		names = names[:i]
	}
	if !ix.Listing.IsExpired(last) {
		p.Damage = append(p.Damage, Damage{ix.path(last.String()), "follows no full manifest that can be read"})
	}
	return nil
}

func (ix *Index) replay(ctx context.Context, names []catalog.Name) (node catalog.NodeState, err error) {
	for m := range ix.manifests(ctx, slices.Values(names)) {
		switch {
		case m.err != nil:
			return node, m.err
		case !m.name.Full && m.Previous != node.Name.String():
			return node, Damage{ix.path(m.Previous), problemMissing}
		}
		node = catalog.NodeState{Name: m.name, IntervalMs: m.IntervalMs, State: node.State.Apply(m.State)}
	}
	return node, nil
}
