package archive

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// Verification says whether a time can be restored.
type Verification struct {
	Archive string `json:"archive"`
	// From and To are the first and the last time that the archive has. Gaps lie between them.
	From types.Millis  `json:"from"`
	To   types.Millis  `json:"to"`
	Gaps []catalog.Gap `json:"gaps"`
	// At is the time of the state that was verified, and Reached that of its oldest part.
	At         types.Millis `json:"at"`
	Reached    types.Millis `json:"reached"`
	Topics     int          `json:"topics"`
	Partitions int          `json:"partitions"`
	Groups     int          `json:"groups"`
	Records    int64        `json:"records"`
	Bytes      int64        `json:"bytes"`
	// Missing names the partitions that the state does not have, and Behind those that are older than the chosen time.
	Missing []string `json:"missing"`
	Behind  []string `json:"behind"`
	// GroupsMissing is set if the state lacks the groups of some coordinators, or has only older offsets of them.
	GroupsMissing bool    `json:"groupsMissing"`
	Faults        []Fault `json:"faults"`
	Restorable    bool    `json:"restorable"`
	// Shortfalls say why the state is incomplete, and Caveats what its cluster did not know of the source.
	Shortfalls []string `json:"shortfalls,omitempty"`
	Caveats    []string `json:"caveats,omitempty"`
	// OldestComplete and NewestComplete are the times of states without shortfalls, or 0. Their records have not been read.
	OldestComplete types.Millis `json:"oldestComplete"`
	NewestComplete types.Millis `json:"newestComplete"`
}

// Fault is a damaged object.
type Fault struct {
	Damage
	// Partitions cannot be restored to any time from Since until their logs were next uploaded whole.
	// A damaged manifest also makes its node's state older, until that node's next full manifest.
	Partitions []string     `json:"partitions"`
	Since      types.Millis `json:"since"`
	// Offsets counts those that a restore lacks if it accepts the holes.
	Offsets int64 `json:"offsets"`
}

// Newest stands for the time of an archive's last state.
const Newest types.Millis = math.MaxInt64

// Verify reads and checks every batch that a restore to a time would use.
func (ix *Index) Verify(ctx context.Context, at types.Millis, progress func(done, total int64)) (Verification, error) {
	p, err := ix.PointAt(ctx, at)
	if err != nil {
		return Verification{}, err
	}
	v := Verification{Archive: ix.ID, At: p.Time, Reached: p.Reached(), Topics: len(p.Topics), Partitions: len(p.Partitions), Groups: len(p.Groups),
		Gaps: ix.Listing.Gaps(p.Tolerance()), Missing: []string{}, Behind: []string{}, Faults: []Fault{}}
	if times := ix.Listing.Times(); len(times) > 0 {
		v.From, v.To = ix.Listing.Beginning(), times[len(times)-1]
	}
	v.Shortfalls, v.Caveats = p.Shortfalls(), p.Caveats()
	v.OldestComplete, err = ix.OldestComplete(ctx)
	if err != nil {
		return v, err
	}
	v.NewestComplete = p.Time
	if p.Time < v.To || !p.isWhole() {
		v.NewestComplete, err = ix.NewestComplete(ctx, Newest)
	}
	if err != nil {
		return v, err
	}
	if at == Newest {
		at = max(v.To, p.Time)
	}
	v.GroupsMissing = !p.HasAllGroups() || len(p.Coordinators) > 0 && at-p.GroupsAsOf() > p.Tolerance()
	names, from, total := v.addPartitions(p, at)
	faults, chains := map[Damage]*Fault{}, map[catalog.PartitionID]batch.Chain{}
	fault := func(d Damage, since types.Millis) *Fault {
		faults[d] = cmp.Or(faults[d], &Fault{Damage: d, Since: since, Partitions: []string{}})
		return faults[d]
	}
	damaged, err := ix.read(ctx, p, from, sink{
		batches: func(id catalog.PartitionID, batches []byte) error {
			records, err := checkBatches(chains, id, batches)
			if err != nil {
				return fmt.Errorf("the archive has an invalid batch of %s: %w", names[id], err)
			}
			v.Records, v.Bytes = v.Records+records, v.Bytes+int64(len(batches))
			progress(v.Bytes, max(total, v.Bytes))
			return nil
		},
		lost: func(h Hole) error {
			f := fault(h.Damage, h.Since)
			f.Partitions, f.Offsets = append(f.Partitions, names[h.Partition]), f.Offsets+int64(h.To-h.From)
			return nil
		},
	})
	for _, m := range damaged {
		fault(m.Damage, m.name.Time)
	}
	for _, d := range p.Damage {
		name, _ := catalog.ParseName(ix.relative(d.Object))
		fault(d, name.Time)
	}
	v.Restorable = err == nil && p.IsComplete() && len(p.Damage)+len(v.Behind)+len(v.Shortfalls) == 0 && !v.GroupsMissing
	for _, d := range slices.SortedFunc(maps.Keys(faults), func(a, b Damage) int { return cmp.Compare(a.Error(), b.Error()) }) {
		f := faults[d]
		f.Partitions = slices.Compact(slices.Sorted(slices.Values(f.Partitions)))
		v.Faults, v.Restorable = append(v.Faults, *f), v.Restorable && len(f.Partitions) == 0
	}
	return v, err
}

// addPartitions notes those that are missing or behind, and returns the names, starts and size of those that can be read.
func (v *Verification) addPartitions(p *Point, at types.Millis) (names map[catalog.PartitionID]string, from map[catalog.PartitionID]types.Offset, bytes int64) {
	names, from = map[catalog.PartitionID]string{}, map[catalog.PartitionID]types.Offset{}
	for _, t := range p.Topics {
		for n := range t.Partitions {
			id, name := catalog.PartitionID{Topic: t.ID, Number: n}, types.TopicPartition{Topic: t.Name, Partition: n}.String()
			part, ok := p.Partitions[id]
			if !ok {
				v.Missing = append(v.Missing, name)
				continue
			}
			if at-part.AsOf > p.Tolerance() {
				v.Behind = append(v.Behind, name)
			}
			names[id], from[id], bytes = name, part.Start, bytes+part.Bytes
		}
	}
	return names, from, bytes
}

// checkBatches applies the checks of a log's append, and counts the records.
func checkBatches(chains map[catalog.PartitionID]batch.Chain, id catalog.PartitionID, batches []byte) (records int64, err error) {
	accepted := batch.Accept(batches, chains[id], math.MaxInt32, func(h *batch.Header, _ []byte, _ batch.Chain) error {
		if !h.IsControl() {
			records += int64(h.RecordsCount)
		}
		return nil
	})
	chains[id] = accepted.Chain
	return records, accepted.Stopped
}
