package archive

import (
	"context"
	"errors"
	"math/rand/v2"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/storage/archive/bucket"
)

// Sample reads one manifest and one byte of a pack that the node's newest state needs, chosen at random.
// It returns a Damage if either is gone. It may be called from any goroutine.
func (u *Uploader) Sample(ctx context.Context) error {
	id, run, found := u.chooseRun()
	if !found {
		return nil
	}
	m, err := u.firstManifestOf(ctx, run)
	if err != nil {
		return err
	}
	for _, pack := range m.Packs {
		for _, e := range pack.Extents {
			if e.Partition != id || e.Run != run.ID || e.Size == 0 {
				continue
			}
			name := u.o.Archive + "/" + pack.Name
			_, err := u.o.Bucket.Get(ctx, name, pack.VersionID, e.Position, 1)
			if errors.Is(err, bucket.ErrNotFound) {
				return Damage{name, problemMissing}
			}
			return err
		}
	}
	return nil
}

// chooseRun picks one of the runs whose first offset is still needed.
func (u *Uploader) chooseRun() (id catalog.PartitionID, chosen catalog.Run, found bool) {
	stored := u.stored.Load()
	if stored == nil {
		return id, chosen, false
	}
	seen := 0
	for partition, chain := range stored.State.Chains {
		at := stored.State.Positions[partition]
		if at == nil || at.AsOf != 0 { // another node may have a newer chain, so this one may have been pruned
			continue
		}
		for _, run := range chain.Runs {
			if run.From < at.Start || run.From >= at.End {
				continue
			}
			seen++
			if rand.N(seen) == 0 {
				id, chosen = partition, run
			}
		}
	}
	return id, chosen, seen > 0
}

func (u *Uploader) firstManifestOf(ctx context.Context, run catalog.Run) (*catalog.Manifest, error) {
	ix := newIndex(u.o.Bucket, u.o.Archive)
	listed := ix.scanner(catalog.ManifestDir).scan(ctx, run.Order, run.Order+1)
	if listed.err != nil {
		return nil, listed.err
	}
	for _, o := range listed.objects {
		name, ok := catalog.ParseName(ix.relative(o.Name))
		if !ok || o.DeleteMarker || name.Stream != run.Stream {
			continue
		}
		object, err := u.o.Bucket.Get(ctx, o.Name, o.VersionID, 0, min(o.Size, objectBytesMax))
		if err != nil {
			return nil, err
		}
		if catalog.Sum(object) == name.Sum {
			return decodeManifest(o.Name, object)
		}
	}
	return nil, Damage{ix.path(catalog.ManifestDir + "*-" + run.Stream + "-*"), "is missing or damaged"}
}

// AuditNow looks for all lost objects of the node's newest state, whose partitions the next rounds upload again.
func (u *Uploader) AuditNow(ctx context.Context) error {
	if u.stored.Load() == nil {
		return nil
	}
	return u.audit(ctx)
}

// LostPartitions counts those for which an audit has found an object missing, and that have no new copy yet.
func (u *Uploader) LostPartitions() (n int) {
	stored := u.stored.Load()
	for id := range *u.lost.Load() {
		if u.isLost(id, stored.State.Chains[id]) {
			n++
		}
	}
	return n
}
